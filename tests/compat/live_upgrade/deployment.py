"""Aggregators, agents and PostgreSQL on loopback, each started from a directory of programs that the test chooses."""

import json
import os
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path
from typing import Any, NamedTuple

WAIT_S_MAX = 90


class Addresses(NamedTuple):
    grpc: str
    enrol: str
    http: str


def eventually(what: str, check: Callable[[], Any]) -> Any:
    """Returns the first true result of `check`. After a timeout, fails with its last result or failed assertion."""
    deadline = time.monotonic() + WAIT_S_MAX
    while True:
        try:
            if last := check():
                return last
        except (AssertionError, ConnectionError) as error:
            last = error
        assert time.monotonic() < deadline, f"timed out waiting for {what}: {last}"
        time.sleep(0.25)


class Deployment(ExitStack):
    """Owns a directory, ports and processes. Leaving the context kills the processes."""

    def __init__(self, root: Path, cli: Path) -> None:
        super().__init__()
        self.root = root
        self.cli = cli
        self.aggregators: dict[str, Addresses] = {}
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(root), "LC_ALL": "C"}

    def reserve_port(self) -> int:
        """A bound socket that never listens keeps the port from other programs, also while its server restarts."""
        reservation = self.enter_context(socket.socket())
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        return reservation.getsockname()[1]

    def run(self, *command: str | Path, stdin: str = "") -> str:
        done = subprocess.run(
            command,
            check=False,
            input=stdin,
            cwd=self.root,
            env=self.environment,
            capture_output=True,
            text=True,
            timeout=120,
        )
        assert done.returncode == 0, f"`{' '.join(map(str, command))}` exited with {done.returncode}: {done.stderr}"
        return done.stdout

    def spawn(self, name: str, *command: str | Path) -> None:
        with (self.root / f"{name}.stderr").open("ab") as log:
            process = subprocess.Popen(
                command, cwd=self.root, env=self.environment, stdin=subprocess.PIPE, stdout=log, stderr=log
            )
        self.processes[name] = self.enter_context(process)
        self.callback(process.kill)

    def stop(self, name: str) -> None:
        process = self.processes.pop(name)
        process.terminate()
        assert process.wait(WAIT_S_MAX) == 0, f"{name} did not stop cleanly"

    def kill(self, name: str) -> None:
        self.processes.pop(name).kill()

    def start_postgres(self) -> None:
        """Starts a server, and makes it the database of every later aggregator command."""
        assert shutil.which("initdb"), f"PostgreSQL's `initdb` is not on PATH: {os.environ['PATH']}"
        # PostgreSQL refuses to run as root, and another user cannot enter the test's directory.
        home = self.enter_context(tempfile.TemporaryDirectory())
        setpriv = ["setpriv", "--pdeathsig=QUIT"]
        if os.getuid() == 0:
            shutil.chown(home, "postgres")
            setpriv += ["--reuid=postgres", "--regid=postgres", "--clear-groups"]
        prefix, data, port = [*setpriv, "env", "-C", home], ["-D", f"{home}/data"], str(self.reserve_port())
        self.run(*prefix, "initdb", *data, "--no-sync", "-EUTF8", "-Uquorate", "-Atrust")
        self.spawn("postgres", *prefix, "postgres", *data, "-F", "-h127.0.0.1", "-p", port, "-k", "")
        # Unlike SIGKILL, this also ends the server's children and frees its shared memory.
        self.callback(self.processes["postgres"].wait, WAIT_S_MAX)
        self.callback(self.processes["postgres"].send_signal, signal.SIGQUIT)
        eventually("PostgreSQL", lambda: self.run("pg_isready", "-h127.0.0.1", "-p", port))
        self.environment["DATABASE_URL"] = f"postgres://quorate@127.0.0.1:{port}/postgres"

    def initialise(self, programs: Path, first: str, *standbys: str) -> None:
        """Creates the CA, the aggregators' state directories and their shared configuration."""
        for name in (first, *standbys):
            self.aggregators[name] = Addresses(*(f"127.0.0.1:{self.reserve_port()}" for _ in Addresses._fields))
        grpc, enrol, _ = zip(*self.aggregators.values(), strict=True)
        # The other presets would alert on the machine that runs the test.
        (self.root / "aggregator.toml").write_text(f"""
            advertise = {{ grpc = {json.dumps(grpc)}, enrol = {json.dumps(enrol)} }}
            health.probe_port = {self.reserve_port()}
            rules = {{ files = [], presets = ["cluster"] }}
            notify.receiver.pages.log.path = "{self.root}/pages.jsonl"
        """)
        self.aggregator(programs, first, "init", "--name", first, "--address", "127.0.0.1", "--no-token")
        for name in standbys:
            bundle = self.aggregator(programs, first, "ca", "export", "-")
            self.aggregator(programs, name, "ca", "import", "-", "--name", name, "--address", "127.0.0.1", stdin=bundle)
        shutil.copytree(self.root / first / "admin", self.root / "admin")
        (self.root / "client.toml").write_text(f"""
            address = "{",".join(grpc)}"
            ca = "admin/ca.crt"
            cert = "admin/admin.crt"
            key = "admin/admin.key"
        """)

    def aggregator(self, programs: Path, name: str, *arguments: str, stdin: str = "") -> str:
        """Runs a command of `quorate-aggregator` on a state directory."""
        place = ("--config", "aggregator.toml", "--dir", name)
        return self.run(programs / "quorate-aggregator", *arguments, *place, stdin=stdin)

    def start_aggregator(self, programs: Path, name: str) -> None:
        """Returns when the aggregator listens, as the leader or as a standby."""
        listen = [f"--listen-{kind}={address}" for kind, address in self.aggregators[name]._asdict().items()]
        place = ("--config", "aggregator.toml", "--dir", name)
        self.spawn(name, programs / "quorate-aggregator", "run", "--stop-on-stdin-eof", *place, *listen)
        process = self.processes[name]
        eventually(f"{name} to listen", lambda: process.poll() is not None or self.status(name, "/-/healthy") == 200)
        assert process.poll() is None, f"{name} exited with {process.returncode}"

    def enrol(self, programs: Path, node: str, token: str) -> None:
        """Enrols a node, whose agent collects the file `NODE.log`."""
        (self.root / f"{node}.log").touch()
        (self.root / f"{node}.toml").write_text(f"""
            budget = {{ cpu = "0%", memory = "0B" }}
            sample.disabled = ["systemd"]
            logs.file = [{{ name = "app", paths = ["{self.root}/{node}.log"] }}]
        """)
        place = ("--config", f"{node}.toml", "--dir", node)
        self.run(programs / "quorate-agent", "enroll", *place, "--name", node, "--token", token)

    def start_agent(self, programs: Path, node: str) -> None:
        place = ("--config", f"{node}.toml", "--dir", node)
        self.spawn(node, programs / "quorate-agent", "run", "--stop-on-stdin-eof", *place)

    def quorate(self, *arguments: str) -> Any:
        """Runs the CLI in `self.cli` as the admin, and returns its JSON output."""
        return json.loads(self.run(self.cli / "quorate", "--config=client.toml", "-ojson", *arguments) or "null")

    def status(self, name: str, path: str, token: str | None = None, method: str = "GET") -> int:
        """The status of an HTTP request to an aggregator."""
        return self.request(name, method, path, headers={"Authorization": f"Bearer {token}"} if token else {})[0]

    def request(self, name: str, method: str, path: str, **options: Any) -> tuple[int, bytes]:
        """The status and the body of the response. `options` are those of `HTTPConnection.request`."""
        with closing(HTTPConnection(self.aggregators[name].http, timeout=WAIT_S_MAX)) as connection:
            connection.request(method, path, **options)
            response = connection.getresponse()
            return response.status, response.read()
