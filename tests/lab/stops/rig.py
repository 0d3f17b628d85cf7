"""Asks Quorate about a stop, carries it out, and lets a client judge the answer."""

import argparse
import json
import shlex
import shutil
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from fnmatch import fnmatch
from pathlib import Path
from typing import Any, NamedTuple

from tests.lab.defaults.rig import CLIENT_S_MAX
from tests.lab.defaults.site import Site
from tests.lab.report import Result
from tests.lab.stack import Stack, run_on_sites
from tests.lab.tools import wait_for

# An agent that is not asked reports once a minute.
ANSWER_S_MAX = 100
START_S_MAX = 150
FAILOVER_S_MAX = 40
# Longer than keepalived, HAProxy and etcd take to fail over.
OUTAGE_S = 6
SUCCESSES_NEEDED = 3


class Client(NamedTuple):
    """A script that succeeds while a service works."""

    script: str
    host: str = "agg"


@dataclass
class Verdict:
    is_safe: bool
    reasons: str
    instances: list[Any]

    def instance(self, service: str) -> Any:
        """The first instance whose name matches a glob."""
        return next((it for it in self.instances if fnmatch(it["service"], service)), {})

    def has(self, answers: dict[str, str]) -> bool:
        return all(self.instance(service).get("answer") == answer for service, answer in answers.items())


@dataclass
class Trial(Stack):
    options: argparse.Namespace
    # The units of each host, in the order of their start.
    units: dict[str, list[str]] = field(default_factory=dict)

    def start(self, scripts: dict[str, str], *clients: Client) -> None:
        """Starts the servers and their clients, and then Quorate with its defaults."""
        self.boot(["agg", *scripts], "192.0.2.100 floating\n")
        self.run("setup", scripts)
        self.monitor(list(scripts), *clients)

    def share(self, source: str, directory: str) -> None:
        """Copies a directory from one host to all others."""
        for name, host in self.hosts.items():
            if name != source:
                shutil.copytree(self.hosts[source].path(directory), host.path(directory), dirs_exist_ok=True)

    def monitor(self, names: Sequence[str], *clients: Client) -> None:
        """Starts the clients and Quorate, once these hosts run their servers."""
        for name in names:
            self.units[name] = [*self.shell(name, "cat /etc/lab-units").split(), "quorate-agent"]

        for client in clients:
            self.wait_for_client(client, START_S_MAX)
            self.shell(client.host, f"traffic {shlex.quote(f'. /opt/stops/stack.sh; {client.script}')}")

        self.site.start_aggregator(self.hosts["agg"])
        for name in names:
            # As with a join token. Otherwise a count of heartbeats would refuse the stops.
            self.site.enrol(self.hosts[name], "prod", "observer")

    def count(self, name: str) -> None:
        self.result.counts[name] = self.result.counts.get(name, 0) + 1

    def quorate(self, arguments: str) -> None:
        """Repeats a command until it succeeds."""
        script = f"quorate {arguments}"
        output = wait_for(f"`{script}`", lambda: self.shell("agg", script) or "done", ANSWER_S_MAX)
        self.note(f"quorate {arguments}: {output}")

    def ask(self, arguments: str) -> Verdict:
        """Runs a command of `quorate nodes` that answers yes or no."""
        printed = self.shell("agg", f"quorate nodes {arguments} -o json > /root/answer && echo 0 || echo $?")
        *warnings, status = printed.splitlines()
        text = self.hosts["agg"].path("/root/answer").read_text()
        self.note(" ".join([f"{arguments}: exit code {status}:", *warnings, *text.split()]))
        assert status in ("0", "1"), f"`quorate nodes {arguments}` exited with {status}: {warnings}"

        answer = json.loads(text)
        assert answer["safe"] == (status == "0"), f"the exit code {status} contradicts {answer}"
        return Verdict(answer["safe"], "\n".join(answer["reasons"]), answer.get("instances", []))

    def until(self, arguments: str, is_final: Callable[[Verdict], bool]) -> Verdict:
        deadline = time.monotonic() + ANSWER_S_MAX
        while not is_final(verdict := self.ask(arguments)):
            assert time.monotonic() < deadline, f"`{arguments}` did not give the expected answer: {verdict}"
            time.sleep(1)
        return verdict

    def expect_safe(self, arguments: str, answers: dict[str, str]) -> None:
        """Waits for "safe". Exactly these services must then have answers."""
        verdict = self.until(arguments, lambda it: it.is_safe)
        is_exact = verdict.has(answers) and len(verdict.instances) == len(answers)
        assert is_exact, f"`{arguments}` should answer {answers}: {verdict}"

    def expect_refusal(self, arguments: str, answers: dict[str, str], reason: str = "") -> Verdict:
        """Waits for these answers. One "safe" meanwhile fails the case."""
        verdict = self.until(arguments, lambda it: it.is_safe or (it.has(answers) and reason in it.reasons))
        self.count("false_safe" if verdict.is_safe else "refusals")
        assert not verdict.is_safe, f"false safe: `{arguments}` should answer {answers}: {verdict}"
        return verdict

    def follow(self, verdict: Verdict, service: str, expected: str) -> None:
        """Runs the command that a refusal prints for a service."""
        command = verdict.instance(service)["command"]
        assert command.startswith(expected), f"the command for {service} should start with `{expected}`: {command}"
        if command.startswith("ssh "):
            _, host, script = shlex.split(command)
            self.run("follow", {host: script})
        else:
            self.quorate(command.removeprefix("quorate "))

    def stop(self, *hosts: str) -> None:
        """Stops their agents and services, as a shutdown does."""
        for host in hosts:
            self.run("stop", {host: "; ".join(f"systemctl stop {unit}" for unit in reversed(self.units[host]))})

    def start_units(self, host: str) -> None:
        """Starts those that do not run. As after a boot, earlier starts do not count against a unit's limit."""
        self.run("start", {host: f"systemctl reset-failed; systemctl start {' '.join(self.units[host])}"})

    @contextmanager
    def stopped(self, host: str) -> Iterator[None]:
        self.stop(host)
        yield
        self.start_units(host)

    def client_error(self, client: Client) -> str:
        return self.error_of(client.host, client.script, CLIENT_S_MAX)

    def wait_for_client(self, client: Client, seconds: int) -> None:
        script = f"for _ in $(seq {SUCCESSES_NEEDED}); do {client.script}; sleep 0.3; done; echo ok"
        wait_for(f"`{client.script}`", lambda: self.shell(client.host, script, 2 * CLIENT_S_MAX), seconds, 0.5)

    def expect_service(self, client: Client) -> None:
        """After a stop that was covered, the client must work again within a failover."""
        started = time.monotonic()
        self.count("stops")
        try:
            self.wait_for_client(client, FAILOVER_S_MAX)
        except AssertionError as error:
            self.count("false_safe")
            raise AssertionError(f"false safe: {error}") from error
        self.note(f"`{client.script}` works after {time.monotonic() - started:.1f} s")

    def expect_outage(self, client: Client) -> None:
        """After a stop that was refused, the client must fail, and keep failing."""
        error = wait_for(f"`{client.script}` to fail", lambda: self.client_error(client), FAILOVER_S_MAX)
        end = time.monotonic() + OUTAGE_S
        while time.monotonic() < end:
            time.sleep(1)
            assert self.client_error(client), f"needless refusal: `{client.script}` works after the stop"
        self.count("outages")
        self.note(f"the client keeps failing: {error}")


Case = Callable[[Trial], None]


def run_cases(options: argparse.Namespace, cases: dict[str, Case]) -> list[Result]:
    def run_case(site: Site, result: Result, directory: Path, case: Case) -> None:
        case(Trial(site, result, directory, options))

    results = run_on_sites(options, cases, run_case)
    counts = sum((Counter(result.counts) for result in results), Counter[str]())
    names = ("stops", "refusals", "outages", "false_safe")
    print(f"\nstops, in {len(results)} cases:", ", ".join(f"{counts[name]} {name}" for name in names))
    return results
