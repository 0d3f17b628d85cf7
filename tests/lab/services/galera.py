"""MariaDB with Galera, and the plain `mysql://` check."""

import shutil
import socket
import subprocess
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from typing import Any

import pymysql

from ..hosts import SUBNET, Host
from ..lab import Lab
from ..scenarios import register, scenario
from ..service import Change, Service, Undo
from ..tools import run, wait_for

ACCOUNTS = """
    CREATE USER admin IDENTIFIED BY 'admin';
    GRANT ALL ON *.* TO admin WITH GRANT OPTION;
    CREATE USER quorate IDENTIFIED BY 'secret';
    CREATE DATABASE lab;
    CREATE TABLE lab.writes (id SERIAL PRIMARY KEY);
    CREATE USER writer IDENTIFIED BY 'writer';
    GRANT INSERT ON lab.* TO writer;
"""


@register
class Galera(Service):
    kind = "galera"
    processes = ("mariadb", "garbd")
    peer_ports = (4567, 4568, 4444)
    election_s = 20
    lost_after_s = 15
    uses_tls = False
    arbitrator: Host | None = None

    def start(self, host: Host, *flags: str) -> None:
        group = f"gcomm://{','.join(peer.address for peer in self.hosts)}"
        if host is self.arbitrator:
            host.spawn("garbd", "garbd", "--group=lab", f"--address={group}")
            return
        host.spawn(
            "mariadb", "mariadbd", self.configure(host), f"--wsrep-cluster-address={group}", *flags, user="mysql"
        )

    def configure(self, host: Host) -> str:
        data = host.mkdir("mariadb", "mysql")
        text = f"""
            [mysqld]
            datadir = {data}
            socket = {data}/socket
            tmpdir = /dev/shm
            binlog_format = ROW
            innodb_buffer_pool_size = 16M
            innodb_log_file_size = 4M
            innodb_use_native_aio = OFF
            wsrep_on = ON
            wsrep_provider = /usr/lib/galera/libgalera_smm.so
            wsrep_provider_options = gcache.size=8M
            wsrep_cluster_name = lab
            wsrep_node_address = {host.address}
        """
        if self.uses_tls:
            files = self.lab.certificates
            text += f"ssl_ca = {files.ca}\nssl_cert = {files.cert}\nssl_key = {files.key}\n[sst]\nssl_mode = DISABLED\n"
        return f"--defaults-file={host.write('my.cnf', text)}"

    def create(self) -> None:
        self.settings |= {"username": "quorate", "password_file": self.lab.secret_file("secret")}
        first = self.hosts[0]
        first.run("mariadb-install-db", self.configure(first), "--skip-test-db", "--wsrep-on=OFF", user="mysql")
        self.start(first, "--wsrep-new-cluster")
        client = ("mariadb", "--no-defaults", "--socket=mariadb/socket")
        wait_for("the first member", lambda: "ON" in first.run(*client, "-e", "SHOW STATUS LIKE 'wsrep_ready'"))
        first.run(*client, stdin=ACCOUNTS)
        self.recover()

    def recover(self) -> None:
        try:
            wait_for("a primary component", lambda: any(map(self.is_primary, self.running())), self.election_s)
        except AssertionError:
            # A lost primary component needs an operator.
            for host in self.members()[1:]:
                self.wipe(host)
            self.bootstrap(self.members()[0])
        super().recover()

    def wipe(self, host: Host) -> None:
        self.kill(host)
        shutil.rmtree(host.directory / "mariadb", ignore_errors=True)

    def bootstrap(self, host: Host) -> None:
        self.kill(host)
        state = host.directory / "mariadb/grastate.dat"
        state.write_text(state.read_text().replace("safe_to_bootstrap: 0", "safe_to_bootstrap: 1"))
        state.with_name("gvwstate.dat").unlink(missing_ok=True)
        self.start(host, "--wsrep-new-cluster")
        wait_for(f"{host} to bootstrap", lambda: self.is_primary(host))

    def connect(self, host: Host, user: str = "admin") -> Any:
        return pymysql.connect(
            host=host.address, user=user, password=user, autocommit=True, connect_timeout=3, read_timeout=3
        )

    def query(self, host: Host, sql: str, user: str = "admin") -> Any:
        with self.connect(host, user) as connection, connection.cursor() as cursor:
            cursor.execute(sql)
            return cursor.fetchall()

    def status(self, host: Host, name: str) -> str:
        return str(self.query(host, f"SHOW GLOBAL STATUS LIKE 'wsrep_{name}'")[0][1])

    def is_primary(self, host: Host) -> bool:
        with suppress(pymysql.Error):
            return self.status(host, "cluster_status") == "Primary"
        return False

    def write(self, host: Host) -> None:
        self.query(host, "INSERT INTO lab.writes VALUES ()", "writer")

    def is_sound(self) -> bool:
        return all(
            self.status(host, "local_state_comment") == "Synced"
            and self.status(host, "cluster_size") == str(len(self.hosts))
            for host in self.hosts
            if host is not self.arbitrator
        )

    def version(self) -> str:
        return run("mariadbd", "--version").split()[2]

    def agent_config(self, host: Host) -> str:
        # Members relay for each other, so only the agents can see a broken link.
        return f'remote_checks.allow = ["{SUBNET}.0/24"]'

    def membership_changes(self) -> Sequence[Change]:
        return (self.leave, self.outweigh)

    def modes(self) -> Sequence[Change]:
        return (self.desync, self.read_only_elsewhere)

    def set_global(self, hosts: Sequence[Host], name: str, value: str, default: str) -> Undo:
        def assign(text: str) -> bool:
            for host in hosts:
                self.query(host, f"SET GLOBAL {name} = {text}")
            return True

        assign(value)
        return lambda: wait_for(f"{name} to be reset", lambda: assign(default))

    def leave(self, host: Host) -> Undo:
        self.stop(host)
        return lambda: self.start(host)

    def outweigh(self, host: Host) -> Undo:
        return self.set_global([host], "wsrep_provider_options", f"'pc.weight={len(self.hosts)}'", "'pc.weight=1'")

    def desync(self, host: Host) -> Undo:
        return self.set_global([host], "wsrep_desync", "ON", "OFF")

    def read_only_elsewhere(self, host: Host) -> Undo:
        return self.set_global(self.others(host), "read_only", "ON", "OFF")

    def block_applier(self, host: Host) -> Undo:
        connection = self.connect(host)
        connection.cursor().execute("LOCK TABLES lab.writes READ")
        return lambda: connection.close()


@scenario(Galera)
def blocked_peer_port(lab: Lab, galera: Galera) -> None:
    lab.partition(lab.hosts[1:2], lab.hosts[2:])
    lab.expect_status(reason="cannot reach")
    lab.expect_unsafe(lab.hosts[0], reason="1 of 3 votes")
    lab.partition(lab.hosts[:1], galera.others(lab.hosts[0]))
    lab.expect_outage("no primary component")
    lab.expect_unsafe(lab.hosts[0], reason="no primary component")


@scenario(Galera)
def dropped_member(lab: Lab, _: Galera) -> None:
    lab.expect_safe(lab.hosts[2])
    lab.expect_status("at_risk", margin=0)
    lab.expect_unsafe(lab.hosts[0], reason="1 of 2 votes")
    lab.expect_safe(lab.hosts[2])
    lab.stop(lab.hosts[1])
    lab.expect_writes()
    lab.expect_unsafe(lab.hosts[2], reason="may be rejoining")


@scenario(Galera)
def weights(lab: Lab, galera: Galera) -> None:
    lab.apply(galera.outweigh, lab.hosts[0])
    lab.expect_unsafe(lab.hosts[0], reason="2 of 5 votes")
    lab.expect_safe(*lab.hosts[1:], clean=False)


@scenario(Galera)
def heavy_joiner(lab: Lab, galera: Galera) -> None:
    lab.apply(galera.outweigh, lab.hosts[0])
    lab.expect_unsafe(lab.hosts[0], reason="2 of 5 votes")
    lab.stop(lab.hosts[0])
    lab.judge()
    lab.expect_unsafe(lab.hosts[0], reason="may be rejoining")


@scenario(Galera, start=False)
def arbitrator(lab: Lab, galera: Galera) -> None:
    galera.arbitrator = lab.hosts[2]
    lab.start(nodes=lab.hosts[:2])
    lab.configure(galera, timeout="1500ms")
    lab.expect_status(margin=0)
    lab.expect_unsafe(lab.hosts[0], reason="evs.causal_keepalive_period")
    lab.configure(galera, timeout=None)
    lab.expect_status("available", margin=1)
    lab.kill(lab.hosts[2])
    lab.expect_unsafe(lab.hosts[0], for_s=12, reason="1 of 2 votes")


@scenario(Galera)
def read_only(lab: Lab, galera: Galera) -> None:
    lab.apply(galera.read_only_elsewhere, lab.hosts[0])
    lab.expect_unsafe(lab.hosts[0], reason="synced, writable members")
    lab.kill(lab.hosts[0])
    lab.expect_outage("read_only")


@scenario(Galera)
def flow_control(lab: Lab, galera: Galera) -> None:
    lab.apply(galera.block_applier)
    lab.expect_outage("flow control")


@scenario(Galera)
def split_brain(lab: Lab, galera: Galera) -> None:
    stray = lab.hosts[2]
    lab.partition([stray], galera.others(stray))
    wait_for("a non-primary member", lambda: not galera.is_primary(stray))
    galera.query(stray, "SET GLOBAL wsrep_provider_options = 'pc.bootstrap=YES'")
    lab.expect_status(reason="split brain")
    lab.expect_page("QuorumSplitBrain")
    lab.expect_unsafe(lab.hosts[0], reason="split brain")


@scenario(Galera, start=False)
def tls_and_password(lab: Lab, galera: Galera) -> None:
    galera.uses_tls = True
    galera.settings["tls"] = lab.certificates.settings
    lab.start()
    lab.configure(galera, password_file=lab.secret_file("wrong"))
    lab.expect_status("unknown")
    lab.expect_unsafe(lab.hosts[0], reason="be read")


@scenario(Galera, size=1, start=False)
def mysql_check(lab: Lab, galera: Galera) -> None:
    """Runs without a writer, whose logins would reset the server's count of errors."""
    host = lab.hosts[0]
    galera.create()
    galera.query(host, "SET GLOBAL max_connect_errors = 3")

    def expect(prefix: str, text: str) -> None:
        command = [lab.options.bin / "quorate", "check", "-ojson", f"{prefix}{host.address}"]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert done.returncode == int(bool(text)) and text in done.stdout, done

    for _ in range(5):
        expect("mysql://", "")
        expect("mysql://quorate:wrong@", "error 1045")
        expect("mysql+tls://quorate:secret@", "does not offer TLS")
    expect("mysql://quorate:secret@", "")

    def is_blocked() -> bool:
        with socket.create_connection((host.address, 3306), 3) as connection:
            return b"is blocked" in connection.recv(1024)

    wait_for("bare connections to block the host", is_blocked, interval_s=0.1)
    expect("mysql://", "error 1129")


@scenario(Galera)
def latent_faults(lab: Lab, galera: Galera) -> None:
    first, *others = lab.hosts
    for name, value, default, reason in (
        ("tx_read_only", "ON", "OFF", "writable members"),
        ("wsrep_provider_options", "'repl.max_ws_size=100'", "'repl.max_ws_size=2147483647'", "writable members"),
        ("wsrep_reject_queries", "'ALL'", "NONE", "votes would remain"),
        ("wsrep_provider_options", "'evs.suspect_timeout=PT2M'", "'evs.suspect_timeout=PT5S'", "evs.suspect_timeout"),
    ):
        # A member that rejects queries may also reject those of a login.
        with galera.connect(others[0]) as second, galera.connect(others[1]) as third:
            for connection in (second, third):
                connection.query(f"SET GLOBAL {name} = {value}")
            lab.step(f"set {name} to {value}")
            lab.expect_unsafe(first, reason=reason)
            for connection in (second, third):
                connection.query(f"SET GLOBAL {name} = {default}")
        lab.repair()
    with ExitStack() as clients:
        for host in others * 12:
            clients.enter_context(galera.connect(host, "writer"))
        reset = galera.set_global(others, "max_connections", "10", "DEFAULT")
        lab.expect_unsafe(first, reason="writable members")
    reset()
    galera.query(first, "CREATE TABLE lab.locked (id INT PRIMARY KEY, copy INT)")
    # Schema changes run in total order, so one that waits for a lock holds up every later write.
    with ExitStack() as clients:
        for host in lab.hosts:
            holder = clients.enter_context(galera.connect(host))
            holder.query("SET SESSION wsrep_sync_wait = 1")
            holder.query("SELECT 1")
            holder.query("LOCK TABLES lab.locked WRITE")
        with suppress(pymysql.OperationalError):
            galera.query(first, "ALTER TABLE lab.locked ADD INDEX (copy)")
        lab.expect_outage("stalled")
