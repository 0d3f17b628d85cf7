"""The packages install on Debian 11, and their services run under its systemd."""

import json

import pytest
from tests.install.containers import Network, wait_for

# The container has no network. Its rpm database is empty, so no dependency can be met.
INSTALL = {
    "deb": "apt-get install -y --no-install-recommends ./quorate-aggregator_*.deb ./quorate-agent_*.deb",
    "rpm": "rpm -i --nodeps quorate-aggregator-*.rpm quorate-agent-*.rpm",
}
REMOVE = {"deb": "apt-get remove -y", "rpm": "rpm -e"}
UNITS = ("quorate-agent", "quorate-aggregator")


@pytest.mark.parametrize("kind", INSTALL)
def test_installs_reports_and_removes(tmp_path_factory, kind):
    with Network(tmp_path_factory.mktemp("net")) as network:
        host = network.host("agg").boot()
        assert host.output("cat /etc/debian_version").startswith("11.")

        host.run(f"{INSTALL[kind]} && quorate-aggregator init --address agg")
        token = json.loads(host.output("quorate token create --join -o json 2> /dev/null"))["token"]
        host.run(f"quorate-agent enroll --token {token}")
        wait_for("a sample", lambda: 'node="agg"' in host.run("quorate query latest node_load1", check=False).stdout)
        assert [host.unit(unit, "NRestarts") for unit in UNITS] == ["0", "0"]

        host.run(f"{REMOVE[kind]} {' '.join(UNITS)}")
        assert [host.unit(unit, "ActiveState") for unit in UNITS] == ["inactive", "inactive"]
