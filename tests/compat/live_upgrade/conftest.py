"""Options and fixtures of the live upgrade tests. Run them with `make test-upgrade OLD=DIR`."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from deployment import Deployment

PROGRAMS = ("quorate", "quorate-agent", "quorate-aggregator")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--old", help="the directory with the three programs of the previous release")
    parser.addoption("--new", help="the directory with the three programs under test")


def programs(config: pytest.Config, option: str) -> Path:
    directory = config.getoption(option)
    if not directory:
        pytest.exit(f"{option} is not set: run `make test-upgrade OLD=DIR`", returncode=4)
    for program in PROGRAMS:
        if not os.access(Path(directory, program), os.X_OK):
            pytest.exit(f"{directory} has no program `{program}`: {option} needs {', '.join(PROGRAMS)}", returncode=4)
    return Path(directory).resolve()


@pytest.fixture(scope="session")
def old(pytestconfig: pytest.Config) -> Path:
    return programs(pytestconfig, "--old")


@pytest.fixture(scope="session")
def new(pytestconfig: pytest.Config) -> Path:
    return programs(pytestconfig, "--new")


@pytest.fixture
def deployment(tmp_path: Path, old: Path, new: Path) -> Iterator[Deployment]:
    """An empty deployment. It depends on `new` so that a wrong directory is reported before anything starts."""
    with Deployment(tmp_path, old) as created:
        yield created
        # pytest shows this only for a failed test.
        print(f"The programs' logs are in {tmp_path}/*.stderr")
