//! Whether required services survive without some nodes.

use super::*;

const OWN: &str = "http://127.0.0.1:80/";
const URLS: &str = "required = true\nurls = ['http://10.0.0.1:80/', 'http://10.0.0.2:80/']";

/// The answer for the nodes with these numbers. The nodes in `away` are in maintenance.
fn ask(world: &World, stopping: &[i64], away: &[&str], valid_after_s: i64) -> String {
    let members = world.snapshot.nodes.iter().map(|node| &node.member);
    let stopping: Vec<&Member> = members.filter(|member| stopping.contains(&member.id.0)).collect();
    let valid_after = |name: &str| (!away.contains(&name)).then_some(WallTime(valid_after_s * SECOND));
    let service = &world.evaluator.services[0];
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
    let alone = "no other node that is up and not in maintenance runs it";
    for (more, results, stopping, away, expect) in [
        (required, [PASS; 3], &[1, 2][..], &[][..], "yes"),
        (required, [PASS; 3], &[1, 2, 3], &[], alone),
        (required, [PASS; 3], &[1], &["n2", "n3"], alone),
        (required, [PASS, "-", "-"], &[1], &[], alone),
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
        world.evaluator.services[0]
            .why_not_back_on(&world.snapshot.nodes[node].member, WallTime(after_s * SECOND))
    };
    assert_eq!(why(0, 0), None);
    assert!(why(0, 1).unwrap().ends_with("has no recent result"));
    assert!(why(2, 0).unwrap().ends_with("on n3 fails"));
}
