"""The cases, longest first. Their scripts use the functions of stack.sh."""

import re
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from tests.lab.tools import wait_for

from . import faults, sites
from .playbook import play
from .rig import PAUSE_S_MAX, ROLLOUT_S_MAX, Case, Fleet

CASES: dict[str, Case] = {}
# It loads the library, and starts as slowly as one with much data.
SLOW_ETCD = "Environment=LD_PRELOAD=/usr/lib/liblab.so 'ExecStartPre=/bin/sleep 12'"


def case(function: Case) -> Case:
    CASES[f"rollouts/{function.__name__}"] = function
    return function


@case
def stack(fleet: Fleet) -> None:
    sites.stack(fleet)
    fleet.run("setup", dict.fromkeys(sites.DATABASES, "add_follower_hook"))
    fleet.enable()
    with fleet.rolled():
        fleet.expect_finish(fleet.begin("upgrade"))


@case
def faults_after(fleet: Fleet) -> None:
    sites.web(fleet)
    fleet.enable("")
    for fault in faults.AFTER_THE_STOP:
        faults.try_fault(fleet, fault)


@case
def faults_before(fleet: Fleet) -> None:
    sites.web(fleet)
    fleet.enable("")
    for fault in faults.BEFORE_THE_STOP:
        faults.try_fault(fleet, fault)


@case
def faults_promotion(fleet: Fleet) -> None:
    sites.patroni(fleet)
    fleet.enable()
    for fault in faults.PROMOTION:
        faults.try_fault(fleet, fault, f"--node {sites.patroni_leader(fleet)}")


@case
def failover(fleet: Fleet) -> None:
    """The leading aggregator is killed while the second host is out."""

    def is_halfway(status: Any) -> bool:
        return status["state"] == "halted" or faults.count_reboots(fleet) >= 2

    sites.etcd(fleet, "agg-2")
    sites.add_standby(fleet)
    fleet.enable()

    with fleet.rolled():
        rollout_id = fleet.begin("upgrade")
        status = fleet.watch(f"status {rollout_id}", is_halfway, ROLLOUT_S_MAX)
        assert status["state"] == "running", f"the rollout ended before the failover: {status}"

        sites.kill_leader(fleet)
        fleet.expect_finish(rollout_id)


@case
def own_host(fleet: Fleet) -> None:
    sites.etcd(fleet)
    sites.add_own_host(fleet)
    fleet.enable()
    with fleet.rolled():
        fleet.expect_finish(fleet.begin("upgrade"))


@case
def needrestart(fleet: Fleet) -> None:
    sites.etcd(fleet, settings=SLOW_ETCD)
    fleet.enable("--switchover --needrestart")
    with fleet.undisturbed():
        upgrade_library(fleet, 2)

    fleet.on_nodes("rm /etc/needrestart/conf.d/quorate.conf")
    since = time.monotonic()
    upgrade_library(fleet, 3)
    pause_s = fleet.writes("etcd", since)["pause_s"]
    fleet.result.counts["ungated_pause_ms"] = round(1000 * pause_s)
    assert pause_s > PAUSE_S_MAX["etcd"], f"the case proves nothing: without the gate, the pause is only {pause_s} s"


def upgrade_library(fleet: Fleet, version: int) -> None:
    """Upgrades it on all nodes at once, and waits until every etcd has loaded it."""

    def upgrade(node: str) -> None:
        fleet.run("upgrade", {node: "DEBIAN_FRONTEND=noninteractive NEEDRESTART_MODE=a apt-get -qy upgrade"})

    def guards(state: str) -> str:
        listing = f"systemctl list-units --no-legend --state {state} 'quorate-guard-*'"
        return "".join(fleet.shell(node, listing) for node in fleet.nodes)

    fleet.on_nodes(f"publish {version}")
    with ThreadPoolExecutor(len(fleet.nodes)) as pool:
        list(pool.map(upgrade, fleet.nodes))

    wait_for("the guards to end", lambda: not guards("active"), 480, 3)
    assert not guards("failed"), guards("failed")
    fleet.on_nodes(f"[ $(installed_version) = {version} ]; grep -q 'liblab.so$' /proc/$(pgrep -x etcd)/maps")


@case
def ansible(fleet: Fleet) -> None:
    """The inventory names the leader first."""
    sites.etcd(fleet)
    fleet.enable()
    planned = [node["node"] for node in fleet.wait_until_ready()["nodes"]]

    with fleet.rolled():
        printed = play(fleet, planned[::-1])

    guarded = re.findall(r"guard\.yml for (\S+)", printed)
    assert guarded == planned, f"the guards ran on {guarded}, and the plan has {planned}"


@case
def drain(fleet: Fleet) -> None:
    fleet.boot(["lb-1"])
    fleet.run("drain", {"lb-1": ". /opt/rollouts/drain.sh"})
