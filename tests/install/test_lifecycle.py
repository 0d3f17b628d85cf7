"""The life of an installation under systemd: the README's commands, an outage, an upgrade and removal."""

import re

import pytest

from cluster import call, evaluate, join_token, wait_until_up
from containers import REPOSITORY, Network, wait_for

AGGREGATOR_CONFIG = """
[rules]
stop_grace = "5s"
[notify.receiver.file.log]
path = "/var/log/quorate/alerts.log"
"""


def readme_commands():
    readme = (REPOSITORY / "README.md").read_text()
    block = re.search(r"^```sh\n(sudo apt install .*?)^```", readme, re.DOTALL | re.MULTILINE)
    lines = (line.partition("#")[0].strip() for line in block[1].splitlines())
    return [line for line in lines if line]


def upgrade(host, name):
    """Installs the same package again with a higher version."""
    host.run(
        f"dpkg-deb --raw-extract {name}_*.deb /tmp/next && sed -i '/^Version:/s/$/+next/' /tmp/next/DEBIAN/control"
        " && dpkg-deb -Znone --build /tmp/next /tmp/next.deb && rm -r /tmp/next"
    )
    before = host.unit(name, "MainPID")
    output = host.output("apt-get install -y /tmp/next.deb && rm /tmp/next.deb")
    assert "Next:" not in output
    assert host.output(f"dpkg-query -W -f '${{Version}}' {name}").endswith("+next")
    assert host.unit(name, "ActiveState") == "active"
    assert host.unit(name, "MainPID") != before


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    """Two hosts after the README's commands, and what each command printed."""
    with Network(tmp_path_factory.mktemp("net")) as network:
        aggregator, node = network.host("agg").boot(), network.host("db-3").boot()
        outputs = []
        for command in readme_commands():
            if " enroll " in command:
                token = re.search(r"quorate-agent enroll --token (\S+)", "\n".join(outputs))[1]
                command = re.sub(r"--token \S+", f"--token {token}", command)
            outputs.append((node if "quorate-agent" in command else aggregator).output(command))
            # Health is evaluated periodically, so it shows a new node only after the next evaluation.
            if " enroll " in command:
                wait_until_up(aggregator, "db-3")
        yield aggregator, node, outputs


def test_five_commands_each_name_the_next(installed):
    aggregator, node, outputs = installed
    assert len(outputs) == 5
    steps = [
        "Next: quorate-aggregator init",
        "quorate-agent enroll --token",
        "Next: paste",
        "quorate status",
        "default",
    ]
    for step, output in zip(steps, outputs, strict=True):
        assert step in output
    assert aggregator.unit("quorate-aggregator", "UnitFileState") == "enabled"
    assert node.unit("quorate-agent", "UnitFileState") == "enabled"


def test_grpcurl_evaluates_promql(installed):
    series = evaluate(installed[0], "up")
    assert [(it["labels"]["node"], it["value"]) for it in series if "node" in it["labels"]] == [("db-3", 1)]


def test_agent_sees_mounts_below_tmp_and_a_new_host_name(installed):
    aggregator, node, _ = installed
    node.run("mkdir /tmp/m && mount -t tmpfs -o size=3M tmpfs /tmp/m && hostname renamed")
    size = 'node_filesystem_size_bytes{mountpoint="/tmp/m"} == 3 * 1024 * 1024'
    wait_for("the mount's size", lambda: evaluate(aggregator, size))
    wait_for("the host name", lambda: evaluate(aggregator, 'node_uname_info{nodename="renamed"}'))


def test_invalid_config_fails_the_reload_and_keeps_the_service(installed):
    for host, program in zip(installed, ["aggregator", "agent"], strict=False):
        name, config = f"quorate-{program}", host.path(f"/etc/quorate/{program}.toml")
        valid, process = config.read_text(), host.unit(name, "MainPID")
        config.write_text("garbage = =\n")
        assert host.run(f"systemctl reload {name}", check=False).returncode != 0
        wait_for("ReloadFailed", lambda: "ReloadFailed" in installed[0].run("quorate alerts").stdout)
        config.write_text(valid)
        host.run(f"systemctl reload {name}")
        wait_for("its end", lambda: "ReloadFailed" not in installed[0].run("quorate alerts").stdout)
        assert host.unit(name, "MainPID") == process


def test_powered_off_host_is_notified(installed):
    aggregator, node, _ = installed
    aggregator.write("/etc/quorate/aggregator.toml", AGGREGATOR_CONFIG)
    aggregator.run("systemctl reload quorate-aggregator")
    log = aggregator.path("/var/log/quorate/alerts.log")

    def is_notified(status):
        lines = log.read_text().splitlines() if log.exists() else []
        return any(all(word in line for word in ("NodeStopped", "db-3", status)) for line in lines)

    node.power_off()
    wait_for("the notification", lambda: is_notified("firing"))
    node.boot()
    wait_for("the resolution", lambda: is_notified("resolved"))


def test_upgrade_loses_no_sample(installed):
    aggregator, node, _ = installed

    def samples():
        series = evaluate(aggregator, 'node_memory_MemAvailable_bytes{node="db-3"}[1h]')
        return {(sample["timestamp"], sample["value"]) for it in series for sample in it["samples"]}

    def settled_delivery():
        delivery = call(aggregator, "ClusterService/GetNode", {"name": "db-3"})["delivery"]
        assert "droppedByCause" not in delivery
        return delivery["collected"] == delivery["stored"] and int(delivery["stored"])

    stored, before = wait_for("delivery", settled_delivery), samples()
    config = aggregator.path("/etc/quorate/aggregator.toml").read_text()
    upgrade(aggregator, "quorate-aggregator")
    upgrade(node, "quorate-agent")

    now = node.output("date +%s")
    wait_for("a new sample", lambda: evaluate(aggregator, f'timestamp(node_load1{{node="db-3"}}) > {now} + 1'))
    assert wait_for("every collected sample to be stored", settled_delivery) > stored
    assert before and before < samples()
    assert aggregator.path("/etc/quorate/aggregator.toml").read_text() == config


def test_upgrade_leaves_a_stopped_or_misconfigured_service_alone(installed):
    _, node, _ = installed
    config, process = node.path("/etc/quorate/agent.toml"), node.unit("quorate-agent", "MainPID")
    valid = config.read_text()
    config.write_text("garbage = =\n")
    assert "the old quorate-agent keeps running" in node.output("dpkg -i quorate-agent_*.deb")
    assert node.unit("quorate-agent", "MainPID") == process
    config.write_text(valid)

    node.run("systemctl stop quorate-agent && dpkg -i quorate-agent_*.deb")
    assert node.unit("quorate-agent", "ActiveState") == "inactive"
    node.run("systemctl start quorate-agent")


def test_rollout_service_is_off_by_default_and_outlives_an_upgrade(installed):
    _, node, _ = installed
    assert node.unit("quorate-rollout", "UnitFileState") == "disabled"
    assert node.unit("quorate-rollout", "ActiveState") == "inactive"

    # A stopped process cannot exit by itself, as the service does when its program is replaced.
    node.run("quorate-agent rollout enable && systemctl kill --signal STOP quorate-rollout")
    process = node.unit("quorate-rollout", "MainPID")
    upgrade(node, "quorate-agent")
    assert node.unit("quorate-rollout", "MainPID") == process != "0"

    node.run("apt-get remove -y quorate-agent && apt-get install -y ./quorate-agent_*.deb")
    assert node.unit("quorate-rollout", "UnitFileState") == "disabled"
    assert node.unit("quorate-rollout", "ActiveState") == "inactive"


def test_agent_shares_the_aggregators_host(installed):
    aggregator = installed[0]
    aggregator.run(f"apt-get install -y ./quorate-agent_*.deb && quorate-agent enroll --token {join_token(aggregator)}")
    wait_until_up(aggregator, "agg")
    assert aggregator.run("sudo -u quorate-agent ls /var/lib/quorate-aggregator", check=False).returncode != 0
    aggregator.run("apt-get purge -y quorate-agent && systemctl reload quorate-aggregator")


@pytest.mark.parametrize("verb", ["remove", "purge"])
def test_removal_keeps_state(installed, verb):
    aggregator, node, _ = installed
    for host, name in [(node, "quorate-agent"), (aggregator, "quorate-aggregator")]:
        assert f"rm -r /var/lib/{name}" in host.output(f"apt-get {verb} -y {name}")
        assert host.unit(name, "ActiveState") == "inactive"
        assert host.output("find /etc/systemd -name 'quorate*'") == ""
        assert host.path(f"/etc/quorate/{name.removeprefix('quorate-')}.toml").exists() == (verb == "remove")
        assert "Next:" not in host.output(f"apt-get install -y ./{name}_*.deb")
        assert host.unit(name, "ActiveState") == "active"
    now = node.output("date +%s")
    wait_for("a new sample", lambda: evaluate(aggregator, f'timestamp(node_load1{{node="db-3"}}) > {now} + 1'))


def test_aggregator_package_replaces_the_cli_package(network):
    host = network.host("agg").boot()
    host.run("apt-get install -y ./quorate-cli_*.deb && quorate --version")
    host.run("apt-get install -y ./quorate-aggregator_*.deb && quorate --version")
    assert "install ok installed" not in host.run("dpkg -s quorate-cli", check=False).stdout
