"""Ceph on three hosts, each with a monitor and an OSD. Writes need two of each."""

from functools import partial

from tests.lab.tools import wait_for

from ..cases import NODES, case
from ..guide import add_gate
from ..rig import Client, Trial
from ..seeded import seeded_stops

WRITER = Client("ceph_write")
IN_QUORUM = """ceph daemon mon.$HOSTNAME mon_status | grep -E '"state": "(leader|peon)"'"""


@case
def ceph(trial: Trial) -> None:
    trial.boot(["agg", *NODES])
    trial.run("configure", {"agg": "configure_ceph"})
    trial.share("agg", "/etc/ceph")
    trial.run("monitor", dict.fromkeys(NODES, "start_ceph_mon"))
    # The gate does not cover a manager, so it runs on a host that never stops.
    trial.run("manager", {"agg": "start_ceph_mgr"})
    trial.run("osd", dict.fromkeys(NODES, "start_ceph_osd"))
    trial.run("pool", {"agg": "ceph osd pool create lab 4"})
    trial.monitor(NODES, WRITER)

    trial.expect_refusal("ok-to-stop node-1", {"ceph-mon*": "unknown", "ceph-osd*": "unknown"})
    add_gate(trial, NODES, "Ceph")
    trial.expect_safe("ok-to-stop node-1", {"ceph-mon*": "covered", "ceph-osd*": "covered"})
    seeded_stops(trial, WRITER, NODES, rejoin=rejoin_monitors)


def rejoin_monitors(trial: Trial) -> None:
    """Monitors can take a restarted peer's connections for stale, until its sequence number passes the old one.

    That can last minutes, in which Ceph rightly refuses their stops. Only a restart makes them forget the number.
    """
    try:
        wait_for_monitors(trial, 30)
    except AssertionError as error:
        trial.note(str(error))
        trial.run("stop all monitors", dict.fromkeys(NODES, "systemctl stop ceph-mon@$HOSTNAME"))
        for node in NODES:
            trial.start_units(node)
        wait_for_monitors(trial, 60)


def wait_for_monitors(trial: Trial, seconds: int) -> None:
    for node in NODES:
        wait_for(f"the monitor of {node} to join the quorum", partial(trial.shell, node, IN_QUORUM), seconds)
