//! The response bodies of failed HTTP checks.

use super::*;
use quorate_probe::ResponseBody;

#[test]
fn a_body_comes_only_with_its_failed_result() {
    let (central, own) = (check("api", "http://a/", "for = '1s'"), check("web", "http://b/", "for = '1s'"));
    let mut world = World::new(&[central]);
    let (id, mut body) = (world.central[0].endpoints[0].0.clone(), ResponseBody::default());
    body.text = format!("pool\nexhausted{}", "x".repeat(600));
    world.reports.set_bodies([(None, &*id, &body), (Some(NodeId(1)), "web", &body)].into_iter());
    for (failure, expect) in [(reason::STATUS, "pool exhausted"), (reason::TIMEOUT, ""), (PASS, "")] {
        world.run(0, 0, 0, failure);
        world.run_own(1, &own, failure);
        world.run_own(2, &own, failure);
        world.pass(3);
        let results = world.evaluator.services.iter().flat_map(|service| &service.results);
        assert!(results.clone().all(|result| result.response_body.len() <= 515));
        let bodies: Vec<&str> =
            results.map(|result| result.response_body.trim_end_matches(['x', '.'])).collect();
        assert_eq!(bodies, [expect, expect, ""]);
        let reasons: Vec<&str> = world.evaluator.services.iter().map(|service| &*service.reason).collect();
        assert!(!format!("{reasons:?} {:?}", world.evaluator.problems).contains("exhausted"));
    }
}
