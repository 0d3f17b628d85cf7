"""The aggregator, the receivers and the clock of one round."""

import json
import threading
import time
from contextlib import closing, suppress
from datetime import UTC, datetime
from http.client import HTTPConnection
from pathlib import Path
from random import Random

from tests.compat.live_upgrade.deployment import Deployment

from . import wording
from .receiver import Receiver

# Nodes share the host's CPU and memory, so the rules for those use each node's own processes.
RULES = {
    "NodeCpuHigh": (
        "sum by (node) (rate(namedprocess_namegroup_cpu_seconds_total{NODES}[10s])) > 0.12",
        "CPU usage on {{ $labels.node }} is high",
    ),
    "NodeMemoryHigh": (
        'sum by (node) (namedprocess_namegroup_memory_bytes{NODES,memtype="resident"}) > 280 * 2^20',
        "Memory usage on {{ $labels.node }} is high",
    ),
    "VolumeAlmostFull": (
        'node_filesystem_avail_bytes{NODES,fstype="tmpfs"} / node_filesystem_size_bytes < 0.15',
        "{{ $labels.mountpoint }} on {{ $labels.node }} is almost full",
    ),
    "ErrorRateHigh": (
        """sum by (node, job) (rate(http_requests_total{NODES,status="500"}[15s]))
        / sum by (node, job) (rate(http_requests_total{NODES}[15s])) > 0.3""",
        "Requests to {{ $labels.job }} are failing",
    ),
    "BacklogHigh": ("pending_jobs{NODES} > 500", "{{ $labels.job }} has {{ $value }} pending jobs"),
}


class Cancelled(Exception):
    """The round ended while a thread was waiting."""


class Fleet(Deployment):
    def __init__(self, root: Path, programs: Path, random: Random) -> None:
        super().__init__(root, programs)
        self.environment["PYTHONPATH"] = str(Path(__file__).parents[2])
        self.receiver = self.enter_context(Receiver())
        self.token = ""
        self.ended = threading.Event()
        services = [f"{stem}-{suffix}" for stem in wording.STEMS for suffix in wording.SUFFIXES]
        nodes = [f"{host}-{site}{n}" for host in wording.HOSTS for site in wording.SITES for n in range(1, 10)]
        self.service_names = random.sample(services, len(services))
        self.node_names = random.sample(nodes, len(nodes))

    def start(self, nodes_by_alert: dict[str, list[str]]) -> None:
        """Starts the aggregator, with each rule limited to the nodes whose incident it is to detect."""
        self.initialise(self.cli, "aggregator")
        rules = self.root / "rules.toml"
        rules.write_text("".join(rule(name, nodes) for name, nodes in nodes_by_alert.items() if name in RULES))
        rules.chmod(0o644)
        addresses, webhook = self.aggregators["aggregator"], f"http://127.0.0.1:{self.receiver.server_port}"
        (self.root / "aggregator.toml").write_text(f"""
            advertise = {{ grpc = ["{addresses.grpc}"], enrol = ["{addresses.enrol}"] }}
            health.probe_port = {self.reserve_port()}
            rules = {{ files = ["{rules}"], presets = ["checks", "scrape"], interval = "2s" }}
            notify.egress.allow = ["127.0.0.1/32"]
            [notify.receiver.plain]
            pages_per_minute_max = 1000
            webhook.url = "{webhook}/plain"
            [notify.receiver.excerpts]
            pages_per_minute_max = 1000
            include_excerpts = true
            webhook.url = "{webhook}/excerpts"
        """)
        self.start_aggregator(self.cli, "aggregator")
        self.token = self.quorate("token", "create", "--http", "pipeline", "--role", "operator")["token"]

    def post_event(self, text: str, scope: dict[str, str], age_s: float) -> None:
        """Records a change over HTTP, which costs much less CPU than starting the CLI."""
        event = {"text": text, "time": datetime.fromtimestamp(time.time() - age_s, UTC).isoformat(), **scope}
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        with closing(HTTPConnection(self.aggregators["aggregator"].http, timeout=30)) as connection:
            connection.request("POST", "/api/v1/changes", json.dumps(event), headers)
            response = connection.getresponse()
            assert response.status < 300, f"failed to record an event: {response.read().decode()}"

    def stop_all(self) -> None:
        """Returns when the processes of all nodes are gone, which killing `unshare` would not wait for."""
        for process in self.processes.values():
            assert process.stdin
            with suppress(BrokenPipeError):
                process.stdin.close()
        self.kill("aggregator")
        for process in self.processes.values():
            process.wait(30)

    def sleep(self, seconds: float) -> None:
        if self.ended.wait(max(0, seconds)):
            raise Cancelled

    def sleep_until(self, moment: float) -> None:
        self.sleep(moment - time.time())


def rule(name: str, nodes: list[str]) -> str:
    expression, summary = RULES[name]
    return f"""
        [[rule]]
        name = "{name}"
        expr = {json.dumps(expression.replace("NODES", f"node=~{json.dumps('|'.join(nodes))}"))}
        for = "4s"
        severity = "critical"
        annotations.summary = "{summary}"
    """
