"""A MongoDB replica set with access control. The writer asks for a majority."""

from collections.abc import Callable, Sequence
from typing import Any

import pymongo

from ..hosts import SUBNET, Host
from ..lab import Lab
from ..scenarios import register, scenario
from ..service import Change, Service, Undo
from ..tools import run, wait_for

Members = list[dict[str, Any]]


@register
class Mongodb(Service):
    kind = "mongodb"
    processes = ("mongod",)
    peer_ports = (27017,)
    election_s = 30
    lost_after_s = 20
    uses_tls = False
    arbiter: Host | None = None

    def __init__(self, lab: Lab) -> None:
        super().__init__(lab)
        self.settings |= {"username": "quorate", "password_file": lab.secret_file("secret")}
        self.key_file = lab.secret_file("replicasetkey")
        self.clients = {host: self.client(host.address, username="admin", password="admin") for host in self.hosts}

    def client(self, address: str, **login: str) -> Any:
        return pymongo.MongoClient(
            address, directConnection=True, connect=False, retryWrites=False, timeoutMS=3000, **login
        )

    def start(self, host: Host) -> None:
        flags = ["--replSet=lab", "--bind_ip_all", "--nounixsocket", f"--keyFile={self.key_file}", "--oplogSize=50"]
        flags += ["--wiredTigerCacheSizeGB=0.25", "--setParameter=diagnosticDataCollectionEnabled=false"]
        flags += ["--wiredTigerEngineConfigString=log=(file_max=5MB)"]
        if self.uses_tls:
            files = self.lab.certificates
            bundle = host.write("mongod.pem", files.cert.read_text() + files.key.read_text())
            flags += ["--tlsMode=allowTLS", f"--tlsCertificateKeyFile={bundle}", f"--tlsCAFile={files.ca}"]
        host.spawn("mongod", "mongod", f"--dbpath={host.mkdir('mongodb')}", *flags)

    def create(self) -> None:
        first = self.hosts[0]
        self.recover()
        self.initiate(first)
        self.call(first, "createUser", "quorate", pwd="secret", roles=["clusterMonitor"])
        # Otherwise a change that alters the implicit default is refused.
        self.call(first, "setDefaultRWConcern", defaultWriteConcern={"w": "majority"})
        for host in self.hosts[1:]:
            self.set_member(host)

    def initiate(self, host: Host) -> None:
        # Only a client on the host itself may create the first user.
        with host.network(), self.client("127.0.0.1") as client:
            wait_for("mongod", lambda: client.admin.command("ping"))
            with pymongo.timeout(30):
                client.admin.command("replSetInitiate", {"_id": "lab", "members": [self.member(host)]})
                wait_for("a primary", lambda: client.admin.command("hello")["isWritablePrimary"])
                client.admin.command("createUser", "admin", pwd="admin", roles=["root"])

    def member(self, host: Host) -> dict[str, Any]:
        return {"_id": host.number, "host": f"{host.address}:27017", "arbiterOnly": host is self.arbiter}

    def call(self, host: Host, command: str, value: object = 1, **arguments: object) -> Any:
        return self.clients[host].admin.command(command, value, **arguments)

    def write(self, host: Host) -> None:
        assert host is not self.arbiter, "an arbiter has no data"
        database = self.clients[host].get_database("lab", write_concern=pymongo.WriteConcern("majority"))
        database.writes.insert_one({})

    def primary(self) -> Host:
        hosts = [host for host in self.running() if host is not self.arbiter]
        return wait_for(
            "a primary", lambda: next(host for host in hosts if self.call(host, "hello")["isWritablePrimary"])
        )

    def is_sound(self) -> bool:
        status = self.call(self.primary(), "replSetGetStatus")
        working = [member for member in status["members"] if member["stateStr"] in ("PRIMARY", "SECONDARY", "ARBITER")]
        return bool(len(working) == status["votingMembersCount"] == len(self.hosts))

    def version(self) -> str:
        return run("mongod", "--version").split()[2]

    def membership_changes(self) -> Sequence[Change]:
        return (self.remove, self.take_vote, self.add_unstarted)

    def modes(self) -> Sequence[Change]:
        return (self.hide_secondaries, self.fsync_lock)

    def reconfigure(self, edit: Callable[[Members], Members]) -> None:
        """Retries, because a change is refused until the previous one has committed."""

        def attempt() -> Any:
            primary = self.primary()
            config = self.call(primary, "replSetGetConfig")["config"]
            config |= {"members": edit(config["members"]), "version": config["version"] + 1}
            return self.call(primary, "replSetReconfig", config)

        wait_for("the reconfiguration", attempt)

    def set_member(self, host: Host, **options: object) -> None:
        self.reconfigure(lambda members: [*without(members, host.number), self.member(host) | options])
        self.removed.discard(host)
        self.start(host)

    def secondary(self, preferred: Host) -> Host:
        return self.others(preferred)[0] if preferred is self.primary() else preferred

    def remove(self, host: Host) -> Undo:
        host = self.secondary(host)
        self.reconfigure(lambda members: without(members, host.number))
        self.removed.add(host)
        return lambda: self.set_member(host)

    def take_vote(self, host: Host) -> Undo:
        host = self.secondary(host)
        self.set_member(host, votes=0, priority=0)
        return lambda: self.set_member(host)

    def add_unstarted(self, _: Host) -> Undo:
        self.reconfigure(lambda members: [*without(members, 99), {"_id": 99, "host": f"{SUBNET}.99:27017"}])
        return lambda: self.reconfigure(lambda members: without(members, 99))

    def hide_secondaries(self, _: Host) -> Undo:
        for host in self.others(self.primary()):
            self.set_member(host, priority=0, hidden=True)
        return lambda: self.reconfigure(lambda _: [self.member(host) for host in self.hosts])

    def fsync_lock(self, host: Host) -> Undo:
        def unlock() -> Any:
            return not self.call(host, "currentOp").get("fsyncLock") or self.call(host, "fsyncUnlock")

        self.call(host, "fsync", lock=True)
        return lambda: wait_for("the unlock", unlock)

    def bar_election(self, host: Host) -> Undo:
        self.call(host, "replSetFreeze", 600)
        return lambda: self.call(host, "replSetFreeze", 0)

    def enter_maintenance(self, host: Host) -> Undo:
        self.call(host, "replSetMaintenance", True)
        return lambda: self.call(host, "replSetMaintenance", False)

    def block_writes(self, _: Host) -> Undo:
        def lift() -> None:
            self.call(self.primary(), "updateUser", "admin", roles=["root"])
            self.call(self.primary(), "setUserWriteBlockMode", **{"global": False})

        self.call(self.primary(), "setUserWriteBlockMode", **{"global": True})
        # The role root bypasses the block.
        roles = ["clusterAdmin", "readWriteAnyDatabase", "userAdminAnyDatabase"]
        self.call(self.primary(), "updateUser", "admin", roles=roles)
        return lift


def without(members: Members, number: int) -> Members:
    return [member for member in members if member["_id"] != number]


@scenario(Mongodb)
def blocked_peer_port(lab: Lab, mongodb: Mongodb) -> None:
    primary = mongodb.primary()
    secondaries = mongodb.others(primary)
    lab.partition(secondaries[:1], secondaries[1:])
    lab.expect_status(reason="cannot reach")
    lab.expect_unsafe(primary, reason="cannot reach")
    lab.partition([primary], secondaries)
    lab.expect_outage("no primary")


@scenario(Mongodb, start=False)
def arbiter(lab: Lab, mongodb: Mongodb) -> None:
    mongodb.arbiter = lab.hosts[2]
    lab.start()
    lab.expect_unsafe(lab.hosts[1], reason="w:majority")
    lab.expect_safe(lab.hosts[2], clean=False)
    lab.repair()
    lab.kill(lab.hosts[1])
    lab.expect_outage("write concern")


@scenario(Mongodb)
def hidden_and_non_voting(lab: Lab, mongodb: Mongodb) -> None:
    primary = mongodb.primary()
    secondaries = mongodb.others(primary)
    lab.apply(mongodb.hide_secondaries)
    lab.expect_unsafe(primary, reason="electable")
    lab.apply(mongodb.take_vote, secondaries[0])
    lab.expect_unsafe(secondaries[1], reason="1 of 2 votes")
    lab.expect_safe(secondaries[0], clean=False)


@scenario(Mongodb)
def fsync_lock(lab: Lab, mongodb: Mongodb) -> None:
    primary = mongodb.primary()
    secondaries = mongodb.others(primary)
    lab.apply(mongodb.fsync_lock, secondaries[0])
    lab.expect_unsafe(secondaries[1], reason="fsyncLock")
    lab.apply(mongodb.fsync_lock, primary)
    lab.expect_outage("fsyncLock")


@scenario(Mongodb)
def split_brain(lab: Lab, mongodb: Mongodb) -> None:
    stray = mongodb.secondary(lab.hosts[2])
    mongodb.removed.add(stray)
    lab.partition([stray], mongodb.others(stray))
    config = mongodb.call(stray, "replSetGetConfig")["config"] | {"members": [mongodb.member(stray)]}
    mongodb.call(stray, "replSetReconfig", config, force=True)
    lab.expect_status(reason="split brain")
    lab.expect_page("QuorumSplitBrain")
    lab.expect_unsafe(lab.hosts[0], reason="split brain")


@scenario(Mongodb, start=False)
def tls_and_password(lab: Lab, mongodb: Mongodb) -> None:
    mongodb.uses_tls = True
    mongodb.settings["tls"] = lab.certificates.settings
    lab.start()
    lab.configure(mongodb, password_file=lab.secret_file("wrong"))
    lab.expect_status("unknown")
    lab.expect_unsafe(lab.hosts[0], reason="`password`")


@scenario(Mongodb)
def latent_faults(lab: Lab, mongodb: Mongodb) -> None:
    primary = mongodb.primary()
    for host in mongodb.others(primary):
        lab.apply(mongodb.bar_election, host)
    lab.expect_unsafe(primary, reason="replSetFreeze")
    lab.repair()
    lab.apply(mongodb.enter_maintenance, mongodb.others(primary)[0])
    lab.expect_unsafe(primary, reason="RECOVERING")
    lab.repair()
    lab.apply(mongodb.block_writes)
    lab.expect_outage("setUserWriteBlockMode")
