"""Corosync. Its votes follow PromQL, on metrics that the textfile collector gets from `corosync-quorumtool`."""

import re
import socket
import sys
from collections.abc import Sequence

from ..hosts import Host
from ..lab import Lab
from ..scenarios import register, scenario
from ..service import Change, Service, Undo
from ..tools import run, wait_for
from . import _corosync_client

EXPORTER = """
    while sleep 1; do
      timeout 1 sh -c 'corosync-quorumtool -s -i; corosync-cmapctl -m stats stats.srp' | awk '
        /operational_entered/ { rings = $NF }
        /^Quorate:/ { quorate = $2 == "Yes" }
        /^Quorum:/ { print "corosync_quorum_votes", $2 }
        END { print "corosync_quorate", quorate + 0
          if (rings || !quorate) print "corosync_rings_total", rings + 0 }' > textfile/corosync.tmp
      mv textfile/corosync.tmp textfile/corosync.prom
    done
"""


@register
class Corosync(Service):
    kind = "corosync"
    processes = ("corosync",)
    peer_ports = (5405,)
    election_s = 20
    lost_after_s = 10
    has_fresh_views = False

    def __init__(self, lab: Lab) -> None:
        super().__init__(lab)
        # The interval covers the exporter's loop and the collector.
        is_fresh = 'time() - node_textfile_mtime_seconds{file=~".*corosync.prom"} < 30'
        expr = f"corosync_quorate * (changes(corosync_rings_total[20s]) < bool 3) and on (node) {is_fresh}"
        self.settings = {"expr": expr, "need_expr": "max(corosync_quorum_votes)", "interval": "3s"}

    def start(self, host: Host) -> None:
        nodes = "".join(
            f"node {{\nname: {peer}\nnodeid: {peer.number}\nring0_addr: {peer.address}\n}}\n" for peer in self.hosts
        )
        sections = {
            "totem": "version: 2\ncluster_name: lab",
            # The defaults would take real-time priority on the machine that runs the lab, and leave its cgroup.
            "system": f"sched_rr: no\nmove_to_root_cgroup: no\nstate_dir: {host.mkdir('corosync')}",
            "logging": "to_stderr: yes\nto_syslog: no",
            "resources": "watchdog_device: off",
            "quorum": "provider: corosync_votequorum",
            "nodelist": nodes,
        }
        config = host.write("corosync.conf", "".join(f"{name} {{\n{body}\n}}\n" for name, body in sections.items()))
        host.mkdir("textfile")
        host.spawn("corosync", "corosync", "-f", "-c", config)
        host.spawn("exporter", "sh", "-c", EXPORTER)
        host.spawn("client", sys.executable, "-I", _corosync_client.__file__)

    def agent_config(self, host: Host) -> str:
        return f'textfile = {{ directory = "{host.directory}/textfile", interval = "1s" }}'

    def write(self, host: Host) -> None:
        with socket.create_connection((host.address, _corosync_client.PORT), 3) as connection:
            assert connection.recv(2) == b"ok"

    def is_sound(self) -> bool:
        all_votes = re.compile(rf"Total votes: +{len(self.hosts)}\b")
        return all(all_votes.search(host.run("corosync-quorumtool", "-s", "-i")) for host in self.hosts)

    def version(self) -> str:
        return run("corosync", "-v").split("'")[1]

    def membership_changes(self) -> Sequence[Change]:
        return (self.expect_another_node,)

    def expect_another_node(self, host: Host) -> Undo:
        def expect(votes: int) -> bool:
            host.run("corosync-quorumtool", "-e", str(votes))
            return True

        expect(len(self.hosts) + 1)
        return lambda: wait_for("the old expected votes", lambda: self.is_sound() and expect(len(self.hosts)))


@scenario(Corosync)
def blocked_ring(lab: Lab, _: Corosync) -> None:
    lab.partition(lab.hosts[:1], lab.hosts[1:])
    lab.expect_status("at_risk", margin=0)
    lab.expect_unsafe(lab.hosts[1], reason="quorum corosync")
    lab.partition(lab.hosts[1:2], lab.hosts[2:])
    lab.expect_outage()
    lab.expect_page("QuorumLost")


@scenario(Corosync)
def expected_votes(lab: Lab, corosync: Corosync) -> None:
    lab.apply(corosync.expect_another_node)
    lab.expect_status("at_risk", margin=0)
    lab.expect_unsafe(lab.hosts[0], reason="3 needed")
