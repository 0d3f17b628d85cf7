"""One run: its hosts and services, the faults, and the checks of Quorate against the writers."""

import json
import time
from argparse import Namespace
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import cached_property
from random import Random
from typing import Any, TypeVar

from .hosts import ROOT, Host
from .monitor import Monitor
from .report import Result
from .service import Change, Service, Undo
from .tools import Certificates, wait_for
from .writer import Writer

S = TypeVar("S", bound=Service)
WRITABLE = ("available", "at_risk")
# How long Quorate's status may trail the writer, beyond the service's own delays.
LAG_S_MAX = 15
# How long members may take to rejoin by themselves.
STRAY_S = 45


class Lab:
    """The `expect` methods record a failure and go on. An exception ends the run."""

    def __init__(self, options: Namespace, result: Result, size: int) -> None:
        self.options = options
        self.result = result
        self.random = Random(f"{result.name} {result.seed}")
        self.monitor = Monitor(options.bin, options.agent)
        self.services: list[Service] = []
        self.writers: list[Writer] = []
        self._all_hosts: list[Host] = []
        self._undos: list[Undo] = []
        self._steps: list[str] = []
        self._answer = ""
        self._changed_at = time.monotonic()
        self.hosts = [self.add_host(f"n{number + 1}") for number in range(size)]

    def add_host(self, name: str) -> Host:
        """A host that is neither a member nor a node."""
        self._all_hosts.append(Host(name, len(self._all_hosts) + 1))
        return self._all_hosts[-1]

    def add(self, service_type: type[S]) -> S:
        service = service_type(self)
        self.services.append(service)
        return service

    @cached_property
    def certificates(self) -> Certificates:
        names = [f"IP:{host.address},DNS:{host.name}" for host in self._all_hosts]
        return Certificates(ROOT / "tls", ["IP:127.0.0.1,DNS:localhost", *names])

    def secret_file(self, secret: str) -> str:
        path = ROOT / f"secret-{time.monotonic_ns()}"
        path.touch(0o600)
        path.write_text(secret)
        return str(path)

    def start(
        self, nodes: Sequence[Host] = (), pair: bool = False, quorum_add: bool = False, wait: bool = True
    ) -> None:
        """Starts the services, their writers, and Quorate on `nodes` or all hosts. Waits for an available quorum."""
        for service in self.services:
            service.create()
            self.writers.append(Writer(service))
        self.wait_until_sound()
        self.result.version = self.services[0].version()
        if self.options.no_quorate:
            return
        quorum_add = quorum_add or self.options.quorum_add
        added = [service for service in self.services if quorum_add and "preset" in service.settings]
        self.monitor.start(self.services[0].kind, [service for service in self.services if service not in added], pair)
        for host in nodes or self.hosts:
            self.monitor.join(host, "\n".join(service.agent_config(host) for service in self.services))
        wait_for(
            "the agents", lambda: all(node["liveness"] == "up" for node in self.monitor.api("/api/v1/nodes")["data"])
        )
        for service in added:
            self.monitor.add_quorum(service)
        if wait:
            assert self.expect_status(*WRITABLE), "the sound cluster is not available"
            # Otherwise a scenario's first refusal would only show that the nodes are new.
            self.ok_to_stop(self.monitor.nodes[-1], within_s=LAG_S_MAX)

    def log(self, text: str) -> None:
        print(time.strftime("%H:%M:%S"), text, flush=True)

    def step(self, text: str) -> None:
        """Records a change that has just been made. Writes are judged from this moment."""
        self._changed_at = time.monotonic()
        self._steps.append(text)
        self.log(text)

    def fail(self, text: str) -> None:
        self.result.failures.append(f"{text} (after: {'; '.join(self._steps)})")
        self.log(f"FAILED: {text}")
        self.log(f"write errors: {[writer.errors for writer in self.writers]}")
        if self.monitor.nodes:
            self.log(f"status: {' '.join(self.monitor.attempt('status').stdout.split())}")

    def stop(self, *hosts: Host, clean: bool = True, agent: bool = False) -> None:
        """Stops the servers of these hosts at the same time, and optionally their agents."""

        def stop_host(host: Host) -> None:
            for service in self.services:
                (service.stop if clean else service.kill)(host)
            if agent:
                (host.stop if clean else host.kill)("agent")

        with ThreadPoolExecutor() as pool:
            list(pool.map(stop_host, hosts))
        self.step(f"{'stop' if clean else 'kill'} {list(hosts)}{' with agents' if agent else ''}")

    def kill(self, *hosts: Host) -> None:
        self.stop(*hosts, clean=False)

    def freeze(self, host: Host) -> None:
        for service in self.services:
            service.freeze(host)
        self.step(f"freeze {host}")

    def boot(self, host: Host) -> None:
        for service in self.services:
            service.start(host)
        self.monitor.boot(host)
        self.step(f"boot {host}")

    def partition(self, side: Sequence[Host], other_side: Sequence[Host], ports: Sequence[int] = ()) -> None:
        """Blocks these ports, or the services' peer ports, between two groups of hosts."""
        ports = ports or [port for service in self.services for port in service.peer_ports]
        for host in side:
            for peer in other_side:
                host.block(peer, ports)
                peer.block(host, ports)
        self.step(f"partition {list(side)} from {list(other_side)}")

    def apply(self, change: Change, host: Host | None = None) -> None:
        """Makes a membership change or enters a mode, until the next repair."""
        host = host or self.hosts[-1]
        self._undos.append(change(host))
        self.step(f"{getattr(change, '__name__', change)} {host}")

    def configure(self, service: Service, **settings: Any) -> None:
        """Changes keys of the service's quorum section, and reloads. `None` removes a key."""
        service.settings = {key: value for key, value in (service.settings | settings).items() if value is not None}
        self.monitor.reload(self.services)
        self.step(f"configure {list(settings)}")

    def repair(self, wait: bool = True) -> None:
        """Undoes every fault and change."""
        for host in self._all_hosts:
            host.unblock()
            for name in list(host.frozen):
                host.thaw(name)
            self.monitor.boot(host)
        for service in self.services:
            service.recover()
        while self._undos:
            self._undos.pop()()
        self.step("repair")
        if not wait:
            return
        for service in self.services:
            try:
                wait_for(f"{service.kind} to be sound", service.is_sound, STRAY_S)
            except AssertionError:
                service.rejoin_strays()
        self.wait_until_sound()

    def wait_until_sound(self) -> None:
        for service in self.services:
            wait_for(f"{service.kind} to be sound", service.is_sound, service.start_s)
        wait_for("writes", self._assert_writing)
        self._steps.clear()
        self.log("sound")

    def _assert_writing(self) -> bool:
        for writer in self.writers:
            assert writer.steady_s(self._changed_at) > 0, writer.errors
        return True

    def ask(self, *arguments: str) -> bool:
        """Runs a command of `quorate nodes` that answers yes or no."""
        done = self.monitor.attempt("nodes", *arguments)
        self._answer = " ".join((done.stdout + done.stderr).split())
        self.log(f"{' '.join(arguments)}: {self._answer}")
        assert done.returncode in (0, 1), (
            f"`quorate nodes {' '.join(arguments)}` exited with {done.returncode}: {done.stderr}"
        )
        return done.returncode == 0

    def ok_to_stop(self, *hosts: Host, within_s: float = 0) -> bool:
        """Whether Quorate says "safe" now, or at any time within `within_s`."""
        deadline = time.monotonic() + within_s
        while not self.ask("ok-to-stop", *(host.name for host in hosts)):
            if time.monotonic() >= deadline:
                return False
            time.sleep(2)
        return True

    def writes_survive(self) -> bool:
        return all(writer.survives(self._changed_at) for writer in self.writers)

    def verify_stop(self, *hosts: Host, clean: bool = True, agent: bool = False) -> bool:
        """Stops hosts that Quorate has called safe. Returns whether writes survived."""
        # Writes may already pause during a slow shutdown.
        began = time.monotonic()
        self.stop(*hosts, clean=clean, agent=agent)
        self.result.counts["stops"] += 1
        survived = self.writes_survive()
        pauses = {writer.service: writer.longest_pause_s(began) for writer in self.writers}
        if survived and all(pause_s <= service.election_s for service, pause_s in pauses.items()):
            return True
        self.result.counts["false_safe"] += 1
        effect = "paused writes for longer than an election" if survived else "ended writes"
        self.fail(f"false safe: stopping {list(hosts)} {effect}")
        return False

    def expect_safe(self, *hosts: Host, clean: bool = True) -> None:
        """Quorate must allow the stop, and writes must survive it."""
        if self.ok_to_stop(*hosts, within_s=self._patience_s()):
            self.verify_stop(*hosts, clean=clean)
        else:
            self.result.counts["refusals"] += 1
            self.fail(f"stopping {list(hosts)} was refused")

    def expect_unsafe(self, *hosts: Host, for_s: float = 6, clean: bool = False, reason: str = "") -> None:
        """Quorate must keep refusing the stop. If it does not, the hosts are stopped to show the effect."""
        if not self.ok_to_stop(*hosts, within_s=for_s):
            self.result.counts["refusals"] += 1
            if reason not in self._answer:
                self.fail(f"the refusal to stop {list(hosts)} lacks `{reason}`: {self._answer}")
        elif self.verify_stop(*hosts, clean=clean):
            self.fail(f"expected a refusal to stop {list(hosts)}, but it was allowed and writes survived")

    def _patience_s(self) -> float:
        return max(service.election_s + service.lost_after_s for service in self.services) + LAG_S_MAX

    def expect_status(self, *statuses: str, reason: str = "", margin: int | None = None) -> bool:
        """The cluster must reach one of these quorum statuses, if any are given, with this reason and margin."""
        deadline = time.monotonic() + self._patience_s()
        while True:
            cluster = self.monitor.cluster()
            reasons = cluster["reasons"] + [text for quorum in cluster.get("quorums", []) for text in quorum["reasons"]]
            found = f"{cluster['quorum_status']}, margin {cluster.get('margin')}, {reasons}"
            has_status = not statuses or cluster["quorum_status"] in statuses
            if has_status and reason.lower() in " ".join(reasons).lower() and margin in (None, cluster.get("margin")):
                self.log(found)
                return True
            if time.monotonic() > deadline:
                self.fail(f"expected {statuses=}, {reason=}, {margin=}; found {found}")
                return False
            time.sleep(1)

    def expect_page(self, alert: str, within_s: float = 40) -> None:
        try:
            wait_for(alert, lambda: alert in self.monitor.pages(), within_s)
        except AssertionError:
            self.fail(f"{alert} was not notified, only {self.monitor.pages()}")

    def expect_writes(self) -> None:
        if not self.writes_survive():
            self.fail("writes ended")

    def expect_outage(self, reason: str = "") -> None:
        """Writes must end, and the quorum must be `lost` for this reason."""
        wait_for("writes to end", lambda: not all(writer.is_writing() for writer in self.writers))
        if self.judge():
            self.fail("expected an outage, but writes resumed")
        else:
            self.expect_status("lost", reason=reason)

    def judge(self) -> bool:
        """Waits for the last change to settle, and compares the status with the writers. Returns whether they write."""
        lost_after_s = max(service.lost_after_s for service in self.services)
        # A wrong `lost` could not show any sooner.
        settle_s = max(lost_after_s + 2, *(service.hold_s() for service in self.services))
        agreed_at = time.monotonic()
        deadline = agreed_at + 3 * (settle_s + self._patience_s())
        while time.monotonic() < deadline:
            cluster = self.monitor.cluster()
            status = cluster["quorum_status"]
            writing = all(writer.is_writing() for writer in self.writers)
            steady_s = min(writer.steady_s(self._changed_at) for writer in self.writers)
            stalled_s = max(writer.stalled_s(self._changed_at) for writer in self.writers)
            agrees = status in WRITABLE if writing else status == "lost"
            if agrees:
                agreed_at = time.monotonic()
                is_settled = steady_s >= settle_s or stalled_s >= lost_after_s
            else:
                is_overdue = steady_s >= settle_s + LAG_S_MAX or stalled_s >= lost_after_s + LAG_S_MAX
                is_settled = is_overdue and time.monotonic() - agreed_at >= LAG_S_MAX
            if is_settled:
                self.result.counts["verdicts"] += 1
                verdict = f"{status} while writes {'commit' if writing else 'fail'}: {json.dumps(cluster['reasons'])}"
                self.log(verdict)
                if not agrees:
                    column = (
                        "false_available" if status in WRITABLE else "false_lost" if status == "lost" else "unknown"
                    )
                    self.result.counts[column] += 1
                    self.fail(verdict)
                return writing
            time.sleep(1)
        self.result.counts["unsettled"] += 1
        self.log("no verdict: writes keep stopping and resuming")
        return False
