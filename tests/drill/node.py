"""The node of one run: its programs, its agent, and what an operator can do to them."""

import signal
import sys
import threading
from collections.abc import Callable
from random import Random

from . import wording
from .fleet import Fleet
from .program import Program

SLOW_COLLECTORS = ["vmstat", "pressure", "diskstats", "network", "netstat", "sockstat", "softnet"]


class Node:
    """Has the service of the incident, two unrelated services and an idle job."""

    def __init__(self, fleet: Fleet, seed: int) -> None:
        self.fleet = fleet
        self.random = random = Random(seed)
        self.name = fleet.node_names.pop()
        self.directory = fleet.root / self.name
        self.volume = self.directory / random.choice(wording.VOLUMES)
        self.volume.mkdir(parents=True)
        self.lock = threading.Lock()
        # Nothing is drawn twice on a node, so a cause cannot be mistaken for a distraction.
        self.runtimes = random.sample(wording.RUNTIMES, len(wording.RUNTIMES))
        self.job_names = random.sample(wording.JOBS, len(wording.JOBS))
        self.new_errors = random.sample(wording.NEW_ERRORS, len(wording.NEW_ERRORS))
        self.words = random.sample(wording.STEMS, len(wording.STEMS))
        self.minor_versions = random.sample(range(100), 100)

        self.programs: list[Program] = []
        self.service = self.add_service()
        self.neighbours = [self.add_service(), self.add_service()]
        self.job = self.new_job()
        self.programs.append(self.job)
        # The programs that the agent's configuration has a check for.
        self.checked = [self.service, self.neighbours[0]]
        # Steps that a kind of incident may add. The first gets the time of the injection.
        self.before_boot: Callable[[float], object] = lambda _: None
        self.after_boot: Callable[[], object] = lambda: None

    def add_service(self) -> Program:
        random, name = self.random, self.fleet.service_names.pop()
        steady = [(level, text, random.uniform(0.1, 0.8)) for level, text in random.sample(wording.STEADY, 4)]
        rare = [(level, text, 1 / random.uniform(40, 200)) for level, text in random.sample(wording.RARE, 2)]
        program = Program(
            name,
            process=random.choice([name, name, name.replace("-", "") + "d", self.runtimes.pop()]),
            seed=random.getrandbits(30),
            port=self.fleet.reserve_port(),
            metrics_port=self.fleet.reserve_port(),
            version=self.new_version(),
            has_build_info=True,
            has_process_metrics=random.random() < 0.7,
            log_format=random.choice(wording.LOG_FORMATS),
            noise=steady + rare,
            error_body=wording.fill(random.choice(wording.BODIES), random),
        )
        self.programs.append(program)
        return program

    def new_job(self) -> Program:
        name = self.job_names.pop()
        return Program(name, process=name)

    def new_version(self) -> str:
        minor = self.minor_versions.pop()
        return f"{self.random.randrange(1, 9)}.{minor}.{self.random.randrange(20)}"

    def new_change(self) -> str:
        return self.random.choice(wording.CHANGES).format(word=f"{self.words.pop()}_v{self.random.randrange(2, 9)}")

    def deploy_text(self, version: str) -> str:
        return self.random.choice(wording.DEPLOYS).format(version=version)

    def enrol(self) -> None:
        (self.directory / "agent.toml").write_text(self.configuration())
        token = self.fleet.quorate("token", "create", "--node", self.name, "--cluster", f"c-{self.name}")["token"]
        self.fleet.run(*self.agent("enroll"), "--no-start", "--token", token)

    def agent(self, command: str) -> list[str]:
        place = ["--config", f"{self.directory}/agent.toml", "--dir", f"{self.directory}/agent"]
        return [f"{self.fleet.cli}/quorate-agent", command, *place]

    def configuration(self) -> str:
        # The host's units and cgroups do not belong to this node, and longer intervals keep many agents affordable.
        text = f"""
            budget = {{ cpu = "0%", memory = "0B" }}
            sample.disabled = ["systemd", "cgroup"]
            sample.intervals_ms = {{ {", ".join(f"{name} = 5000" for name in SLOW_COLLECTORS)} }}
            remote_checks.allow = ["127.0.0.1:{self.service.port}"]
        """
        for program in (it for it in self.programs if it.port):
            text += f"""
                [[logs.file]]
                name = "{program.name}"
                paths = ["{self.directory}/{program.name}.log"]
                [[scrape.scrape_configs]]
                job_name = "{program.name}"
                scrape_interval = "{2 if program is self.service else 5}s"
                scrape_timeout = "2s"
                static_configs = [{{ targets = ["127.0.0.1:{program.metrics_port}"] }}]
            """
        for program in self.checked:
            text += f"""
                [[check]]
                name = "{program.name}"
                url = "{"https" if program.certificate else "http"}://127.0.0.1:{program.port}/health"
                interval = "2s"
                down_after = "2s"
                http.body_contains = "ok"
                {f'tls.ca_file = "{self.directory}/ca.crt"' if program.certificate else ""}
            """
        return text

    def boot(self, injection: float) -> None:
        self.before_boot(injection)
        unshare = ["unshare", "--pid", "--fork", "--mount-proc", "--kill-child"]
        init = [sys.executable, "-m", f"{__package__}.init", str(self.directory), str(self.volume)]
        self.fleet.spawn(self.name, *unshare, *init, *self.agent("run"))
        # A dependency is added last, and must be there first.
        for program in reversed(self.programs):
            self.start(program)
        self.command("agent")
        self.after_boot()

    def command(self, line: str) -> None:
        stdin = self.fleet.processes[self.name].stdin
        assert stdin
        with self.lock:
            stdin.write(f"{line}\n".encode())
            stdin.flush()

    def apply(self, program: Program) -> None:
        """Makes a running program follow its changed settings."""
        with self.lock:
            program.save(self.directory)

    def start(self, program: Program) -> None:
        """Starts or restarts a program."""
        self.apply(program)
        self.command(f"start {program.name}")

    def signal(self, program: Program, number: signal.Signals) -> None:
        self.command(f"signal {program.name} {number.value}")

    def record(self, text: str, scope: dict[str, str]) -> None:
        self.fleet.quorate("events", "add", *(f"--{key}={value}" for key, value in scope.items()), text)

    def scope(self, program: Program) -> dict[str, str]:
        """The subject of an event about a service, which some operators give with its node and some without."""
        return {"service": program.name, **self.random.choice([{}, {"node": self.name}])}
