"""Each format installs under systemd, also over a manual installation of 0.1.0."""

import pytest

from containers import BIN, REPOSITORY

NAME = "quorate-aggregator"
CONFIG = "/etc/quorate/aggregator.toml"
COPIED_UNIT = f"/etc/systemd/system/{NAME}.service"
# The container's rpm database is empty, so no dependency can be met.
INSTALL = {
    "deb": f"apt-get install -y ./{NAME}_*.deb",
    "rpm": f"rpm -U --replacepkgs --nodeps {NAME}-*.rpm",
    "tar": f"tar -xf {NAME}-*.tar.gz -C /opt && /opt/{NAME}-*/install.sh",
}
REMOVE = {"deb": f"apt-get remove -y {NAME}", "rpm": f"rpm -e {NAME}", "tar": f"/opt/{NAME}-*/install.sh --uninstall"}


def install_manually(host, extra_setting=""):
    """Follows the instructions of 0.1.0, with its unit and today's program."""
    host.write(COPIED_UNIT, (REPOSITORY / f"tests/install/manual-0.1.0/{NAME}.service").read_text() + extra_setting)
    host.write(CONFIG, '[log]\nlevel = "debug"\n')
    for kind in ("sysusers", "tmpfiles"):
        host.write(f"/etc/{kind}.d/{NAME}.conf", (REPOSITORY / f"deploy/{kind}/{NAME}.conf").read_text())
    host.path(f"/usr/bin/{NAME}").write_bytes((BIN / NAME).read_bytes())
    host.run(
        f"chmod 755 /usr/bin/{NAME} && systemd-sysusers && systemd-tmpfiles --create {NAME}.conf"
        f" && systemctl daemon-reload && sudo -u {NAME} {NAME} init --address agg && systemctl enable --now {NAME}"
    )


@pytest.mark.parametrize("kind", ["rpm", "tar"])
def test_installs_upgrades_and_removes(network, kind):
    host = network.host("agg").boot()
    assert "Next: quorate-aggregator init" in host.output(INSTALL[kind])
    host.run(f"{NAME} init --address agg && quorate status")

    process = host.unit(NAME, "MainPID")
    host.write(CONFIG, "# edited\n")
    host.run(INSTALL[kind])
    assert host.unit(NAME, "MainPID") not in ("0", process)
    assert host.path(CONFIG).read_text() == "# edited\n"

    host.run(REMOVE[kind])
    assert host.unit(NAME, "ActiveState") == "inactive"
    assert host.output("find /usr /etc/systemd -name '*quorate*'") == ""
    assert host.path(f"/var/lib/{NAME}/registry.db").exists()


@pytest.mark.parametrize("kind", INSTALL)
def test_takes_over_a_manual_installation(network, kind):
    host = network.host("agg").boot()
    install_manually(host)
    process, config = host.unit(NAME, "MainPID"), host.path(CONFIG).read_text()

    assert "Next:" not in host.output(INSTALL[kind])
    assert host.unit(NAME, "MainPID") not in ("0", process)
    assert host.unit(NAME, "LogsDirectory") == "quorate"
    assert host.path(CONFIG).read_text() == config
    host.power_off()
    host.boot().run("quorate status")


def test_keeps_an_edited_unit_and_warns(network):
    host = network.host("agg").boot()
    install_manually(host, extra_setting="[Service]\nNice=1\n")
    assert f"Warning: {COPIED_UNIT} overrides" in host.output(INSTALL["deb"])
    assert (host.unit(NAME, "Nice"), host.unit(NAME, "ActiveState")) == ("1", "active")
