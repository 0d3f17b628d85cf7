"""A container's firmware: it boots the host again after `systemctl reboot`."""

import threading

from tests.install.containers import Host
from tests.lab.defaults.site import FLAGS
from tests.lab.tools import run

# With --keep-unit, systemd-nspawn leaves a reboot to its supervisor.
REBOOT_EXIT_CODE = 133
OFF_S = 2


class Power:
    def __init__(self, host: Host) -> None:
        self.reboots = 0
        # While it is set, a reboot ends with the host off.
        self.stays_down = False
        self._host = host
        self._closed = threading.Event()
        self._thread = threading.Thread(target=self._supervise, daemon=True)
        self._thread.start()

    def close(self) -> None:
        self._closed.set()
        self._thread.join()

    def _supervise(self) -> None:
        while not self._closed.wait(0.2):
            if self._host.nspawn and self._host.nspawn.poll() == REBOOT_EXIT_CODE:
                self._reboot()

    def _reboot(self) -> None:
        self.reboots += 1
        self._host.init = None
        self._host.remove_cgroups()

        # The network namespace outlives the host, and would still answer.
        ip = ("ip", "-n", self._host.netns)
        run(*ip, "link", "set", "eth0", "down")
        run(*ip, "-4", "address", "flush", "dev", "eth0", "secondary")

        while not self._closed.wait(OFF_S):
            if not self.stays_down:
                run(*ip, "link", "set", "eth0", "up")
                self._host.boot(FLAGS)
                return
