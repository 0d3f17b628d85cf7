//! Stops that follow the start of a failure.

use super::*;

#[test]
fn stop_with_a_late_date_counts_if_its_service_had_failed() {
    let mut facts = stack("shop", "");
    facts.changes.push(change(19.0, ChangeKind::Stop, "db", "postgresql", "postgresql.service"));
    check(&facts, "No probable cause");
    facts.patterns.push(pattern("shop", "connect ECONNREFUSED db:5432", 0..20));
    facts.events.push(event(-4.0, "deploy", "", "shop", "deployed 3"));
    check_root(&facts, &["shop", "postgresql"], "postgresql.service was stopped");
}

#[test]
fn stop_before_a_start_counts_unless_both_are_a_later_restart() {
    for (at, line, is_blamed) in [
        (0.0, "connect ETIMEDOUT db:5432", true),
        (14.0, "connect ETIMEDOUT db:5432", false),
        // A slow `pg_ctl stop` is dated by its end.
        (14.0, "connect ECONNREFUSED db:5432", true),
        (14.0, "FATAL: the database system is shutting down", true),
        (14.0, "FATAL: the database system is in recovery mode", false),
    ] {
        let mut facts = stack("shop", "");
        facts.changes.push(change(at, ChangeKind::Stop, "db", "postgresql", "postgresql.service"));
        facts.events.push(event(20.0, "restart", "db", "postgresql", "postgresql was restarted"));
        facts.patterns.push(pattern("shop", line, 0..20));
        assert_eq!(rank(&facts).summary().contains("was stopped"), is_blamed, "{at} {line}");
    }
}

#[test]
fn restart_is_not_blamed_for_refusals_that_another_change_began() {
    for earlier in ["nothing", "exit", "reload", "restart", "crash", "kill", "error", "recovery"] {
        let mut facts = stack("shop", "");
        let changed = |kind| change(-1.0, kind, "db", "postgresql", "postgresql.service");
        match earlier {
            "exit" => facts.changes.push(changed(ChangeKind::Exit)),
            "reload" => facts.changes.push(changed(ChangeKind::Reload)),
            "restart" => {
                facts.events.push(event(1.0, "restart", "db", "postgresql", "postgresql was restarted"))
            }
            "crash" => {
                let mut restart = event(19.5, "restart", "db", "postgresql", "postgresql ended");
                restart.is_automatic = true;
                facts.events.push(restart);
            }
            "kill" => facts.events.push(event(19.5, "oom_kill", "db", "postgresql", "postgresql was killed")),
            "error" => facts.patterns.push(pattern("shop", "FATAL: sorry, too many clients already", 0..21)),
            "recovery" => {
                facts.patterns.push(pattern("shop", "FATAL: the database system is in recovery mode", 0..21))
            }
            _ => {}
        }
        facts.changes.push(change(20.0, ChangeKind::Stop, "db", "postgresql", "postgresql.service"));
        facts.events.push(event(21.0, "restart", "db", "postgresql", "postgresql was restarted"));
        facts.patterns.push(pattern("shop", "connect ECONNREFUSED db:5432", 0..21));
        let ranking = rank(&facts);
        let is_blamed =
            ranking.candidates.iter().any(|it| it.text.contains("was stopped") && it.strength > 0.5);
        assert_eq!(is_blamed, earlier == "nothing", "{earlier}: {ranking:#?}");
    }
}

#[test]
fn start_that_is_logged_in_the_second_of_the_stop_is_no_earlier_crash() {
    let mut facts = stack("shop", "");
    facts.changes.push(change(20.5, ChangeKind::Stop, "db", "postgresql", "postgresql.service"));
    facts.events.push(event(21.0, "restart", "db", "postgresql", "postgresql was restarted"));
    facts.patterns.push(pattern("shop", "connect ECONNREFUSED db:5432", 0..21));
    facts.patterns.push(pattern("shop", "FATAL: the database system is starting up", 20..24));
    let ranking = rank(&facts);
    let is_blamed = ranking.candidates.iter().any(|it| it.text.contains("was stopped") && it.strength > 0.5);
    assert!(is_blamed, "{ranking:#?}");
}

#[test]
fn slow_restart_after_a_silent_failure_is_not_blamed_as_a_stop() {
    let mut facts = stack("shop", "");
    let up = |at: f64| f64::from(at < 0.0);
    facts.service_states.push(series("quorate_service_up", ("service", "postgresql"), 1, up));
    facts.changes.push(change(14.0, ChangeKind::Stop, "db", "postgresql", "postgresql.service"));
    facts.events.push(event(20.0, "restart", "db", "postgresql", "postgresql was restarted"));
    let ranking = rank(&facts);
    assert!(!ranking.summary().contains("was stopped"), "{ranking:#?}");
}
