"""The kinds of incident.

Each is a generator. Up to its first `yield` it prepares the node. It is resumed at the time of the injection, causes
the failure, and yields the truth. Anything after that keeps the failure going until the round ends.

A candidate names the cause only if it tells the on-call engineer what to revert, stop, restart or renew. Effects of
the cause, such as failed requests or the errors that follow a deploy, do not count.
"""

import os
import signal
import socket
import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from . import certificate, truth, wording
from .node import Node
from .program import Program
from .truth import Clue, Truth, about, change, line, word

Script = Iterator[Truth | None]
LEAK_BYTES_PER_S = 12 << 20


class Kind(NamedTuple):
    script: Callable[[Node], Script]
    alert: str = "ServiceDown"
    # The approximate time from the injection to the failure.
    lead_s: float = 0


def fail(node: Node, program: Program, is_logged: bool = True) -> None:
    program.is_failing, program.error = True, node.new_errors.pop() if is_logged else ""
    node.apply(program)


def deploy(node: Node, program: Program, is_recorded: bool) -> Truth:
    """Rolls out a version that soon fails. Either an event or the build information reveals it, but not both."""
    program.has_build_info = not is_recorded
    program.version = node.new_version()
    if is_recorded:
        node.record(node.deploy_text(program.version), node.scope(program))
    node.start(program)
    node.fleet.sleep(node.random.uniform(0, 8))
    fail(node, program)
    clue = Clue(("change", "series"), text=(word(program.version),))
    return Truth(f"{program.name} was deployed in version {program.version}", (clue,))


def bad_deploy(node: Node, is_recorded: bool) -> Script:
    node.service.has_build_info = not is_recorded
    yield None
    yield deploy(node, node.service, is_recorded)


def feature_flag(node: Node) -> Script:
    """The health check still passes, and the alert has a `job` but no `service`."""
    node.service.is_health_exempt = True
    yield None
    node.record(text := node.new_change(), node.scope(node.service))
    fail(node, node.service)
    yield Truth(f"{node.service.name}: {text}", (change(text),))


def host_change(node: Node) -> Script:
    yield None
    node.record(text := node.new_change(), {"node": node.name})
    node.fleet.sleep(node.random.uniform(0, 8))
    fail(node, node.service, is_logged=False)
    yield Truth(f"{node.name}: {text}", (change(text),))


def check_edit(node: Node) -> Script:
    service = node.service
    node.checked.remove(service)
    add = ["services", "add", service.name, "--interval", "2s", "--locations", f'node="{node.name}"']
    node.after_boot = lambda: node.fleet.quorate(*add, f"http://127.0.0.1:{service.port}/health")
    yield None
    edited = time.time()
    path, *flags = node.random.choice([["healthz"], ["health", "--set", "http.status=204"]])
    node.fleet.quorate(*add, f"http://127.0.0.1:{service.port}/{path}", "--replace", *flags)
    clue = Clue(("change",), text=(word(service.name), "check"), time_min=edited - 1)
    yield Truth(f"the check of {service.name} was edited", (clue,))


def runaway(node: Node, is_new: bool) -> Script:
    job = node.new_job() if is_new else node.job
    yield None
    job.cpu_share = 0.25
    (node.start if is_new else node.apply)(job)
    yield Truth(f"{job.process} spins", (about(job, truth.CPU),))


def memory_leak(node: Node, is_killed: bool) -> Script:
    """The kill is as silent as the OOM killer's. That the process is gone is only an effect of the leak."""
    program = node.service if is_killed else node.random.choice([node.service, node.job])
    yield None
    program.leak_bytes_per_s, program.is_killed_at_leak_limit = LEAK_BYTES_PER_S, is_killed
    node.apply(program)
    yield Truth(f"{program.process} ({program.name}) leaks memory", (about(program, truth.MEMORY),))


def fill_volume(node: Node) -> Clue:
    node.job.fill_path = f"{node.volume}/dump"
    node.apply(node.job)
    return about(node.job, truth.WRITES)


def disk_filling(node: Node) -> Script:
    """The alert already says that the volume is filling, so only the writer counts."""
    yield None
    yield Truth(f"{node.job.process} fills {node.volume}", (fill_volume(node),))


def disk_full(node: Node) -> Script:
    service = node.service
    service.journal, service.error = f"{node.volume}/journal", node.random.choice(wording.SYSTEM_ERRORS)
    yield None
    volume = Clue(("series", "alert"), text=(word(str(node.volume)),))
    clues = (fill_volume(node), volume, line(service.error, "No space left"))
    yield Truth(f"{node.job.process} filled {node.volume}, which {service.name} writes to", clues)


def add_dependency(node: Node) -> Program:
    dependency = node.add_service()
    peer = node.random.choice([dependency.name, f"127.0.0.1:{dependency.port}"])
    node.service.dependency_port = dependency.port
    node.service.error = node.random.choice(wording.DEPENDENCY_ERRORS).replace("{peer}", peer)
    return dependency


def lost_dependency(node: Node, number: signal.Signals, is_checked: bool = False) -> Script:
    """The service's error names the dependency or its address, and so counts."""
    dependency = add_dependency(node)
    if is_checked:
        node.checked.append(dependency)
    yield None
    node.signal(dependency, number)
    own = truth.SUSPENDED if number == signal.SIGSTOP else truth.GONE
    state = about(dependency, f"{truth.UNREACHABLE}|{own}", kinds=("process", "series", "alert"))
    description = f"the dependency {dependency.name} ({dependency.process}) got {number.name}"
    yield Truth(description, (state, line(node.service.error)))


def dependency_deploy(node: Node) -> Script:
    dependency = add_dependency(node)
    dependency.has_build_info = False
    yield None
    yield deploy(node, dependency, is_recorded=True)


def restart_loop(node: Node) -> Script:
    """Every new process dies before it listens. A single exit does not describe that, but its fatal line does."""
    fatal = node.random.choice(["", node.random.choice(wording.FATAL)])
    broken = replace(node.service, port=0, metrics_port=0, life_s=1.5, fatal=fatal)
    yield None
    node.start(broken)
    restarts = about(broken, truth.RESTARTS, kinds=("process", "series", "change"))
    yield Truth(f"{broken.process} keeps restarting", (restarts, line(fatal)) if fatal else (restarts,))
    while True:
        node.fleet.sleep(3)
        node.start(broken)


def expired_certificate(node: Node) -> Script:
    node.service.certificate = f"{node.directory}/server.pem"
    node.before_boot = lambda injection: certificate.issue(node, injection)
    yield None
    clue = Clue(("change", "series", "alert"), text=("cert", "expir"))
    yield Truth(f"the certificate of {node.service.name} expired", (clue,))


def crash(node: Node) -> Script:
    service = node.service
    yield None
    service.life_s, service.fatal = 1, node.random.choice(wording.FATAL)
    node.apply(service)
    yield Truth(f"{service.process} crashed: {service.fatal}", (line(service.fatal),))


def signalled(node: Node, number: signal.Signals, state: str) -> Script:
    yield None
    node.signal(node.service, number)
    clue = Clue(("process", "series"), text=(word(node.service.process), state, "process"))
    yield Truth(f"{node.service.process} got {number.name}", (clue, about(node.service, state, kinds=("process",))))


def descriptor_leak(node: Node) -> Script:
    service = node.service
    service.journal, service.error = os.devnull, node.random.choice(wording.SYSTEM_ERRORS)
    yield None
    service.leak_descriptors_per_s = 8
    node.apply(service)
    clues = (about(service, truth.DESCRIPTORS), line(service.error, "Too many open files"))
    yield Truth(f"{service.process} ran out of file descriptors", clues)


def traffic_surge(node: Node) -> Script:
    """Clients outside the node keep more requests waiting than the service can answer within the check's timeout."""
    service = node.service
    service.work_s = 0.04
    yield None
    requests = Clue(("series",), text=("request", truth.INCREASE, word(service.name, node.name)))
    access_log = replace(line(wording.ACCESS), text=(word(service.name), truth.INCREASE))
    yield Truth(f"requests to {service.name} surged", (requests, access_log))
    waiting: deque[socket.socket] = deque()
    try:
        while not node.fleet.ended.is_set():
            waiting.append(socket.create_connection(("127.0.0.1", service.port), timeout=10))
            waiting[-1].sendall(b"GET /items/1 HTTP/1.1\r\n\r\n")
            if len(waiting) > 90:
                with suppress(OSError), waiting.popleft() as oldest:
                    oldest.recv(4096)
    finally:
        for connection in waiting:
            connection.close()


def new_error(node: Node) -> Script:
    yield None
    fail(node, node.service)
    yield Truth(f"{node.service.name} fails with: {node.service.error}", (line(node.service.error),))


def unexplained(node: Node, **fault: object) -> Script:
    yield None
    vars(node.service).update(fault)
    node.apply(node.service)
    yield Truth(f"no recorded cause: {node.service.name} has {fault}")


KINDS = {
    "bad_deploy": Kind(partial(bad_deploy, is_recorded=True), lead_s=4),
    "unrecorded_deploy": Kind(partial(bad_deploy, is_recorded=False), lead_s=4),
    "dependency_deploy": Kind(dependency_deploy, lead_s=4),
    "feature_flag": Kind(feature_flag, "ErrorRateHigh", lead_s=4),
    "host_change": Kind(host_change, lead_s=4),
    "check_edit": Kind(check_edit),
    "runaway": Kind(partial(runaway, is_new=False), "NodeCpuHigh", lead_s=6),
    "new_runaway": Kind(partial(runaway, is_new=True), "NodeCpuHigh", lead_s=6),
    "memory_leak": Kind(partial(memory_leak, is_killed=False), "NodeMemoryHigh", lead_s=12),
    "memory_kill": Kind(partial(memory_leak, is_killed=True), lead_s=17),
    "disk_filling": Kind(disk_filling, "VolumeAlmostFull", lead_s=18),
    "disk_full": Kind(disk_full, lead_s=16),
    "dead_dependency": Kind(partial(lost_dependency, number=signal.SIGKILL)),
    "dead_checked_dependency": Kind(partial(lost_dependency, number=signal.SIGKILL, is_checked=True)),
    "hung_dependency": Kind(partial(lost_dependency, number=signal.SIGSTOP)),
    "restart_loop": Kind(restart_loop),
    "expired_certificate": Kind(expired_certificate),
    "crash": Kind(crash),
    "killed": Kind(partial(signalled, number=signal.SIGKILL, state=truth.GONE)),
    "suspended": Kind(partial(signalled, number=signal.SIGSTOP, state=truth.SUSPENDED)),
    "descriptor_leak": Kind(descriptor_leak, lead_s=15),
    "traffic_surge": Kind(traffic_surge),
    "new_error": Kind(new_error),
    "silent_errors": Kind(partial(unexplained, is_failing=True)),
    "silent_hang": Kind(partial(unexplained, is_hung=True)),
    "silent_slowness": Kind(partial(unexplained, work_s=2.5)),
    "wrong_content": Kind(partial(unexplained, health_body="")),
    "gauge_threshold": Kind(partial(unexplained, pending_jobs=900), "BacklogHigh"),
}
