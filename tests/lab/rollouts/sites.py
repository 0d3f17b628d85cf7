"""The sites of the cases. Each ends with its servers, writers and Quorate running, and rollouts still off."""

import json
import shutil

from tests.lab.hosts import network_of
from tests.lab.receiver import Receiver
from tests.lab.stops.cases import add_quorum
from tests.lab.stops.rig import START_S_MAX
from tests.lab.tools import wait_for

from .rig import Fleet

DATABASES = ("db-1", "db-2", "db-3")
APPLICATIONS = ("app-1", "app-2")
BALANCERS = ("lb-1", "lb-2")
WEB_SERVERS = ("web-1", "web-2")
PATRONI = dict.fromkeys(DATABASES, "start_store; start_patroni")
PAIR_CONFIG = """
[database]
url_file = "/etc/quorate/database-url"
[advertise]
grpc = ["agg:7443", "agg-2:7443"]
enrol = ["agg:7442", "agg-2:7442"]
"""


def web(fleet: Fleet) -> None:
    fleet.set_up(dict.fromkeys(WEB_SERVERS, "start_web"))
    fleet.write_to("site")
    fleet.term_hosts["keepalived"] = WEB_SERVERS

    fleet.monitor(WEB_SERVERS)
    check = """printf '%s\\n' '[[check]]' 'name = "site"' 'url = "http://127.0.0.1/"' 'interval = "2s"'"""
    fleet.on_nodes(f"{check} > /etc/quorate/agent.d/site.toml; systemctl reload quorate-agent")


def etcd(fleet: Fleet, *other_hosts: str, settings: str = "") -> None:
    """`settings` go into etcd's unit."""
    fleet.set_up(dict.fromkeys(DATABASES, f"start_store {settings}"), *other_hosts)
    fleet.write_to("etcd")

    fleet.monitor(DATABASES)
    add_quorums(fleet, "etcd")


def patroni(fleet: Fleet) -> None:
    fleet.set_up(PATRONI)
    create_orders(fleet)
    fleet.write_to("postgresql")

    fleet.monitor(DATABASES)
    add_quorums(fleet, "etcd", "patroni")


def stack(fleet: Fleet) -> None:
    scripts = PATRONI | dict.fromkeys(APPLICATIONS, "start_shop; add_drain_hook")
    scripts |= dict.fromkeys(BALANCERS, "start_drainable_balancer; start_floating")
    fleet.set_up(scripts)
    create_orders(fleet)

    # If each of the three hosts led a service, no order could move every leader only once.
    fleet.run("setup", dict.fromkeys(DATABASES, f"start_sentinel {patroni_leader(fleet)}"))
    fleet.write_to("shop", "etcd", "redis")
    fleet.term_hosts["keepalived"] = BALANCERS

    fleet.monitor(list(scripts))
    add_quorums(fleet, "etcd", "patroni")
    fleet.quorate("quorum add sentinel db-1")
    fleet.term_hosts["sentinel"] = ["client"]

    # The drain hook connects to each proxy's own address, so it looks like a client that needs both.
    fleet.quorate("stops peers haproxy --node lb-1 --node lb-2 --need 1")


def create_orders(fleet: Fleet) -> None:
    fleet.shell("client", "retry primary_sql 'CREATE TABLE orders (number int)'", START_S_MAX)


def patroni_leader(fleet: Fleet) -> str:
    return fleet.shell("client", "patroni_leader").strip()


def add_quorums(fleet: Fleet, *kinds: str) -> None:
    for kind in kinds:
        add_quorum(fleet, "db-1", kind)
        fleet.term_hosts[kind] = ["client"]


def add_own_host(fleet: Fleet) -> None:
    """Makes the aggregator's host a node."""
    fleet.run("setup", {"agg": "prepare_node"})
    fleet.site.enrol(fleet.hosts["agg"], "prod", "observer")
    fleet.units["agg"] = ["quorate-aggregator", "quorate-agent"]
    fleet.quorate("stops accept quorate-aggregator --node agg")


def add_standby(fleet: Fleet) -> None:
    """Makes `agg-2` the standby, with the database on `client`, and the same webhook on its own loopback."""
    leader = fleet.hosts["agg"]
    standby = fleet.hosts["agg-2"]
    with network_of(int(str(standby.init))):
        receiver = fleet.site.enter_context(Receiver(fleet.site.receiver.server_port))
    receiver.bodies = fleet.site.receiver.bodies

    fleet.shell("client", """start_primary; pg "CREATE DATABASE quorate ENCODING 'UTF8' TEMPLATE template0" """)
    config = leader.path("/etc/quorate/aggregator.toml").read_text() + PAIR_CONFIG
    for host in (leader, standby):
        host.write("/etc/quorate/aggregator.toml", config)
        save = "install -m 640 -g quorate-aggregator /dev/stdin /etc/quorate/database-url"
        fleet.shell(host.name, f"echo postgres://postgres@client/quorate | {save}")

    fleet.shell("agg", "systemctl stop quorate-aggregator; quorate-aggregator migrate-database")
    fleet.shell("agg", "systemctl start quorate-aggregator; quorate-aggregator ca export /root/ca")
    shutil.copy(leader.path("/root/ca"), standby.path("/root/ca"))
    fleet.shell("agg-2", "quorate-aggregator ca import - --name b --address agg-2 < /root/ca")
    fleet.shell("agg-2", "systemctl enable --now quorate-aggregator")

    def is_ready() -> bool:
        lease = json.loads(fleet.shell("agg-2", "quorate aggregator -o json 2> /dev/null"))["lease"]
        return lease["leader"].endswith("at agg:7443") and any(it["is_ready"] for it in lease["standbys"])

    wait_for("the standby", is_ready)
    fleet.console = "agg-2"


def kill_leader(fleet: Fleet) -> None:
    """Kills the aggregator on `agg`, and starts it again once `agg-2` leads."""
    fleet.run("kill", {"agg": "drop_in quorate-aggregator Restart=no; systemctl kill -s KILL quorate-aggregator"})

    def has_taken_over() -> bool:
        lease = json.loads(fleet.shell("agg-2", "quorate aggregator -o json 2> /dev/null"))["lease"]
        return "at agg-2:7443" in lease["leader"]

    wait_for("agg-2 to lead", has_taken_over)
    fleet.run("start", {"agg": "systemctl start quorate-aggregator"})
