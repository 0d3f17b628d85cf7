"""etcd, through its JSON gateway."""

import shutil
import time
from collections.abc import Sequence
from typing import Any

from ..hosts import SUBNET, Host
from ..lab import Lab
from ..scenarios import register, rolling, scenario
from ..service import Change, Service, Undo
from ..tools import http, run, wait_for

# "lab" in Base64.
KEY = "bGFi"


@register
class Etcd(Service):
    kind = "etcd"
    processes = ("etcd",)
    peer_ports = (2380,)
    election_s = 12
    lost_after_s = 5
    uses_tls = False
    token = ""

    def start(self, host: Host, state: str = "new", more_flags: Sequence[str] = ()) -> None:
        peers = [host] if host in self.removed else self.members()
        scheme = "https" if self.uses_tls else "http"
        flags = [
            f"--name={host}",
            "--data-dir=etcd",
            f"--listen-client-urls={scheme}://{host.address}:2379,{scheme}://127.0.0.1:2379",
            f"--advertise-client-urls={scheme}://{host.address}:2379",
            f"--listen-peer-urls={peer_url(host)}",
            f"--initial-advertise-peer-urls={peer_url(host)}",
            f"--initial-cluster={','.join(f'{peer}={peer_url(peer)}' for peer in peers)}",
            f"--initial-cluster-state={state}",
        ]
        if self.uses_tls:
            files = self.lab.certificates
            flags += [f"--cert-file={files.cert}", f"--key-file={files.key}"]
            flags += [f"--trusted-ca-file={files.ca}", "--client-cert-auth"]
        host.spawn("etcd", "etcd", *flags, *more_flags)

    def restart_follower(self, *flags: str) -> Host:
        host = self.others(self.leader())[0]
        self.kill(host)
        self.start(host, more_flags=flags)
        wait_for(f"{host} to serve", lambda: self.call(host, "kv/range", key=KEY))
        self.lab.step(f"restart {host} with {flags}")
        return host

    def call(self, host: Host, path: str, **body: object) -> Any:
        headers = {"Authorization": self.token} if self.token else {}
        tls = self.lab.certificates.context if self.uses_tls else None
        return http("POST", f"{host.address}:2379", f"/v3/{path}", body, headers, tls)

    def admin(self, path: str, avoid: Host | None = None, **body: object) -> Any:
        """Retries, because etcd refuses a reconfiguration until its members have been connected for 5 s."""
        host = next(host for host in self.running() if host is not avoid)
        # A request that times out during an election may still be applied.
        wait_for("a leader", lambda: self.call(host, "kv/range", key=KEY))
        return wait_for(path, lambda: self.call(host, path, **body))

    def write(self, host: Host) -> None:
        self.call(host, "kv/put", key=KEY, value=KEY)

    def is_sound(self) -> bool:
        return all(self.call(host, "kv/range", key=KEY) for host in self.hosts)

    def version(self) -> str:
        return run("etcd", "--version").split()[2]

    def member_id(self, host: Host) -> str:
        return str(self.call(host, "maintenance/status")["header"]["member_id"])

    def leader(self) -> Host:
        running = self.running()
        leader_id = wait_for("a leader", lambda: self.call(running[0], "maintenance/status")["leader"])
        return next(host for host in running if self.member_id(host) == leader_id)

    def membership_changes(self) -> Sequence[Change]:
        return (self.add_unstarted, self.remove, self.replace_with_learner)

    def modes(self) -> Sequence[Change]:
        return (self.raise_space_alarm,)

    def add_unstarted(self, _: Host) -> Undo:
        member = self.admin("cluster/member/add", peerURLs=[f"http://{SUBNET}.99:2380"])["member"]
        return lambda: self.admin("cluster/member/remove", ID=member["ID"])

    def wipe(self, host: Host) -> None:
        self.removed.add(host)
        self.kill(host)
        shutil.rmtree(host.directory / "etcd")

    def remove(self, host: Host) -> Undo:
        self.admin("cluster/member/remove", avoid=host, ID=self.member_id(host))
        self.wipe(host)
        return lambda: self.rejoin(host, is_learner=False)

    def rejoin(self, host: Host, is_learner: bool) -> str:
        self.admin("cluster/member/add", peerURLs=[peer_url(host)], isLearner=is_learner)
        self.removed.remove(host)

        def join() -> str:
            # etcd exits if the peer that it asks has not applied the change yet.
            self.start(host, "existing")
            return self.member_id(host)

        return wait_for(f"{host} to join", join)

    def replace_with_learner(self, host: Host) -> Undo:
        self.remove(host)
        member_id = self.rejoin(host, is_learner=True)
        return lambda: self.admin("cluster/member/promote", avoid=host, ID=member_id)

    def raise_space_alarm(self, host: Host) -> Undo:
        member_id = self.member_id(host)
        self.admin("maintenance/alarm", action="ACTIVATE", alarm="NOSPACE", memberID=member_id)
        return lambda: self.admin("maintenance/alarm", action="DEACTIVATE", alarm="NOSPACE", memberID=member_id)


def peer_url(host: Host) -> str:
    return f"http://{host.address}:2380"


@scenario(Etcd)
def outage(lab: Lab, etcd: Etcd) -> None:
    lab.expect_safe(etcd.leader())
    lab.expect_status("at_risk", margin=0)
    lab.expect_unsafe(etcd.running()[0], reason="1 of 3 votes")
    lab.kill(etcd.running()[0])
    lab.expect_outage("no leader")
    lab.expect_page("QuorumLost")
    lab.repair()
    lab.expect_status("available", margin=1)


@scenario(Etcd)
def unstarted_member(lab: Lab, etcd: Etcd) -> None:
    lab.apply(etcd.add_unstarted)
    lab.expect_unsafe(lab.hosts[1], reason="2 of 4 votes")
    lab.expect_status("at_risk", margin=0)


@scenario(Etcd, size=5, start=False)
def undeclared_members(lab: Lab, _: Etcd) -> None:
    lab.start(nodes=lab.hosts[:3])
    lab.kill(*lab.hosts[3:])
    lab.judge()
    lab.expect_unsafe(lab.hosts[0], reason="2 of 5 votes")


@scenario(Etcd)
def learner(lab: Lab, etcd: Etcd) -> None:
    lab.apply(etcd.replace_with_learner, lab.hosts[2])
    lab.expect_unsafe(lab.hosts[0], for_s=12, reason="learner")
    lab.repair()
    lab.expect_safe(lab.hosts[0])


@scenario(Etcd)
def split_brain(lab: Lab, etcd: Etcd) -> None:
    stray = lab.hosts[2]
    etcd.wipe(stray)
    lab.boot(stray)
    wait_for("the stray member to commit", lambda: etcd.call(stray, "kv/put", key=KEY))
    lab.expect_status(reason="split brain")
    lab.expect_page("QuorumSplitBrain", within_s=20)
    lab.expect_unsafe(lab.hosts[1], reason="split brain")
    lab.kill(lab.hosts[1])
    lab.expect_outage()


@scenario(Etcd)
def blocked_peer_port(lab: Lab, etcd: Etcd) -> None:
    leader = etcd.leader()
    followers = etcd.others(leader)
    lab.partition(followers[:1], followers[1:])
    lab.expect_writes()
    # etcd takes up to 10 s to notice. The question then refreshes the metrics.
    time.sleep(10)
    lab.expect_unsafe(leader, reason="cannot reach")
    lab.expect_status(reason="cannot reach")


@scenario(Etcd)
def database_full(lab: Lab, etcd: Etcd) -> None:
    lab.apply(etcd.raise_space_alarm)
    lab.expect_outage("database full")
    lab.repair()
    lab.judge()


@scenario(Etcd)
def moved_to_tls(lab: Lab, etcd: Etcd) -> None:
    lab.kill(*lab.hosts)
    etcd.uses_tls = True
    lab.repair()
    lab.expect_status("unknown")
    lab.configure(etcd, tls=lab.certificates.settings)
    lab.expect_status("available")
    lab.configure(etcd, tls={"ca_file": lab.certificates.ca})
    lab.expect_status("unknown")
    lab.expect_unsafe(lab.hosts[0], reason="be read")


@scenario(Etcd)
def password(lab: Lab, etcd: Etcd) -> None:
    etcd.admin("auth/user/add", name="root", password="secret")
    etcd.admin("auth/role/add", name="root")
    etcd.admin("auth/user/grant", user="root", role="root")
    etcd.admin("auth/enable")
    etcd.token = etcd.call(lab.hosts[0], "auth/authenticate", name="root", password="secret")["token"]
    lab.configure(etcd, username="root", password_file=lab.secret_file("wrong"))
    lab.expect_status("unknown")
    lab.expect_unsafe(lab.hosts[0], reason="be read")
    lab.configure(etcd, password_file=lab.secret_file("secret"))
    lab.expect_safe(lab.hosts[0])


@scenario(Etcd)
def aggregator_restart(lab: Lab, _: Etcd) -> None:
    lab.kill(*lab.hosts)
    lab.expect_outage()
    lab.monitor.restart()
    lab.step("restart the aggregator")
    for _second in range(10):
        assert lab.monitor.cluster()["quorum_status"] in ("lost", "unknown"), "the dead cluster has a quorum"
        time.sleep(1)
    lab.expect_outage()
    lab.expect_unsafe(lab.hosts[0], reason="no member responds")
    assert lab.monitor.pages().count("QuorumLost") == 1, lab.monitor.pages()
    assert '"resolved"' not in str(lab.monitor.receiver.bodies), "an alert resolved during the outage"


@scenario(Etcd, start=False)
def rolling_with_failover(lab: Lab, etcd: Etcd) -> None:
    lab.start(pair=True)
    rolling(lab, etcd)


@scenario(Etcd)
def latent_faults(lab: Lab, etcd: Etcd) -> None:
    etcd.restart_follower("--max-request-bytes=100")
    lab.expect_unsafe(etcd.leader(), reason="--max-request-bytes")
    etcd.restart_follower("--election-timeout", "50000")
    lab.expect_unsafe(etcd.leader(), reason="--election-timeout")
    etcd.restart_follower("--quota-backend-bytes=8192")
    lab.expect_outage("database full")
