"""A user who logs in with a password."""

import json
import re

from deployment import Deployment

USER = {"name": "on-call", "password": "set before the upgrade"}


def invite(deployment: Deployment, name: str) -> str:
    link = deployment.quorate("users", "invite", name, "--role", "operator")["url"]
    return re.split("[=&]", link)[1]


def set_password(deployment: Deployment, aggregator: str) -> str:
    return accept(deployment, aggregator, invite(deployment, USER["name"]))


def accept(deployment: Deployment, aggregator: str, invitation: str) -> str:
    """Returns the token of the user's first session."""
    accepted = {"invitation": invitation, "password": USER["password"]}
    status, body = deployment.request(aggregator, "POST", "/auth/invitation", body=json.dumps(accepted))
    assert status == 200, body
    return json.loads(body)["data"]["token"]


def assert_password_logs_in(deployment: Deployment, aggregator: str) -> None:
    status, body = deployment.request(aggregator, "POST", "/auth/password", body=json.dumps(USER))
    assert status == 200, body
    assert deployment.status(aggregator, "/api/v1/nodes", json.loads(body)["data"]["token"]) == 200
    wrong = USER | {"password": "another password"}
    status, body = deployment.request(aggregator, "POST", "/auth/password", body=json.dumps(wrong))
    assert status == 401, body
