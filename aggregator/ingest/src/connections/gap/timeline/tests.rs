//! Timeline scenarios for one node, second by second.

use super::*;

const SECOND: i64 = 1_000_000_000;
const BOOT: [u8; 16] = [1; 16];
const EPOCH: Epoch = Epoch { order: 1, nonce: 1 };
const NEXT: Epoch = Epoch { order: 2, nonce: 2 };

fn at(seconds: i64) -> WallTime {
    WallTime(seconds * SECOND)
}

/// A node that is sampled every second, and its reported gaps.
struct Life {
    line: Timeline,
    reported: std::collections::BTreeMap<u64, Vec<Gap>>,
}

impl Life {
    fn new(run: Run) -> Life {
        Life::of(Timeline::new(run))
    }

    fn of(line: Timeline) -> Life {
        Life { line, reported: Default::default() }
    }

    fn lives(mut self, epoch: Epoch, boot_id: [u8; 16], seconds: std::ops::RangeInclusive<i64>) -> Life {
        self.line.opened(epoch, boot_id, 1000);
        seconds.for_each(|second| self.line.frame(at(second), 1000));
        self
    }

    fn sends(mut self, mut seconds: std::ops::RangeInclusive<i64>) -> Life {
        seconds.by_ref().for_each(|second| self.line.filled(at(second)));
        self
    }

    fn seen(self, now: i64) -> Life {
        self.looked(now, &[], &[])
    }

    fn looked(mut self, now: i64, failing: &[(&str, u32)], dropped: &[(GapCause, u64)]) -> Life {
        let failing: Vec<_> = failing.iter().map(|(name, rounds)| ((*name).to_owned(), *rounds)).collect();
        for (part, gaps) in
            self.line.sweep(SweepInput { now: at(now), failing: &failing, dropped: Some(dropped) })
        {
            self.reported.insert(part, gaps);
        }
        self
    }

    /// Checks the current gaps, as `from-to cause` with a star if backfilled.
    fn check(self, expect: &[&str]) -> Life {
        let mut gaps: Vec<&Gap> = self.reported.values().flatten().collect();
        gaps.sort_by_key(|gap| gap.from);
        let one = |gap: &Gap| {
            let to = gap.to.map_or_else(|| "…".to_owned(), |to| (to.0 / SECOND).to_string());
            let star = if gap.filled.is_some() { "*" } else { "" };
            let whose = gap.collector.as_deref().map(|name| format!(" of {name}")).unwrap_or_default();
            let samples = if gap.samples > 0 { format!(" {} samples", gap.samples) } else { String::new() };
            format!("{}-{to} {}{star}{whose}{samples}", gap.from.0 / SECOND, gap.cause)
        };
        assert_eq!(gaps.into_iter().map(one).collect::<Vec<_>>(), expect);
        self
    }
}

#[test]
fn distinguishes_agent_stop_host_restart_and_link_failure() {
    let life = || Life::new(Run::default()).lives(EPOCH, BOOT, 100..=110);
    life().lives(NEXT, BOOT, 120..=130).seen(130).check(&["110-120 agent_stopped"]);
    life().lives(NEXT, [2; 16], 120..=130).seen(130).check(&["110-120 host_down"]);
    life().lives(EPOCH, BOOT, 120..=130).seen(130).check(&["110-120 link_down"]);
    life().lives(EPOCH, BOOT, 111..=130).seen(130).check(&[]);
    life().lives(EPOCH, BOOT, 112..=130).seen(130).check(&[]);
}

#[test]
fn backfill_closes_gap() {
    let life = || Life::new(Run::default()).lives(EPOCH, BOOT, 100..=110);
    let link = life().lives(EPOCH, BOOT, 120..=130).seen(130);
    let link = link.sends(111..=114).seen(131).check(&["110-114 link_down*", "114-120 link_down"]);
    link.sends(115..=119).seen(132).check(&["110-120 link_down*"]);
    // The agent ran until 115 and then stopped, so that part stays missing.
    let agent = life().lives(NEXT, BOOT, 120..=130).sends(111..=115).seen(130);
    agent.check(&["110-115 link_down*", "115-120 agent_stopped"]);
}

#[test]
fn backfill_closes_gap_after_off_schedule_frame() {
    let mut life = Life::new(Run::default()).lives(EPOCH, BOOT, 100..=110);
    life.line.frame(WallTime(at(111).0 - SECOND / 10), 100);
    life.lives(EPOCH, BOOT, 120..=130).sends(111..=119).seen(130).check(&["110-120 link_down*"]);
}

#[test]
fn reports_open_gap_then_its_cause() {
    let life = Life::new(Run::default()).lives(EPOCH, BOOT, 100..=110);
    let life = life.seen(114).check(&[]).seen(116).check(&["110-… unknown"]);
    life.lives(EPOCH, BOOT, 130..=131).seen(131).check(&["110-130 link_down"]);
    let mut stopped = Life::new(Run::default()).lives(EPOCH, BOOT, 100..=110);
    stopped.line.farewell(ByeReason::Stop);
    let stopped = stopped.seen(120).check(&["110-… agent_stopped"]);
    // A late frame is not a gap.
    stopped.lives(EPOCH, BOOT, 111..=120).seen(120).check(&[]);
}

#[test]
fn backfill_may_overtake_the_first_live_frame() {
    let life = Life::new(Run::default()).lives(EPOCH, BOOT, 100..=110).sends(111..=119);
    life.lives(EPOCH, BOOT, 120..=130).seen(130).check(&["110-120 link_down*"]);
}

#[test]
fn attributes_aggregator_downtime() {
    let last = |seconds| {
        let last_frame = LastFrame { at: at(seconds), due_ms: 1000, epoch: EPOCH, boot_id: BOOT };
        let run = Run { started: at(200), before: Some(at(111)), next: 1 };
        Life::of(Timeline::restore(run, Some(last_frame), Vec::new()))
    };
    let soon = last(110).seen(201).check(&["110-… aggregator_down"]).lives(EPOCH, BOOT, 203..=210);
    let soon = soon.seen(211).check(&["110-203 aggregator_down"]);
    soon.sends(111..=202).seen(212).check(&["110-203 aggregator_down*"]);
    let late = last(110).seen(201).seen(216).check(&["110-… unknown"]);
    let late = late.lives(EPOCH, BOOT, 260..=262).seen(262);
    late.check(&["110-200 aggregator_down", "200-260 link_down"]);
    // The gap began before the aggregator stopped, so the aggregator is not its cause.
    last(50).lives(NEXT, BOOT, 203..=204).seen(204).check(&["50-203 agent_stopped"]);
    last(110)
        .lives(NEXT, BOOT, 203..=204)
        .sends(111..=190)
        .seen(204)
        .check(&["110-190 aggregator_down*", "190-203 agent_stopped"]);
}

#[test]
fn attributes_pauses_and_clock_steps_to_the_aggregator() {
    let life = |left: i64, after: &[i64]| {
        let mut life = Life::new(Run::default()).lives(EPOCH, BOOT, 100..=110);
        (100..=left).chain(after.iter().copied()).for_each(|second| life.line.note_alive(at(second)));
        life
    };
    life(110, &[]).lives_on(200..=201).seen(201).check(&["110-200 aggregator_down"]);
    let paused = life(110, &[200, 201]).seen(201).check(&["110-… aggregator_down"]);
    paused.lives(EPOCH, BOOT, 203..=204).sends(111..=202).seen(204).check(&["110-203 aggregator_down*"]);
    let late = life(110, &[200, 205, 210, 215, 220]).lives(EPOCH, BOOT, 220..=221);
    late.seen(221).check(&["110-200 aggregator_down", "200-220 link_down"]);
    let twice = life(110, &[150, 151, 200]).lives(EPOCH, BOOT, 200..=201);
    twice.seen(201).check(&["110-200 aggregator_down"]);
    // The link failed first, or alone.
    for left in [150, 199] {
        life(left, &[200]).lives(EPOCH, BOOT, 200..=201).seen(201).check(&["110-200 link_down"]);
    }
}

#[test]
fn restores_gaps_after_restart() {
    let last_frame = LastFrame { at: at(300), due_ms: 1000, epoch: EPOCH, boot_id: BOOT };
    let gap = |from, to: Option<i64>, cause, collector: Option<&str>| Gap {
        collector: collector.map(Into::into),
        from: at(from),
        to: to.map(at),
        cause,
        samples: 0,
        filled: None,
    };
    let reported = vec![
        (3, gap(100, Some(120), GapCause::LinkDown, None)),
        (4, gap(200, None, GapCause::CollectorTimeout, Some("cpu"))),
        (5, gap(300, None, GapCause::Unknown, None)),
    ];
    let run = Run { started: at(400), before: Some(at(390)), next: 6 };
    let life = Life::of(Timeline::restore(run, Some(last_frame), reported));
    let life = life
        .sends(101..=119)
        .lives(EPOCH, BOOT, 401..=402)
        .seen(402)
        .check(&["100-120 link_down*", "300-401 link_down"]);
    assert!(life.reported.contains_key(&3) && life.reported.contains_key(&5), "{:?}", life.reported);
    life.seen(425).check(&[
        "100-120 link_down*",
        "200-402 collector_timeout of cpu",
        "300-401 link_down",
        "402-… unknown",
    ]);
}

#[test]
fn failing_collector_gets_its_own_gap() {
    let life = Life::new(Run::default()).lives(EPOCH, BOOT, 100..=101).looked(101, &[("never", 2)], &[]);
    let life = life.lives_on(102..=130).looked(130, &[("never", 30)], &[]).check(&[]);
    let life = life.lives_on(131..=131).looked(131, &[("cpu", 1), ("never", 31)], &[]).check(&[]);
    let life = life.lives_on(132..=132).looked(132, &[("cpu", 2), ("never", 32)], &[]);
    let life = life.check(&["131-… collector_timeout of cpu"]);
    // A new session reports no failures at first.
    let life = life.lives(EPOCH, BOOT, 133..=134).looked(134, &[], &[]);
    let life = life.check(&["131-… collector_timeout of cpu"]);
    let life = life.lives_on(135..=160).looked(160, &[("never", 20)], &[]);
    life.check(&["131-160 collector_timeout of cpu"]);
}

#[test]
fn places_declared_losses_in_missing_range() {
    let overflow = |count| [(GapCause::Overflow, count)];
    let mut life = Life::new(Run::default()).lives(EPOCH, BOOT, 100..=110);
    life.line.counted(&overflow(5));
    let life = life.lives(EPOCH, BOOT, 150..=151).looked(151, &[], &overflow(5));
    let life = life.check(&["110-150 link_down"]).sends(131..=149).looked(160, &[], &overflow(205));
    let reported =
        ["110-131 link_down", "110-131 overflow 200 samples", "131-150 link_down*", "151-… unknown"];
    life.check(&reported);
    let quota = |count| [(GapCause::Quota, count)];
    let mut life = Life::new(Run::default()).lives(EPOCH, BOOT, 100..=110);
    life.line.counted(&[]);
    for second in 1..=15 {
        life =
            life.lives_on(110 + second..=110 + second).looked(110 + second, &[], &quota(3 * second as u64));
    }
    let life = life.check(&["111-121 quota 33 samples"]);
    let life = life.lives_on(126..=180).looked(180, &[], &quota(45)).check(&["111-125 quota 45 samples"]);
    life.lives_on(181..=250)
        .looked(250, &[], &quota(45))
        .lives_on(251..=251)
        .looked(251, &[], &quota(46))
        .check(&["111-125 quota 45 samples", "251-251 quota 1 samples"]);
}

#[test]
fn outages_are_bounded() {
    let mut life = Life::new(Run::default());
    for round in 0..100 {
        life = life.lives(EPOCH, BOOT, round * 100..=round * 100 + 10).seen(round * 100 + 10);
    }
    assert_eq!((life.line.holes.len(), life.reported.len()), (HOLES_MAX, 99));
}

impl Life {
    /// Continues the same session.
    fn lives_on(mut self, mut seconds: std::ops::RangeInclusive<i64>) -> Life {
        seconds.by_ref().for_each(|second| self.line.frame(at(second), 1000));
        self
    }
}
