"""Debian hosts with systemd as PID 1, on a network of their own with no route to any other."""

import os
import shlex
import signal
import subprocess
import time
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
BIN = Path(os.environ.get("BIN", "target/release"))
PACKAGES = Path(os.environ.get("PACKAGES", "target/package")).resolve()
NAMES = ["agg", "db-3", "web-1", "monitor", "node-1", "node-2", "node-3"]
ADDRESSES = {name: f"192.0.2.{number}" for number, name in enumerate(NAMES, start=1)}
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin"


def run(*command, check=True, timeout=300, **options):
    """Runs a program. `stdout` of the result includes standard error."""
    command = [str(word) for word in command]
    done = subprocess.run(
        command,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=timeout,
        check=False,
        **options,
    )
    assert not check or done.returncode == 0, f"{shlex.join(command)}: exit code {done.returncode}\n{done.stdout}"
    return done


def wait_for(what, probe, seconds=90):
    """Returns the first true result of `probe`."""
    deadline = time.monotonic() + seconds
    while not (result := probe()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.3)
    return result


def package(pattern):
    (path,) = PACKAGES.glob(pattern)
    return path


def own_cgroups():
    """This process's cgroups in the hierarchies that systemd uses."""
    root = Path("/sys/fs/cgroup")
    hybrid = {"": root / "unified", "name=systemd": root / "systemd", "memory": root / "memory", "pids": root / "pids"}
    mounts = {"": root} if (root / "cgroup.procs").exists() else hybrid
    lines = [line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines()]
    return [mounts[name] / path.lstrip("/") for _, name, path in lines if name in mounts and mounts[name].is_dir()]


class Host:
    """A container. Its files are an overlay on the image, and survive a reboot."""

    def __init__(self, name, directory, switch, address=None, image=None):
        self.name = name
        self.root = directory / "root"
        self.log = directory / "nspawn.log"
        self.netns = f"{switch}-{name}"
        self.cgroups = [parent / self.netns for parent in own_cgroups()]
        self.nspawn = None
        self.init = None

        for part in ("root", "upper", "work"):
            (directory / part).mkdir(parents=True)
        layers = f"lowerdir={image or os.environ['IMAGE']},upperdir={directory}/upper,workdir={directory}/work"
        run("mount", "-t", "overlay", "overlay", "-o", layers, self.root)
        self.write("/etc/hostname", f"{name}\n")
        self.write("/etc/hosts", "127.0.0.1 localhost\n" + "".join(f"{ip} {it}\n" for it, ip in ADDRESSES.items()))
        self.write("/etc/resolv.conf", "")

        run("ip", "netns", "add", self.netns)
        run("ip", "-n", switch, "link", "add", name, "type", "veth", "peer", "eth0", "netns", self.netns)
        run("ip", "-n", switch, "link", "set", name, "master", "bridge0", "up")
        run("ip", "-n", self.netns, "address", "add", f"{address or ADDRESSES[name]}/24", "dev", "eth0")
        for link in ("lo", "eth0"):
            run("ip", "-n", self.netns, "link", "set", link, "up")

    def boot(self, flags=(f"--bind-ro={PACKAGES}:/packages",)):
        # Each systemd needs a cgroup of its own.
        join = "".join(
            f"mkdir -p {it} && echo $$ > {it}/cgroup.procs && " for it in map(shlex.quote, map(str, self.cgroups))
        )
        nspawn = [
            *("systemd-nspawn", "--boot", f"--directory={self.root}", f"--machine={self.netns}"),
            *(f"--network-namespace-path=/run/netns/{self.netns}", *flags),
            *("--register=no", "--keep-unit", "--link-journal=no", "--resolv-conf=off", "--console=passive"),
        ]
        with self.log.open("w") as log:
            self.nspawn = subprocess.Popen(["sh", "-c", f"{join} exec {shlex.join(nspawn)}"], stdout=log, stderr=log)
        self.init = wait_for(f"systemd on {self.name}", self._find_init)
        self.run("systemctl is-system-running --wait", check=False)
        return self

    def _find_init(self):
        assert self.nspawn.poll() is None, self.log.read_text()
        found = run("pgrep", "-P", self.nspawn.pid, "-x", "systemd", check=False).stdout.strip()
        return found if found and Path(f"/proc/{found}/root/run/systemd/private").exists() else None

    def power_off(self):
        # The shutdown may kill the command that asked for it.
        self.run("systemctl poweroff", check=False)
        self.nspawn.wait(timeout=120)
        self.remove_cgroups()

    def destroy(self):
        if self.nspawn and self.nspawn.poll() is None:
            os.kill(int(self.init or self.nspawn.pid), signal.SIGKILL)
            self.nspawn.wait()
        self.remove_cgroups()
        run("ip", "netns", "delete", self.netns)
        run("umount", "--lazy", self.root)

    def remove_cgroups(self):
        for cgroup in self.cgroups:
            for directory, _, _ in os.walk(cgroup, topdown=False):
                os.rmdir(directory)

    def shell(self):
        """The start of a command line that runs a shell command as root on this host."""
        return [
            "nsenter",
            "-t",
            self.init,
            "-m",
            "-u",
            "-i",
            "-n",
            "-p",
            "-r",
            "-w",
            "env",
            "-i",
            "HOME=/root",
            f"PATH={PATH}",
            "sh",
            "-c",
        ]

    def run(self, script, check=True):
        return run(*self.shell(), f"cd /packages && {script}", check=check)

    def output(self, script):
        return self.run(script).stdout.strip()

    def path(self, path):
        """A path outside /run and /tmp, as the tests see it."""
        return self.root / path.lstrip("/")

    def write(self, path, text):
        self.path(path).parent.mkdir(parents=True, exist_ok=True)
        self.path(path).write_text(text)

    def unit(self, name, key):
        return self.output(f"systemctl show --value --property={key} {name}")


class Network:
    """Creates hosts on one bridge, and removes them at the end of a `with` block."""

    def __init__(self, directory):
        self.directory = directory
        self.switch = f"quorate-{os.getpid()}-{directory.name[-12:].replace('_', '')}"
        self.hosts = []

    def __enter__(self):
        # The upper layer of an overlay cannot be on every filesystem.
        run("mount", "-t", "tmpfs", "tmpfs", self.directory)
        run("ip", "netns", "add", self.switch)
        run("ip", "-n", self.switch, "link", "add", "bridge0", "up", "type", "bridge")
        return self

    def host(self, name):
        self.hosts.append(Host(name, self.directory / name, self.switch))
        return self.hosts[-1]

    def __exit__(self, *_):
        for host in self.hosts:
            # pytest shows this output only if a test has failed.
            if host.init and host.nspawn.poll() is None:
                print(host.run("journalctl --no-pager -n 30 -u 'quorate-*' -u 'cloud-*'", check=False).stdout)
            host.destroy()
        run("ip", "netns", "delete", self.switch)
        run("umount", "--lazy", self.directory)
