//! Tests of the alert and rule endpoints.

use super::*;
use quorate_alerting::active_alerts::AlertContent;
use quorate_alerting::test_util::snapshot;
use quorate_common::model::alert::Severity;
use quorate_promql::LabelSet;
use serde_json::json;

/// Two nodes, one of which is down.
async fn gone() -> Rig {
    let rig = rig().await;
    rig.snapshots.send_replace(Arc::new(snapshot(2, "a up, b down", None)));
    let mut shown = rig.rest.board.alerts.shown();
    shown.wait_for(|shown| shown.firing() == 1).await.unwrap();
    rig
}

async fn ask(rig: &Rig, method: &str, path: &str, body: Value) -> (u16, Value) {
    let (status, _, answer) = send(&rig.rest, method, path, body.to_string()).await;
    (status, answer)
}

async fn data(rig: &Rig, path: &str) -> Value {
    let (status, _, mut answer) = call(&rig.rest, "GET", path).await;
    assert_eq!(status, 200, "{path}: {answer}");
    answer["data"].take()
}

#[tokio::test]
async fn lists_acknowledges_and_resolves_alert() {
    let rig = gone().await;
    let list = data(&rig, "/prometheus/api/v1/alerts").await;
    let alert = &list["alerts"][0];
    assert_eq!(
        alert["labels"],
        json!({"alertname": "Gone", "cluster": "c", "instance": "b", "node": "b", "severity": "error"})
    );
    assert_eq!(alert["annotations"], json!({"summary": "b is gone"}));
    let words = ["state", "status", "severity", "value"].map(|key| alert[key].as_str().unwrap());
    assert_eq!(words, ["firing", "firing", "high", "0e+00"]);

    for path in ["/api/v1/system/overview", "/api/v1/dashboard/overview"] {
        let counts = &data(&rig, path).await["alerts"];
        assert_eq!(counts["by_status"], json!({"pending": 0, "firing": 1, "acknowledged": 0}), "{path}");
        assert_eq!(counts["by_severity"], json!({"info": 0, "warning": 0, "high": 1, "critical": 0}));
    }

    let path = format!("/api/v1/alerts/{}", alert["id"].as_str().unwrap());
    let body =
        json!({"status": "acknowledged", "acknowledged_by": "ann", "ack_message": "on it", "lasts": "2h"});
    let (status, answer) = ask(&rig, "PATCH", &path, body).await;
    let ack = &answer["data"]["ack"];
    assert_eq!((status, &ack["acknowledged_by"]), (200, &json!("otto")), "{answer}");
    assert_eq!((&ack["on_behalf_of"], &ack["ack_message"]), (&json!("ann"), &json!("on it")));
    let detail = data(&rig, &path).await;
    assert_eq!((&detail["status"], &detail["state"]), (&json!("acknowledged"), &json!("firing")));
    assert_eq!(detail["system_alert"]["alert_type"], "node_failure");
    let context = json!({"failed_node": "b", "cluster_size": 2, "quorum_status": "lost"});
    assert_eq!(detail["system_alert"]["context"], context);
    assert_eq!(detail.get("metric_alert"), None, "`== 0` is no threshold");

    let (status, _) = ask(&rig, "PATCH", &path, json!({"status": "resolved"})).await;
    assert_eq!(status, 200);
    assert_eq!(data(&rig, "/api/v1/alerts").await["alerts"], json!([]));
    let over = data(&rig, "/api/v1/alerts?status=resolved&severity=error,critical").await;
    let alert = &over["alerts"][0];
    assert_eq!((&alert["state"], &alert["ending"]), (&json!("inactive"), &json!("by_hand")));
    let history = data(&rig, &path).await;
    let changes: Vec<&str> =
        history["history"].as_array().unwrap().iter().map(|one| one["change"].as_str().unwrap()).collect();
    assert_eq!(changes, ["fired", "acknowledged", "resolved"]);
    let stats = data(&rig, "/api/v1/alerts/stats?to=9000000000&from=0").await;
    assert_eq!((&stats["total"], &stats["by_status"]), (&json!(1), &json!({"resolved": 1})));
    assert_eq!(stats["time_to_acknowledge"]["count"], 1);
}

#[tokio::test]
async fn the_person_of_an_acknowledgement_lasts_as_long_as_it_does() {
    let rig = rig().await;
    let forged = json!({"name": "Smoke", "severity": "info", "annotations": {"ack_on_behalf_of": "eve"}});
    let post = async || ask(&rig, "POST", "/api/v1/alerts", forged.clone()).await.1["data"].take();
    let alert = post().await;
    assert_eq!(alert["annotations"], json!({}));
    let path = format!("/api/v1/alerts/{}", alert["id"].as_str().unwrap());
    let change = async |status: &str, person: Value| {
        ask(&rig, "PATCH", &path, json!({"status": status, "acknowledged_by": person})).await
    };
    for person in [json!("ann"), json!("bob"), json!("bob"), Value::Null] {
        assert_eq!(change("acknowledged", person.clone()).await.0, 200);
        assert_eq!(post().await["ack"]["on_behalf_of"], person);
    }
    let (status, answer) = change("acknowledged", json!("a\nb")).await;
    assert_eq!(status, 400, "{answer}");
    assert_eq!(change("resolved", json!("cy")).await.0, 200);
    let detail = data(&rig, &path).await;
    let history = detail["history"].as_array().unwrap().iter();
    let people: Vec<_> = history.map(|one| one["alert"]["ack"]["on_behalf_of"].as_str()).collect();
    assert_eq!(people, [None, Some("ann"), Some("bob"), None, Some("cy")]);
    assert_eq!(detail["ack"]["on_behalf_of"], "cy");
}

#[tokio::test]
async fn creates_alert_without_rule() {
    let rig = rig().await;
    let body = json!({"name": "Smoke", "severity": "critical", "message": "it burns", "hostname": "alone"});
    let (status, answer) = ask(&rig, "POST", "/api/v1/alerts", body).await;
    assert_eq!((status, &answer["data"]["labels"]["node"]), (200, &json!("a")), "{answer}");
    let list = data(&rig, "/api/v1/alerts?hostname=alone&name=Smoke").await;
    assert_eq!(list["alerts"][0]["annotations"]["summary"], "it burns");
    assert_eq!(data(&rig, "/api/v1/alerts?hostname=b").await["alerts"], json!([]));
    for n in 0..3 {
        let (status, _) =
            ask(&rig, "POST", "/api/v1/alerts", json!({"name": format!("N{n}"), "severity": "info"})).await;
        assert_eq!(status, 200);
    }
    let (_, _, page) = call(&rig.rest, "GET", "/api/v1/alerts?limit=3").await;
    let after = page["infos"][0].as_str().unwrap().split_once("after=").unwrap().1.to_owned();
    let rest = data(&rig, &format!("/api/v1/alerts?after={after}")).await;
    assert_eq!(rest["alerts"].as_array().unwrap().len(), 1);
    let (status, answer) = ask(&rig, "POST", "/api/v1/alerts/check", json!({})).await;
    assert_eq!((status, answer["data"]["alerts"].as_array().unwrap().len()), (200, 4));
}

#[tokio::test]
async fn lists_all_active_alerts_by_default() {
    let rig = rig().await;
    let describe = |n: usize| {
        let labels = LabelSet::new([("alertname", "Flood".to_owned()), ("n", n.to_string())]);
        (AlertContent { labels, annotations: Vec::new(), severity: Severity::Warning, value: 1.0 }, 600_000)
    };
    rig.rest
        .board
        .alerts
        .post((0..1_500).map(describe).map(|(alert, ms)| (alert, ms, None)).collect())
        .await
        .unwrap();
    let list = data(&rig, "/prometheus/api/v1/alerts").await;
    assert_eq!(list["alerts"].as_array().unwrap().len(), 1_500);
    let (_, _, page) = call(&rig.rest, "GET", "/api/v1/alerts?status=firing").await;
    assert_eq!(page["data"]["alerts"].as_array().unwrap().len(), 1_000);
}

#[tokio::test]
async fn lists_rules_in_prometheus_format() {
    let rig = gone().await;
    let rules = data(&rig, "/api/v1/rules?type=alert").await;
    let group = &rules["groups"][0];
    assert_eq!(
        (&group["name"], &group["file"], &group["interval"]),
        (&json!("own"), &json!("/etc/own.toml"), &json!(15.0))
    );
    let rule = &group["rules"][0];
    let words = ["type", "name", "state", "health", "query"].map(|key| rule[key].as_str().unwrap());
    assert_eq!(words, ["alerting", "Gone", "firing", "ok", "quorate_node_up == 0"]);
    assert_eq!((&rule["labels"], &rule["duration"]), (&json!({"severity": "error"}), &json!(0.0)));
    assert_eq!(rule["alerts"][0]["labels"]["node"], "b");
    let rule = &data(&rig, "/api/v1/rules?exclude_alerts=true").await["groups"][0]["rules"][0];
    assert_eq!(rule.get("alerts"), None);
    for (query, count) in [
        ("type=record", 0),
        ("rule_name[]=Gone&rule_name[]=Odd", 1),
        ("rule_name[]=Odd", 0),
        ("rule_name[]=&type=Alert&exclude_alerts=True", 1),
        ("match[]=%7Bseverity=%22info%22%7D", 0),
        ("match[]=%7Bseverity=%22info%22%7D&match[]=%7Bseverity=~%22err.*%22%7D", 1),
        ("rule_group[]=own&file[]=/etc/own.toml", 1),
        ("file[]=/etc/odd.toml", 0),
    ] {
        let groups = data(&rig, &format!("/prometheus/api/v1/rules?{query}")).await;
        assert_eq!(groups["groups"].as_array().unwrap().len(), count, "{query}");
    }
}

#[tokio::test]
async fn creates_updates_and_deletes_rules() {
    let rig = rig().await;
    let condition = json!({"metric_type": "cpu_usage_percent", "operator": ">", "threshold": 85.0, "time_window_minutes": 5});
    let body = json!({
        "name": "High CPU Usage",
        "rule_type": "system_metric",
        "condition": condition,
        "severity": "high",
        "cooldown_minutes": 15,
    });
    let (status, made) = ask(&rig, "POST", "/api/v1/alert-rules", body.clone()).await;
    assert_eq!(status, 200, "{made}");
    for (key, value) in body.as_object().unwrap().iter().filter(|(key, _)| *key != "cooldown_minutes") {
        assert_eq!(made["data"][key], *value, "{key}");
    }
    assert_eq!((&made["data"]["cooldown_minutes"], &made["data"]["origin"]), (&json!(15.0), &json!("call")));
    let by_id = format!("/api/v1/alert-rules/{}", made["data"]["id"].as_str().unwrap().replace(' ', "%20"));
    let (status, changed) = ask(&rig, "PATCH", &by_id, json!({"severity": "critical"})).await;
    assert_eq!((status, &changed["data"]["severity"]), (200, &json!("critical")), "{changed}");
    assert_eq!(data(&rig, "/api/v1/alert-rules/High%20CPU%20Usage").await, changed["data"]);
    assert_eq!(data(&rig, "/api/v1/alert-rules").await.as_array().unwrap().len(), 2);
    let (status, _) = ask(&rig, "DELETE", &by_id, json!(null)).await;
    assert_eq!(status, 200);
    assert_eq!(ask(&rig, "DELETE", &by_id, json!(null)).await.0, 404);
}

#[tokio::test]
async fn rejects_invalid_requests() {
    let rig = rig().await;
    let check = async |method: &str, path: &str, body: Value, expect: (u16, &str)| {
        let (status, answer) = ask(&rig, method, path, body).await;
        let text = answer["error"].as_str().unwrap_or_default();
        assert!(status == expect.0 && text.contains(expect.1), "{method} {path}: {status} {answer}");
    };
    let none = || json!(null);
    check("GET", "/api/v1/alerts/00ff", none(), (404, "alert `00ff` not found")).await;
    let advice = "alert `NodeDown` not found: give an ID that `quorate alerts` lists";
    check("GET", "/api/v1/alerts/NodeDown", none(), (404, advice)).await;
    check("GET", "/api/v1/alerts?status=burning", none(), (400, "parameter status")).await;
    check("GET", "/api/v1/alerts?from=x", none(), (400, "from")).await;
    check("GET", "/api/v1/alerts?after=x", none(), (400, "parameter after")).await;
    check("GET", "/api/v1/rules?type=x", none(), (400, "invalid parameter \"type\"")).await;
    check("POST", "/api/v1/alerts", json!({"name": "A"}), (400, "severity")).await;
    check("POST", "/api/v1/alerts", json!({"name": "A", "severity": "odd"}), (400, "severity is `odd`"))
        .await;
    check("PATCH", "/api/v1/alerts/00ff", json!({"status": "firing"}), (400, "field status")).await;
    let lasts = json!({"status": "acknowledged", "lasts": "2"});
    check("PATCH", "/api/v1/alerts/00ff", lasts, (400, "field lasts")).await;
    let of_file = "rule `Gone` is defined in `/etc/own.toml`: change it there";
    check("PATCH", "/api/v1/alert-rules/Gone", json!({"severity": "info"}), (409, of_file)).await;
    check("DELETE", "/api/v1/alert-rules/Gone", none(), (409, of_file)).await;
    check("POST", "/api/v1/alert-rules", json!({"name": "Gone", "expr": "up"}), (409, of_file)).await;
    check(
        "POST",
        "/api/v1/alert-rules",
        json!({"name": "Odd", "expr": "up >"}),
        (400, "`expr` of rule `Odd`"),
    )
    .await;
    check("POST", "/api/v1/alert-rules", json!([]), (400, "body")).await;
}
