"""ZooKeeper with its default whitelist of commands, and with reconfiguration and read-only mode allowed."""

import logging
import socket
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from kazoo.client import KazooClient
from kazoo.security import make_digest_acl, make_digest_acl_credential

from ..hosts import SUBNET, Host
from ..lab import Lab
from ..scenarios import register, scenario
from ..service import Change, Service, Undo
from ..tools import wait_for

JARS = ("zookeeper", "slf4j-simple", "netty-codec")
JAVA = (
    *("java", "-Xmx96m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"),
    *("-Dreadonlymode.enabled=true", "-cp", ":".join(f"/usr/share/java/{jar}.jar" for jar in JARS)),
    "org.apache.zookeeper.server.quorum.QuorumPeerMain",
)
CONFIG = (
    *("tickTime=2000", "initLimit=10", "syncLimit=5", "preAllocSize=1024", "admin.enableServer=false"),
    f"DigestAuthenticationProvider.superDigest={make_digest_acl_credential('super', 'lab')}",
    "reconfigEnabled=true",
)

logging.getLogger("kazoo").setLevel(logging.CRITICAL)


@register
class ZooKeeper(Service):
    kind = "zookeeper"
    processes = ("zookeeper",)
    peer_ports = (2888, 3888)
    election_s = 30
    lost_after_s = 15
    more_config: Sequence[str] = ()

    def start(self, host: Host) -> None:
        # The server rewrites its configuration.
        config = host.directory / "zoo.cfg"
        if not config.exists():
            data = host.write("zookeeper/myid", str(host.number)).parent
            servers = ["clientPort=2181"] if host in self.removed else [entry(peer.number) for peer in self.hosts]
            config.write_text("\n".join([*CONFIG, f"dataDir={data}", *servers, *self.more_config, ""]))
        host.spawn("zookeeper", *JAVA, config)

    @contextmanager
    def client(self, host: Host) -> Iterator[Any]:
        client = KazooClient(f"{host.address}:2181", timeout=4, auth_data=[("digest", "super:lab")])
        client.start(timeout=2)
        try:
            yield client
        finally:
            client.stop()
            client.close()

    def write(self, host: Host) -> None:
        with self.client(host) as client:
            client.set_async("/", b"lab").get(timeout=2)

    def status(self, host: Host) -> dict[str, str]:
        with socket.create_connection((host.address, 2181), 2) as connection, connection.makefile() as lines:
            connection.sendall(b"srvr")
            return dict(line.strip().split(": ", 1) for line in lines if ": " in line)

    def is_sound(self) -> bool:
        return all(self.status(host)["Mode"] in ("leader", "follower") for host in self.hosts)

    def version(self) -> str:
        return self.status(self.hosts[0])["Zookeeper version"].split("-")[0]

    def leader(self) -> Host:
        return wait_for(
            "a leader", lambda: next(host for host in self.running() if self.status(host)["Mode"] == "leader")
        )

    def reconfigure(self, joining: str | None = None, leaving: str | None = None) -> None:
        def attempt() -> Any:
            with self.client(self.leader()) as client:
                return client.reconfig_async(joining, leaving, None, -1).get(timeout=5)

        wait_for("the reconfiguration", attempt)

    def agent_config(self, host: Host) -> str:
        # Only the agents' probes show a blocked port between followers.
        return f'remote_checks.allow = ["{SUBNET}.0/24"]'

    def membership_changes(self) -> Sequence[Change]:
        return (self.add_unstarted, self.make_observer)

    def add_unstarted(self, _: Host) -> Undo:
        self.reconfigure(joining=entry(99))
        return lambda: self.reconfigure(leaving="99")

    def make_observer(self, host: Host) -> Undo:
        self.reconfigure(joining=entry(host.number, "observer"))

        def promote() -> None:
            # An observer cannot acknowledge its own promotion.
            self.reconfigure(leaving=str(host.number))
            self.reconfigure(joining=entry(host.number))

        return promote

    def make_standalone(self, host: Host) -> None:
        self.removed.add(host)
        self.kill(host)
        (host.directory / "zoo.cfg").unlink()
        self.lab.boot(host)

    def add_tls_port(self) -> None:
        files = self.lab.certificates
        store = self.hosts[0].write("store.pem", files.key.read_text() + files.cert.read_text())
        self.more_config = (
            "secureClientPort=2281",
            "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory",
            f"ssl.keyStore.location={store}",
            f"ssl.trustStore.location={files.ca}",
            "ssl.trustStore.type=PEM",
            "ssl.hostnameVerification=false",
        )

    def protect_config(self) -> None:
        with self.client(self.leader()) as client:
            client.set_acls("/zookeeper/config", [make_digest_acl("monitor", "secret", read=True)])


def entry(number: int, role: str = "participant") -> str:
    return f"server.{number}={SUBNET}.{number}:2888:3888:{role};2181"


@scenario(ZooKeeper)
def read_only(lab: Lab, zookeeper: ZooKeeper) -> None:
    lab.expect_safe(zookeeper.leader())
    lab.expect_unsafe(zookeeper.running()[0], reason="1 of 3 votes")
    lab.kill(zookeeper.running()[0])
    lab.expect_outage("no leader")


@scenario(ZooKeeper)
def reconfiguration(lab: Lab, zookeeper: ZooKeeper) -> None:
    for change in zookeeper.membership_changes():
        lab.apply(change, lab.hosts[0])
        lab.expect_unsafe(lab.hosts[1], reason="votes would remain")
        lab.repair()
    lab.expect_safe(lab.hosts[1])


@scenario(ZooKeeper, start=False)
def weights(lab: Lab, zookeeper: ZooKeeper) -> None:
    zookeeper.more_config = ("group.1=1:2:3", "weight.1=2")
    lab.start()
    lab.expect_unsafe(lab.hosts[0], reason="2 of 4 votes")
    lab.expect_safe(lab.hosts[1])


@scenario(ZooKeeper)
def standalone(lab: Lab, zookeeper: ZooKeeper) -> None:
    zookeeper.make_standalone(lab.hosts[0])
    lab.expect_status(reason="split brain")
    lab.expect_unsafe(lab.hosts[1], reason="split brain")
    lab.kill(lab.hosts[1])
    lab.expect_outage()


@scenario(ZooKeeper, start=False)
def tls_and_password(lab: Lab, zookeeper: ZooKeeper) -> None:
    zookeeper.add_tls_port()
    zookeeper.settings |= {"port": 2281, "tls": lab.certificates.settings}
    lab.start()
    zookeeper.protect_config()
    lab.configure(zookeeper, username="monitor", password_file=lab.secret_file("wrong"))
    lab.expect_status("unknown")
    lab.expect_unsafe(lab.hosts[0], reason="be read")
    lab.configure(zookeeper, password_file=lab.secret_file("secret"))
    lab.expect_safe(lab.hosts[0])


@scenario(ZooKeeper, start=False)
def full_snapshot_disk(lab: Lab, zookeeper: ZooKeeper) -> None:
    zookeeper.more_config = ("dataLogDir=./txlog",)
    for host in lab.hosts:
        host.mount_disk("zookeeper/version-2")
    lab.start()
    leader = zookeeper.leader()
    zookeeper.others(leader)[0].fill_disk("zookeeper/version-2")
    lab.step("fill a follower's disk")
    lab.judge()
    lab.expect_unsafe(leader, reason="full filesystem")


@scenario(ZooKeeper)
def latent_faults(lab: Lab, zookeeper: ZooKeeper) -> None:
    leader = zookeeper.leader()
    first, second = zookeeper.others(leader)
    with second.network():
        squatter = socket.create_server((second.address, 2888))
    with squatter:
        lab.expect_unsafe(leader, reason="quorum port is in use")
    # A port that failed is tried again after 10 s.
    time.sleep(11)
    first.block(second, [3888])
    first.run("nft", "add rule ip lab input tcp dport 3888 drop")
    lab.expect_unsafe(leader, reason="open election port")
    first.unblock()
    lab.kill(first)
    for config in first.directory.glob("zoo.cfg*"):
        config.write_text(config.read_text().replace(f"{second.address}:2888", f"{second.address}:2889"))
    lab.repair()
    lab.expect_unsafe(leader, reason="another address or port")
