"""Fixtures of the install tests. Run them with `make test-install`."""

import pytest

from containers import Network


@pytest.fixture
def network(tmp_path_factory):
    with Network(tmp_path_factory.mktemp("net")) as created:
        yield created


@pytest.fixture
def aggregator(network):
    """A host with a running aggregator."""
    host = network.host("agg").boot()
    host.run("apt-get install -y ./quorate-aggregator_*.deb && quorate-aggregator init --address agg")
    return host
