//! Settings that must neither hide an outage nor cause a page.

use super::*;

#[test]
fn an_outage_that_only_agents_may_see_is_lost() {
    let mut world = World::new(3);
    world.is_read_by_agents = true;
    world.run(8);
    world.expect(QuorumStatus::Available, "");
    world.kill(&[1, 2]);
    world.run(10);
    world.expect(QuorumStatus::Lost, "n1 is dead");
}

#[test]
fn a_constant_need_above_the_majority_is_no_fault() {
    for (need, status) in [("3", QuorumStatus::Available), ("max(need)", QuorumStatus::AtRisk)] {
        let mut world = World::with(3, json!({"a": {"expr": "up", "need_expr": need}}));
        let rows = ["n1", "n2", "n3"].map(|node| (node.to_owned(), 1.0));
        let results = vec![Ok(rows.into()), Ok(vec![(String::new(), 3.0)])];
        world.control.set_results("a", results, at(world.now_ms).boot);
        world.run(8);
        world.expect(status, "");
    }
}

#[test]
fn a_wrong_port_in_the_addresses_is_unknown() {
    let mut world = World::new(3);
    let addresses = json!({"n1": "10.0.0.1:1", "n2": "10.0.0.2:1", "n3": "10.0.0.3:1"});
    let edited = json!({"quorum": {"a": {"preset": "etcd", "addresses": addresses}}});
    world.evaluator.configure(serde_json::from_value(edited).unwrap());
    world.kill(&[1, 2, 3]);
    assert_eq!(world.run(10), [QuorumStatus::Unknown].into());
}
