//! A bad rule affects no other rule, and `quorate rules` reports its error.

use quorate_proto::v1::{self};
use quorate_tests::cluster::Cluster;
use quorate_tests::http::{get, post};
use quorate_tests::programs;
use quorate_tests::wait::until_some;
use serde_json::{Value, json};

async fn client(cluster: &Cluster, args: &[&str]) -> Value {
    let ended = cluster.run_client(&[args, &["-o", "json"]].concat()).await;
    assert_eq!(ended.code, Some(0), "{args:?}: {}", ended.stderr);
    serde_json::from_str(&ended.stdout).unwrap()
}

#[tokio::test]
async fn bad_rules_are_contained_and_reported() {
    let (cluster, _agents) = Cluster::with_voters(programs!(), &["n1"]).await;
    let (address, token) = (&cluster.ports.http, cluster.http_token("tool", v1::Role::Operator).await.token);
    let grows = r#"{{$a := "xxxxxxxx"}}"#.to_owned() + &"{{$a := print $a $a}}".repeat(24) + "{{len $a}}";
    for rule in [
        json!({"name": "Grows", "expr": "vector(1)", "interval": "1s", "annotations": {"summary": grows}}),
        json!({"name": "RedisDown", "expr": "node_load1 / node_laod5 > 9"}),
        json!({"name": "Stuck", "expr": "node_load1 > 9999", "recover": "node_load1 > 99999"}),
    ] {
        let answer =
            post(address, "/api/v1/alert-rules", &token, ("application/json", &rule.to_string())).await;
        assert_eq!(answer.status, 200, "{answer:?}");
    }

    let fires = async || {
        client(&cluster, &["alerts", "--name", "Grows", "--state", "firing"]).await["alerts"].get(0).cloned()
    };
    let alert = until_some("the alert fires", fires).await;
    assert_eq!(alert["annotations"]["summary"], "<error expanding template: print: longer than 65536 bytes>");

    let has_samples = async || {
        let rule = client(&cluster, &["rules", "show", "RedisDown"]).await["rule"].take();
        (rule["unmatched_selectors"] == json!(["node_laod5"])).then_some(rule)
    };
    assert_eq!(
        until_some("only the misspelt selector is marked", has_samples).await["replaces_shipped"],
        true
    );
    let table = cluster.run_client(&["rules"]).await.stdout;
    assert!(table.contains("no series match node_laod5; replaces the built-in rule"), "{table}");
    let listed = get(address, "/api/v1/rules?rule_name[]=RedisDown", &token).await.json();
    assert_eq!(
        listed["data"]["groups"][0]["rules"][0]["unmatchedSelectors"],
        json!(["node_laod5"]),
        "{listed}"
    );
    let stuck = get(address, "/api/v1/alert-rules/Stuck", &token).await.json();
    assert!(stuck["data"]["warnings"][0].as_str().unwrap().starts_with("cannot resolve"), "{stuck}");
}
