//! Whether required services survive without some nodes.

use super::*;
use quorate_common::model::node::Maintenance;

const OWN: &str = "http://127.0.0.1:80/";
const ALONE: &str = "no other node that is up and not in maintenance runs it";
const URLS: &str = "required = true\nurls = ['http://10.0.0.1:80/', 'http://10.0.0.2:80/']";

/// The answer for the nodes with these numbers. The nodes in `away` are in maintenance.
fn ask(world: &World, stopping: &[i64], away: &[&str], valid_after_s: i64) -> String {
    let members = world.snapshot.nodes.iter().map(|node| &node.member);
    let stopping: Vec<&Member> = members.filter(|member| stopping.contains(&member.id.0)).collect();
    let valid_after = |name: &str| (!away.contains(&name)).then_some(WallTime(valid_after_s * SECOND));
    let Some(service) = world.evaluator.required.first() else { return "yes".to_owned() };
    let why = service.why_lost_without(&stopping, &valid_after).or_else(|| service.unplaced_note(&stopping));
    why.map_or("yes".to_owned(), |why| why.replace("required service web: ", ""))
}

/// Each node checks its own instance. `-` stands for a node without the check.
fn instances(more: &str, results: [&str; 3]) -> World {
    let mut world = World::new(&[]);
    for (node, result) in (1..).zip(results).filter(|(_, result)| *result != "-") {
        world.run_own(node, &check("web", OWN, more), result);
    }
    world.pass(1);
    world
}

/// The aggregator checks each endpoint.
fn central(more: &str, results: &[&str]) -> World {
    let mut world = World::new(&[check("web", "", more)]);
    results.iter().enumerate().for_each(|(endpoint, result)| world.run(0, 0, endpoint, result));
    world.pass(1);
    world
}

#[test]
fn another_instance_must_pass() {
    let (required, fails) = ("required = true", reason::CONNECTION_REFUSED);
    for (more, results, stopping, away, expect) in [
        (required, [PASS; 3], &[1, 2][..], &[][..], "yes"),
        (required, [PASS; 3], &[1, 2, 3], &[], ALONE),
        (required, [PASS; 3], &[1], &["n2", "n3"], ALONE),
        (required, [PASS, "-", "-"], &[1], &[], ALONE),
        (required, [PASS, "-", "-"], &[2], &[], "yes"),
        ("", [PASS, "-", "-"], &[1], &[], "yes"),
        (required, [fails, PASS, PASS], &[1], &[], "yes"),
        (required, [fails, PASS, PASS], &[2], &["n1"], "yes"),
        (required, [fails, PASS, PASS], &[2], &[], "http://127.0.0.1:80/ on n1 fails"),
        ("required = true\nmin_failing = 2", [fails, PASS, PASS], &[2], &[], "yes"),
        (
            "required = true\nmin_failing = 2",
            [fails, PASS, PASS],
            &[2, 3],
            &[],
            "http://127.0.0.1:80/ on n1 fails",
        ),
    ] {
        assert_eq!(ask(&instances(more, results), stopping, away, 0), expect, "{results:?} {stopping:?}");
    }
}

#[test]
fn an_instance_in_another_cluster_is_no_replacement() {
    let mut world = instances("required = true", [PASS; 3]);
    world.snapshot.nodes[2].member.cluster = "other".into();
    world.pass(1);
    assert_eq!(ask(&world, &[1], &[], 0), "yes");
    assert!(ask(&world, &[1, 2], &[], 0).starts_with("no other node"));
    assert!(ask(&world, &[3], &[], 0).starts_with("no other node"));
}

#[test]
fn remote_endpoints_belong_to_their_nodes() {
    let (any, fails) = (&*format!("{URLS}\nrequire = 'any'"), reason::TIMEOUT);
    let (balancer, lost) =
        ("required = true\nurl = 'http://shop/'", "http://10.0.0.1:80/ on n1 would not be available");
    for (more, results, stopping, expect) in [
        (URLS, &[PASS, PASS][..], 1, lost),
        (URLS, &[PASS, PASS], 3, "yes"),
        (URLS, &[PASS, fails], 3, "http://10.0.0.2:80/ on n2 fails"),
        (URLS, &[], 3, "it has no result"),
        (any, &[PASS, PASS], 1, "yes"),
        (any, &[PASS, fails], 1, &format!("{lost}; http://10.0.0.2:80/ on n2 fails")),
        (balancer, &[PASS], 1, "http://shop/ is on no known node, and is assumed to keep working"),
        (balancer, &[fails], 1, "http://shop/ fails"),
        (&format!("{balancer}\ncluster = 'other'"), &[fails], 1, "yes"),
        (&format!("{balancer}\nlabels.node = 'n1'"), &[PASS], 1, "http://shop/ on n1 would not be available"),
    ] {
        assert_eq!(ask(&central(more, results), &[stopping], &[], 0), expect, "{more} {results:?}");
    }
}

#[test]
fn a_result_from_before_the_return_does_not_count() {
    let world = instances("required = true", [PASS, PASS, reason::TIMEOUT]);
    assert_eq!(ask(&world, &[2, 3], &[], 1), "http://127.0.0.1:80/ on n1 has no recent result");
    let why = |node: usize, after_s: i64| {
        world.evaluator.required[0]
            .why_not_back_on(&world.snapshot.nodes[node].member, WallTime(after_s * SECOND))
    };
    assert_eq!(why(0, 0), None);
    assert!(why(0, 1).unwrap().ends_with("has no recent result"));
    assert!(why(2, 0).unwrap().ends_with("on n3 fails"));
}

fn why_not_back(world: &World, node: usize) -> Option<String> {
    let member = &world.snapshot.nodes[node - 1].member;
    world.evaluator.required.iter().find_map(|service| service.why_not_back_on(member, WallTime(0)))
}

#[test]
fn a_required_check_is_awaited_until_its_first_run_would_have_ended() {
    for (url, restarts) in [(OWN, false), (OWN, true), ("http://web.internal/", true)] {
        let (mut world, own) = (World::new(&[]), check("web", url, "required = true\ntimeout = '20s'"));
        (1..=2).for_each(|node| world.run_own(node, &own, PASS));
        world.pass(1);
        if restarts {
            world.restart();
        }
        world.set_liveness(1, Liveness::Down);
        world.sent.insert(1, BTreeMap::new());
        world.pass(600);
        (1..=3).for_each(|node| world.set_liveness(node, Liveness::Up));
        world.run_own(2, &check("web", url, "required = true\ninterval = '5m'"), PASS);
        world.pass(35);
        assert!(why_not_back(&world, 1).unwrap().ends_with("has no recent result"), "{url}");
        assert!(ask(&world, &[3], &[], 0).ends_with("has no recent result"), "{url}");
        assert_eq!(world.evaluator.services[0].results.len(), 1, "the status is unaffected");
        world.pass(2);
        assert_eq!(why_not_back(&world, 1), None, "the check was removed");
    }
}

#[test]
fn an_announced_check_is_awaited_until_it_passes() {
    let (mut world, own) = (World::new(&[]), check("web", OWN, "required = true"));
    let announced = BTreeMap::from([("web".to_owned(), CheckReport::pending(&own, OWN))]);
    world.evaluator.inventory.announced.insert(NodeId(1), announced);
    world.pass(600);
    assert!(why_not_back(&world, 1).unwrap().ends_with("on n1 has no recent result"));
    world.evaluator.inventory.changed.clear();
    world.run_own(1, &own, PASS);
    world.pass(1);
    assert_eq!(why_not_back(&world, 1), None);
    assert!(world.evaluator.inventory.changed.is_empty(), "a result is not stored");
}

#[test]
fn a_location_stops_with_its_node() {
    let from = |locations: &str, results: &[(i64, &str)]| {
        let mut world = World::new(&[check("web", "http://shop/", &format!("required = true\n{locations}"))]);
        results.iter().for_each(|(node, result)| world.run(*node, 0, 0, result));
        world.pass(1);
        world
    };
    let single = from("locations = 'node=\"n2\"'\ncluster = 'other'", &[(2, PASS)]);
    assert_eq!(ask(&single, &[2], &[], 0), ALONE);
    let partial = from("locations = 'node=~\"n1|n2\"'", &[(1, reason::TIMEOUT), (2, PASS)]);
    assert_eq!(ask(&partial, &[2], &[], 0), "http://shop/ fails");
    assert_eq!(ask(&partial, &[3], &["n2"], 0), "http://shop/ fails");
    assert!(ask(&partial, &[1], &[], 0).ends_with("assumed to keep working"));
    assert_eq!(ask(&partial, &[1], &[], 1), "http://shop/ has no recent result");
    let mut unmapped = World::new(&[]);
    (1..=2).for_each(|node| unmapped.run_own(node, &check("web", "http://shop/", "required = true"), PASS));
    unmapped.pass(1);
    assert_eq!(ask(&unmapped, &[2], &["n1"], 0), ALONE);
}

#[test]
fn an_endpoint_keeps_its_node_across_a_restart() {
    for (is_stored, expect) in [
        (true, "http://10.0.0.1:80/ on n1 would not be available; http://10.0.0.2:80/ on n2 would not"),
        (false, "http://10.0.0.1:80/ may be on n1, whose address is unknown"),
    ] {
        let mut world = central(&format!("{URLS}\nrequire = 'any'"), &[PASS, PASS]);
        world.restart();
        world.evaluator.inventory.nodes.retain(|_, _| is_stored);
        world.sessions.1.push(1);
        world.snapshot.nodes[0].member.maintenance = Some(Maintenance { until: None, reason: "".into() });
        (0..2).for_each(|endpoint| world.run(0, 0, endpoint, PASS));
        world.pass(1);
        let answer = ask(&world, &[2], &["n1"], 0);
        assert!(answer.starts_with(expect), "{answer}");
    }
}

#[test]
fn waiting_is_futile_only_if_no_other_node_can_help() {
    let (any, fails) = (format!("{URLS}\nrequire = 'any'"), reason::TIMEOUT);
    for (at, (world, expect)) in [
        (instances("required = true", [PASS, "-", "-"]), true),
        (instances("required = true", [PASS, fails, "-"]), false),
        (central(URLS, &[PASS, PASS]), true),
        (central(&any, &[PASS, fails]), false),
        (central(&any, &[]), false),
        (central(&format!("{any}\nlocations = 'node=\"n1\"'"), &[]), true),
        (central(&format!("{any}\nlocations = 'node=\"n9\"'"), &[]), false),
    ]
    .into_iter()
    .enumerate()
    {
        assert_eq!(
            world.evaluator.required[0].always_needs(&[&world.snapshot.nodes[0].member]),
            expect,
            "{at}"
        );
    }
}

#[test]
fn a_node_of_another_cluster_without_an_address_counts_only_if_it_may_take_over() {
    for (urls, endpoints, expect) in [
        (&*format!("{URLS}\nrequire = 'any'"), 2, "http://10.0.0.1:80/ may be on n1"),
        ("required = true\nurl = 'http://shop/'", 1, "http://shop/ is on no known node"),
    ] {
        let mut world = central(urls, &[]);
        world.restart();
        world.evaluator.inventory.nodes.clear();
        world.sessions.1.push(1);
        world.snapshot.nodes[0].member.cluster = "other".into();
        world.snapshot.nodes[0].member.maintenance = Some(Maintenance { until: None, reason: "".into() });
        (0..endpoints).for_each(|endpoint| world.run(0, 0, endpoint, PASS));
        world.pass(1);
        let answer = ask(&world, &[2], &["n1"], 0);
        assert!(answer.starts_with(expect), "{answer}");
    }
}
