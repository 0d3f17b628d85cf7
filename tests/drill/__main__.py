"""The command line of the drill."""

import argparse
import json
import math
import os
import random
import shutil
import sys
import tempfile
from pathlib import Path

from .kinds import KINDS
from .report import Round, print_rates, print_round
from .run import run_round

# Limited by the number of service names.
NODES_MAX = 40


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python3 -m tests.drill",
        description="Stages incidents, and exits with 1 if `quorate why` names too few of their causes.",
        epilog=f"Kinds: {', '.join(KINDS)}",
    )
    add = parser.add_argument
    add("--bin", type=Path, required=True, metavar="DIR", help="has quorate, quorate-aggregator and quorate-agent")
    add("--seed", type=int, default=random.randrange(10**6), help="of the first round; later ones count up from it")
    add("--rounds", type=int, default=1, help="each takes about 2.5 minutes (default: 1)")
    add("--kinds", type=lambda text: text.split(","), default=list(KINDS), help="with commas (default: all)")
    add("--parallel", type=int, default=NODES_MAX, metavar="N", help="on a busy host, split rounds into N nodes each")
    add("--keep", action="store_true", help="keep the state and the logs of each round")
    add("--results", type=Path, default=Path("target/drill/results.json"), help="default: %(default)s")
    arguments = parser.parse_args()
    if unknown := [kind for kind in arguments.kinds if kind not in KINDS]:
        parser.error(f"unknown kind `{unknown[0]}`: choose from {', '.join(KINDS)}")
    if not 1 <= arguments.parallel <= NODES_MAX:
        parser.error(f"--parallel must be between 1 and {NODES_MAX}")
    if arguments.rounds < 1:
        parser.error("--rounds must be at least 1")
    for name in ("quorate", "quorate-aggregator", "quorate-agent"):
        if not os.access(arguments.bin / name, os.X_OK):
            parser.error(f"`{arguments.bin / name}` is not a program: give the directory of a build as --bin")
    if os.geteuid() != 0:
        parser.error("the nodes need their own PID and mount namespaces: run the drill as root")
    return arguments


def main() -> int:
    arguments = parse_arguments()
    arguments.results.parent.mkdir(parents=True, exist_ok=True)
    rounds: list[Round] = []
    parts = math.ceil(len(arguments.kinds) / arguments.parallel)
    for index in range(arguments.rounds * parts):
        seed, kinds = arguments.seed + index, arguments.kinds[index % parts :: parts]
        # Unlike /tmp, this is always on a disk, so writes there count as a process's storage I/O.
        root = Path(tempfile.mkdtemp(prefix="quorate-", dir="/var/tmp"))
        print(f"Staging {len(kinds)} incidents with seed {seed} in {root}", flush=True)
        try:
            rounds.append(run_round(root, arguments.bin.absolute(), kinds, seed))
        finally:
            if not arguments.keep:
                shutil.rmtree(root)
        arguments.results.write_text(json.dumps([it.to_json() for it in rounds], indent=2) + "\n")
        print_round(rounds[-1])
    is_met = print_rates(rounds)
    print(f"Truths and full rankings: {arguments.results}")
    return 0 if is_met else 1


if __name__ == "__main__":
    sys.exit(main())
