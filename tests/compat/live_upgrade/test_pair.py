"""A pair on PostgreSQL is upgraded in the order of docs/operate/high-availability.md, while old agents run."""

import pytest

from deployment import eventually
from login import assert_password_logs_in, set_password
from state import acknowledge_and_silence, alert_state, await_new_samples, fire, pages

# The observer's death changes no quorum, so it causes exactly one page.
NODES = {"n1": "voter", "n2": "voter", "n3": "observer"}


def await_roles(deployment, leader, standby):
    def hold():
        lease = deployment.quorate("aggregator")["lease"]
        # Each name is followed by an address.
        ready = [it["name"].split()[0] for it in lease["standbys"] if it["is_ready"]]
        assert (lease["leader"].split()[0], ready) == (leader, [standby]), lease
        return True

    eventually(f"{leader} to lead and {standby} to stand by", hold)


def write_to_migrated_registry(deployment, new):
    """Migrates under the old leader, as another shard's upgrade does. It then renews its pause and its reservation."""
    # This migrates first, and then refuses to change the CA.
    with pytest.raises(AssertionError, match="there is no old root to retire"):
        deployment.aggregator(new, "a", "ca", "retire", "--force")

    def rows():
        sql = "SELECT (SELECT count(*) FROM quorate.rule_overrides), (SELECT holder FROM quorate.reservations)"
        return deployment.run("psql", "-Atc", sql, deployment.environment["DATABASE_URL"]).strip()

    assert rows() == "1|upgrade"
    deployment.quorate("rules", "resume", "Paused")
    deployment.quorate("nodes", "maintenance", "n3", "off", "--holder=upgrade")
    assert rows() == "0|"
    deployment.quorate("rules", "pause", "Paused")
    deployment.quorate("nodes", "maintenance", "n3", "on", "--wait", "--holder=upgrade")
    assert rows() == "1|upgrade"


@pytest.mark.parametrize("migrates_early", [False, True])
def test_rolling_upgrade_keeps_state_and_pages_only_for_a_dead_node(deployment, old, new, migrates_early):
    deployment.start_postgres()
    deployment.initialise(old, "a", "b")
    deployment.start_aggregator(old, "a")
    eventually("a to lead", lambda: deployment.status("a", "/-/ready") == 200)
    deployment.start_aggregator(old, "b")
    for node, role in NODES.items():
        deployment.enrol(old, node, deployment.quorate("token", "create", "--join", "--role", role)["token"])
        deployment.start_agent(old, node)
    await_roles(deployment, "a", "b")
    await_new_samples(deployment, *NODES)
    fire(deployment, "Firing")
    acknowledge_and_silence(deployment, "Before")
    set_password(deployment, "a")

    deployment.stop("b")
    deployment.start_aggregator(new, "b")
    await_roles(deployment, "a", "b")
    # The old leader must still be able to write while the new standby uses the same database.
    acknowledge_and_silence(deployment, "Between")
    (deployment.root / "paused.json").write_text('{"name": "Paused", "expr": "vector(0) > 1"}')
    deployment.quorate("rules", "add", "paused.json")
    deployment.quorate("rules", "pause", "Paused")
    deployment.quorate("nodes", "maintenance", "n3", "on", "--wait", "--holder=upgrade")
    if migrates_early:
        write_to_migrated_registry(deployment, new)
    before, paged = alert_state(deployment), pages(deployment)
    assert [name for name, event, _ in paged if event == "firing"] == ["Firing", "Before", "Between"]

    deployment.stop("a")
    deployment.start_aggregator(new, "a")
    await_roles(deployment, "b", "a")
    await_new_samples(deployment, *NODES)
    assert alert_state(deployment) == before
    assert_password_logs_in(deployment, "b")
    assert deployment.quorate("rules", "show", "Paused")["rule"]["disabled"]
    # This fails if the maintenance has lost its holder.
    deployment.quorate("nodes", "maintenance", "n3", "off", "--holder=upgrade")

    # This page follows the new leader's grace period, so a false or repeated page would precede it.
    deployment.kill("n3")
    dead = ("NodeDown", "firing", "n3")
    eventually("the page for n3", lambda: dead in pages(deployment))
    assert pages(deployment) == [*paged, dead]
