"""The packaged programs run the demo: on glibc 2.28, and as arm64 with each page size."""

import os
import re
import subprocess
from contextlib import contextmanager
from pathlib import Path

import pytest
from tests.install.containers import run, wait_for

PROGRAMS = Path(os.environ["PROGRAMS"])
PAGE_SIZE = PROGRAMS / "page-size"
# QEMU does not pass on sock_diag, so on arm64 the map cannot lead to the deploy.
EXPLANATION = {"x86_64": r"Probable cause: .*deployed 2\.4\.0", "aarch64": r"partial .*cannot read some sockets"}


@contextmanager
def demo(arch, directory):
    """Yields a function that waits for a text, and returns the output so far. The demo must end cleanly."""
    output = directory / "demo.out"
    command = [PROGRAMS / arch / "quorate", "demo", "--store", "sample", "--dir", directory / "work"]
    with output.open("w") as file, subprocess.Popen(command, stdout=file, stderr=file) as process:

        def until_printed(text):
            wait_for(text, lambda: text in output.read_text() or process.poll() is not None, seconds=400)
            assert text in output.read_text()
            return output.read_text()

        try:
            yield until_printed
        finally:
            process.terminate()
            print(output.read_text())
    assert process.returncode == 0


@pytest.mark.parametrize("arch", ["x86_64", "aarch64"])
def test_demo_tells_its_stories(tmp_path, arch):
    with demo(arch, tmp_path) as until_printed:
        output = until_printed("3 of 3 nodes done")
        assert "Not safe to stop" in output
        assert "Safe to stop" in output
        assert re.search(EXPLANATION[arch], until_printed("Rolling back in"))


def test_x86_64_programs_load_glibc_2_28():
    libraries = run(PROGRAMS / "x86_64/quorate-aggregator", env={"LD_TRACE_LOADED_OBJECTS": "1"}).stdout
    (libc,) = re.findall(r"libc\.so\.6 => (\S+)", libraries)
    assert Path(libc).resolve().name == "libc-2.28.so"


@pytest.mark.parametrize("program", ["quorate", "quorate-agent", "quorate-aggregator"])
def test_arm64_segments_are_aligned_for_64_kib_pages(program):
    headers = run("readelf", "--wide", "--program-headers", PROGRAMS / "aarch64" / program).stdout
    assert set(re.findall(r"LOAD .* (0x\w+)$", headers, re.MULTILINE)) == {"0x10000"}


@pytest.mark.parametrize("kib", [16, 64])
def test_arm64_demo_starts_with_large_pages(tmp_path, request, kib):
    PAGE_SIZE.write_text(f"{kib * 1024}\n")
    request.addfinalizer(lambda: PAGE_SIZE.write_text("4096\n"))
    quorate = PROGRAMS / "aarch64/quorate"
    loader = run(quorate, "--version", env={"QEMU_SET_ENV": "LD_SHOW_AUXV=1"}).stdout
    assert re.search(rf"AT_PAGESZ: +{kib * 1024}$", loader, re.MULTILINE)

    with demo("aarch64", tmp_path) as until_printed:
        until_printed("Not safe to stop")
        loads = run(quorate, "--config", tmp_path / "work/client.toml", "query", "latest", "node_load1").stdout
        assert set(re.findall(r'node="(\w+)"', loads)) == {"n1", "n2", "n3"}
