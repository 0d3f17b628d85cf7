"""Random faults and stops of one cluster. The cases in `servers` use it."""

import random
import time
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from .rig import Client, Trial

# `systemctl stop` keeps a unit's `Restart=` from repairing the fault.
KILL = "systemctl kill -s KILL {unit}; systemctl stop {unit}"
# Each state of a server, and the script that causes it.
STATES = {
    "up": "",
    "stopped": "systemctl stop {unit}",
    "killed": KILL,
    "frozen": "systemctl kill -s STOP {unit}",
    "just repaired": KILL,
}
PAUSES_S = (0, 0, 10)
HOST_COUNTS = (1, 1, 1, 2)


class Round(NamedTuple):
    state: str
    # The server that is in this state.
    host: str
    unit: str
    # The time from the fault to the question, or to the repair that precedes it.
    pause_s: int
    stopping: list[str]


def seeded_stops(
    trial: Trial,
    client: Client,
    members: Sequence[str],
    repair: str = "",
    rejoin: Callable[[Trial], None] | None = None,
) -> None:
    """Plays rounds until `--stops` or `--minutes` is reached.

    `repair` runs on a host after its units have started. `rejoin` runs after a round, and returns once the servers
    themselves say that all are in the cluster.
    """
    deadline = time.monotonic() + 60 * trial.options.minutes
    trial.result.counts = {"stops": 0, "refusals": 0, "false_safe": 0} | trial.result.counts
    settle(trial, client, members)

    for round_ in draw_rounds(trial, members):
        trial.note(str(round_))
        play(trial, client, round_, repair)
        if rejoin:
            rejoin(trial)
        settle(trial, client, members)

        if trial.result.counts["stops"] >= trial.options.stops or time.monotonic() > deadline:
            break

    assert trial.result.counts["stops"] > 0, "no stop was carried out: raise --minutes"


def draw_rounds(trial: Trial, members: Sequence[str]) -> Iterator[Round]:
    """Every state occurs once before any repeats, so that a short run has them all."""
    dice = random.Random(f"{trial.result.name} {trial.result.seed}")
    while True:
        for state in dice.sample(list(STATES), len(STATES)):
            host = dice.choice(members)
            servers = [unit for unit in trial.units[host] if unit != "quorate-agent"]
            stopping = dice.sample(members, dice.choice(HOST_COUNTS))
            yield Round(state, host, dice.choice(servers), dice.choice(PAUSES_S), stopping)


def settle(trial: Trial, client: Client, members: Sequence[str]) -> None:
    """With all members up, each must become safe to stop. So refusing every stop fails the case."""
    for host in members:
        trial.until(f"ok-to-stop {host}", lambda verdict: verdict.is_safe)
    trial.wait_for_client(client, 60)


def play(trial: Trial, client: Client, round_: Round, repair: str) -> None:
    """Causes the fault, carries out the stop if it is called safe, and repairs both."""
    broken = set()
    if fault := STATES[round_.state]:
        trial.run("fault", {round_.host: fault.format(unit=round_.unit)})
        broken.add(round_.host)
        time.sleep(round_.pause_s)
    if round_.state == "just repaired":
        restart(trial, [broken.pop()], repair)

    stopped = []
    if trial.ask(f"ok-to-stop {' '.join(round_.stopping)}").is_safe:
        stopped = round_.stopping
        trial.stop(*stopped)
        try:
            trial.expect_service(client)
        except AssertionError as error:
            trial.result.failures.append(f"{round_}: {error}")
    else:
        trial.count("refusals")

    if round_.state == "frozen" and round_.host not in stopped:
        trial.run("thaw", {round_.host: f"systemctl kill -s CONT {round_.unit}"})
    restart(trial, sorted(broken.union(stopped)), repair)


def restart(trial: Trial, hosts: Sequence[str], repair: str) -> None:
    """A repair may need the other members, so all hosts start first."""
    for host in hosts:
        trial.start_units(host)
    if repair:
        trial.run("repair", dict.fromkeys(hosts, repair))
