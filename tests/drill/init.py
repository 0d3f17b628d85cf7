"""Process 1 of a node. Usage: `init DIRECTORY VOLUME AGENT...`.

Each line of standard input is a command: `start NAME` starts or replaces a program, `signal NAME NUMBER` signals it,
and `agent` starts the agent. When this process ends, the kernel kills the others in its namespace.
"""

import os
import signal
import subprocess
import sys
import time
import traceback
from contextlib import suppress
from pathlib import Path

from .workload import Workload


def start(name: str) -> int:
    """Forks, because a new interpreter for each program would cost too much CPU."""
    if pid := os.fork():
        return pid
    try:
        Workload(name).run()
    except Exception:  # noqa: BLE001 - the child must never return to the command loop
        traceback.print_exc()
    os._exit(1)


def stop(pid: int) -> None:
    """Returns when the process is gone, and its ports are free."""
    with suppress(ProcessLookupError):
        while True:
            os.kill(pid, signal.SIGKILL)
            time.sleep(0.01)


def main(directory: str, volume: str, *agent: str) -> None:
    assert os.getpid() == 1, "a node needs its own namespaces"
    os.chdir(directory)
    Path("/proc/self/comm").write_text("init")
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64m", "tmpfs", volume], check=True)
    # On a busy host, the many nodes would otherwise starve the aggregator.
    os.nice(8)
    # The kernel then reaps the children.
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    pids: dict[str, int] = {}
    for line in sys.stdin:
        match line.split():
            case ["agent"]:
                os.posix_spawn(agent[0], agent, os.environ, setsigdef=[signal.SIGCHLD])
            case ["start", name]:
                if name in pids:
                    stop(pids[name])
                pids[name] = start(name)
            case ["signal", name, number]:
                os.kill(pids[name], int(number))
            case _:
                raise ValueError(f"unknown command: {line}")


if __name__ == "__main__":
    main(*sys.argv[1:])
