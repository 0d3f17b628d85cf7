use super::*;

fn at(text: &str) -> WallTime {
    WallTime(text.parse::<Timestamp>().unwrap().as_nanosecond().try_into().unwrap())
}

fn schedule(days: &[Day], dates: &[u8], from: &str, to: &str, zone: &str) -> Schedule {
    Schedule::new(&ScheduleSpec { days, dates, from, to, zone }).unwrap()
}

/// The next occurrences in UTC, as `from/until`.
fn next(schedule: &Schedule, now: &str, count: usize) -> Vec<String> {
    let short = |at: WallTime| at.to_string().chars().take(16).collect::<String>();
    let openings = schedule.next(at(now), count);
    openings.iter().map(|one| format!("{}/{}", short(one.from), short(one.until))).collect()
}

#[test]
fn window_may_span_midnight() {
    let weekend = schedule(&[Day::Saturday], &[], "22:00", "02:00", "Europe/Berlin");
    let expect = ["2026-12-19T21:00/2026-12-20T01:00", "2026-12-26T21:00/2026-12-27T01:00"];
    assert_eq!(next(&weekend, "2026-12-18T00:00Z", 2), expect);
    assert_eq!(next(&weekend, "2026-12-20T00:59Z", 2), expect, "it is open");
    assert_eq!(next(&weekend, "2026-12-20T01:00Z", 1), expect[1..]);
    let check = |now: &str, expect| assert_eq!(weekend.is_open(at(now)), expect, "{now}");
    check("2026-12-19T20:59:59Z", false);
    check("2026-12-19T21:00:00Z", true);
    check("2026-12-20T00:59:59Z", true);
    check("2026-12-20T01:00:00Z", false);
    assert_eq!(
        weekend.next(at("2026-12-18T00:00Z"), 1)[0].to_string(),
        "Sat 2026-12-19 22:00 to Sun 2026-12-20 02:00 (2026-12-19T21:00Z to 2026-12-20T01:00Z)"
    );
}

#[test]
fn follows_dst_transitions() {
    let daily = |from, to| schedule(&[], &[], from, to, "Europe/Berlin");
    let check = |from, to, now: &str, expect: &str| {
        assert_eq!(next(&daily(from, to), now, 1), [expect], "{from} to {to}, {now}");
    };
    // On 2026-03-29 there is no 02:00 to 02:59.
    check("02:30", "04:00", "2026-03-29T00:00Z", "2026-03-29T01:00/2026-03-29T02:00");
    check("01:00", "02:30", "2026-03-28T23:30Z", "2026-03-29T00:00/2026-03-29T01:00");
    check("02:10", "02:50", "2026-03-28T12:00Z", "2026-03-30T00:10/2026-03-30T00:50");
    // On 2026-10-25, 02:00 to 02:59 occurs twice.
    check("02:30", "04:00", "2026-10-24T23:00Z", "2026-10-25T00:30/2026-10-25T03:00");
    check("01:00", "02:30", "2026-10-24T22:00Z", "2026-10-24T23:00/2026-10-25T01:30");
    check("02:10", "02:50", "2026-10-24T12:00Z", "2026-10-25T00:10/2026-10-25T01:50");
}

#[test]
fn weekday_and_date_must_both_match() {
    let first: Vec<u8> = (1..=7).collect();
    let patch_day = schedule(&[Day::Tuesday], &first, "00:00", "00:00", "UTC");
    let expect = ["2026-12-01T00:00/2026-12-02T00:00", "2027-01-05T00:00/2027-01-06T00:00"];
    assert_eq!(next(&patch_day, "2026-11-20T00:00Z", 2), expect);
    let leap = schedule(&[], &[31], "10:00", "11:00", "UTC");
    assert_eq!(next(&leap, "2026-11-01T00:00Z", 1), ["2026-12-31T10:00/2026-12-31T11:00"]);
}

#[test]
fn names_the_invalid_field() {
    let check = |written: ScheduleSpec<'_>, expect: &str| {
        assert_eq!(Schedule::new(&written).unwrap_err().to_string(), expect);
    };
    let good = ScheduleSpec { days: &[], dates: &[], from: "22:00", to: "02:00", zone: "UTC" };
    check(ScheduleSpec { from: "24:00", ..good }, "from `24:00`, expected 00:00 to 23:59");
    check(ScheduleSpec { to: "2:00", ..good }, "to `2:00`, expected 00:00 to 23:59");
    check(ScheduleSpec { dates: &[32], ..good }, "dates `32`, expected days of a month, 1 to 31");
    let zone = "zone `Mars/Olympus`, expected a time zone such as Europe/Berlin or UTC";
    check(ScheduleSpec { zone: "Mars/Olympus", ..good }, zone);
}
