"""The settings of a program on a node. The drill writes them to a file, which the running program rereads."""

import json
from dataclasses import asdict, dataclass, field
from pathlib import Path


@dataclass
class Program:
    """A service or a background job. The defaults describe a healthy, idle process."""

    name: str
    process: str
    seed: int = 0
    port: int = 0
    metrics_port: int = 0
    version: str = ""
    has_build_info: bool = False
    has_process_metrics: bool = False
    # Empty for a program without a log.
    log_format: str = ""
    # The level, the template and the lines per second of each message.
    noise: list[tuple[str, str, float]] = field(default_factory=list)
    # A PEM file with the chain and the key.
    certificate: str = ""

    # What a request needs. A request that fails logs `error`, unless that is empty, and responds with `error_body`.
    dependency_port: int = 0
    journal: str = ""
    work_s: float = 0
    error: str = ""
    error_body: str = ""

    # Faults.
    is_failing: bool = False
    is_health_exempt: bool = False
    is_hung: bool = False
    health_body: str = "ok"
    pending_jobs: int = 20
    cpu_share: float = 0
    leak_bytes_per_s: int = 0
    is_killed_at_leak_limit: bool = False
    leak_descriptors_per_s: int = 0
    fill_path: str = ""
    # After this time the process logs `fatal`, unless that is empty, and exits. 0 is no limit.
    life_s: float = 0
    fatal: str = ""

    def save(self, directory: Path) -> None:
        draft = directory / f"{self.name}.draft"
        draft.write_text(json.dumps(asdict(self)))
        draft.replace(directory / f"{self.name}.json")

    @staticmethod
    def load(name: str) -> "Program":
        return Program(**json.loads(Path(f"{name}.json").read_text()))
