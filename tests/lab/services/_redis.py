"""The Redis servers that Sentinel and Redis Cluster share."""

import socket
from collections.abc import Sequence
from typing import Any, BinaryIO

from ..hosts import Host
from ..lab import Lab
from ..service import Service, Undo
from ..tools import run, wait_for


class RedisService(Service):
    # The ports of the data servers on each host.
    ports: Sequence[int] = (6379,)
    uses_tls = False

    def spawn(self, host: Host, name: str, port: int, lines: Sequence[str], *flags: str) -> None:
        # Servers rewrite their configuration.
        config = host.mkdir(name) / "redis.conf"
        if not config.exists():
            listener = [f"port {port}"]
            if self.uses_tls:
                files = self.lab.certificates
                listener = ["port 0", f"tls-port {port}", "tls-replication yes", f"tls-ca-cert-file {files.ca}"]
                listener += [f"tls-cert-file {files.cert}", f"tls-key-file {files.key}"]
            config.write_text("\n".join([*listener, f"dir {config.parent}", "protected-mode no", *lines, ""]))
        host.spawn(name, "redis-server", config, *flags)

    def call(self, address: str, port: int, command: str) -> Any:
        connection = socket.create_connection((address, port), 2)
        if self.uses_tls:
            connection = self.lab.certificates.context.wrap_socket(connection, server_hostname=address)
        with connection, connection.makefile("rb") as replies:
            connection.sendall(f"{command}\r\n".encode())
            return read_reply(replies)

    def admin(self, host: Host, port: int, command: str) -> None:
        wait_for(command, lambda: self.call(host.address, port, command))

    def version(self) -> str:
        return run("redis-server", "--version").split("v=")[1].split()[0]

    def set(self, hosts: Sequence[Host], setting: str, value: object, default: object) -> Undo:
        def apply(chosen: object) -> None:
            for host in hosts:
                for port in self.ports:
                    self.admin(host, port, f"CONFIG SET {setting} {chosen}")

        apply(value)
        return lambda: apply(default)

    def require_replica(self, _: Host) -> Undo:
        return self.set(self.hosts, "min-replicas-to-write", 1, 0)

    def fill_memory(self, host: Host) -> Undo:
        return self.set([host], "maxmemory", 1, 0)

    def deny(self, host: Host, command: str = "@write") -> Undo:
        self.admin(host, 6379, f"ACL SETUSER default -{command}")
        return lambda: self.admin(host, 6379, "ACL SETUSER default +@all")

    def pause_writes(self, host: Host) -> Undo:
        self.admin(host, 6379, "CLIENT PAUSE 600000 WRITE")
        return lambda: self.admin(host, 6379, "CLIENT UNPAUSE")


def read_reply(replies: BinaryIO) -> Any:
    line = replies.readline().decode().rstrip()
    assert line and not line.startswith("-"), line
    if line.startswith("*"):
        return [read_reply(replies) for _ in range(int(line[1:]))]
    if line.startswith("$") and line != "$-1":
        return replies.read(int(line[1:]) + 2)[:-2].decode()
    return line[1:]


def start_with_tls(lab: Lab, service: RedisService) -> None:
    service.uses_tls = True
    service.settings["tls"] = lab.certificates.settings
    lab.start()
    lab.configure(service, tls=None)
    lab.expect_status("unknown")
    lab.configure(service, tls=lab.certificates.settings)
    lab.expect_status("available")


def add_monitor_user(service: RedisService, port: int, commands: str) -> None:
    """The default user loses a command that only Quorate needs, so that the servers and the writer need no login."""
    for host in service.hosts:
        service.admin(host, port, f"ACL SETUSER monitor on >secret +info +ping {commands}")
        service.admin(host, port, f"ACL SETUSER default -{commands.split('+')[-1]}")
