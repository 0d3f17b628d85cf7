"""The tutorial's commands work in order, and print what it shows."""

import re
import time

from containers import REPOSITORY

# A block of commands, with the output that is shown before the next one.
STEP = re.compile(r"^```sh\n# on (.*?)\n(.*?)^```\n(?:(?:(?!```).)*```text\n(.*?)^```)?", re.DOTALL | re.MULTILINE)
# A reader repeats these until the result appears.
QUERY = re.compile(r"sudo (quorate (status|services|quorum add|nodes ok-to-stop|rollout plan)|journalctl).*\n")
VARIABLE = re.compile(r"…|[\d.]+ m?s\b|[\d.]+%\*?")


def missing_lines(shown, output):
    """The shown lines that the output lacks. Spacing, durations, percentages and tokens may differ."""
    output = re.sub(r"[ \t]+", " ", output)
    lines = [" ".join(line.split()) for line in shown.splitlines()]
    return [line for line in lines if not re.search(".+".join(map(re.escape, VARIABLE.split(line))), output)]


def run_step(host, script, shown):
    is_query = QUERY.fullmatch(script)
    deadline = time.monotonic() + 180
    while True:
        output = host.run(f"set -e\nexport LANG=C.UTF-8\n{script}", check=not is_query).stdout
        missing = missing_lines(shown, output)
        if not missing:
            return output
        assert is_query and time.monotonic() < deadline, f"{script}did not print {missing}:\n{output}"
        time.sleep(1)


def test_tutorial_leads_to_a_resolved_alert(network):
    tutorial = (REPOSITORY / "docs/start/tutorial.md").read_text()
    steps = STEP.findall(tutorial)
    assert len(steps) == tutorial.count("```sh")
    assert sum(bool(shown) for _, _, shown in steps) == tutorial.count("```text")
    hosts = {name: network.host(name).boot() for name in ("monitor", "node-1", "node-2", "node-3")}
    transcript = ""
    for names, script, shown in steps:
        command = re.sub(r"q1\.…", lambda _, printed=transcript: re.search(r"q1\.\S+", printed)[0], script)
        for name in names.split(", "):
            transcript += run_step(hosts[name], command, shown)
    assert "resolved QuorumAtRisk" in transcript
