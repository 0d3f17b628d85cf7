//! Faults and operators' commands, on small simulated fleets.

use super::simulation::{Fleet, Host, spec};
use super::*;
use quorate_proto::current::StepOutcome;

impl Fleet {
    fn state(&self, id: &str) -> String {
        let rollout = self.board.get(id).unwrap();
        let halt = rollout.head.halt.as_ref().map(|halt| format!(" at {}: {}", halt.node, halt.reason));
        format!("{}{}", rollout.state(self.world.now), halt.unwrap_or_default())
    }

    fn resume(&mut self, id: &str, skips: bool) -> &mut Fleet {
        self.board.open_mut(id).unwrap().resume(skips, "ann", self.world.now);
        self
    }

    fn guard(&mut self, node: &str) {
        self.host(node).report.guard = Some(node.to_owned());
        self.board.start_guard(node, node, spec(1), self.world.now).unwrap();
    }

    fn until(&mut self, node: &str, phase: Phase) -> &mut Fleet {
        let has_entered = (0..200).any(|_| self.pass(1).board.get("r").unwrap().turns[node].phase == phase);
        assert!(has_entered, "{node} does not enter {phase:?}");
        self
    }
}

#[test]
fn a_fault_halts_at_the_canary_and_a_resume_repeats_only_what_is_missing() {
    type Fault = fn(&mut Host);
    let cases: [(Fault, &str, u32); 6] = [
        (|it| it.fails = Some(TurnStep::Prepare), "`prepare` failed: its output", 1),
        (|it| it.fails = Some(TurnStep::Run), "`run` failed: its output", 2),
        (|it| it.fails = Some(TurnStep::Reboot), "`reboot` failed: its output", 1),
        (|it| it.fails = Some(TurnStep::Finish), "`finish` failed: its output", 1),
        (
            |it| it.stays_down = true,
            "`reboot` did not end within 100 s: it has not come back with a new boot ID",
            1,
        ),
        (|it| it.has_alert = true, "`soak` did not end within 100 s: an alert is new", 1),
    ];
    for (fault, reason, runs) in cases {
        let mut fleet = Fleet::new(6, 0);
        fault(fleet.host("0b"));
        assert_eq!(fleet.start(spec(6)).pass(300).state("r"), format!("halted at 0b: its step {reason}"));
        assert!(fleet.order.iter().all(|node| node == "0b"), "{reason}: {:?}", fleet.order);

        let host = fleet.host("0b");
        (host.fails, host.stays_down, host.has_alert) = (None, false, false);
        assert_eq!(fleet.pass(20).resume("r", false).pass(200).state("r"), "finished", "{reason}");
        assert_eq!((fleet.hosts["0b"].runs, fleet.hosts["0b"].boots), (runs, 1), "{reason}");
    }
}

#[test]
fn a_node_that_is_never_safe_halts_it_before_the_leader_and_can_be_skipped() {
    let mut fleet = Fleet::new(3, 0);
    fleet.host("0b").is_refused = true;
    assert_eq!(
        fleet.start(spec(1)).pass(200).state("r"),
        "halted at 0b: its turn could not begin in time: it is needed"
    );
    assert_eq!(fleet.resume("r", true).pass(100).state("r"), "finished");
    assert_eq!(fleet.order, ["0c", "0a"]);
}

#[test]
fn each_disruptive_step_needs_a_new_verdict() {
    for (phase, runs) in [(Phase::Prepare, 0), (Phase::Run, 1)] {
        let mut fleet = Fleet::new(3, 0);
        fleet.start(spec(1)).until("0b", phase).host("0b").is_refused = true;
        assert!(fleet.pass(200).state("r").ends_with("it is needed"), "{}", fleet.state("r"));
        assert_eq!((fleet.hosts["0b"].runs, fleet.hosts["0b"].boots), (runs, 0));
    }
}

#[test]
fn a_leader_that_keeps_its_role_after_a_switchover_does_not_stop() {
    let mut fleet = Fleet::new(3, 0);
    fleet.host("0a").report.switchovers.push("raft".into());
    assert!(fleet.start(spec(1)).pass(300).state("r").ends_with("it still leads 0"));
    assert_eq!(fleet.order, ["0b", "0c"]);
    assert!(!fleet.hosts["0a"].is_drained);
}

#[test]
fn a_pause_or_a_cancel_lets_begun_work_end() {
    let mut fleet = Fleet::new(3, 0);
    fleet.start(spec(1)).until("0b", Phase::Reboot).board.open[0].head.is_paused = true;
    assert_eq!(fleet.pass(300).state("r"), "paused");
    assert_eq!(fleet.order, ["0b"]);

    fleet.resume("r", false).until("0c", Phase::Reboot);
    fleet.board.open[0].cancel("ann", fleet.world.now);
    assert_eq!(fleet.pass(100).state("r"), "cancelled");
    assert_eq!(fleet.board.ended[0].nodes_in(Phase::Done).collect::<Vec<_>>(), ["0b", "0c"]);
}

#[test]
fn an_old_state_halts_instead_of_carrying_on() {
    for phase in [Phase::Prepare, Phase::Soak, Phase::Done] {
        let mut fleet = Fleet::new(3, 0);
        fleet.start(spec(1)).until("0b", phase).crash(3600);
        let before = fleet.order.clone();
        assert!(fleet.pass(100).state("r").starts_with("halted"), "{phase:?}");
        assert_eq!(fleet.order, before);
    }
}

#[test]
fn a_repeating_rollout_runs_once_in_each_window() {
    let mut fleet = Fleet::new(1, 0);
    fleet.start(Spec { window: "00:10-00:20 UTC".into(), repeat: true, ..spec(1) });
    assert_eq!(fleet.pass(400).state("r"), "scheduled");
    assert_eq!(fleet.pass(1000).state("r.2"), "scheduled");
    assert_eq!(fleet.order, ["0a"]);

    fleet.crash(DAY_S - 1000);
    assert_eq!(fleet.pass(300).state("r.3"), "scheduled");
    assert_eq!(fleet.order, ["0a", "0a"]);
}

#[test]
fn guards_go_one_at_a_time_and_a_failure_holds_the_rest() {
    let mut fleet = Fleet::new(3, 0);
    fleet.host("0c").fails = Some(TurnStep::Run);
    fleet.guard("0a");
    fleet.pass(5).guard("0b");
    fleet.guard("0c");
    assert!(fleet.pass(300).state("0c").starts_with("halted"));
    assert_eq!(fleet.order, ["0b", "0c"]);

    assert_eq!(fleet.resume("0c", false).pass(100).state("0a"), "finished");
    assert_eq!(fleet.board.get("0c").unwrap().turns["0c"].phase, Phase::Skipped);
    assert_eq!(fleet.order, ["0b", "0c", "0a"]);
}

#[test]
fn a_node_can_reserve_itself_only_for_a_limited_time() {
    let mut fleet = Fleet::new(2, 0);
    for id in ["g1", "g2", "g3"] {
        fleet.host("0b").report.guard = Some(id.to_owned());
        fleet.board.start_guard(id, "0b", Spec { soak_s: 3600, ..spec(1) }, fleet.world.now).unwrap();
        assert!(fleet.board.turn_of("0a", Some(id)).is_none());
        fleet.pass(3700);
    }
    assert_eq!(fleet.hosts["0b"].runs, 2);
    assert!(fleet.reserved.is_empty());
}

#[test]
fn a_late_success_is_not_repeated() {
    for resumes_early in [false, true] {
        let mut fleet = Fleet::new(3, 0);
        fleet.start(spec(1)).until("0b", Phase::Run).pass(1).host("0b").report.outcome =
            StepOutcome::Unspecified;
        assert!(fleet.pass(200).state("r").contains("`run` did not end"));
        if resumes_early {
            fleet.resume("r", false).pass(20);
        }

        fleet.host("0b").report.outcome = StepOutcome::Succeeded;
        assert_eq!(fleet.pass(2).resume("r", false).pass(200).state("r"), "finished");
        assert_eq!((fleet.hosts["0b"].runs, fleet.hosts["0b"].boots), (1, 1));
    }
}

#[test]
fn a_node_whose_hooks_cannot_be_undone_stays_out_and_halts_a_cancelled_rollout() {
    let mut fleet = Fleet::new(3, 0);
    fleet.start(spec(1)).until("0b", Phase::Prepare).pass(1).host("0b").fails = Some(TurnStep::Finish);
    fleet.board.open[0].cancel("ann", fleet.world.now);
    assert!(fleet.pass(200).state("r").contains("hooks have not run"), "{}", fleet.state("r"));
    assert_eq!(fleet.board.nodes_out(), ["0b"]);

    fleet.host("0b").fails = None;
    assert_eq!(fleet.resume("r", false).pass(5).state("r"), "cancelled");
}

#[test]
fn a_short_window_without_progress_halts() {
    let mut fleet = Fleet::new(1, 0);
    fleet.host("0a").is_refused = true;
    fleet.start(Spec { window: "00:05-00:10 UTC".into(), timeout_s: 1200, ..spec(1) });
    assert!(fleet.pass(600).state("r").ends_with("it is needed"));
}

#[test]
fn a_forecast_has_a_canary_and_keeps_rivals_and_leaders_apart() {
    let nodes = "0b 0c 1b 1c 2b 2c 0a 1a 2a".split(' ').map(str::to_owned).collect();
    let mut may_join = |node: &str, out: &[String]| out.iter().all(|other| other[..1] != node[..1]);
    let found: Vec<String> =
        waves(nodes, 2, &Fleet::new(9, 0).world, &mut may_join).iter().map(|it| it.join(" ")).collect();
    assert_eq!(found, ["0b", "0c 1b", "1c 2b", "2c", "0a 1a", "2a"]);
}

#[test]
fn a_cancel_does_not_reboot_a_node_that_the_halt_holds() {
    let mut fleet = Fleet::new(6, 0);
    fleet.host("0c").fails = Some(TurnStep::Run);
    assert!(fleet.start(spec(6)).pass(300).state("r").starts_with("halted at 0c"));
    assert_eq!(fleet.board.open[0].turns["1b"].phase, Phase::Reboot);

    fleet.board.open[0].cancel("ann", fleet.world.now);
    assert_eq!(fleet.pass(50).state("r"), "cancelled");
    assert_eq!((fleet.hosts["1b"].boots, fleet.hosts["1b"].is_drained), (0, false));
}

#[test]
fn a_skipped_node_stays_out_while_its_step_runs() {
    let mut fleet = Fleet::new(3, 0);
    fleet.start(spec(1)).until("0b", Phase::Run).pass(1).host("0b").report.outcome = StepOutcome::Unspecified;
    fleet.pass(200).resume("r", false).pass(200).resume("r", true).pass(50);
    assert_eq!(fleet.board.nodes_out(), ["0b"]);
    assert_eq!(fleet.order, ["0b"]);
}
