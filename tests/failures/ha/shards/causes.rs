//! Change events and `quorate why` across shards.

use super::fleet::{Fleet, column};
use quorate_tests::wait::{eventually, require};
use serde_json::{Value, json};

const TEXT: &str = "replaced the switch";

/// `db1` is down, and its alert is on the shard `east`.
pub async fn an_event_at_one_shard_explains_an_alert_of_the_other(fleet: &Fleet) {
    let (main, path) = (&fleet.main.ports, "/api/v1/causes?alert=NodeDown&node=db1");
    let ranking = fleet.until(main, path, |_| true).await["data"].take();
    assert!(ranking["alert_summary"].as_str().unwrap().contains("db1"), "{ranking}");
    let event = json!({"text": TEXT, "node": "db1", "kind": "repair", "time": ranking["onset"]});
    let added = fleet.http(main, "POST /api/v1/changes", &event.to_string()).await;
    assert!(added.status == 200 && added.json()["warnings"].is_null(), "{added:?}");

    let is_listed = |it: &Value| column(&it["data"]["events"], "/text") == [TEXT];
    fleet.until(&fleet.east.1, "/api/v1/changes?kind=repair", is_listed).await;
    let why = format!("why {}", &ranking["alert_id"].as_str().unwrap()[..8]);
    let names_it = |text: &String| text.contains(&format!("db1: {TEXT}, "));
    eventually(&why, async || require(fleet.until_cli(&why, 0).await, names_it)).await;
}
