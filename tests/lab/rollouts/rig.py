"""Runs rollouts, and judges them by what the writers, the servers and the webhook have seen."""

import argparse
import json
import shutil
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from tests.lab.defaults.rig import MACHINE_RULES
from tests.lab.defaults.site import Site
from tests.lab.report import Result
from tests.lab.stack import run_on_sites
from tests.lab.stops.rig import START_S_MAX, Trial
from tests.lab.tools import wait_for

from .power import Power

FLAGS = "--all --soak 5s --step-timeout 3m"
ROLLOUT_S_MAX = 1500
# How long a notification that is on its way may take.
NOTIFY_S = 15
# A switchover, with the writer's timeouts.
PAUSE_S_MAX = {"site": 6, "etcd": 7, "redis": 15, "postgresql": 15, "shop": 15}


@dataclass
class Fleet(Trial):
    # The host that runs the commands of a rollout.
    console: str = "agg"
    power: dict[str, Power] = field(default_factory=dict)
    stores: list[str] = field(default_factory=list)
    # The host that reads each service's term, by kind. The terms of several hosts are added.
    term_hosts: dict[str, Sequence[str]] = field(default_factory=dict)

    @property
    def nodes(self) -> list[str]:
        return list(self.units)

    def boot(self, names: Sequence[str], more_addresses: str = "") -> None:
        super().boot(names, more_addresses)
        for name, host in self.hosts.items():
            shutil.copytree(Path(__file__).parent.with_name("stops"), host.path("/opt/stops"))
            self.power[name] = Power(host)
            self.site.callback(self.power[name].close)

    def set_up(self, scripts: dict[str, str], *other_hosts: str) -> None:
        """Boots `agg`, `client` and these hosts, and starts their servers."""
        self.boot(list(dict.fromkeys(["agg", "client", *scripts, *other_hosts])), "192.0.2.100 floating\n")
        self.shell("agg", "systemctl --quiet enable --no-reload quorate-aggregator")
        self.run("setup", {host: f"prepare_node; {script}" for host, script in scripts.items()})

    def on_nodes(self, script: str) -> None:
        self.run(script, dict.fromkeys(self.nodes, script))

    def write_to(self, *stores: str) -> None:
        for store in stores:
            self.shell("client", f"systemd-run --unit writer-{store} python3 -I /opt/rollouts/writer.py write {store}")
            wait_for(f"a write to {store}", self.hosts["client"].path(f"/root/{store}.writes").exists, START_S_MAX)
            self.stores.append(store)

    def enable(self, flags: str = "--switchover") -> None:
        self.on_nodes(f"quorate-agent rollout enable {flags}")
        self.wait_until_ready()

    def rollout(self, arguments: str) -> Any:
        """The JSON of `quorate rollout ARGUMENTS`, which may exit with 0 or 1."""
        errors = self.shell(self.console, f"quorate rollout {arguments} -o json > /root/rollout || [ $? = 1 ]")
        text = self.hosts[self.console].path("/root/rollout").read_text()
        assert text, f"`quorate rollout {arguments}` printed no JSON: {errors}"
        return json.loads(text)

    def watch(self, arguments: str, is_final: Callable[[Any], bool], seconds: int) -> Any:
        """Repeats a command of `quorate rollout`, also while the aggregator is away. Notes each new answer."""
        last = None

        def ask() -> Any:
            nonlocal last
            answer = self.rollout(arguments)
            if answer != last:
                self.note(f"{arguments}: {json.dumps(answer)}")
            last = answer

            assert is_final(answer), answer
            return answer

        return wait_for(f"`quorate rollout {arguments}`", ask, seconds, 2)

    def wait_until_ready(self) -> Any:
        return self.watch("plan reboot --all", lambda plan: plan["ready"], START_S_MAX)

    def begin(self, action: str, flags: str = FLAGS) -> str:
        started = self.rollout(f"start {action} {flags}")
        assert "id" in started, f"the rollout was refused: {started}"
        return str(started["id"])

    def wait_for_end(self, rollout_id: str) -> Any:
        return self.watch(f"status {rollout_id}", lambda it: it["state"] not in ("scheduled", "running"), ROLLOUT_S_MAX)

    def expect_finish(self, rollout_id: str) -> None:
        status = self.wait_for_end(rollout_id)
        assert status["state"] == "finished", f"the rollout did not finish: {status}"

    def check(self, holds: bool, failure: str) -> None:
        """Fails the case without ending it, so that a long run shows all that is wrong."""
        if not holds:
            self.note(f"FAIL: {failure}")
            self.result.failures.append(failure)

    def notifications(self, since: float) -> list[Any]:
        """The firing alerts that the webhook has received since a monotonic time."""
        bodies = [json.loads(body) for at, body in self.site.receiver.bodies if at > since]
        alerts = [alert for body in bodies for alert in body["alerts"] if alert["status"] == "firing"]
        described = [{"rule": it["labels"]["alertname"], **it["annotations"]} for it in alerts]
        return [it for it in described if it["rule"] not in MACHINE_RULES]

    def writes(self, store: str, since: float) -> Any:
        report = json.loads(self.shell("client", f"writer report {store} {since}"))
        self.note(f"writes to {store}: {report}")
        return report

    def check_writes(self, since: float) -> None:
        for store in self.stores:
            report = self.writes(store, since)
            self.result.counts[f"{store}_writes"] = report["acknowledged"]
            pause = f"{store}_pause_ms"
            self.result.counts[pause] = max(self.result.counts.get(pause, 0), round(1000 * report["pause_s"]))

            self.check(not report["lost"], f"{store} lost the acknowledged writes {report['lost']}")
            self.check(report["pause_s"] <= PAUSE_S_MAX[store], f"{store} paused for {report['pause_s']} s")

    def term(self, kind: str) -> int:
        return sum(int(self.shell(host, f"term {kind}")) for host in self.term_hosts[kind])

    def boot_id(self, host: str) -> str:
        return self.shell(host, "cat /proc/sys/kernel/random/boot_id")

    @contextmanager
    def undisturbed(self) -> Iterator[None]:
        """Within it, nothing may be notified, lost or paused for long."""
        since = time.monotonic()
        yield

        time.sleep(NOTIFY_S)
        self.check_writes(since)
        notified = self.notifications(since)
        self.check(not notified, f"the webhook received {notified}")

    @contextmanager
    def rolled(self) -> Iterator[None]:
        """Within it, each node must upgrade and reboot once, and each leader move once, undisturbed."""
        self.on_nodes("publish 2 'touch /run/reboot-required'")
        boot_ids = {node: self.boot_id(node) for node in self.nodes}
        terms = {kind: self.term(kind) for kind in self.term_hosts}
        with self.undisturbed():
            yield

        for node in self.nodes:
            self.check(self.shell(node, "installed_version") == "2\n", f"{node} was not upgraded")
            self.check(self.boot_id(node) != boot_ids[node], f"{node} has its old boot ID")
            self.check(self.power[node].reboots == 1, f"{node} rebooted {self.power[node].reboots} times")

        for kind, before in terms.items():
            moves = self.term(kind) - before
            self.result.counts[f"{kind}_moves"] = moves
            self.check(moves == 1, f"the leader of {kind} moved {moves} times")


Case = Callable[[Fleet], None]


def run_cases(options: argparse.Namespace, cases: dict[str, Case]) -> list[Result]:
    def run_case(site: Site, result: Result, directory: Path, case: Case) -> None:
        case(Fleet(site, result, directory, options))

    results = run_on_sites(options, cases, run_case)
    for result in results:
        print(f"{result.name}:", ", ".join(f"{count} {name}" for name, count in result.counts.items()))
    return results
