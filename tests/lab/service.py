"""What the lab needs to know of a clustered service."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

from .hosts import Host

if TYPE_CHECKING:
    from .lab import Lab

Undo = Callable[[], object]
# Changes a sound cluster, and returns once the change is in effect. The host is a random member, and may be ignored.
# The undo runs after the network is healed and the servers are started, perhaps before they answer.
Change = Callable[[Host], Undo]


class Service(ABC):
    # The preset, which is also the name of the quorum.
    kind: str
    # The names that `start` gives to `Host.spawn`, in the order in which they stop.
    processes: Sequence[str]
    # The ports that members use among themselves.
    peer_ports: Sequence[int]
    # The longest pause in writes that a failover may cause.
    election_s: float
    # How long Quorate waits without writes before it reports `lost`.
    lost_after_s: float
    # How long the cluster may take to become sound.
    start_s: float = 180
    # False if Quorate sees even a kill only with the next sample.
    has_fresh_views = True
    # The numbers of hosts in seeded runs. Scenarios use the first by default.
    sizes: Sequence[int] = (3, 5)

    def __init__(self, lab: "Lab") -> None:
        self.lab = lab
        self.hosts = list(lab.hosts)
        # Hosts that are no longer members. The writer avoids them, and a repair does not start them.
        self.removed: set[Host] = set()
        # The keys of `[health.quorum.NAME]`.
        self.settings: dict[str, Any] = {"preset": self.kind}

    @abstractmethod
    def start(self, host: Host) -> None:
        """Starts the host's servers that are not running, without waiting for them."""

    @abstractmethod
    def write(self, host: Host) -> None:
        """Commits a write through this host, to every shard, or raises. Each host is called from its own thread."""

    @abstractmethod
    def is_sound(self) -> bool:
        """Whether the service itself reports every host as a full, healthy member. An exception means no."""

    @abstractmethod
    def version(self) -> str:
        """The server's version."""

    def create(self) -> None:
        """Forms the cluster for the first time, with its accounts and the writer's table."""
        self.recover()

    def recover(self) -> None:
        """Starts the stopped members. All of them may be stopped."""
        for host in self.members():
            self.start(host)

    def rejoin_strays(self) -> None:  # noqa: B027 - most services do that by themselves
        """Does what an operator must do about members that stay apart after a repair."""

    def stop(self, host: Host) -> None:
        for name in self.processes:
            host.stop(name)

    def kill(self, host: Host) -> None:
        for name in self.processes:
            host.kill(name)

    def freeze(self, host: Host) -> None:
        for name in self.processes:
            host.freeze(name)

    def hold_s(self) -> float:
        """How long writes must go on to prove that they will: a doomed leader may commit for a while."""
        return 4

    def membership_changes(self) -> Sequence[Change]:
        return ()

    def modes(self) -> Sequence[Change]:
        return ()

    def agent_config(self, host: Host) -> str:
        """More lines for the host's `agent.toml`, as dotted keys."""
        return ""

    def members(self) -> list[Host]:
        return [host for host in self.hosts if host not in self.removed]

    def running(self) -> list[Host]:
        """The members with a server that is neither stopped nor frozen."""
        return [
            host
            for host in self.members()
            if any(host.is_running(name) and name not in host.frozen for name in self.processes)
        ]

    def others(self, *hosts: Host) -> list[Host]:
        return [host for host in self.hosts if host not in hosts]
