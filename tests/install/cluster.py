"""Queries an aggregator in a container with grpcurl."""

import json

from containers import run, wait_for


def call(aggregator, method, request):
    admin = aggregator.path("/var/lib/quorate-aggregator/admin")
    done = run(
        *("ip", "netns", "exec", aggregator.netns, "grpcurl", "-d", json.dumps(request), "-authority", aggregator.name),
        *("-cacert", admin / "ca.crt", "-cert", admin / "admin.crt", "-key", admin / "admin.key"),
        *("127.0.0.1:7443", f"quorate.v1.{method}"),
    )
    return json.loads(done.stdout)


def evaluate(aggregator, query):
    return call(aggregator, "QueryService/Evaluate", {"query": query}).get("series", [])


def wait_until_up(aggregator, node):
    query = f'quorate_node_up{{node="{node}"}} == 1 and on (node) node_load1'
    wait_for(f"{node} to be up", lambda: evaluate(aggregator, query))


def join_token(aggregator):
    return json.loads(aggregator.output("quorate token create --join -o json 2> /dev/null"))["token"]
