"""Creates and reads the state that an upgrade must keep."""

import json
import time
from datetime import datetime
from typing import Any

from deployment import Deployment, eventually

Page = tuple[str, str, str]


def pages(deployment: Deployment) -> list[Page]:
    """The alert name, event and node of every notification so far."""
    file = deployment.root / "pages.jsonl"
    # The last element is empty, or a line that is being written.
    records = map(json.loads, file.read_text().split("\n")[:-1] if file.exists() else [])
    return [(record["alert_type"], record["event"], record["node"]) for record in records]


def fire(deployment: Deployment, name: str) -> Page:
    """Adds a rule that always fires, and waits for its notification."""
    rule = {"name": name, "expr": "vector(1)", "interval": "1s", "severity": "critical"}
    (deployment.root / "rule.json").write_text(json.dumps(rule))
    deployment.quorate("rules", "add", "rule.json")
    return eventually(f"the page of {name}", lambda: [page for page in pages(deployment) if page[0] == name])[0]


def acknowledge_and_silence(deployment: Deployment, name: str) -> None:
    """Leaves an acknowledged alert called `name`, and a silence."""
    fire(deployment, name)
    (alert,) = deployment.quorate("alerts", "--name", name)["alerts"]
    deployment.quorate("ack", alert["id"], "--for", "2h", "--message", "investigating")
    deployment.quorate("silence", "add", f'team="{name}"', "--for", "2h", "--comment", "new disk")
    eventually("the notice of the acknowledgement", lambda: (name, "acknowledged", "") in pages(deployment))
    # A notification that is still in flight at a restart may be sent twice.
    eventually("an empty outbox", lambda: not any(it["waiting"] for it in deployment.quorate("notify")["receivers"]))


def alert_state(deployment: Deployment) -> dict[str, Any]:
    """The alerts that have fired, with their acknowledgements, and the silences, by ID."""
    alerts = {
        alert["id"]: [alert.get(key) for key in ("name", "state", "fired", "ack")]
        for alert in deployment.quorate("alerts", "--state", "firing,acknowledged")["alerts"]
    }
    silences = {
        silence["id"]: [silence[key] for key in ("state", "matchers", "end", "comment")]
        for silence in deployment.quorate("silence", "list")["silences"]
    }
    assert any(state == "acknowledged" for _, state, _, _ in alerts.values()), f"no acknowledged alert in {alerts}"
    assert silences, "no silence"
    return alerts | silences


def samples(deployment: Deployment, node: str, start: float, end: float) -> dict[float, float]:
    """A node's load by Unix time, after `start` and up to `end`."""
    query = f'node_load1{{node="{node}"}}[1h]'
    series = deployment.quorate("query", "promql", query)["series"]
    points = {datetime.fromisoformat(it["timestamp"]).timestamp(): it["value"] for s in series for it in s["samples"]}
    return {at: value for at, value in points.items() if start < at <= end}


def await_new_samples(deployment: Deployment, *nodes: str) -> None:
    start = time.time()
    for node in nodes:
        eventually(f"new samples of {node}", lambda node=node: samples(deployment, node, start, time.time()))


def write_lines(deployment: Deployment, text: str, *nodes: str) -> None:
    for node in nodes:
        with (deployment.root / f"{node}.log").open("a") as log:
            log.writelines(f"{text}, line {number}\n" for number in range(10))


def stored_lines(deployment: Deployment, *selection: str) -> list[str]:
    command = (deployment.cli / "quorate", "--config=client.toml", "-ojson", "logs", *selection)
    return [json.loads(record)["line"] for record in deployment.run(*command).splitlines()]


def await_lines(deployment: Deployment, *nodes: str) -> None:
    """Waits until the aggregator has each line of the nodes' log files exactly once."""

    def are_stored() -> bool:
        for node in nodes:
            written = (deployment.root / f"{node}.log").read_text().splitlines()
            stored = stored_lines(deployment, "--job", "app", "--node", node)
            assert sorted(stored) == sorted(written), f"{node} wrote {written}, and the aggregator has {stored}"
        return True

    eventually("the log lines", are_stored)
