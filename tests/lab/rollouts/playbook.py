"""Runs the shipped playbook against the containers."""

import json
import os
import shlex
import subprocess
from collections.abc import Sequence

from .rig import ROLLOUT_S_MAX, Fleet

TASKS = [
    {"shell": "NEEDRESTART_SUSPEND=1 apt-get -qy upgrade"},
    {"reboot": {"reboot_command": "/bin/systemctl reboot"}},
]


def play(fleet: Fleet, nodes: Sequence[str]) -> str:
    """Upgrades and reboots the nodes, given in the inventory's order. Returns what Ansible printed."""
    directory = fleet.directory
    hosts = {node: {"ansible_ssh_executable": write_ssh(fleet, node)} for node in nodes}
    variables = {
        "ansible_user": "root",
        "ansible_python_interpreter": "/usr/bin/python3",
        "quorate_reboot_cli": [*fleet.hosts["agg"].shell(), 'exec quorate "$@"', "quorate"],
        "quorate_reboot_tasks": str(directory / "tasks.json"),
        "quorate_reboot_soak": "5s",
        "quorate_reboot_wait": "3m",
        "quorate_reboot_timeout": 120,
    }
    (directory / "inventory.json").write_text(json.dumps({"all": {"hosts": hosts, "vars": variables}}))
    (directory / "tasks.json").write_text(json.dumps(TASKS))

    log = directory / "ansible.log"
    with log.open("w") as output:
        done = subprocess.run(
            ["ansible-playbook", "-i", directory / "inventory.json", "deploy/ansible/rolling-reboot.yml"],
            env=os.environ | {"ANSIBLE_HOME": str(directory), "ANSIBLE_PIPELINING": "true"},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            timeout=ROLLOUT_S_MAX,
            check=False,
        )
    assert done.returncode == 0, f"the playbook exited with {done.returncode}: {log.read_text()[-1500:]}"
    return log.read_text()


def write_ssh(fleet: Fleet, node: str) -> str:
    """Writes a stand-in for ssh. It finds the host's systemd anew, and exits with 255 while the host is off."""
    host = fleet.hosts[node]
    enter = " ".join('"$init"' if word == host.init else shlex.quote(word) for word in host.shell())

    path = fleet.directory / f"ssh-{node}"
    path.write_text(f"""#!/bin/bash
nspawn=$(pgrep -of '^systemd-nspawn .*--machine={host.netns} ') && init=$(pgrep -x -P "$nspawn" systemd) || exit 255
[[ " $* " != *' -O '* ]] || exit 255
{enter} "${{*: -1}}"
status=$?
exit $((status > 128 ? 255 : status))
""")
    path.chmod(0o755)
    return str(path)
