"""The hosts of one case, on a site of their own because service names repeat. Several suites build on it."""

import argparse
import shutil
import subprocess
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import TypeVar

from tests.install.containers import Host

from .defaults.site import Site, shell
from .report import Result, print_result

ERRORS = (AssertionError, OSError, subprocess.TimeoutExpired)
Case = TypeVar("Case")


@dataclass
class Stack:
    site: Site
    result: Result
    directory: Path
    hosts: dict[str, Host] = field(default_factory=dict, init=False)

    @property
    def suite(self) -> str:
        """Its folder is copied to each host, and its `stack.sh` is loaded for each script."""
        return self.result.name.partition("/")[0]

    def note(self, text: str) -> None:
        with (self.directory / "steps.log").open("a") as log:
            print(time.strftime("%T"), text, file=log)

    def shell(self, host: str, script: str, seconds: int = 290) -> str:
        return shell(self.hosts[host], f". /opt/{self.suite}/stack.sh; {script}", seconds)

    def run(self, step: str, scripts: dict[str, str]) -> None:
        for host, script in scripts.items():
            self.note(f"{step} on {host}: {self.shell(host, script)}")

    def error_of(self, host: str, script: str, seconds: int) -> str:
        """Empty if the script succeeds."""
        try:
            self.shell(host, script, seconds)
        except AssertionError as error:
            return str(error)
        return ""

    def boot(self, names: Sequence[str], more_addresses: str = "") -> None:
        """The hosts get their addresses in this order. `more_addresses` has further lines of /etc/hosts."""
        addresses = "".join(f"192.0.2.{number} {name}\n" for number, name in enumerate(names, start=1))
        for name in names:
            host = self.hosts[name] = self.site.enter_context(self.site.host(name))
            self.site.callback(self.save_logs, name)
            host.write("/etc/hosts", f"127.0.0.1 localhost\n{addresses}{more_addresses}")
            shutil.copytree(Path(__file__).parent / self.suite, host.path(f"/opt/{self.suite}"))
            self.note(f"{name} has PID {host.init}")

    def save_logs(self, host: str) -> None:
        files = "/etc/quorate/agent.d/*.toml /var/log/{nginx/error,postgresql/*,redis/*}.log"
        # The fault may have ended the host.
        with suppress(*ERRORS):
            text = self.shell(host, f"journalctl -o short-precise; tail -n 2000 {files} || true")
            (self.directory / f"{host}.log").write_text(text)


def run_on_sites(
    options: argparse.Namespace, cases: dict[str, Case], run: Callable[[Site, Result, Path, Case], None]
) -> list[Result]:
    """Calls `run` for each case, with a new site, its result and its directory. An error fails only that case."""

    def run_case(number: int, name: str) -> Result:
        result = Result(name, options.seed, counts={})
        directory = options.results / name
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True)
        started = time.monotonic()
        try:
            with Site(f"c{number}") as site:
                run(site, result, directory, cases[name])
        except ERRORS as error:
            result.failures.append(str(error))
        result.seconds = round(time.monotonic() - started)
        print_result(result)
        return result

    subprocess.run([".ci/services.d/install-lab-image"], check=True)
    with Site() as site, ThreadPoolExecutor(options.jobs) as pool:
        site.install(options.bin, options.agent)
        return list(pool.map(run_case, range(len(cases)), cases))
