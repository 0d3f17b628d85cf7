"""A running installation becomes an active/standby pair by the steps in the manual, and loses its leader's host."""

import json
import shutil
import tempfile
from pathlib import Path

import pytest

from cluster import join_token, wait_until_up
from containers import run, wait_for

DATABASE = "192.0.2.10"
CONFIG = """
[database]
url_file = "/etc/quorate/database-url"
[notify.receiver.file.log]
path = "/var/log/quorate/alerts.log"
"""
ADVERTISE = """
[advertise]
grpc = ["agg:7443", "web-1:7443"]
enrol = ["agg:7442", "web-1:7442"]
"""


@pytest.fixture
def database_url(network):
    """PostgreSQL on the network's bridge."""
    run("ip", "-n", network.switch, "address", "add", f"{DATABASE}/24", "dev", "bridge0")
    with tempfile.TemporaryDirectory() as data:
        shutil.chown(data, "postgres")

        def postgres(program, *args):
            user = ("setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups")
            run("ip", "netns", "exec", network.switch, *user, program, "-D", data, *args, cwd="/")

        postgres("initdb", "--encoding=UTF8", "--no-sync")
        Path(data, "pg_hba.conf").write_text("host all all 192.0.2.0/24 trust\n")
        postgres("pg_ctl", "start", "-l", f"{data}/log", "-o", f"-h {DATABASE} -k {data}")
        yield f"postgres://postgres@{DATABASE}/postgres"
        postgres("pg_ctl", "stop", "-m", "immediate")


def configure(host, url, config):
    host.run(f"echo {url} | install -m 640 -g quorate-aggregator /dev/stdin /etc/quorate/database-url")
    host.write("/etc/quorate/aggregator.toml", config)


def lease(host):
    """As the CLI on this host shows it; empty during a takeover."""
    done = host.run("quorate aggregator -o json 2> /dev/null", check=False)
    return json.loads(done.stdout)["lease"] if done.returncode == 0 else {}


def wait_for_pair(host, leader):
    def is_ready():
        seen = lease(host)
        return seen.get("leader", "").endswith(f"at {leader.name}:7443") and any(
            standby["is_ready"] for standby in seen["standbys"]
        )

    wait_for(f"{leader.name} to lead with a standby", is_ready)


def has_notified_node_down(host):
    log = host.path("/var/log/quorate/alerts.log")
    return log.exists() and "NodeDown" in log.read_text()


def test_pair_survives_a_restart_and_a_lost_host(network, aggregator, database_url):
    node, second = network.host("db-3").boot(), network.host("web-1").boot()
    node.run(f"apt-get install -y ./quorate-agent_*.deb && quorate-agent enroll --token {join_token(aggregator)}")
    wait_until_up(aggregator, "db-3")

    configure(aggregator, database_url, CONFIG)
    aggregator.run(
        "systemctl stop quorate-aggregator && quorate-aggregator migrate-database && systemctl start quorate-aggregator"
    )
    wait_until_up(aggregator, "db-3")

    configure(aggregator, database_url, CONFIG + ADVERTISE)
    aggregator.run("systemctl reload quorate-aggregator && quorate-aggregator ca export /root/ca")
    second.run("apt-get install -y ./quorate-aggregator_*.deb")
    configure(second, database_url, CONFIG + ADVERTISE)
    shutil.copy(aggregator.path("/root/ca"), second.path("/root/ca"))
    second.run("quorate-aggregator ca import - --name b --address web-1 < /root/ca")
    second.run("systemctl enable --now quorate-aggregator")
    assert second.unit("quorate-aggregator", "StatusText") == "standby: the leader is aggregator at agg:7443"
    wait_for_pair(second, leader=aggregator)

    aggregator.run("systemctl restart quorate-aggregator")
    wait_for_pair(aggregator, leader=second)
    wait_until_up(second, "db-3")

    # The leader's host and the node vanish together, without closing a connection.
    assert not has_notified_node_down(aggregator)
    assert not has_notified_node_down(second)
    for host in (second, node):
        run("ip", "-n", network.switch, "link", "set", host.name, "down")
    wait_for("the notification", lambda: has_notified_node_down(aggregator))

    # The former leader finds another term, and stands by without a restart by systemd.
    for host in (second, node):
        run("ip", "-n", network.switch, "link", "set", host.name, "up")
    wait_for_pair(second, leader=aggregator)
    wait_until_up(aggregator, "db-3")
    assert second.unit("quorate-aggregator", "NRestarts") == "0"
    assert second.unit("quorate-aggregator", "StatusText").startswith("standby")
