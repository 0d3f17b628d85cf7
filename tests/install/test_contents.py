"""What the packages and `make install` contain, and `cargo install`."""

import json
import os
import re
import subprocess

import pytest

from containers import BIN, PACKAGES, REPOSITORY, package, run

PROGRAMS = {
    "quorate-agent": ["quorate-agent"],
    "quorate-aggregator": ["quorate-aggregator", "quorate"],
    "quorate-cli": ["quorate"],
}


def files(root):
    return {str(path.relative_to(root)) for path in root.rglob("*") if path.is_file()}


def pages():
    return {file for file in files(REPOSITORY / "docs") if not file.startswith("images/")}


def make(*arguments):
    run("make", "-C", REPOSITORY, f"BIN={BIN}", *arguments)


def check_manual(root):
    """The manual is complete, and its relative links stay within it."""
    assert files(root / "docs") == pages()
    for page in [root / "README.md", root / "CHANGELOG.md", *(root / "docs").rglob("*.md")]:
        for link in re.findall(r"\]\(([^)#:\s]+)[)#]", page.read_text()):
            target = (page.parent / link).resolve()
            assert target.exists() and target.is_relative_to(root.resolve()), f"{page}: {link}"


def test_lintian_reports_no_errors():
    run("lintian", "--fail-on", "error", *(package(f"{name}_*.deb") for name in PROGRAMS), timeout=900)


def test_agent_package_is_at_most_12_mb():
    assert package("quorate-agent_*.deb").stat().st_size <= 12_000_000


@pytest.mark.parametrize("name", PROGRAMS)
def test_deb_has_stripped_programs_with_manuals(name, tmp_path):
    run("dpkg-deb", "--extract", package(f"{name}_*.deb"), tmp_path)
    assert files(tmp_path / "usr/bin") == set(PROGRAMS[name])
    assert os.listdir(tmp_path / "usr/share/doc") == [name]
    check_manual(tmp_path / "usr/share/doc" / name)
    for program in PROGRAMS[name]:
        assert ".symtab" not in run("readelf", "--sections", tmp_path / "usr/bin" / program).stdout
        assert files(tmp_path / "usr/share") >= {
            f"man/man1/{program}.1.gz",
            f"man/man1/{program}-check-config.1.gz",
            f"bash-completion/completions/{program}",
            f"zsh/vendor-completions/_{program}",
            f"fish/vendor_completions.d/{program}.fish",
        }


def test_cli_does_not_take_a_services_man_page():
    listing = run("dpkg-deb", "--contents", package("quorate-cli_*.deb")).stdout
    assert "/quorate-cli-aggregator.1.gz" in listing
    assert "/quorate-aggregator" not in listing
    assert "/quorate-agent" not in listing


@pytest.mark.parametrize("program", ["agent", "aggregator"])
def test_rpm_marks_the_config_and_the_manual(program, tmp_path):
    query = "[%{FILEFLAGS:fflags} %{FILENAMES}\n]"
    listing = run("rpm", "--dbpath", tmp_path, "-qp", "--qf", query, package(f"quorate-{program}-*.rpm")).stdout
    assert f"cn /etc/quorate/{program}.toml" in listing.splitlines()
    manual = {f"d /usr/share/doc/quorate-{program}/docs/{file}" for file in pages()}
    assert manual <= set(listing.splitlines())


def test_make_uninstall_leaves_only_the_config(tmp_path):
    make("install", f"DESTDIR={tmp_path}", "PREFIX=/opt/q")
    unit = (tmp_path / "opt/q/lib/systemd/system/quorate-agent.service").read_text()
    assert "ExecStart=/opt/q/bin/quorate-agent run" in unit
    rollout = (tmp_path / "opt/q/lib/systemd/system/quorate-rollout.service").read_text()
    assert "ExecStart=/opt/q/bin/quorate-agent rollout run" in rollout
    check_manual(tmp_path / "opt/q/share/doc/quorate")
    make("uninstall", f"DESTDIR={tmp_path}", "PREFIX=/opt/q")
    assert not os.listdir(tmp_path / "opt/q/share/doc")
    assert files(tmp_path) == {"etc/quorate/agent.toml", "etc/quorate/aggregator.toml"}


def test_tarballs_install_what_make_installs(tmp_path):
    make("install", f"DESTDIR={tmp_path}/make")
    for tarball in PACKAGES.glob("*.tar.gz"):
        run("tar", "-xf", tarball, "-C", tmp_path)
        script = tmp_path / tarball.name.removesuffix(".tar.gz") / "install.sh"
        check_manual(script.parent)
        run("env", "-u", "BIN", f"DESTDIR={tmp_path}/tar", script)
    assert files(tmp_path / "tar") == files(tmp_path / "make")


def test_cargo_install_from_git_runs_the_demo(tmp_path):
    """Builds the last commit unoptimised, to reuse the dependencies of other builds."""
    # Cargo would reuse the crates of an earlier commit, unless the wrapper's path gives them other file names.
    wrapper = tmp_path / run("git", "-C", REPOSITORY, "rev-parse", "HEAD").stdout.strip() / "env"
    wrapper.parent.mkdir()
    wrapper.symlink_to("/usr/bin/env")
    run(
        *("cargo", "install", "--debug", "--locked", "--git", REPOSITORY.as_uri(), "--root", tmp_path),
        *("--target-dir", os.environ["TARGET"], "quorate-programs", "--all-features"),
        cwd=tmp_path,
        env=os.environ | {"AWS_LC_SYS_NO_JITTER_ENTROPY": "1", "RUSTC_WORKSPACE_WRAPPER": str(wrapper)},
        timeout=3600,
    )
    assert files(tmp_path / "bin") == {"quorate", "quorate-agent", "quorate-aggregator"}
    check_demo(tmp_path / "bin/quorate")


def test_packaged_programs_run_the_demo(tmp_path):
    for name in ("quorate-agent", "quorate-aggregator"):
        run("dpkg-deb", "--extract", package(f"{name}_*.deb"), tmp_path)
    check_demo(tmp_path / "usr/bin/quorate")


def check_demo(cli):
    command = [cli, "demo", "--json"]
    with subprocess.Popen(command, cwd="/", stdin=subprocess.PIPE, stdout=subprocess.PIPE) as demo:
        try:
            ready = json.loads(demo.stdout.readline())
            flags = [f"--{key}={ready['grpc'][key]}" for key in ("address", "ca", "cert", "key")]
            assert ready["agents"][0]["node"] in run(cli, *flags, "nodes").stdout
        finally:
            demo.terminate()
            demo.communicate()
    assert demo.returncode == 0
