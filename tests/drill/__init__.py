"""The incident drill: stages failures on real processes, and checks that `quorate why` names their causes.

As root, from the top of the repository:

    python3 -m tests.drill --bin DIR [--seed N] [--rounds N] [--kinds KIND,KIND] [--parallel N] [--keep]

A round runs every kind of incident at once under one aggregator, each on its own node. A node is an agent and its
programs in their own PID and mount namespaces. Nodes share the host's CPU, memory and network counters.
A whole round needs more than one free core. On a busier host, runs end as errors: lower `--parallel`.

`kinds.py` defines the incidents, and what counts as naming each cause. It must not depend on how causes are ranked.
"""
