//! Compares folded and sliced results with a plain evaluation, on series that come and go.

use super::*;
use quorate_promql::Answer;

const MINUTE_MS: i64 = 60_000;

/// 36 pods of three writers, each with three buckets for an hour. Every ninth pod moves to another writer.
fn fleet() -> Db {
    let (store, mut rng) = (open(&MemoryDisk::default(), Config::default(), 1), SeededRng::new(3));
    for pod in 0..36_i64 {
        for (name, le) in [("x", "1"), ("x", "2"), ("x", "+Inf"), ("y", "1")] {
            let pairs = [("pod", pod.to_string()), ("l", (pod % 2).to_string()), ("le", le.to_owned())];
            let (spec, mut total) =
                (quorate_tsdb::owner::series(name.into(), Labels::new(pairs).unwrap()), 0);
            for minute in 0..60 {
                let writer = NodeId(-1 - pod % 3 - i64::from(pod % 9 == 0 && minute > 30));
                let dice = rng.below(1_500);
                total = if dice < 20 { 0 } else { total + dice % 7 };
                let value =
                    [f64::NAN, f64::INFINITY, STALE].get(dice as usize).copied().unwrap_or(total as f64);
                let value = if minute == 59 && pod % 4 > 0 { STALE } else { value };
                let at = WallTime((END_MS + (minute - 60 - pod * 4) * MINUTE_MS + pod) * 1_000_000);
                let sample = UnframedSample { id: store.intern(writer, &spec), sample: Sample { at, value } };
                store.put(writer, SeriesClass::Other, &[sample]);
            }
        }
    }
    store.commit().unwrap();
    assert!(store.keep_up(LastHour.now()).is_empty());
    store
}

fn streamed(store: &Db, text: &str, options: Options, limits: Limits) -> Result<Answer, Error> {
    let (members, held, live) = (Arc::from([]), Held::default(), Live::default());
    let cached = CachingSource {
        stored: TsdbSource { members: &[], store },
        members: &members,
        held: &held,
        live: &live,
    };
    let source = ResolutionSource::new(&cached, RequestedResolution::Auto, (limits.samples_max, 1));
    evaluate(&Query::parse(text).unwrap(), &source, options, &mut Budget::new(limits, &|| None))
}

/// Returns the number of finite values compared.
fn check(store: &Db, text: &str, options: Options, limits: Limits) -> usize {
    let (plain, mut budget) = (TsdbSource { members: &[], store }, Budget::new(Limits::default(), &|| None));
    let expect = evaluate(&Query::parse(text).unwrap(), &plain, options, &mut budget);
    let [expect, found] = [expect, streamed(store, text, options, limits)].map(|answer| match answer {
        Ok(Answer { data: Data::Vector(series), notes, .. }) => {
            let labels: Vec<_> = series.iter().map(|it| &it.labels).collect();
            (format!("{labels:?} {notes:?}"), series.into_iter().flat_map(|it| it.values).collect())
        }
        Ok(Answer { data: Data::Scalar(values), .. }) => (String::new(), values),
        other => (other.unwrap_err().to_string(), Vec::new()),
    });
    assert_eq!((&found.0, found.1.len()), (&expect.0, expect.1.len()), "{text} {options:?}");
    for (found, expect) in found.1.iter().zip(&expect.1) {
        let is_near = (found - expect).abs() / expect.abs().max(1.0) < 1e-7;
        assert!(is_near || found.to_bits() == expect.to_bits(), "{text} {options:?}: {found}, not {expect}");
    }
    expect.1.iter().filter(|value| value.is_finite()).count()
}

#[test]
fn folded_results_equal_a_plain_evaluation() {
    let (stores, mut rng, mut values) = ([fleet(), store()], SeededRng::new(4), 0);
    let leaves = "x;x offset 7m;timestamp(x);rate(x[5m]);increase(x[3h]);last_over_time(x[9m] offset -3m);\
        rate({__name__=~'x|y'}[5m]);predict_linear(x[45m], time() % 11);quantile_over_time(time() % 7 / 5, x[5m])";
    let wrappers = "E;(E) * 60;(E) > 5;3 < bool (E);-(E);abs(E);clamp_min(E, 2);clamp_max(E, 2);round(E);\
        clamp(E, time() % 13, 9);time() % 17 - (E);max_over_time((E)[20m:3m] offset 1m);rate((E)[9m:4m])";
    for round in 0..250 {
        let mut pick = |list: &'static str| {
            list.split(';').nth(rng.below(list.split(';').count() as u64) as usize).unwrap()
        };
        let inner = pick(wrappers).replace('E', &pick(wrappers).replace('E', pick(leaves)));
        let op = pick("sum;avg;min;max;count;group;stddev;stdvar");
        let text = format!("{op} {} ({inner})", pick(";by (l);without (pod);by (__name__, le)"));
        // Every fifth query covers days, which are read in several parts.
        let is_long = round % 5 == 0;
        let step_ms =
            if is_long { [3_000_000, 2 * HOUR_MS] } else { [31_000, 301_000] }[rng.below(2) as usize];
        let end_ms = END_MS - rng.below(HOUR_MS as u64).cast_signed();
        let options = match [0, 2, 40, 40][rng.below(4) as usize] {
            0 => Options::instant(end_ms),
            steps => Options::range(
                Grid::range((end_ms - steps * step_ms).max(5 * HOUR_MS), end_ms, step_ms).unwrap(),
            ),
        };
        // The groups fit this limit, but the fleet's series do not, at any step.
        values += check(
            &stores[usize::from(is_long)],
            &text,
            options,
            Limits { series_max: 6, ..Limits::default() },
        );
    }
    assert!(values > 5_000, "{values}");
}

#[test]
fn slices_admit_small_results_and_refuse_large_ones() {
    let (store, mut rng) = (fleet(), SeededRng::new(5));
    let options = Options::range(Grid::range(END_MS - 200 * MINUTE_MS, END_MS, MINUTE_MS).unwrap());
    for text in [
        "topk(1, x)",
        "max by (q) (histogram_quantiles(rate(x[5m]), 'q', time() % 420 / 420))",
        "quantile by (l) (0.9, rate(x[5m]))",
        "sum(rate(x[5m]) * on (pod) group_left y)",
        "histogram_quantile(0.9, rate(x[5m]))",
        "histogram_quantile(0.9, sum by (pod, le) (rate(x[5m])))",
        "sum by (a) (label_replace(x, 'a', '$1', 'pod', '(.).*'))",
        "max_over_time(quantile(0.5, x)[30m:1m])",
        "topk(1, min_over_time(x[10m:1m]))",
        "scalar(quantile(0.5, x)) + scalar(count(y @ end()))",
    ] {
        let limits = Limits { samples_max: 9_000 + rng.below(9_000) as usize, ..Limits::default() };
        assert!(check(&store, text, options, limits) > 100, "{text}");
    }
    for (text, samples_max) in
        [("x", 9_000), ("x + 1", 9_000), ("sum by (pod, le) (x)", 9_000), ("sum(resets(x[1h]))", 30)]
    {
        let found = streamed(&store, text, options, Limits { samples_max, ..Limits::default() });
        assert!(matches!(found, Err(Error::Overrun(Overrun::Samples(_)))), "{text}");
    }
}

#[test]
fn folding_before_a_join_keeps_results_and_errors() {
    let (store, mut values) = (fleet(), 0);
    let options = Options::range(Grid::range(END_MS - 200 * MINUTE_MS, END_MS, 5 * MINUTE_MS).unwrap());
    let info = "label_replace(y ^ 0, 'v', '$1', 'pod', '(.).*')";
    for join in [
        "rate(x[5m]) * on (pod) group_left (v) I",
        "x * on (pod) group_left (v) -I",
        "x * on (pod) group_left (le) I",
        "x * on (l) group_left () (y{l='0'} ^ 0)",
        "{__name__=~'x|y'} * on (pod) group_left (v) I",
        "({__name__=~'x|y'} == 20) * on (pod) group_left (v) I",
    ] {
        let join = join.replace('I', info);
        for op in ["sum by (v)", "max by (v, le)", "min", "count by (v)", "sum without (pod)"] {
            values += check(&store, &format!("{op} ({join})"), options, Limits::default());
        }
    }
    assert!(values > 500, "{values}");
    // The pods fit this limit, but their series do not.
    let text = "sum(count_over_time(x[4h]) * on (pod) group_left present_over_time(y[4h]))";
    assert_eq!(
        check(&store, text, Options::instant(END_MS), Limits { series_max: 50, ..Limits::default() }),
        1
    );
}

#[test]
fn a_marker_among_many_ends_the_series_of_another_writer() {
    let store = open(&MemoryDisk::default(), Config::default(), 1);
    for (writer, every, age_ms, value) in
        [(-1, 1, 40, 1.0), (-2, 100, 30, 1.0), (-1, 1, 20, STALE), (-2, 1_000, 10, 1.0)]
    {
        let sample = Sample { at: WallTime((END_MS - age_ms) * 1_000_000), value };
        let of_pod = |pod: i32| {
            let spec =
                quorate_tsdb::owner::series("x".into(), Labels::new([("pod", pod.to_string())]).unwrap());
            UnframedSample { id: store.intern(NodeId(writer), &spec), sample }
        };
        store.put(
            NodeId(writer),
            SeriesClass::Other,
            &(0..4_200).step_by(every).map(of_pod).collect::<Vec<_>>(),
        );
    }
    assert!(store.has_many_ended(NodeId(-1)));
    for text in ["x", "sum by (pod) (x)"] {
        assert_eq!(check(&store, text, Options::instant(END_MS), Limits::default()), 5, "{text}");
    }
}
