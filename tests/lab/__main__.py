"""The command line. It starts itself again for each run, in new namespaces."""

import argparse
import importlib
import json
import os
import random
import runpy
import shutil
import subprocess
import sys
import time
import traceback
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from fnmatch import fnmatch
from pathlib import Path

from .causes import catalog as cause_catalog
from .causes import rig as cause_rig
from .defaults import catalog, rig
from .hosts import LOGS, ROOT, create_network
from .lab import Lab
from .report import Result, print_counts, print_result, write_reports
from .rollouts import rig as rollout_rig
from .rollouts.cases import CASES as ROLLOUT_CASES
from .scenarios import SCENARIOS, Scenario
from .service import Service
from .stops import rig as stop_rig
from .stops.catalog import CASES as STOP_CASES

SERVICES = sorted(path.stem.replace("_", "-") for path in Path(__file__).parent.glob("services/[a-z]*.py"))
# The limit for a run that hangs, beyond --minutes.
OVERRUN_S_MAX = 1200


def absolute(text: str) -> Path:
    return Path(text).absolute()


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python3 -m tests.lab",
        description="Breaks real clusters, and exits with 1 if Quorate disagrees with a client that keeps writing.",
        epilog=f"Services: {', '.join(SERVICES)}. `defaults` breaks single servers that `discover` has set up. "
        "`causes` breaks a stack of services, and judges the probable causes. "
        "`stops` compares the answers of `ok-to-stop` with real stops. "
        "`rollouts` upgrades and reboots hosts.",
    )
    add = parser.add_argument
    add("patterns", nargs="*", default=["*"], metavar="SERVICE[/SCENARIO]", help="globs (default: all)")
    add("--list", action="store_true", help="only print the selected scenarios")
    add("--bin", type=absolute, default="target/release", metavar="DIR", help="has Quorate's three programs")
    add("--agent", type=absolute, metavar="PATH", help="another agent than the one in --bin")
    add("--seed", type=int, default=random.randrange(10**6), help="default: random")
    add("--stops", type=int, default=12, metavar="N", help="a seeded run ends after N stops (default: 12)")
    add("--minutes", type=float, default=12, metavar="N", help="or with the round that passes N minutes (default: 12)")
    add("--hosts", type=int, metavar="N", help="overrides the number of hosts")
    add("--jobs", type=int, default=4, metavar="N", help="runs at the same time (default: 4)")
    add("--newer", action="store_true", help="use the newer etcd, Patroni and NATS")
    add("--quorum-add", action="store_true", help="set quorums up with `quorate quorum add`")
    add("--script", type=absolute, metavar="FILE", help="call the file's `run(lab, service)`, or `run(fleet)`")
    add("--cases", type=absolute, default=catalog.BUILT_IN, metavar="DIR", help="has the TOML files of `defaults`")
    add("--causes", type=absolute, default=cause_catalog.BUILT_IN, metavar="FILE", help="has the cases of `causes`")
    add("--no-quorate", action="store_true", help="with --script: start only the service and its writer")
    add("--keep", action="store_true", help="also keep the logs of runs that pass")
    add("--results", type=absolute, metavar="DIR", help="default: a new directory in target/lab")
    add("--inside", help=argparse.SUPPRESS)
    options = parser.parse_intermixed_args()
    options.agent = options.agent or options.bin / "quorate-agent"
    options.results = options.results or absolute(f"target/lab/{time.strftime('%m%d-%H%M%S')}-{os.urandom(2).hex()}")
    if not os.environ.get("QUORATE_SERVICES"):
        parser.error("the servers are in the root of .ci/services: run `make lab`")
    for name in ("stops", "minutes", "hosts", "jobs"):
        if getattr(options, name) is not None and getattr(options, name) <= 0:
            parser.error(f"--{name} must be positive")
    if options.no_quorate and not options.script:
        parser.error("--no-quorate needs --script")
    if options.script and not options.script.is_file():
        parser.error(f"`{options.script}` is not a file: put the script in the repository or in target")
    for program in (options.bin / "quorate", options.bin / "quorate-aggregator", options.agent):
        if not (options.list or options.no_quorate or os.access(program, os.X_OK)):
            parser.error(f"`{program}` is not a program: give the directory of a build as --bin")
    options.names = []
    options.catalog = catalog.load(options.cases)
    try:
        options.cause_catalog = cause_catalog.load(options.causes)
    except (OSError, ValueError) as error:
        parser.error(f"`{options.causes}`: {error}")
    options.rollout_catalog = ROLLOUT_CASES
    if options.script:
        options.rollout_catalog = {"rollouts/script": lambda fleet: runpy.run_path(str(options.script))["run"](fleet)}
    options.case_names = [*options.catalog, *options.cause_catalog, *STOP_CASES, *options.rollout_catalog]
    for pattern in [options.inside] if options.inside else options.patterns:
        names = select(pattern, options.script) + matching(options.case_names, pattern)
        if not names:
            parser.error(f"no scenario matches `{pattern}`: see --list")
        options.names += [name for name in names if name not in options.names]
    return options


def select(pattern: str, script: Path | None) -> list[str]:
    """Imports only the selected services, because the clients of the others may not be installed."""

    def run_script(lab: Lab, service: Service) -> None:
        functions = runpy.run_path(str(script))
        if "start" in functions:
            functions["start"](lab, service)
        else:
            lab.start()
        functions["run"](lab, service)

    services = [service for service in SERVICES if fnmatch(service, pattern.split("/")[0])]
    for service in services:
        importlib.import_module(f"tests.lab.services.{service.replace('-', '_')}")
        if script:
            model = SCENARIOS[f"{service}/rolling"]
            SCENARIOS[f"{service}/script"] = Scenario(model.service_type, run_script, model.size, start=False)
    if script:
        return [f"{service}/script" for service in services]
    return matching(SCENARIOS, pattern)


def matching(names: Iterable[str], pattern: str) -> list[str]:
    return [name for name in names if fnmatch(name, pattern if "/" in pattern else f"{pattern}/*")]


def run_inside(options: argparse.Namespace) -> None:
    scenario = SCENARIOS[options.inside]
    result = Result(options.inside, options.seed)
    directory = options.results / result.name
    create_network()
    lab = Lab(options, result, options.hosts or scenario.size)
    with lab.monitor:
        try:
            service = lab.add(scenario.service_type)
            if scenario.start:
                lab.start()
            scenario.run(lab, service)
        except (Exception, KeyboardInterrupt) as error:  # noqa: BLE001 - the logs must be saved after any error
            traceback.print_exc()
            lab.fail(f"aborted: {error!r}")
        if result.failures or options.keep:
            for log in (*LOGS.iterdir(), *ROOT.glob("monitor/*.stderr")):
                shutil.copy(log, directory)
            (directory / "pages.jsonl").write_text("".join(f"{body}\n" for _, body in lab.monitor.receiver.bodies))
        (directory / "result.json").write_text(json.dumps(asdict(result)))
    # A client library's threads may never end. The servers end with the PID namespace.
    os._exit(0)


def run_isolated(options: argparse.Namespace, name: str) -> Result:
    directory = options.results / name
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    command = [
        *("unshare", "--net", "--mount", "--uts", "--ipc", "--pid", "--mount-proc", "--kill-child"),
        # As PID 1, the shell reaps orphans.
        *("bash", "-c", '"$@"; exit', "init"),
        *("timeout", "--foreground", "-sINT", "-k30", str(60 * options.minutes + OVERRUN_S_MAX)),
        *(sys.executable, "-u", "-m", "tests.lab", *sys.argv[1:]),
        *(f"--inside={name}", f"--seed={options.seed}", f"--results={options.results}"),
    ]
    path = ("/opt/newer/bin:" if options.newer else "") + os.environ["PATH"]
    environment = {"PATH": path, "LANG": "C.UTF-8", "QUORATE_SERVICES": "1"}
    started = time.monotonic()
    with (directory / "steps.log").open("w") as log:
        output = None if options.script else log
        done = subprocess.run(
            command, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output, check=False
        )
    try:
        result = Result(**json.loads((directory / "result.json").read_text()))
    except FileNotFoundError:
        result = Result(name, options.seed, failures=[f"exited with {done.returncode} and no result: see {log.name}"])
    result.seconds = round(time.monotonic() - started)
    print_result(result)
    return result


def main() -> int:
    options = parse_options()
    if options.list:
        print("\n".join(options.names))
        return 0
    if options.inside:
        run_inside(options)
    print(f"Seed {options.seed}; steps and logs are in {options.results}", flush=True)
    clustered = [name for name in options.names if name not in options.case_names]
    with ThreadPoolExecutor(options.jobs) as pool:
        results = list(pool.map(lambda name: run_isolated(options, name), clustered))
    if results:
        print_counts(results)
    if cases := [options.catalog[name] for name in options.names if name in options.catalog]:
        results += rig.run_cases(options, cases)
    if causes := {name: options.cause_catalog[name] for name in options.names if name in options.cause_catalog}:
        results += cause_rig.run_cases(options, causes)
    if stops := {name: STOP_CASES[name] for name in options.names if name in STOP_CASES}:
        results += stop_rig.run_cases(options, stops)
    if rollouts := {name: options.rollout_catalog[name] for name in options.names if name in options.rollout_catalog}:
        results += rollout_rig.run_cases(options, rollouts)
    write_reports(results, options.results)
    return int(any(result.failures for result in results))


if __name__ == "__main__":
    sys.exit(main())
