"""Planted faults. Each is refused beforehand, or halts the rollout at its first host with one notification."""

import json
import re
import time
from dataclasses import dataclass

from tests.lab.stops.rig import START_S_MAX
from tests.lab.tools import wait_for

from .rig import NOTIFY_S, Fleet

REMOVE_FILE = "rm /etc/quorate/rollout.d/fault.toml"
FAILING_HOOK = '["/bin/sh", "-c", "echo planted $((6 * 7)); exit 1"]'
DROP_VRRP = "table ip planted { chain input { type filter hook input priority 0; ip protocol 112 drop; }; }"
RELOAD_PATRONI = "systemctl reload patroni; sleep 3"
REPAIR_PATRONI = f"sed -i /planted/d /etc/patroni/config.yml; {RELOAD_PATRONI}"


@dataclass
class Fault:
    """Its scripts run on every node, so that the order of the rollout does not matter."""

    name: str
    plant: str
    repair: str
    # A regular expression for the refusal, or for the notification of the halt.
    evidence: str
    action: str = "reboot"
    # The number of hosts that reboot before the fault can show.
    reboots: int = 0
    stays_down: bool = False


BEFORE_THE_STOP = [
    Fault("disabled_unit", "systemctl disable nginx", "systemctl enable nginx", "nginx.*enable"),
    Fault("bad_configuration", "echo 'planted;' > /etc/nginx/conf.d/x.conf", "rm /etc/nginx/conf.d/x.conf", "nginx -t"),
    Fault("mount_without_entry", "volume /srv/data 16M", "umount /srv/data", "/srv/data"),
    Fault(
        "writable_file", "rollout_file fault; chmod 666 /etc/quorate/rollout.d/fault.toml", REMOVE_FILE, "fault.toml"
    ),
    Fault("malformed_file", "rollout_file fault '[action'", REMOVE_FILE, "fault.toml"),
    Fault("failing_hook", f"rollout_file fault '[hook.x]' 'before = {FAILING_HOOK}'", REMOVE_FILE, "planted 42"),
    Fault(
        "failing_upgrade",
        "publish 2 'echo planted; exit 1'",
        "publish 3; dpkg --install /srv/apt/liblab.deb",
        "planted|liblab",
        action="upgrade",
    ),
]
AFTER_THE_STOP = [
    Fault(
        "service_stays_down",
        "touch /run/key; drop_in nginx 'ExecStartPre=/usr/bin/test -e /run/key'",
        "drop_in nginx; systemctl start nginx",
        "`return`.*nginx",
        reboots=1,
    ),
    Fault(
        "two_holders",
        f"drop_in keepalived 'ExecStartPre=/usr/sbin/nft \"{DROP_VRRP}\"'",
        "drop_in keepalived; nft flush ruleset",
        "both hold",
        reboots=1,
    ),
    Fault("host_stays_down", "true", "true", "new boot ID", reboots=1, stays_down=True),
    Fault(
        "failing_after_hook",
        f"rollout_file fault '[hook.x]' 'after = {FAILING_HOOK}'",
        REMOVE_FILE,
        "planted 42",
        reboots=1,
    ),
]
PROMOTION = [
    Fault(
        "no_candidate",
        f"[ $(patroni_leader) = $HOSTNAME ] || echo 'tags: {{nofailover: true}} # planted' >> /etc/patroni/config.yml; "
        f"{RELOAD_PATRONI}",
        REPAIR_PATRONI,
        "quorum patroni",
    ),
    # No member reports this one beforehand.
    Fault(
        "failing_promotion",
        "[ $(patroni_leader) = $HOSTNAME ] || "
        rf"sed -i '/^postgresql:/a\  pre_promote: /bin/false # planted' /etc/patroni/config.yml; {RELOAD_PATRONI}",
        REPAIR_PATRONI,
        "`prepare` failed: switchover patroni",
    ),
]


def try_fault(fleet: Fleet, fault: Fault, selection: str = "--all") -> None:
    """Plants it, judges a rollout, and leaves the site ready for the next fault."""
    fleet.note(f"fault: {fault.name}")
    since = time.monotonic()
    reboots_before = count_reboots(fleet)
    fleet.on_nodes(fault.plant)
    keep_down(fleet, fault.stays_down)

    start = f"quorate rollout start {fault.action} {selection} --soak 5s --step-timeout 60s -o json > /root/started"
    refusal = fleet.shell(fleet.console, f"{start} 2> /root/errors || {{ [ $? = 1 ]; cat /root/{{errors,started}}; }}")
    halted_id = ""
    if refusal:
        fleet.count("refused")
        check_evidence(fleet, fault, refusal)
    else:
        halted_id = json.loads(fleet.shell(fleet.console, "cat /root/started"))["id"]
        expect_halt(fleet, fault, halted_id, since)

    reboots = count_reboots(fleet) - reboots_before
    fleet.check(reboots == fault.reboots, f"{fault.name}: {reboots} hosts rebooted, instead of {fault.reboots}")
    fleet.check_writes(since)

    repair(fleet, fault)
    if halted_id:
        fleet.quorate(f"rollout cancel {halted_id}")
        wait_for("the alert to resolve", lambda: "RolloutHalted" not in fleet.shell(fleet.console, "quorate alerts"))
    fleet.wait_until_ready()


def expect_halt(fleet: Fleet, fault: Fault, rollout_id: str, since: float) -> None:
    status = fleet.wait_for_end(rollout_id)
    assert status["state"] == "halted", f"{fault.name}: the rollout did not halt: {status}"
    fleet.count("halted")

    wait_for(f"the notification of {fault.name}", lambda: fleet.notifications(since), 60)
    time.sleep(NOTIFY_S)
    notified = fleet.notifications(since)
    fleet.check([it["rule"] for it in notified] == ["RolloutHalted"], f"{fault.name}: the webhook received {notified}")
    check_evidence(fleet, fault, json.dumps(notified))

    begun = [turn for turn in fleet.rollout(f"status {rollout_id}")["turns"] if turn["state"] != "waiting"]
    fleet.check(len(begun) <= 1, f"{fault.name}: the rollout went past its first host: {begun}")


def check_evidence(fleet: Fleet, fault: Fault, text: str) -> None:
    text = " ".join(text.split())
    fleet.note(f"{fault.name}: {text}")
    is_named = re.search(fault.evidence, text, re.IGNORECASE) is not None
    fleet.check(is_named, f"{fault.name}: `{fault.evidence}` is not in {text}")


def repair(fleet: Fleet, fault: Fault) -> None:
    keep_down(fleet, False)
    wait_for("every host to run", lambda: [fleet.boot_id(node) for node in fleet.nodes], START_S_MAX)
    fleet.on_nodes(f"retry systemctl is-active quorate-agent; {fault.repair}")


def keep_down(fleet: Fleet, stays_down: bool) -> None:
    for power in fleet.power.values():
        power.stays_down = stays_down


def count_reboots(fleet: Fleet) -> int:
    return sum(power.reboots for power in fleet.power.values())
