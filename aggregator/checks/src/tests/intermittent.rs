//! Intermittent failures, and edits of a check that fails.

use super::*;

fn world(more: &str) -> World {
    World::new(&[check("web", "http://10.9.9.9:80/", more)])
}

/// Repeats a pattern of runs, in which `x` fails and `s` is slow. Returns the seconds at which the number of `degraded`
/// problems changed.
fn repeat(world: &mut World, pattern: &str, interval_s: i64, seconds: i64) -> Vec<i64> {
    let mut changes = Vec::new();
    for run in pattern.chars().cycle().take((seconds / interval_s) as usize) {
        let failure = match run {
            'x' => "status",
            's' => reason::SLOW,
            _ => PASS,
        };
        world.run(0, 0, 0, failure);
        for _ in 0..interval_s {
            let before = world.open(Kind::Degraded);
            world.pass(1);
            changes.extend((before != world.open(Kind::Degraded)).then_some(world.second));
        }
    }
    changes
}

#[test]
fn a_lasting_pattern_opens_one_problem_which_closes_after_it() {
    for (pattern, interval_s, opened) in [
        ("x.", 3, 61),
        ("x...", 3, 61),
        ("s.", 3, 61),
        ("xs", 3, 61),
        ("x.", 30, 121),
        ("x..................", 30, 1141),
    ] {
        let mut world = world(&format!("interval = '{interval_s}s'"));
        assert_eq!(repeat(&mut world, pattern, interval_s, 3600), [opened], "{pattern}");
        assert_eq!(world.open(Kind::Down), [""; 0], "{pattern}");
        assert_eq!(repeat(&mut world, ".", interval_s, 630).len(), 1, "{pattern}");
        assert_eq!(world.pass(1), Status::Up);
    }
}

#[test]
fn isolated_failures_and_outages_that_alert_are_no_pattern() {
    let changes = |pattern: String| repeat(&mut world("interval = '3s'"), &pattern, 3, 7200);
    let passes = |runs| ".".repeat(runs);
    for pattern in
        [format!("x{}", passes(210)), format!("x.x.x.x{}", passes(210)), format!("xxx{}", passes(20))]
    {
        assert_eq!(changes(pattern), [0; 0]);
    }
}

#[test]
fn a_restart_does_not_end_a_pattern() {
    let mut world = world("interval = '3s'");
    assert_eq!(repeat(&mut world, "x.", 3, 120), [61]);
    assert_eq!(world.pass(1), Status::Degraded);
    assert!(world.reason().starts_with("it has failed intermittently since "), "{}", world.reason());
    world.restart();
    assert_eq!(repeat(&mut world, "..x", 3, 300), [0; 0]);
    assert_eq!(repeat(&mut world, ".", 3, 90), [479]);
}

#[test]
fn naming_another_node_replaces_the_alert() {
    let mut world = world("labels = { node = 'n1' }\nfor = '0s'");
    let state = |world: &mut World| {
        world.run(0, 0, 0, "status");
        world.pass(2);
        let problem = world.evaluator.problems.open.values().next().unwrap();
        (problem.node.clone(), problem.edits)
    };
    assert_eq!(state(&mut world), ("n1".to_owned(), 0));
    world.central = self::world("for = '0s'").central;
    assert_eq!(state(&mut world), (String::new(), 1));
    assert_eq!(state(&mut world), (String::new(), 1));
}

#[test]
fn a_pattern_needs_a_share_of_the_runs() {
    for (failure, runs, expect) in [
        ("s", 590, &[][..]),
        ("x", 590, &[]),
        ("s", 20, &[]),
        ("x", 20, &[61]),
        ("s", 4, &[61]),
        ("ssssssssss", 40, &[81]),
    ] {
        let pattern = format!("{failure:.<runs$}");
        assert_eq!(repeat(&mut world("interval = '1s'"), &pattern, 1, 1800), expect, "{pattern}");
    }
    // Rare failures do not delay the alert about frequent ones.
    let mut world = world("interval = '1s'");
    assert_eq!(repeat(&mut world, &format!("{:.<300}", "x"), 1, 1200), [0; 0]);
    assert_eq!(repeat(&mut world, "x...", 1, 120), [1261]);
}

#[test]
fn an_edit_replaces_an_alert_whose_failure_is_not_current() {
    for (pattern, kind) in [("x.", Kind::Degraded), ("x", Kind::Down)] {
        let mut world = world("interval = '3s'\nlabels = { node = 'n1' }");
        repeat(&mut world, pattern, 3, 120);
        if kind == Kind::Down {
            world.run(0, 0, 0, reason::NOT_ALLOWED);
        }
        world.central = self::world("interval = '3s'\nlabels = { node = 'n2' }").central;
        assert_ne!(world.pass(3), Status::Down);
        let open = world.evaluator.problems.open.iter();
        let open: Vec<_> = open.map(|((_, kind), it)| (*kind, &*it.node, it.edits)).collect();
        assert_eq!(open, [(kind, "n2", 1)]);
    }
}

#[test]
fn a_problem_keeps_its_node_while_the_address_comes_and_goes() {
    let mut world = World::new(&[check("web", "http://shop.test/", "for = '0s'")]);
    for (address, node) in [("10.0.0.2:80", "n2"), ("", "n2"), ("10.0.0.3:80", "n3"), ("10.9.9.9:80", "")] {
        world.run(0, 0, 0, reason::STATUS);
        let reports = world.sent.values_mut().flat_map(BTreeMap::values_mut);
        reports.for_each(|report| report.address = address.parse().ok());
        world.pass(2);
        let open = world.evaluator.problems.open.values().map(|it| (&*it.node, it.edits));
        assert_eq!(open.collect::<Vec<_>>(), [(node, 0)], "{address}");
    }
}
