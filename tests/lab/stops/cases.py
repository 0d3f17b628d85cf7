"""The cases, longest first. Their scripts use the functions of stack.sh."""

from .rig import Case, Client, Trial

CASES: dict[str, Case] = {}
NODES = ("node-1", "node-2", "node-3")
SITE = Client("get http://floating/")
ETCD = Client("etcd_write")
BALLOT = Client("ballot_read")


def case(function: Case) -> Case:
    CASES[f"stops/{function.__name__}"] = function
    return function


def reserve(host: str) -> str:
    return f"maintenance {host} on --if-safe --holder lab"


def covered(*services: str) -> dict[str, str]:
    return dict.fromkeys(services, "covered")


def add_quorum(trial: Trial, host: str, kind: str) -> None:
    refusal = trial.expect_refusal(f"ok-to-stop {host}", {kind: "unknown"})
    trial.follow(refusal, kind, f"quorate quorum add {kind}")


@case
def sound_stack(trial: Trial) -> None:
    """After two commands, every host stops in turn. SSH and the exporter get no answer."""
    roles = [
        (("db-1", "db-2", "db-3"), "start_etcd db; start_patroni", covered("etcd", "patroni")),
        (("app-1", "app-2"), "start_shop", covered("shop")),
        (("lb-1", "lb-2"), "start_balancer; start_keepalived", covered("haproxy", "keepalived")),
    ]
    scripts = {host: f"start_tools; {script}" for hosts, script, _ in roles for host in hosts}
    trial.start(scripts, SITE)
    trial.run("tools", {"agg": f"visit_tools {' '.join(scripts)}"})
    add_quorum(trial, "db-1", "etcd")
    add_quorum(trial, "db-1", "patroni")

    for hosts, _, answers in roles:
        for host in hosts:
            trial.expect_safe(reserve(host), answers)
            with trial.stopped(host):
                trial.expect_service(SITE)
            trial.quorate(f"nodes maintenance {host} off --wait --wait-timeout 90s --holder lab")


@case
def keepalived_pair(trial: Trial) -> None:
    trial.start(dict.fromkeys(("web-1", "web-2"), "start_unit nginx; start_keepalived"), SITE)
    refusal = trial.expect_refusal("ok-to-stop web-1", {"nginx": "unknown"}, "no check shows")
    trial.follow(refusal, "nginx", "ssh web-2 'sudo quorate-agent discover")
    trial.expect_safe(reserve("web-1"), covered("nginx", "keepalived"))
    trial.expect_refusal(reserve("web-2"), {"keepalived": "interrupts"}, "web-1 is in maintenance")

    trial.stop("web-1")
    trial.expect_service(SITE)
    trial.expect_refusal(reserve("web-2"), {"nginx": "interrupts"})
    trial.stop("web-2")
    trial.expect_outage(SITE)


@case
def failing_standby(trial: Trial) -> None:
    """The standby listens, and fails every request."""
    start = "start_unit nginx; start_keepalived"
    fault = "echo 'server { listen 80; return 502; }' > /etc/nginx/sites-enabled/default"
    trial.start({"web-1": start, "web-2": f"{fault}; {start}"}, SITE)
    refusal = trial.expect_refusal("ok-to-stop web-1", {"nginx": "unknown"}, "no check shows")
    trial.follow(refusal, "nginx", "ssh web-2 'sudo quorate-agent discover")
    trial.expect_refusal("ok-to-stop web-1", {"nginx": "unknown"}, "no check shows")
    trial.quorate("services add standby http://web-2/ --interval 2s")
    trial.expect_refusal("ok-to-stop web-1", {"nginx": "interrupts"}, "fails")

    trial.stop("web-1")
    trial.expect_outage(SITE)


@case
def required_floating_address(trial: Trial) -> None:
    """The check protects the address even though its servers may be interrupted."""
    trial.start(dict.fromkeys(("web-1", "web-2"), "start_unit nginx; start_keepalived"), SITE)
    trial.quorate("services add site http://192.0.2.100/ --interval 2s --set required=true --set cluster=prod")
    trial.quorate("stops accept '*'")
    trial.quorate("services add standby http://web-2/ --interval 2s")
    trial.until("ok-to-stop web-1", lambda verdict: verdict.is_safe and verdict.has({"keepalived": "accepted"}))
    trial.expect_refusal("ok-to-stop web-1 web-2", {}, "required service site")

    trial.until(reserve("web-1"), lambda verdict: verdict.is_safe)
    trial.stop("web-1")
    trial.expect_service(SITE)
    trial.expect_refusal(reserve("web-2"), {}, "required service site")
    trial.stop("web-2")
    trial.expect_outage(SITE)


@case
def unchecked_etcd(trial: Trial) -> None:
    trial.start(dict.fromkeys(NODES, "start_etcd node"), ETCD)
    trial.expect_refusal("ok-to-stop node-1 node-2 node-3", {"etcd": "unknown"})
    trial.expect_refusal(reserve("node-1"), {"etcd": "unknown"})
    add_quorum(trial, "node-1", "etcd")

    trial.expect_safe(reserve("node-1"), covered("etcd"))
    trial.stop("node-1")
    trial.expect_service(ETCD)
    trial.expect_refusal(reserve("node-2"), {"etcd": "interrupts"})
    trial.stop("node-2")
    trial.expect_outage(ETCD)


@case
def beside_etcd(trial: Trial) -> None:
    """etcd's quorum covers neither a PostgreSQL primary nor Corosync, which has lost a member."""
    database = Client("postgresql_write node-1")
    corosync = Client("corosync_is_quorate", "node-2")
    scripts = dict.fromkeys(NODES, "start_etcd node; start_corosync")
    scripts["node-1"] += "; start_primary"
    scripts["node-2"] += "; start_replica node-1"
    trial.start(scripts, ETCD, database, corosync)
    add_quorum(trial, "node-1", "etcd")
    trial.run("fault", {"node-3": "systemctl stop corosync"})
    trial.wait_for_client(corosync, 30)

    answers = {"etcd": "covered", "postgresql*": "interrupts", "corosync": "unknown"}
    trial.expect_refusal("ok-to-stop node-1", answers, "primary")
    trial.stop("node-1")
    trial.expect_service(ETCD)
    trial.expect_outage(database)
    trial.expect_outage(corosync)


@case
def unknown_cluster(trial: Trial) -> None:
    """Only its connections show that the server is clustered."""
    trial.start(dict.fromkeys(NODES, "start_ballotd"), BALLOT)
    refusal = trial.expect_refusal("ok-to-stop node-1", {"ballotd": "unknown"}, "--need 2")
    trial.follow(refusal, "ballotd", "quorate stops peers ballotd")

    trial.expect_safe("ok-to-stop node-1", covered("ballotd"))
    trial.stop("node-1")
    trial.expect_service(BALLOT)
    trial.expect_refusal("ok-to-stop node-2", {"ballotd": "interrupts"})
    trial.stop("node-2")
    trial.expect_outage(BALLOT)


@case
def script_gate(trial: Trial) -> None:
    trial.start(dict.fromkeys(NODES, "start_ballotd; add_gate"), BALLOT)
    trial.expect_safe(reserve("node-1"), covered("ballotd"))
    trial.expect_refusal(reserve("node-2"), {}, "one node stops at a time")
    trial.stop("node-1")
    trial.expect_service(BALLOT)

    # Without the reservation, only the script knows that a member is missing.
    trial.quorate("nodes maintenance node-1 off --holder lab")
    trial.expect_refusal("ok-to-stop node-2", {"ballotd": "interrupts"}, "is closed")
    trial.stop("node-2")
    trial.expect_outage(BALLOT)


@case
def only_haproxy(trial: Trial) -> None:
    client = Client("get http://lb-1/")
    trial.start({"lb-1": "start_haproxy 'frontend site' 'bind :80' 'http-request return status 200'"}, client)
    refusal = trial.expect_refusal("ok-to-stop lb-1", {"haproxy": "interrupts"})
    trial.follow(refusal, "haproxy", "quorate stops accept haproxy")
    trial.expect_safe("ok-to-stop lb-1", {"haproxy": "accepted"})

    trial.stop("lb-1")
    trial.expect_outage(client)
