"""Runs one incident, and a round of them at once."""

import time
from collections import defaultdict
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from random import Random

from . import distractions
from .fleet import Cancelled, Fleet
from .kinds import KINDS
from .node import Node
from .receiver import Notification
from .report import Result, Round

# An agent gives a process its own series after 30 s.
NORMAL_S = 60
STAGGER_S = 20
ALERT_WAIT_S = 60
ASK_AFTER_S = 15
FOLLOW_UP_WAIT_S = 36


class Run:
    def __init__(self, fleet: Fleet, kind: str, seed: int) -> None:
        self.fleet, self.kind = fleet, KINDS[kind]
        self.node = node = Node(fleet, seed)
        self.script = self.kind.script(node)
        next(self.script)
        self.distractions = distractions.plan(node)
        # A slow failure begins early, so that it does not prolong the round.
        self.delay_s = NORMAL_S + node.random.uniform(0, STAGGER_S - self.kind.lead_s)
        self.result = Result(kind, node.name, node.service.name, node.service.process)
        subject = {"service": node.service.name} if self.kind.alert == "ServiceDown" else {"node": node.name}
        self.labels = {"alertname": self.kind.alert, **subject}

    def boot(self) -> None:
        self.result.injected = time.time() + self.delay_s
        self.node.boot(self.result.injected)

    def distract(self) -> None:
        for distraction in self.distractions:
            self.fleet.sleep_until(self.result.injected + self.kind.lead_s + distraction.offset_s)
            distraction.act()
            self.result.distractions.append(f"{time.time() - self.result.injected:+.0f} s: {distraction.description}")

    def inject(self) -> None:
        self.fleet.sleep_until(self.result.injected)
        for truth in self.script:
            self.result.truth = truth

    def observe(self) -> None:
        result = self.result
        first = self.await_notification(result.injected + ALERT_WAIT_S, lambda _: True)
        assert first, f"{self.kind.alert} was not notified within {ALERT_WAIT_S} s"
        assert first.time > result.injected, f"{self.kind.alert} fired before the injection"
        self.fleet.sleep_until(first.time + ASK_AFTER_S)
        result.ranking = self.fleet.quorate("why", "--timeout=30s", first.alert_id)
        self.await_notification(first.time + FOLLOW_UP_WAIT_S, lambda it: "probable_cause" in it.annotations)

    def finish(self) -> Result:
        self.result.notifications = [
            (
                it.time - self.result.injected,
                it.annotations.get("probable_cause", ""),
                it.annotations.get("log_line", ""),
            )
            for it in self.fleet.receiver.find(self.labels)
        ]
        return self.result

    def await_notification(self, deadline: float, is_wanted: Callable[[Notification], bool]) -> Notification | None:
        while not (found := next(filter(is_wanted, self.fleet.receiver.find(self.labels)), None)):
            if time.time() > deadline:
                break
            self.fleet.sleep(0.25)
        return found

    def guard(self, step: Callable[[], None]) -> None:
        """Records a step's failure, so that the other runs can finish."""
        try:
            with suppress(Cancelled):
                step()
        except Exception as error:  # noqa: BLE001 - reported with the run
            self.result.errors.append(f"{step.__name__}: {type(error).__name__}: {error}".strip())


def run_round(root: Path, programs: Path, kinds: list[str], seed: int) -> Round:
    random, started = Random(seed), time.monotonic()
    with Fleet(root, programs, random) as fleet:
        runs = [Run(fleet, kind, random.getrandbits(64)) for kind in kinds]
        nodes_by_alert = defaultdict(list)
        for run in runs:
            nodes_by_alert[run.kind.alert].append(run.node.name)
        fleet.start(nodes_by_alert)
        with ThreadPoolExecutor(4) as threads:
            list(threads.map(Node.enrol, (run.node for run in runs)))
        with ThreadPoolExecutor(3 * len(runs)) as threads:
            try:
                for run in runs:
                    run.boot()
                    threads.submit(run.guard, run.distract)
                    threads.submit(run.guard, run.inject)
                list(threads.map(lambda run: run.guard(run.observe), runs))
            finally:
                fleet.ended.set()
        fleet.stop_all()
        leaked, opted_in = (fleet.receiver.private_text(name) for name in ("plain", "excerpts"))
    return Round(seed, time.monotonic() - started, [run.finish() for run in runs], leaked, opted_in)
