"""Redis Cluster with three masters. Fewer than six hosts have two servers each."""

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from threading import Event
from typing import Any

from ..hosts import Host
from ..lab import Lab
from ..scenarios import register, scenario
from ..service import Change, Undo
from ..tools import wait_for
from ._redis import RedisService, add_monitor_user, start_with_tls

# A key in each range of slots.
SHARDS = {"b": "0 5460", "c": "5461 10922", "a": "10923 16383"}


@register
class RedisCluster(RedisService):
    kind = "redis-cluster"
    processes = ("redis-6379", "redis-6380")
    peer_ports = (6379, 6380, 16379, 16380)
    election_s = 40
    lost_after_s = 30
    sizes = (6, 3)

    def __init__(self, lab: Lab) -> None:
        super().__init__(lab)
        self.ports = (6379,) if len(self.hosts) >= 6 else (6379, 6380)
        self.servers = [(host, port) for port in self.ports for host in self.hosts]

    def start(self, host: Host) -> None:
        lines = ["cluster-enabled yes", f"tls-cluster {'yes' if self.uses_tls else 'no'}"]
        for port in self.ports:
            self.spawn(host, f"redis-{port}", port, lines)

    def create(self) -> None:
        self.recover()
        for host, slots in zip(self.hosts, SHARDS.values(), strict=False):
            self.admin(host, 6379, f"CLUSTER SET-CONFIG-EPOCH {host.number}")
            self.admin(host, 6379, f"CLUSTER ADDSLOTSRANGE {slots}")
        for host, port in self.servers[1:]:
            self.admin(host, port, f"CLUSTER MEET {self.hosts[0].address} 6379")
        for host, port in self.servers[3:]:
            self.admin(host, port, f"CLUSTER REPLICATE {self.ask(self.hosts[host.number % 3], 'CLUSTER MYID')}")

    def ask(self, host: Host, command: str) -> Any:
        return self.call(host.address, 6379, command)

    def write(self, host: Host) -> None:
        for key in SHARDS:
            try:
                self.ask(host, f"SET {key} 1")
            except AssertionError as error:
                if not str(error).startswith("-MOVED"):
                    raise
                address, port = str(error).split()[2].split(":")
                self.call(address, int(port), f"SET {key} 1")

    def is_sound(self) -> bool:
        for host, port in self.servers:
            nodes = self.call(host.address, port, "CLUSTER NODES")
            assert "fail" not in nodes and nodes.count("slave") == len(self.servers) - 3, nodes
            assert "cluster_state:ok" in self.call(host.address, port, "CLUSTER INFO")
            assert "master_link_status:down" not in self.call(host.address, port, "INFO")
        return True

    def hold_s(self) -> float:
        # A master in a minority takes writes until the node timeout.
        return 20

    def membership_changes(self) -> Sequence[Change]:
        return (self.bar_replicas, self.promote)

    def modes(self) -> Sequence[Change]:
        return (self.require_replica, self.fill_memory, self.allow_partial_coverage)

    def bar_replicas(self, _: Host) -> Undo:
        return self.set(self.hosts, "cluster-replica-no-failover", "yes", "no")

    def promote(self, host: Host) -> Undo:
        if self.ask(host, "ROLE")[0] != "master":
            self.ask(host, "CLUSTER FAILOVER TAKEOVER")
            wait_for("the promotion to spread", self.is_sound)
        return lambda: None

    def allow_partial_coverage(self, _: Host) -> Undo:
        return self.set(self.hosts, "cluster-require-full-coverage", "no", "yes")

    def announce_wrong_port(self, host: Host) -> Undo:
        return self.set([host], "cluster-announce-port", 6390, 0)

    def delay_detection(self, host: Host) -> Undo:
        return self.set([host], "cluster-node-timeout", 3600000, 15000)

    def unassign_slot(self, _: Host) -> Undo:
        slot = self.ask(self.hosts[0], "CLUSTER KEYSLOT b")
        self.ask(self.hosts[0], f"CLUSTER DELSLOTS {slot}")
        return lambda: self.admin(self.hosts[0], 6379, f"CLUSTER ADDSLOTS {slot}")


@scenario(RedisCluster)
def master_without_replica(lab: Lab, cluster: RedisCluster) -> None:
    lab.apply(cluster.allow_partial_coverage)
    lab.expect_safe(lab.hosts[5])
    lab.expect_unsafe(lab.hosts[0], reason="no replica")
    lab.kill(lab.hosts[0])
    lab.expect_outage("no replica")


@scenario(RedisCluster, size=3)
def masters_on_one_host(lab: Lab, cluster: RedisCluster) -> None:
    lab.expect_safe(lab.hosts[0])
    lab.repair()
    lab.expect_unsafe(lab.hosts[2], for_s=12, reason="too many of the masters")
    lab.apply(cluster.promote, lab.hosts[0])
    lab.expect_safe(lab.hosts[2])


@scenario(RedisCluster)
def no_failover(lab: Lab, cluster: RedisCluster) -> None:
    lab.apply(cluster.bar_replicas)
    lab.expect_unsafe(lab.hosts[0], reason="no replica")


@scenario(RedisCluster)
def blocked_bus(lab: Lab, _: RedisCluster) -> None:
    lab.partition([lab.hosts[5]], [lab.hosts[1]])
    lab.expect_status(reason="cannot reach")
    lab.expect_unsafe(lab.hosts[0], for_s=20, reason="no replica")


@scenario(RedisCluster)
def unassigned_slot(lab: Lab, cluster: RedisCluster) -> None:
    lab.apply(cluster.unassign_slot)
    lab.expect_outage("unassigned")


@scenario(RedisCluster, start=False)
def tls_and_password(lab: Lab, cluster: RedisCluster) -> None:
    start_with_tls(lab, cluster)
    add_monitor_user(cluster, 6379, "+cluster|info +cluster|nodes")
    lab.configure(cluster, username="monitor", password_file=lab.secret_file("wrong"))
    lab.expect_status("unknown")
    lab.expect_unsafe(lab.hosts[5], reason="`password`")
    lab.configure(cluster, password_file=lab.secret_file("secret"))
    lab.expect_safe(lab.hosts[5])


@scenario(RedisCluster)
def latent_faults(lab: Lab, cluster: RedisCluster) -> None:
    for change, host, reason in (
        (cluster.deny, lab.hosts[5], "its ACL"),
        (cluster.announce_wrong_port, lab.hosts[5], "cluster-announce-port"),
        (cluster.delay_detection, lab.hosts[1], "cluster-node-timeout"),
    ):
        lab.apply(change, host)
        lab.expect_unsafe(lab.hosts[0], reason=reason)
        lab.repair()
    lab.apply(cluster.pause_writes, lab.hosts[0])
    lab.expect_outage("paused")


@scenario(RedisCluster)
def interrupted_resharding(lab: Lab, cluster: RedisCluster) -> None:
    source, target = lab.hosts[:2]
    source_id = cluster.ask(source, "CLUSTER MYID")
    target_id = cluster.ask(target, "CLUSTER MYID")
    slot = cluster.ask(source, "CLUSTER KEYSLOT b")
    cluster.ask(target, f"CLUSTER SETSLOT {slot} IMPORTING {source_id}")
    cluster.ask(source, f"CLUSTER SETSLOT {slot} MIGRATING {target_id}")
    cluster.ask(source, f"MIGRATE {target.address} 6379 b 0 1000")
    cluster.ask(source, f"CLUSTER SETSLOT {slot} NODE {target_id}")
    lab.step("tell only the source that the slot has moved")
    done = Event()

    def move_empty_slots() -> None:
        for other in range(10923, 12000):
            cluster.ask(source, f"CLUSTER SETSLOT {other} IMPORTING {cluster.ask(lab.hosts[2], 'CLUSTER MYID')}")
            for host in (source, lab.hosts[2]):
                cluster.ask(host, f"CLUSTER SETSLOT {other} NODE {source_id}")
            if done.wait(0.3):
                return

    with ThreadPoolExecutor() as pool:
        moves = pool.submit(move_empty_slots)
        try:
            lab.expect_outage("redirect a slot")
        finally:
            done.set()
        moves.result()
    cluster.ask(target, f"CLUSTER SETSLOT {slot} NODE {target_id}")
    lab.expect_status("available")
