//! Valid and malformed remote-write requests.

use super::histogram::Histogram;
use super::*;
use axum::body::Body;
use axum::extract::DefaultBodyLimit;
use axum::http::Request;
use prost::Message;
use quorate_common::disk::{Fault, MemoryDisk, Operation};
use quorate_common::model::identity::Role;
use quorate_common::model::time::{BootTime, Now, WallTime};
use quorate_common::rng::{Rng, SeededRng};
use quorate_limits::{HttpLimits, Limits};
use quorate_tsdb::db::Db;
use quorate_tsdb::{Append, Select};
use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, Ordering};
use tower::ServiceExt;

const NOW_MS: i64 = 1_000_000_000;
const TWO: &str = "application/x-protobuf;proto=io.prometheus.write.v2.Request";
const ONE: &str = "application/x-protobuf";

struct Still;

impl Clock for Still {
    fn now(&self) -> Now {
        Now { boot: BootTime(7), wall: WallTime(NOW_MS * 1_000_000) }
    }
}

#[derive(Clone, PartialEq, Message)]
struct Label {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    value: String,
}

#[derive(Clone, Copy, PartialEq, Message)]
struct Point {
    #[prost(double, tag = "1")]
    value: f64,
    #[prost(int64, tag = "2")]
    timestamp: i64,
}

/// A 1.0 series.
#[derive(Clone, PartialEq, Message)]
struct Series {
    #[prost(message, repeated, tag = "1")]
    labels: Vec<Label>,
    #[prost(message, repeated, tag = "2")]
    samples: Vec<Point>,
    #[prost(message, repeated, tag = "4")]
    histograms: Vec<Histogram>,
}

/// A 2.0 series, whose labels are symbol references.
#[derive(Clone, PartialEq, Message)]
struct SeriesV2 {
    #[prost(uint32, repeated, tag = "1")]
    labels: Vec<u32>,
    #[prost(message, repeated, tag = "2")]
    samples: Vec<Point>,
    #[prost(message, repeated, tag = "3")]
    histograms: Vec<Histogram>,
}

#[derive(Clone, PartialEq, Message)]
struct First {
    #[prost(message, repeated, tag = "1")]
    series: Vec<Series>,
}

#[derive(Clone, PartialEq, Message)]
struct Second {
    #[prost(string, repeated, tag = "4")]
    symbols: Vec<String>,
    #[prost(message, repeated, tag = "5")]
    series: Vec<SeriesV2>,
}

fn series(labels: &[(&str, &str)], values: &[f64]) -> Series {
    let label = |(name, value): &(&str, &str)| Label { name: (*name).into(), value: (*value).into() };
    let point = |(at, value): (i64, &f64)| Point { value: *value, timestamp: NOW_MS + at };
    Series {
        labels: labels.iter().map(label).collect(),
        samples: (0..).zip(values).map(point).collect(),
        histograms: Vec::new(),
    }
}

fn packed(message: &impl Message) -> Vec<u8> {
    snap::raw::Encoder::new().compress_vec(&message.encode_to_vec()).unwrap()
}

struct World {
    store: Arc<Db>,
    room: Arc<Semaphore>,
    router: Router,
}

impl World {
    fn new() -> World {
        World::of(Db::default())
    }

    fn of(store: Db) -> World {
        World::with_commit_timeout(store, PATIENCE)
    }

    fn with_commit_timeout(store: Db, commit_timeout: Duration) -> World {
        let (store, clock): (_, Arc<dyn Clock>) = (Arc::new(store), Arc::new(Still));
        let http = HttpLimits { series_per_token_max: 1_000, ..HttpLimits::default() };
        let limits = Limits { http, ..Limits::default() }.fixed();
        let intake = (Arc::new(Intake::new(store.clone())), store.commits());
        let writes = Writes::new(intake, clock.clone(), (limits, Refusals::new(clock)));
        let writes = Writes { commit_timeout, ..writes };
        let room = writes.room.clone();
        let caller = Principal { role: Role::Operator, name: "token:a".into(), node: None };
        // The HTTP server applies its own body limit.
        let router = writes.router().layer(Extension(caller)).layer(DefaultBodyLimit::disable());
        World { store, room, router }
    }

    /// Returns the status, the number of written samples and the body.
    async fn send(&self, kind: &str, body: Vec<u8>) -> (u16, u64, String) {
        let request = Request::post("/api/v1/write").header("content-type", kind);
        let request = request.header("content-encoding", "snappy").body(Body::from(body)).unwrap();
        let response = self.router.clone().oneshot(request).await.unwrap();
        let (status, headers) = (response.status().as_u16(), response.headers().clone());
        let written = headers["x-prometheus-remote-write-samples-written"].to_str().unwrap().parse().unwrap();
        assert_eq!(headers.contains_key("retry-after"), status == 503);
        let text = to_bytes(response.into_body(), usize::MAX).await.unwrap();
        (status, written, String::from_utf8(text.to_vec()).unwrap())
    }

    async fn check(&self, kind: &str, body: Vec<u8>, (status, written, text): (u16, u64, &str)) {
        let found = self.send(kind, body).await;
        assert!(found.2.contains(text), "{found:?}");
        assert_eq!((found.0, found.1), (status, written), "{}", found.2);
    }

    fn labels(&self) -> Vec<String> {
        let found = self.store.find(Writer::caller("token:a").id(), &|_| true);
        found.iter().map(|(_, spec)| quorate_query::selector::text_of(spec)).collect()
    }
}

#[tokio::test]
async fn accepts_both_protocol_versions() {
    let world = World::new();
    let one = First { series: vec![series(&[("job", "x"), ("__name__", "up")], &[1.0, 2.0])] };
    world.check(ONE, packed(&one), (204, 2, "")).await;
    let symbols = ["", "__name__", "up", "job", "x"].map(str::to_owned).into();
    let samples = series(&[], &[1.0, 2.0, 3.0]).samples;
    let two = Second {
        symbols,
        series: vec![SeriesV2 { labels: vec![1, 2, 3, 4], samples, histograms: Vec::new() }],
    };
    world.check(TWO, packed(&two), (204, 3, "")).await;
    assert_eq!(world.labels(), [r#"up{job="x"}"#]);
    world.check(ONE, packed(&First::default()), (204, 0, "")).await;
    // A body of the other version.
    world.check(TWO, packed(&one), (415, 0, "version")).await;
    world.check(ONE, packed(&two), (415, 0, "version")).await;
    let lost = SeriesV2 { labels: vec![1, 9], samples: series(&[], &[1.0]).samples, histograms: Vec::new() };
    world.check(TWO, packed(&Second { series: vec![lost], ..two }), (400, 0, "invalid symbol")).await;
}

#[tokio::test]
async fn label_order_and_empty_values_do_not_use_up_the_quota() {
    let world = World::new();
    let request = |labels: fn(&str) -> Vec<(&str, &str)>| {
        packed(&First { series: (0..1_000).map(|n| series(&labels(&n.to_string()), &[1.0])).collect() })
    };
    world.check(ONE, request(|n| vec![("__name__", "m"), ("n", n)]), (204, 1_000, "")).await;
    world.check(ONE, request(|n| vec![("n", n), ("x", ""), ("__name__", "m")]), (204, 1_000, "")).await;
    world.check(ONE, request(|n| vec![("__name__", "m"), ("n", n), ("n", n)]), (400, 0, "duplicated")).await;
    world.check(ONE, request(|n| vec![("__name__", "m"), ("o", n)]), (400, 0, "limit of 1000")).await;
}

#[tokio::test]
async fn native_histograms_are_stored_as_classic_ones() {
    let world = World::new();
    let mut span = quorate_scrape::histogram::BucketSpan::default();
    (span.offset, span.length) = (1, 2);
    let (positive_spans, positive_deltas) = (vec![span], vec![2, -1]);
    let native = Histogram {
        count: 3,
        sum: 6.0,
        positive_spans,
        positive_deltas,
        timestamp: NOW_MS,
        ..Histogram::default()
    };
    let request = |name, histograms| {
        packed(&First { series: vec![Series { histograms, ..series(&[("__name__", name)], &[1.0]) }] })
    };
    let custom = Histogram { schema: -53, custom_bounds: vec![0.5, 5.0], ..native.clone() };
    let text = "1 of 7 samples rejected, first error: c: invalid native histogram: its scale or schema 99";
    world
        .check(ONE, request("c", vec![Histogram { schema: 99, ..native.clone() }, custom]), (400, 1, text))
        .await;
    let buckets = [r#"c_bucket{le="0.5"}"#, r#"c_bucket{le="5.0"}"#, r#"c_bucket{le="+Inf"}"#];
    assert_eq!(world.labels(), [&["c_count", "c_sum"][..], &buckets, &["c"]].concat());

    let stale = f64::from_bits(quorate_common::appender::STALE_BITS);
    let histograms = vec![native, Histogram { sum: stale, timestamp: NOW_MS + 1, ..Histogram::default() }];
    let symbols = ["", "__name__", "e"].map(str::to_owned).into();
    let two =
        Second { symbols, series: vec![SeriesV2 { labels: vec![1, 2], samples: Vec::new(), histograms }] };
    let request = Request::post("/api/v1/write").header("content-type", TWO).body(Body::from(packed(&two)));
    let response = world.router.clone().oneshot(request.unwrap()).await.unwrap();
    assert_eq!(response.headers()["x-prometheus-remote-write-histograms-written"], "2");
    // A different value conflicts, so these are the stored ones.
    let floats = [
        series(&[("__name__", "e_bucket"), ("le", "2.0")], &[2.0, stale]),
        series(&[("__name__", "e_sum")], &[6.0, stale]),
        series(&[("__name__", "c_bucket"), ("le", "5.0")], &[2.0]),
        series(&[("__name__", "e_count")], &[4.0, 4.0]),
    ];
    world
        .check(
            ONE,
            packed(&First { series: floats.into() }),
            (400, 5, "2 of 7 samples rejected, first error: e_count"),
        )
        .await;
}

#[tokio::test]
async fn native_histograms_are_admitted_whole_and_leave_the_quota_to_other_series() {
    let world = World::new();
    let histograms = |timestamp| {
        let one = |n: u32| Series {
            histograms: vec![Histogram { timestamp, ..Histogram::default() }],
            ..series(&[("__name__", "h_seconds"), ("n", &n.to_string())], &[])
        };
        packed(&First { series: (0..17).map(one).collect() })
    };
    let text = "61 of 1037 samples rejected, first error: h_seconds_count";
    world.check(ONE, histograms(NOW_MS), (400, 0, text)).await;
    assert_eq!(world.labels().len(), 16 * 61);
    let floats = (0..900).map(|n| series(&[("__name__", "m"), ("n", &n.to_string())], &[1.0]));
    world.check(ONE, packed(&First { series: floats.collect() }), (204, 900, "")).await;
    // One histogram still fits.
    world.check(ONE, histograms(NOW_MS + 1), (400, 0, "976 of 1037 samples rejected")).await;
}

/// Bodies are not read until memory is reserved for them.
#[tokio::test]
async fn defers_reading_body_until_memory_is_free() {
    let world = World::new();
    let all = world.room.clone().acquire_many_owned(ROOM_KIB).await.unwrap();
    let is_read = Arc::new(AtomicBool::new(false));
    let (seen, bytes) = (is_read.clone(), packed(&First::default()));
    let body = futures_util::stream::once(async move {
        seen.store(true, Ordering::Relaxed);
        Ok::<_, Infallible>(bytes)
    });
    let request = Request::post("/api/v1/write").body(Body::from_stream(body)).unwrap();
    let mut sent = std::pin::pin!(world.router.clone().oneshot(request));
    tokio::select! {
        biased;
        answer = &mut sent => panic!("answered without room: {answer:?}"),
        () = tokio::task::yield_now() => {}
    }
    assert!(!is_read.load(Ordering::Relaxed), "the body is not read yet");
    drop(all);
    assert_eq!(sent.await.unwrap().status(), StatusCode::NO_CONTENT);
    assert!(is_read.load(Ordering::Relaxed));
}

#[tokio::test]
async fn rejects_malformed_bodies() {
    let world = World::new();
    world.check(ONE, vec![0xff, 0xff, 0xff, 0xff, 0x0f, 0, 1, 2], (400, 0, "impossible")).await;
    world.check(ONE, b"\xff\x06\x00\x00sNaPpY\x00\x00".to_vec(), (415, 0, "block format")).await;
    world.check("text/plain", Vec::new(), (415, 0, "text/plain")).await;
    world.check(ONE, b"\x05hello".to_vec(), (400, 0, "snappy")).await;
    // Declares 65 MiB, which is plausible for the compressed size.
    let mut large = vec![0x80, 0x80, 0xc0, 0x20];
    large.resize(4 << 20, 0);
    world.check(ONE, large, (413, 0, "limit")).await;
    let short = snap::raw::Encoder::new().compress_vec(&[0x0a, 0x7f, 1]).unwrap();
    world.check(ONE, short, (400, 0, "truncated")).await;
    let mut many: Vec<Series> =
        (0..1_000).map(|n| series(&[("__name__", "m"), ("n", &n.to_string())], &[1.0])).collect();
    many[500].labels[0].value.clear();
    world.check(ONE, packed(&First { series: many }), (400, 999, "1 of 1000 samples rejected")).await;
}

/// Each series is validated separately, and label values are stored verbatim.
#[tokio::test]
async fn validates_labels_and_stores_them_verbatim() {
    let world = World::new();
    let long = "x".repeat(20_000);
    let many: Vec<String> = (0..200).map(|n| format!("l{n}")).collect();
    let many: Vec<(&str, &str)> =
        many.iter().map(|name| (name.as_str(), "1")).chain([("__name__", "m")]).collect();
    for (labels, text) in [
        (&[("a", "1")][..], "without a name"),
        (&[("__name__", "a\nb")], "metric name"),
        (&[("__name__", "m"), ("", "1")], "label name"),
        (&[("__name__", "m"), ("x", &long)], "m: label `x`: 20000 bytes, limit 16384"),
        (&many, "200 labels, limit 128"),
        (&[("__name__", "m"), ("a", "1"), ("a", "2")], "label `a` is duplicated"),
        (&[("__name__", "m"), ("__name__", "n")], "label name `__name__` is reserved"),
    ] {
        world.check(ONE, packed(&First { series: vec![series(labels, &[1.0])] }), (400, 0, text)).await;
    }
    let odd = "\"\\\n{🦀\u{202e}\x1b[2J<img onerror>'; DROP${jndi:x}%0d%0a../../";
    let labels = [("node", "n1"), ("instance", odd), ("__name__", "m"), ("job", "j")];
    world.check(ONE, packed(&First { series: vec![series(&labels, &[1.0])] }), (204, 1, "")).await;
    let found = world.store.find(Writer::caller("token:a").id(), &|_| true);
    let kept: Vec<(&str, &str)> = found[0].1.labels.iter().collect();
    assert_eq!(kept, [("instance", odd), ("job", "j"), ("node", "n1")]);
}

#[tokio::test]
async fn stores_utf8_names_replica_labels_and_the_largest_series() {
    use quorate_common::model::label::{LABEL_BYTES_MAX, LABELS_MAX};
    let world = World::new();
    let long: Vec<String> = (0..LABELS_MAX).map(|n| format!("{n:0>LABEL_BYTES_MAX$}")).collect();
    let largest: Vec<_> = long.iter().map(|text| (&**text, &**text)).chain([("__name__", "wide")]).collect();
    let all = [
        &[("__name__", "rpc.durée"), ("k8s.pod name", "p")][..],
        &[("__name__", "m"), ("__replica__", "0")],
        &[("__name__", "m"), ("__replica__", "1")],
        &largest,
    ];
    world.check(ONE, packed(&First { series: all.map(|it| series(it, &[1.0])).into() }), (204, 4, "")).await;
    let expect = [r#"rpc.durée{"k8s.pod name"="p"}"#, r#"m{__replica__="0"}"#, r#"m{__replica__="1"}"#];
    assert_eq!(world.labels()[..3], expect);
}

#[tokio::test]
async fn undecodable_series_does_not_affect_its_neighbours() {
    let world = World::new();
    let one =
        |name, values: &[f64]| First { series: vec![series(&[("__name__", name)], values)] }.encode_to_vec();
    let latin1 =
        one("caf~", &[1.0, 2.0]).iter().map(|byte| if *byte == b'~' { 0xe9 } else { *byte }).collect();
    let huge = one("huge", &vec![1.0; 320_000]);
    for (bad, text) in [(latin1, "2 of 4 samples rejected"), (huge, "320000 of 320002 samples rejected")] {
        let body = [one("before", &[1.0]), bad, one("after", &[1.0])].concat();
        world.check(ONE, snap::raw::Encoder::new().compress_vec(&body).unwrap(), (400, 2, text)).await;
    }
    assert_eq!(world.labels(), ["before", "after"]);
}

#[tokio::test]
async fn limits_the_expansion_of_symbols() {
    let symbols = vec![String::new(), "__name__".into(), "m".into(), "x".repeat(1 << 20)];
    let wide = SeriesV2 { labels: vec![1, 2, 2, 3], samples: Vec::new(), histograms: Vec::new() };
    let body = packed(&Second { symbols, series: vec![wide; 100] });
    World::new().check(TWO, body, (400, 0, "too many bytes of labels")).await;
}

#[tokio::test]
async fn limits_the_number_of_empty_series() {
    let body = snap::raw::Encoder::new().compress_vec(&[0x2a, 0].repeat(3 << 20)).unwrap();
    World::new().check(TWO, body, (400, 0, "too many series")).await;
}

fn open(disk: &MemoryDisk, seed: u64) -> Db {
    let rngs = [seed, seed + 1].map(|seed| Box::new(SeededRng::new(seed)) as Box<dyn Rng>);
    Db::open_on(Arc::new(disk.clone()), "d".as_ref(), Default::default(), Arc::new(Still), rngs).unwrap().0
}

#[tokio::test]
async fn acknowledged_samples_survive_a_power_cut_without_the_commit_thread() {
    let disk = MemoryDisk::default();
    let world = World::of(open(&disk, 1));
    for name in ["a", "b", "c"] {
        let body = packed(&First { series: vec![series(&[("__name__", name)], &[1.0])] });
        world.check(ONE, body, (204, 1, "")).await;
    }
    disk.cut_power(&mut SeededRng::new(1));
    let (store, writer) = (open(&disk, 3), Writer::caller("token:a").id());
    let ids: Vec<_> = store.find(writer, &|_| true).into_iter().map(|(id, _)| id).collect();
    let samples = store.samples(writer, &ids, WallTime(0), WallTime(i64::MAX));
    assert_eq!(samples.iter().map(Vec::len).collect::<Vec<_>>(), [1, 1, 1]);
}

#[tokio::test]
async fn a_hung_disk_fails_the_committing_request_and_those_behind_it() {
    let disk = MemoryDisk::default();
    let world = World::with_commit_timeout(open(&disk, 1), Duration::from_millis(50));
    let _hung = disk.hang();
    // More than there are permits.
    for name in ["a", "b", "c"] {
        let body = packed(&First { series: vec![series(&[("__name__", name)], &[1.0])] });
        world.check(ONE, body, (503, 0, "failed to write samples to disk")).await;
    }
}

#[tokio::test]
async fn accepts_retry_after_failed_commit() {
    let disk = MemoryDisk::default();
    let world = World::of(open(&disk, 1));
    let mut hours = series(&[("__name__", "up")], &[1.0, 2.0]);
    hours.samples[0].timestamp -= 7_200_000;
    let body = packed(&First { series: vec![hours] });
    // Commit the series first, so that the failing commit contains samples.
    let spec = quorate_tsdb::owner::series("up".into(), Default::default());
    world.store.intern(Writer::caller("token:a").id(), &spec);
    world.store.commit().unwrap();
    disk.fail(Fault { operation: Operation::Sync, after: 0, error: std::io::ErrorKind::Other });
    for expect in [(503, 0, "retry the request"), (204, 2, "")] {
        let mut answered = std::pin::pin!(world.check(ONE, body.clone(), expect));
        while timeout(Duration::from_millis(10), &mut answered).await.is_err() {
            world.store.commit().ok();
        }
    }
}
