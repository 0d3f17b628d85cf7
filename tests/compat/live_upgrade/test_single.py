"""One aggregator and its agents are upgraded while they run, in the order of docs/operate/upgrade.md."""

import shutil
import time
from contextlib import suppress

import pytest

from deployment import eventually
from login import accept, assert_password_logs_in, invite, set_password
from state import (
    acknowledge_and_silence,
    alert_state,
    await_lines,
    await_new_samples,
    fire,
    pages,
    samples,
    stored_lines,
    write_lines,
)

NODES = ("n1", "n2", "n3")
# One command for each part of the API that the CLI uses.
COMMANDS = (
    *("status", "nodes", "node n1", "ps n1", "snapshot n1", "services", "rules", "notify", "audit", "aggregator"),
    *("token list", "users list", "query latest node_load1", "query range node_load1", "backup new.tar"),
    *("dashboards", "events", "notices", "rules thresholds", "targets", "why Firing"),
)


@pytest.fixture
def join_token(deployment, old):
    """Runs the old release with nodes, log lines, alerts and a silence. Returns the token that enrolled the nodes."""
    deployment.initialise(old, "a")
    deployment.start_aggregator(old, "a")
    token = deployment.quorate("token", "create", "--join", "--role", "voter")["token"]
    for node in NODES:
        deployment.enrol(old, node, token)
        deployment.start_agent(old, node)
    write_lines(deployment, "before the upgrade", *NODES)
    fire(deployment, "Firing")
    acknowledge_and_silence(deployment, "Acknowledged")
    await_lines(deployment, *NODES)
    await_new_samples(deployment, *NODES)
    return token


def history(deployment, end):
    found = {node: samples(deployment, node, 0, end) for node in NODES}
    assert all(found.values()), f"a node has no samples: {found}"
    return found


def fill_spools(deployment, node):
    """Waits, during an outage, until an agent has written new samples and log lines to its disk."""

    def sizes(directory):
        found = set()
        for file in (deployment.root / node / directory).glob("*.qj1"):
            with suppress(FileNotFoundError):
                found.add((file.name, file.stat().st_size))
        return found

    # The sum need not grow, because the agent also deletes its acknowledged files.
    def await_write(directory, before):
        eventually(f"{node} to write to {directory}", lambda: sizes(directory) - before)

    log_sizes = sizes("logs")
    write_lines(deployment, "during the outage", *NODES)
    await_write("logs", log_sizes)
    for _ in range(5):
        await_write("spool", sizes("spool"))


def assert_nothing_was_dropped(deployment):
    for node in NODES:
        delivery = deployment.quorate("node", node)["delivery"]
        assert not any(delivery["dropped_by_cause"].values()), node
        # Samples that are neither stored nor dropped yet are still on their way.
        eventually(
            f"the samples of {node}",
            lambda node=node: (now := deployment.quorate("node", node)["delivery"])["stored"] == now["collected"],
        )

    def are_filled():
        # A stopped agent takes no samples, so nothing fills that gap.
        gaps = [gap for gap in deployment.quorate("gaps")["gaps"] if gap["cause"] != "agent_stopped"]
        assert all("filled" in gap for gap in gaps), gaps
        return True

    eventually("back-fill to close every gap", are_filled)
    assert stored_lines(deployment, '{job="quorate-log-gaps"}') == []


def test_upgrade_loses_nothing_and_repeats_no_page(deployment, join_token, old, new):
    recorded_at = time.time()
    await_new_samples(deployment, *NODES)
    before = alert_state(deployment), history(deployment, recorded_at)
    paged = pages(deployment)

    deployment.stop("a")
    outage_start = time.time()
    fill_spools(deployment, "n3")
    outage_end = time.time()
    # The new agent of n3 finds the old one's spools. The other nodes deliver theirs with the old agent.
    deployment.stop("n3")
    deployment.start_aggregator(new, "a")
    deployment.start_agent(new, "n3")

    assert (alert_state(deployment), history(deployment, recorded_at)) == before
    write_lines(deployment, "after the upgrade", *NODES)
    await_new_samples(deployment, *NODES)
    await_lines(deployment, *NODES)
    for node in NODES:
        eventually(f"the back-fill of {node}", lambda node=node: samples(deployment, node, outage_start, outage_end))
    for command in COMMANDS:
        assert deployment.quorate(*command.split()), command

    deployment.cli = new
    for node in ("n1", "n2"):
        deployment.stop(node)
        write_lines(deployment, "while the agent is stopped", node)
        deployment.start_agent(new, node)
        await_new_samples(deployment, node)
    await_lines(deployment, *NODES)
    assert_nothing_was_dropped(deployment)
    # A repeated notification would have been due before this one.
    last = fire(deployment, "Last")
    assert pages(deployment) == [*paged, last]


def test_old_credentials_keep_their_effect(deployment, join_token, old, new):
    valid, revoked = (deployment.quorate("token", "create", "--http", name, "--role", "viewer") for name in "xy")
    deployment.quorate("token", "revoke", revoked["token_id"])
    user = deployment.quorate("token", "create", "--user", "viewer", "--role", "viewer")
    deployment.run(old / "quorate", "enroll", "--token", user["token"])
    deployment.quorate("services", "add", "backup", "push:", "--interval", "24h")
    # The second token revokes the first.
    replaced, heartbeat = (deployment.quorate("services", "token", "backup")["token"] for _ in range(2))
    session = set_password(deployment, "a")
    invitation = invite(deployment, "newcomer")

    deployment.stop("a")
    deployment.start_aggregator(new, "a")

    assert [deployment.status("a", "/api/v1/nodes", it["token"]) for it in (valid, revoked)] == [200, 401]
    assert_password_logs_in(deployment, "a")
    assert deployment.status("a", "/auth/session", session) == 200
    assert deployment.status("a", "/auth/session", accept(deployment, "a", invitation)) == 200
    route = "/heartbeat/backup?exit_code=3"
    assert [deployment.status("a", route, token, "POST") for token in (replaced, heartbeat)] == [401, 200]
    eventually("the heartbeat", lambda: "exit code 3" in deployment.quorate("services", "show", "backup")["reason"])
    deployment.enrol(old, "joins-old", join_token)
    deployment.enrol(new, "joins-new", join_token)
    # Without flags, the CLI uses the enrolled user's certificate.
    for cli in (old / "quorate", new / "quorate"):
        eventually(
            "both nodes", lambda cli=cli: {"joins-old", "joins-new"} <= set(deployment.run(cli, "nodes").split())
        )


def test_old_backup_is_restored_and_agents_return(deployment, join_token, new):
    recorded_at = time.time()
    await_new_samples(deployment, *NODES)
    # Without agents, everything that is read afterwards comes from the backup.
    for node in NODES:
        deployment.quorate("nodes", "maintenance", node, "on")
    for node in NODES:
        deployment.stop(node)
    before = alert_state(deployment), history(deployment, recorded_at)
    deployment.quorate("backup", "old.tar")
    deployment.stop("a")
    shutil.rmtree(deployment.root / "a")

    deployment.aggregator(new, "a", "restore", "old.tar")
    deployment.start_aggregator(new, "a")

    assert (alert_state(deployment), history(deployment, recorded_at)) == before
    await_lines(deployment, *NODES)
    for node in NODES:
        deployment.start_agent(deployment.cli, node)
    await_new_samples(deployment, *NODES)
