"""The Ansible role, the cloud-init example and the container entrypoint, each against a real aggregator."""

import hashlib
import json
import os
import re
import shlex

import pytest

from cluster import evaluate, join_token, wait_until_up
from containers import REPOSITORY, package, run, wait_for

DEPLOY = REPOSITORY / "deploy"


@pytest.fixture
def download(aggregator):
    """The URL and the SHA-256 of the agent's package."""
    deb = package("quorate-agent_*.deb")
    aggregator.run("systemd-run python3 -m http.server --directory /packages 8000")
    url = f"http://agg:8000/{deb.name}"
    wait_for("the web server", lambda: aggregator.run(f"curl -fsI {url}", check=False).returncode == 0)
    return url, hashlib.sha256(deb.read_bytes()).hexdigest()


def play(host, directory, *flags, token="", **variables):
    """Runs the playbook. Ansible reaches the container through a stand-in for ssh."""
    ssh = directory / "ssh"
    ssh.write_text(f'#!/bin/bash\nexec {shlex.join(host.shell())} "${{*: -1}}"\n')
    ssh.chmod(0o755)
    variables = {f"quorate_agent_{name}": value for name, value in variables.items()}
    environment = {
        "ANSIBLE_HOME": str(directory),
        "ANSIBLE_SSH_EXECUTABLE": str(ssh),
        "ANSIBLE_SSH_TRANSFER_METHOD": "piped",
        "ANSIBLE_PIPELINING": "true",
        "ANSIBLE_PYTHON_INTERPRETER": "/usr/bin/python3",
        "LC_ALL": "C.UTF-8",
        "QUORATE_TOKEN": token,
    }
    command = ["ansible-playbook", "-vvv", "-i", f"{host.name},", "-u", "root", "-e", json.dumps(variables), *flags]
    return run(*command, DEPLOY / "ansible/agents.yml", env=os.environ | environment, check=False).stdout


def recap(output):
    """The numbers of changed and of failed tasks."""
    found = re.search(r"changed=(\d+) +unreachable=0 +failed=(\d+)", output)
    assert found, output
    print(output[-3000:])
    return int(found[1]), int(found[2])


def test_ansible_changes_nothing_the_second_time(network, aggregator, download, tmp_path):
    node, token = network.host("db-3").boot(), join_token(aggregator)
    settings = {
        "package": str(package("quorate-agent_*.deb")),
        "name": "db-3.example",
        "config": "[spool]\nticks_max = 99\n",
    }
    assert recap(play(node, tmp_path, "--check", token=token, **settings))[1] == 0

    output = play(node, tmp_path, token=token, **settings)
    assert recap(output)[1] == 0
    assert token not in output + node.output("journalctl --no-pager --all")
    wait_until_up(aggregator, "db-3.example")
    process = node.unit("quorate-agent", "MainPID")
    assert recap(play(node, tmp_path, token=token, **settings)) == (0, 0)
    # The same package by URL, and no token.
    assert recap(play(node, tmp_path, **settings | {"package": download[0]})) == (0, 0)

    assert recap(play(node, tmp_path, **settings | {"config": "garbage = ="})) == (1, 1)
    assert node.path("/etc/quorate/agent.toml").read_text() == settings["config"]
    assert node.unit("quorate-agent", "MainPID") == process
    assert recap(play(node, tmp_path, **settings | {"config": "[spool]\nticks_max = 98\n"})) == (2, 0)
    assert node.unit("quorate-agent", "MainPID") not in ("0", process)

    aggregator.run("quorate nodes forget db-3.example --yes")
    assert recap(play(node, tmp_path, token=token, **settings))[1] == 0
    now = node.output("date +%s")
    wait_for("the node to join again", lambda: evaluate(aggregator, f"timestamp(node_load1) > {now} + 1"))


def test_ansible_adds_a_drop_in_and_reloads(network, aggregator, tmp_path):
    node = network.host("db-3").boot()
    node.run(f"apt-get install -y ./quorate-agent_*.deb && quorate-agent enroll --token {join_token(aggregator)}")
    process = node.unit("quorate-agent", "MainPID")
    web, db = (f'[[check]]\nname = "{name}"\nurl = "process:systemd"\n' for name in ("web", "db"))
    assert recap(play(node, tmp_path, drop_in_web=web, drop_in_db=db)) == (2, 0)
    wait_for("both checks", lambda: len(evaluate(aggregator, "probe_success")) == 2)
    assert recap(play(node, tmp_path, drop_in_web=web)) == (0, 0)

    output = play(node, tmp_path, drop_in_web=db, drop_in_new=web)
    assert recap(output)[1] == 1
    assert "agent.d/web.toml:1:1: [[check]] `db` is also defined at /etc/quorate/agent.d/db.toml:1:1" in output
    assert {it.name: it.read_text() for it in node.path("/etc/quorate/agent.d").iterdir()} == {
        "web.toml": web,
        "db.toml": db,
    }
    assert recap(play(node, tmp_path, drop_in_db="")) == (2, 0)
    wait_for("one check", lambda: len(evaluate(aggregator, "probe_success")) == 1)
    assert node.unit("quorate-agent", "MainPID") == process


def test_ansible_reports_why_enrolment_failed(network, aggregator, download, tmp_path):
    node = network.host("db-3").boot()
    created = json.loads(aggregator.output("quorate token create --join -o json 2> /dev/null"))
    aggregator.run(f"quorate token revoke {created['token_id']}")
    url, checksum = download
    output = play(node, tmp_path, token=created["token"], package=url, package_checksum=f"sha256:{checksum}")
    assert recap(output)[1] == 1
    assert "revoked" in output
    assert created["token"] not in output


def test_cloud_init_enrols_at_first_boot(network, aggregator, download):
    node, token = network.host("web-1"), join_token(aggregator)
    user_data = (DEPLOY / "cloud-init/user-data.yaml").read_text()
    for placeholder, value in zip(["PACKAGE_URL", "PACKAGE_SHA256", "JOIN_TOKEN"], [*download, token], strict=True):
        user_data = user_data.replace(placeholder, value)
    node.write("/var/lib/cloud/seed/nocloud/user-data", user_data)
    node.write("/var/lib/cloud/seed/nocloud/meta-data", "instance-id: i-1\nlocal-hostname: web-1\n")
    # The seed is the only data source, so no metadata service is contacted.
    node.write("/etc/cloud/cloud.cfg.d/99-test.cfg", "datasource_list: [NoCloud]\nnetwork: {config: disabled}\n")
    node.path("/etc/cloud/cloud-init.disabled").unlink()

    node.boot().run("cloud-init schema --config-file /var/lib/cloud/seed/nocloud/user-data")
    wait_until_up(aggregator, "web-1")
    node.run("test ! -e /run/quorate-token")
    assert token not in node.path("/var/log/cloud-init-output.log").read_text()


def test_container_entrypoint_sets_up_once(network):
    """Runs the entrypoint with the users, variables and command of compose.yaml, but without Docker."""
    host = network.host("agg").boot()
    host.write("/usr/local/bin/entrypoint", (DEPLOY / "docker/entrypoint.sh").read_text())
    users = re.search(r"^RUN (useradd.*?[^\\])$", (DEPLOY / "docker/Dockerfile").read_text(), re.DOTALL | re.MULTILINE)[
        1
    ]
    command = re.search(r"command: \[(.*)\]", (DEPLOY / "docker/compose.yaml").read_text())[1].replace(",", "")
    host.run(
        "chmod 755 /usr/local/bin/entrypoint && mkdir /tmp/files"
        " && for deb in quorate-a*.deb; do dpkg-deb --extract $deb /tmp/files; done"
        f" && cp /tmp/files/usr/bin/* /usr/bin && cp -r /tmp/files/etc/quorate /etc && {users}"
        " && mkdir /host && mount --rbind / /host"
    )
    start = "systemd-run -E TOKEN_FILE=/var/lib/quorate-join/token -E INIT_ADDRESS= -E QUORATE_TOKEN="
    health_check = "sudo -u quorate-aggregator quorate aggregator"
    host.run(f"{start} --unit quorate-1 --uid quorate-aggregator entrypoint quorate-aggregator run")
    wait_for("the health check", lambda: host.run(health_check, check=False).returncode == 0)
    host.run(f"{start} --unit quorate-2 --uid quorate-agent entrypoint quorate-agent {command}")
    wait_until_up(host, "agg")
    assert host.path("/var/lib/quorate-join/token").read_text().strip() not in host.output(
        "journalctl --no-pager --all"
    )

    now = host.output("rm /var/lib/quorate-join/token && systemctl restart quorate-1 quorate-2 && date +%s")
    wait_for("the health check", lambda: host.run(health_check, check=False).returncode == 0)
    wait_for("a new sample", lambda: evaluate(host, f"timestamp(node_load1) > {now} + 1"))
