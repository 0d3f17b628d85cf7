"""Harmless things that happen before, around and after a failure. Steady noise is part of every `Program`."""

import signal
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from . import wording
from .node import Node
from .program import Program

# In seconds from the failure. The ranking is requested at about 20.
BEFORE, AROUND, AFTER, ANY_TIME = (-45, -6), (-6, 4), (4, 16), (-30, 14)
OLD_S_MIN, OLD_S_MAX = 20 * 60, 6 * 3600


class Distraction(NamedTuple):
    offset_s: float
    description: str
    act: Callable[[], None]


def plan(node: Node) -> list[Distraction]:
    """Draws all random values now, so that they do not depend on the order in which threads run."""
    random = node.random
    planned: list[Distraction] = []

    def add(window: tuple[int, int], description: str, act: Callable[[], None]) -> None:
        planned.append(Distraction(random.uniform(*window), description, act))

    def add_event(window: tuple[int, int], scope: dict[str, str], age_s: float = 0) -> None:
        text = random.choice([node.new_change(), node.deploy_text(node.new_version())])
        add(
            window, f"event `{text}` for {scope}, {age_s:.0f} s old", partial(node.fleet.post_event, text, scope, age_s)
        )

    add_event(BEFORE, {"service": node.service.name}, age_s=OLD_S_MIN * (OLD_S_MAX / OLD_S_MIN) ** random.random())
    for window in (BEFORE, AROUND, AFTER):
        add_event(window, node.scope(random.choice(node.neighbours)))
    # Further events and upgrades elsewhere come from the other runs of the round.
    add_event(AROUND, {"service": node.fleet.service_names.pop()})

    upgraded, version = random.choice(node.neighbours), node.new_version()
    add(ANY_TIME, f"{upgraded.name} restarts as {version}", partial(upgrade, node, upgraded, version))
    noisy, error = random.choice(node.neighbours), ("error", node.new_errors.pop(), random.uniform(0.5, 2))
    add(ANY_TIME, f"{noisy.name} begins to log `{error[1]}`", partial(begin_logging, node, noisy, error))

    *short, ending, starting = (Program(name, process=name) for name in random.sample(wording.COMMANDS, 6))
    for window, command in zip((BEFORE, BEFORE, AROUND, AFTER), short, strict=True):
        brief = replace(command, life_s=random.uniform(1, 8), cpu_share=random.choice([0, 0.02]))
        add(window, f"{brief.name} runs for {brief.life_s:.0f} s", partial(node.start, brief))
    node.programs.append(ending)
    add(ANY_TIME, f"{ending.name} ends", partial(node.signal, ending, signal.SIGTERM))
    add(ANY_TIME, f"{starting.name} starts", partial(node.start, starting))
    return sorted(planned, key=lambda it: it.offset_s)


def upgrade(node: Node, program: Program, version: str) -> None:
    program.version = version
    node.start(program)


def begin_logging(node: Node, program: Program, message: tuple[str, str, float]) -> None:
    program.noise.append(message)
    node.apply(program)
