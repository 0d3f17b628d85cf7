"""Both programs send pings from inside their units, once the kernel permits ping sockets."""

import json

from cluster import join_token
from containers import ADDRESSES, run, wait_for

CHECK = """
[[check]]
name = "{name}"
urls = ["icmp://{target}", "icmp://[fd00::3]"]
interval = "1s"
degraded_after = "5s"
"""


def services(aggregator):
    return json.loads(aggregator.output("quorate services -o json"))["services"]


def sysctl(host, command):
    """Runs in the host's network namespace, because /proc/sys is read-only in a container."""
    run("ip", "netns", "exec", host.netns, "sh", "-c", command)


def test_pings_need_only_the_sysctl(network, aggregator):
    node, target = network.host("db-3").boot(), network.host("web-1").boot()
    for number, host in enumerate((aggregator, node, target), 1):
        host.run(f"ip address add fd00::{number}/64 dev eth0 nodad")
    node.run(f"apt-get install -y ./quorate-agent_*.deb && quorate-agent enroll --token {join_token(aggregator)}")
    programs = ((aggregator, "aggregator"), (node, "agent"))
    for host, name in programs:
        sysctl(host, "sysctl -w net.ipv4.ping_group_range='1 0'")
        with host.path(f"/etc/quorate/{name}.toml").open("a") as config:
            config.write(CHECK.format(name=name, target=ADDRESSES["web-1"]))
        host.run(f"systemctl reload quorate-{name}")

    def reasons():
        found = {it["name"]: it["reason"] for it in services(aggregator) if "ping_group_range" in it["reason"]}
        return len(found) == 2 and found

    refused = wait_for("the refusals", reasons)
    for host, name in programs:
        # The fix is the last command that the reason quotes.
        sysctl(host, refused[name].split("`")[-2])
    wait_for("both to be up", lambda: [it["status"].upper() for it in services(aggregator)] == ["UP", "UP"])
