"""The registry of scenarios, and those that every service gets: a rolling restart and seeded faults."""

import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from .lab import Lab, S
from .service import Service

PAGE_PREFIXES = ("Quorum", "Node", "Cluster", "MassLoss")
# An alert's `for` plus `group_wait`.
PAGE_DELAY_S = 22
# Long enough for Consul to remove the server, and for Quorate to see the node as down.
REBOOT_S = 15


@dataclass
class Scenario:
    service_type: type[Service]
    run: Callable[[Lab, Any], None]
    size: int
    start: bool = True


SCENARIOS: dict[str, Scenario] = {}


def register(service_type: type[S]) -> type[S]:
    """Gives a service the common scenarios. Its file must be named after its kind, with `_` for `-`."""
    scenario(service_type)(rolling)
    for size in service_type.sizes:
        SCENARIOS[f"{service_type.kind}/seeded_{size}"] = Scenario(service_type, seeded, size)
    return service_type


def scenario(service_type: type[S], size: int = 0, start: bool = True) -> Callable[[Callable[[Lab, S], None]], None]:
    """Registers a function as a scenario. With `start=False`, it calls `lab.start` itself."""

    def add(run: Callable[[Lab, S], None]) -> None:
        SCENARIOS[f"{service_type.kind}/{run.__name__}"] = Scenario(
            service_type, run, size or service_type.sizes[0], start
        )

    return add


def rolling(lab: Lab, service: Service) -> None:
    """The manual's procedure must finish without an outage or a page. A pair fails over during the second reboot."""
    wait = ("--wait", f"--wait-timeout={service.start_s:.0f}s", "--holder=lab")
    for host in lab.hosts:
        assert lab.ask("maintenance", host.name, "on", "--if-safe", *wait), f"{host} never became safe to stop"
        boot_at = time.monotonic() + REBOOT_S
        if not lab.verify_stop(host, agent=True):
            return
        if host is lab.hosts[1] and len(lab.monitor.aggregators) > 1:
            lab.monitor.fail_over()
            lab.step("kill the leading aggregator")
        time.sleep(max(0, boot_at - time.monotonic()))
        lab.expect_writes()
        lab.boot(host)
        assert lab.ask("maintenance", host.name, "off", *wait), f"{host} was never released"
    time.sleep(PAGE_DELAY_S)
    lab.judge()
    if pages := [name for name in lab.monitor.pages() if name.startswith(PAGE_PREFIXES)]:
        lab.fail(f"the rolling restart paged: {pages}")


def seeded(lab: Lab, service: Service) -> None:
    """Rounds of random faults, each followed by the stops that Quorate allows and a repair."""
    deadline = time.monotonic() + 60 * lab.options.minutes
    round_number = 0
    while lab.result.counts["stops"] < lab.options.stops and time.monotonic() < deadline:
        round_number += 1
        # A round's faults do not depend on Quorate's earlier answers.
        lab.random.seed(f"{lab.result.name} {lab.result.seed} {round_number}")
        lab.log(f"round {round_number}")
        asks_during_repair = lab.random.random() < 0.6
        if break_cluster(lab, service) or lab.random.random() < 0.5:
            lab.judge()
        stop_while_safe(lab, service)
        if asks_during_repair:
            lab.repair(wait=False)
            # The first "safe" after a repair is the most likely to be wrong.
            stop_while_safe(lab, service, within_s=service.election_s + service.lost_after_s)
        lab.repair()
        # Quorate distrusts members that have just returned, and would refuse everything.
        lab.ok_to_stop(lab.random.choice(lab.hosts), within_s=10)
    assert lab.result.counts["stops"], "Quorate allowed no stop"


def break_cluster(lab: Lab, service: Service) -> bool:
    """Returns whether the faults must settle, because the service itself needs time to notice them."""
    random = lab.random
    changes = [*service.membership_changes(), *service.modes()]
    must_settle = False
    count = random.choice([1, 1, 1, 2, len(lab.hosts) // 2 + 1])
    if changes and random.random() < 0.45:
        index = random.randrange(len(changes))
        lab.apply(changes[index], random.choice(lab.hosts))
        must_settle = index >= len(service.membership_changes())
        count -= 1
    for host in random.sample(lab.hosts, count):
        fault = random.choice(["kill", "kill", "freeze", "freeze", "isolate", "cut", "split"])
        peer = random.choice(service.others(host))
        match fault:
            case "kill":
                lab.kill(host)
            case "freeze":
                lab.freeze(host)
            case "isolate":
                lab.partition([host], service.others(host))
            case "cut":
                lab.partition([host], [peer])
            case "split":
                lab.partition([host, peer], service.others(host, peer))
        must_settle |= fault not in ("kill", "freeze")
    return must_settle or not service.has_fresh_views


def stop_while_safe(lab: Lab, service: Service, within_s: float = 0) -> None:
    """Asks about random running members and pairs, and stops those that are called safe."""
    for _ in range(4):
        running = service.running()
        if not running:
            return
        count = 2 if len(running) > 1 and not within_s and lab.random.random() < 0.3 else 1
        hosts = lab.random.sample(running, count)
        if not lab.ok_to_stop(*hosts, within_s=within_s):
            lab.result.counts["refusals"] += 1
        elif not lab.verify_stop(*hosts, clean=lab.random.random() < 0.5, agent=lab.random.random() < 0.3):
            return
        within_s = 0
