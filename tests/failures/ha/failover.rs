//! Outages of a deployment on real processes. In each, a node dies meanwhile and must be paged, and every sample of the
//! surviving agent must reach the remote store.

use quorate_proto::v1::alert_service_client::AlertServiceClient;
use quorate_proto::v1::{CreateAlertRequest, Liveness};
use quorate_tests::chaos::{Admission, Flow, Way, Weather};
use quorate_tests::deployment::{Deployment, nodes_down};
use quorate_tests::process::Process;
use quorate_tests::programs;
use quorate_tests::scraping::PrometheusApi;
use quorate_tests::wait::{WAIT_MAX, eventually, require};
use rustix::process::Signal;
use serde_json::Value;
use std::collections::BTreeMap;

const SURVIVOR: &str = "survivor";
const VICTIM: &str = "victim";
/// Few collectors, because the tests run beside others.
const AGENT: [(&str, &str); 1] = [(
    "QUORATE_SAMPLE__DISABLED",
    r#"["process", "filesystem", "diskstats", "netstat", "vmstat", "hwmon", "netclass"]"#,
)];

struct Outage {
    deployment: Deployment,
    survivor: Process,
    victim: Process,
}

impl Outage {
    /// Starts a deployment, and waits until samples are exported and checkpointed.
    async fn prepare() -> Outage {
        let deployment = Deployment::start(programs!(), "flush_delay = \"2s\"").await;
        let survivor = deployment.start_agent(SURVIVOR, &AGENT).await;
        let victim = deployment.start_agent(VICTIM, &AGENT).await;
        deployment.cluster.until_all("up", &[SURVIVOR, VICTIM], Liveness::Up, WAIT_MAX).await;
        let exported = async || {
            let series = deployment.victoria.export("node_load1").await;
            (series.len() == 2).then_some(()).ok_or_else(|| format!("{series:?}"))
        };
        eventually("the first export", exported).await;
        let has_checkpoints = async || {
            let count = deployment.database.sql("SELECT count(*) FROM quorate_ha.checkpoints WHERE node > 0");
            (count == "2").then_some(()).ok_or(count)
        };
        eventually("the first checkpoint", has_checkpoints).await;
        Outage { deployment, survivor, victim }
    }

    async fn client(&self, args: &[&str]) -> Value {
        let ended = self.deployment.cluster.run_client(&[args, &["-o", "json"]].concat()).await;
        serde_json::from_str(&ended.stdout).unwrap_or_else(|_| panic!("{args:?}: {}", ended.stderr))
    }

    async fn until_victim_is_paged(&self) {
        let is_paged = |node: &String| node == VICTIM;
        self.deployment
            .sink
            .until(|received| received.iter().any(|request| nodes_down(request).iter().any(is_paged)))
            .await;
    }

    fn term(&self) -> String {
        self.deployment.database.sql("SELECT term FROM quorate_ha.leases")
    }

    /// Records the term of every transaction that changes alerts or notifications, with the lease's term at that time.
    fn record_writes(&self) {
        self.deployment.database.sql(
            "CREATE TABLE public.writes (own TEXT, lease TEXT); GRANT ALL ON public.writes TO quorate;
             CREATE FUNCTION public.record() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
               INSERT INTO public.writes SELECT current_setting('quorate.term'), term FROM quorate_ha.leases; RETURN NULL;
             END $$;
             DO $$ DECLARE name TEXT; BEGIN
               FOR name IN SELECT tablename FROM pg_tables WHERE schemaname = 'quorate_shard_default' LOOP
                 EXECUTE format('CREATE TRIGGER record AFTER INSERT OR UPDATE OR DELETE ON quorate_shard_default.%I
                   FOR EACH ROW EXECUTE FUNCTION public.record()', name);
               END LOOP;
             END $$",
        );
    }

    /// Waits until the former leader stands by, and checks that it committed nothing after the takeover.
    async fn until_former_leader_stands_by(&self) {
        let database = &self.deployment.database;
        database.sql("DELETE FROM quorate_ha.standbys");
        let announced = async || {
            let count = database.sql("SELECT count(*) FROM quorate_ha.standbys");
            (count == "1").then_some(()).ok_or(count)
        };
        eventually("the former leader to stand by", announced).await;
        assert_eq!(database.sql("SELECT count(*) FROM public.writes WHERE own <> lease"), "0");
        assert_ne!(database.sql("SELECT count(*) FROM public.writes WHERE own = '2'"), "0");
    }

    /// Stops the survivor, and waits until the leader and the remote store account for all that it collected.
    async fn finish(self) {
        let Outage { deployment, survivor, .. } = self;
        let cluster = &deployment.cluster;
        cluster.until_all("up", &[SURVIVOR], Liveness::Up, WAIT_MAX).await;
        let delivered = async || {
            let delivery = cluster.node(SURVIVOR).await.delivery.unwrap_or_default();
            let is_whole = delivery.collected > 0 && delivery.collected == delivery.stored;
            is_whole.then_some(()).ok_or_else(|| format!("{delivery:?}"))
        };
        eventually("backfill", delivered).await;
        survivor.stop().await;

        let api = PrometheusApi::of(cluster).await;
        let labels = format!("node=\"{SURVIVOR}\",job=\"quorate\"");
        let exported = async || {
            let stored = cluster.node(SURVIVOR).await.delivery.unwrap_or_default().stored;
            let sampled =
                deployment.victoria.export(&format!("{{{labels},__name__!~\"up|ALERTS.*\"}}")).await;
            let times = |samples: &BTreeMap<i64, f64>| -> Vec<i64> {
                samples.iter().filter(|(_, value)| !value.is_nan()).map(|(at_ms, _)| *at_ms).collect()
            };
            // A resent frame whose timestamp changed is in the remote store twice, and a query may merge the two.
            let distinct = |times: &[i64], within_ms| {
                times.chunk_by(|earlier, later| later - earlier < within_ms).count()
            };
            // An agent's first two ticks can be closer than 100 ms.
            let count: u64 = sampled.values().map(|samples| distinct(&times(samples), 5) as u64).sum();
            let loads = sampled.iter().find(|(labels, _)| labels["__name__"] == "node_load1");
            let loads = loads.map(|(_, samples)| times(samples)).unwrap_or_default();
            let queried = api.query(&format!("count_over_time(node_load1{{{labels}}}[1h])")).await;
            let is_queried = |(_, count): &(Value, f64)| {
                (distinct(&loads, 100)..=loads.len()).contains(&(*count as usize))
            };
            let is_whole = count >= stored && queried.iter().any(is_queried);
            is_whole
                .then_some(())
                .ok_or_else(|| format!("{count} of {stored} samples, {queried:?} of {loads:?}"))
        };
        eventually("every sample", exported).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL and VictoriaMetrics"]
async fn leader_is_killed_and_its_disk_deleted() {
    let mut outage = Outage::prepare().await;
    let event = outage.client(&["events", "add", "--service", "billing", "deployed 2.4"]).await;
    let (name, severity, labels) =
        ("Manual".into(), "critical".into(), [("service".into(), "billing".into())]);
    let request = CreateAlertRequest { name, severity, labels: labels.into(), ..Default::default() };
    let created =
        AlertServiceClient::new(outage.deployment.cluster.channel.clone()).create_alert(request).await;
    let id = created.unwrap().into_inner().alert.unwrap().id;
    let acknowledged = outage.client(&["ack", &id, "--message", "looking"]).await;
    let silence = outage.client(&["silence", "add", "team=\"db\"", "--for", "1h"]).await;

    let leader = &mut outage.deployment.cluster;
    leader.aggregator.kill();
    outage.victim.kill();
    leader.aggregator.ended().await;
    std::fs::remove_dir_all(leader.take_history().parent().unwrap().join("ca")).unwrap();
    outage.deployment.follow_standby().await;
    outage.until_victim_is_paged().await;

    let alert = outage.client(&["alerts", "show", &id]).await;
    assert_eq!((&alert["state"], &alert["ack"]), (&"acknowledged".into(), &acknowledged["ack"]));
    assert_eq!(outage.client(&["silence", "list"]).await["silences"][0]["id"], silence["silences"][0]["id"]);
    assert!(silence["silences"][0]["id"].is_string(), "{silence}");
    assert_eq!(outage.client(&["events", "--service", "billing"]).await["events"], Value::from(vec![event]));
    // A ranking goes on without a database that is slow, as on a stalled machine.
    let names_it = |it: &Value| it["summary"].as_str().unwrap().starts_with("billing: deployed 2.4, ");
    eventually("the cause", async || require(outage.client(&["why", &id]).await, names_it)).await;
    outage.finish().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL and VictoriaMetrics"]
async fn leader_is_paused_past_its_lease() {
    let mut outage = Outage::prepare().await;
    outage.record_writes();
    outage.deployment.cluster.aggregator.freeze();
    outage.victim.kill();
    outage.deployment.follow_standby().await;
    outage.until_victim_is_paged().await;
    outage.deployment.standby.as_ref().unwrap().0.thaw();
    outage.until_former_leader_stands_by().await;
    outage.finish().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL and VictoriaMetrics"]
async fn leader_is_cut_off_from_the_database() {
    let mut outage = Outage::prepare().await;
    outage.record_writes();
    let held = Weather::both(Way { flow: Flow::Hold, ..Way::default() });
    outage.deployment.link.set(Weather { admission: Admission::Swallow, ..held });
    outage.victim.kill();
    outage.until_victim_is_paged().await;
    outage.deployment.follow_standby().await;
    // The agent moves while its former leader still serves it.
    outage.deployment.cluster.until_all("up", &[SURVIVOR], Liveness::Up, WAIT_MAX).await;
    outage.deployment.link.set(Weather::default());
    outage.until_former_leader_stands_by().await;
    outage.finish().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL and VictoriaMetrics"]
async fn database_and_remote_store_are_down() {
    let mut outage = Outage::prepare().await;
    outage.deployment.database.stop();
    // A crash would lose more than this deployment's short `flush_delay` covers.
    outage.deployment.victoria.stop(Signal::TERM).await;
    outage.victim.kill();
    outage.until_victim_is_paged().await;
    outage.deployment.database.resume();
    outage.deployment.victoria.resume().await;

    let stored = async || {
        let sql = "SELECT count(*) FROM quorate_shard_default.alerts WHERE body LIKE '%NodeDown%victim%'";
        let count = outage.deployment.database.sql(sql);
        (count == "1").then_some(()).ok_or(count)
    };
    eventually("the alert in the database", stored).await;
    assert_eq!(outage.term(), "1", "the leader keeps its lease");
    outage.finish().await;
}
