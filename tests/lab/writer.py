"""The oracle: a client that keeps writing."""

import threading
import time

from .hosts import Host
from .service import Service

INTERVAL_S = 0.5
# A longer pause between commits is an interruption.
GAP_S_MAX = 3


class Writer:
    """Writes through one member while that works, and otherwise through all of them."""

    def __init__(self, service: Service) -> None:
        self.service = service
        self.errors: dict[str, str] = {}
        self._preferred = service.hosts[0]
        self._last_commit = time.monotonic() - GAP_S_MAX
        self._streak_start = self._last_commit
        self._pauses: list[tuple[float, float]] = []
        self._lock = threading.Lock()
        # A thread for each host keeps a hanging write from delaying the others.
        for host in service.hosts:
            threading.Thread(target=self._write_forever, args=(host,), daemon=True).start()

    def _write_forever(self, host: Host) -> None:
        while True:
            time.sleep(INTERVAL_S)
            if host in self.service.removed or (host is not self._preferred and self.stalled_s() < 2 * INTERVAL_S):
                continue
            try:
                self.service.write(host)
            except Exception as error:  # noqa: BLE001 - each client library has its own errors
                self.errors[host.name] = repr(error)[:200]
                time.sleep(INTERVAL_S)
                continue
            with self._lock:
                if not self.is_writing():
                    self._streak_start = time.monotonic()
                    self._pauses.append((self._last_commit, self._streak_start))
                self._last_commit = time.monotonic()
                self._preferred = host
                self.errors.pop(host.name, None)

    def stalled_s(self, since: float = 0) -> float:
        return time.monotonic() - max(since, self._last_commit)

    def is_writing(self) -> bool:
        return self.stalled_s() < GAP_S_MAX

    def steady_s(self, since: float) -> float:
        """For how long after `since` writes have been committing without an interruption."""
        with self._lock:
            return self._last_commit - max(since, self._streak_start) if self.is_writing() else 0

    def longest_pause_s(self, since: float) -> float:
        return max([self.stalled_s(since), *(end - max(since, start) for start, end in self._pauses)])

    def survives(self, since: float) -> bool:
        """Whether writes go on or resume within an election, and then keep going."""
        hold_s = self.service.hold_s()
        deadline = time.monotonic() + 3 * (self.service.election_s + hold_s)
        while self.steady_s(since) < hold_s:
            if self.stalled_s(since) > self.service.election_s or time.monotonic() > deadline:
                return False
            time.sleep(0.25)
        return True
