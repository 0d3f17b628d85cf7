//! Users, maintenance, rules, alerts and events through their typed gRPC methods.

use quorate_common::clock::{Clock, SystemClock};
use quorate_proto::convert::{json, timestamp};
use quorate_proto::current::alert_service_client::AlertServiceClient;
use quorate_proto::current::event_service_client::EventServiceClient;
use quorate_proto::current::maintenance_service_client::MaintenanceServiceClient;
use quorate_proto::current::rule_service_client::RuleServiceClient;
use quorate_proto::current::user_service_client::UserServiceClient;
use quorate_proto::identity::IdentityPaths;
use quorate_proto::renew::{RenewError, rejoin};
use quorate_proto::{current, status, v1};
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use quorate_tests::wait::{eventually, require};
use tonic::Code;

const RULE: &str = "DiskUsageHigh";

async fn until_audited(cluster: &Cluster, is_wanted: impl Fn(&v1::AuditLine) -> bool) {
    eventually("the audit entry", async || {
        let page = cluster.admin_service().list_audit(v1::ListAuditRequest::default()).await.unwrap();
        require(page.into_inner().lines, |lines| lines.iter().any(&is_wanted))
    })
    .await;
}

#[tokio::test]
async fn moved_methods_and_their_aliases_share_their_state() {
    let cluster = Cluster::start(programs!()).await;
    cluster.person("vera", v1::Role::Viewer).await;
    let mut users = UserServiceClient::new(cluster.channel.clone());
    let revoke = v1::RevokeUserRequest { name: "vera".into(), ..Default::default() };
    assert!(!users.revoke_user(revoke.clone()).await.unwrap().into_inner().already_revoked);
    assert!(cluster.admin_service().revoke_user(revoke).await.unwrap().into_inner().already_revoked);
    let listed = users.list_users(v1::ListUsersRequest {}).await.unwrap().into_inner();
    assert!(listed.users.iter().any(|user| user.name == "vera" && user.state == "revoked"), "{listed:?}");
    assert_eq!(
        cluster.admin_service().list_users(v1::ListUsersRequest {}).await.unwrap().into_inner(),
        listed
    );

    cluster.enrol("n1", v1::MemberRole::Voter, "").await;
    let start = v1::SetMaintenanceRequest { name: "n1".into(), maintenance: true, ..Default::default() };
    MaintenanceServiceClient::new(cluster.channel.clone()).set_maintenance(start).await.unwrap();
    eventually("maintenance", async || {
        require(cluster.list().await, |nodes| nodes.iter().any(|node| node.maintenance))
    })
    .await;
    until_audited(&cluster, |line| line.action == "set_maintenance" && line.subject == "n1").await;
}

#[tokio::test]
async fn a_pause_is_audited_and_lasts_until_the_rule_is_resumed() {
    let cluster = Cluster::start(programs!()).await;
    let mut pause = current::PauseRuleRequest::default();
    pause.rule_id = RULE.into();
    let paused = RuleServiceClient::new(cluster.channel.clone()).pause_rule(pause).await.unwrap();
    assert!(paused.into_inner().rule.unwrap().disabled);
    until_audited(&cluster, |line| line.subject.contains(RULE)).await;

    let cluster = cluster.restart_aggregator().await;
    let mut rules = RuleServiceClient::new(cluster.channel.clone());
    let active = rules.list_rules(v1::ListRulesRequest::default()).await.unwrap().into_inner().rules;
    assert!(active.iter().all(|rule| rule.name != RULE));
    let mut resume = current::ResumeRuleRequest::default();
    resume.rule_id = RULE.into();
    assert!(!rules.resume_rule(resume).await.unwrap().into_inner().rule.unwrap().disabled);
}

#[tokio::test]
async fn only_delete_threshold_removes_a_threshold() {
    let cluster = Cluster::start(programs!()).await;
    let mut rules = RuleServiceClient::new(cluster.channel.clone());
    let mut put = current::PutThresholdRequest::default();
    put.rule_id = RULE.into();
    put.r#match.insert("node".into(), "db-2".into());
    put.value = Some(97.0);
    let stored = rules.put_threshold(put.clone()).await.unwrap().into_inner().thresholds;
    assert_eq!((stored.len(), stored[0].value, &stored[0].r#match), (1, 97.0, &put.r#match));
    for value in [None, Some(f64::NAN), Some(f64::INFINITY)] {
        put.value = value;
        assert_eq!(status::fields(&rules.put_threshold(put.clone()).await.unwrap_err())[0].0, "value");
    }
    assert!(cluster.cli("rules thresholds").await.contains("node=db-2"));

    let mut delete = current::DeleteThresholdRequest::default();
    delete.rule_id = put.rule_id;
    delete.r#match = put.r#match;
    rules.delete_threshold(delete.clone()).await.unwrap();
    let listed = rules.list_thresholds(v1::ListThresholdsRequest::default()).await.unwrap();
    assert_eq!(listed.into_inner().thresholds, []);
    let missing = rules.delete_threshold(delete.clone()).await.unwrap_err();
    assert_eq!(missing.code(), Code::NotFound);
    assert!(missing.message().contains("=\""), "{missing:?}");
    assert!(missing.message().contains("`quorate rules thresholds`"), "{missing:?}");

    let keys =
        serde_json::json!({"name": "LoadHigh", "expr": "node_load1 > 8", "for": "5m", "severity": "warning"});
    rules
        .create_rule(v1::CreateRuleRequest { definition: keys.as_object().map(json::structure) })
        .await
        .unwrap();
    delete.rule_id = "LoadHigh".into();
    assert_eq!(rules.delete_threshold(delete).await.unwrap_err().code(), Code::InvalidArgument);
}

#[tokio::test]
async fn an_acknowledgement_names_the_caller_and_the_person() {
    let cluster = Cluster::start(programs!()).await;
    let bot = cluster.person("bot", v1::Role::Operator).await;
    let mut alerts = AlertServiceClient::new(bot.open(&cluster.ports.grpc).await.unwrap());
    let new = v1::CreateAlertRequest { name: "Smoke".into(), severity: "info".into(), ..Default::default() };
    let mut request = current::AcknowledgeAlertRequest::default();
    request.alert_id = alerts.create_alert(new).await.unwrap().into_inner().alert.unwrap().id;
    request.on_behalf_of = "ann\nlee".into();
    assert_eq!(
        status::fields(&alerts.acknowledge_alert(request.clone()).await.unwrap_err())[0].0,
        "on_behalf_of"
    );

    request.on_behalf_of = "ann".into();
    let alert = alerts.acknowledge_alert(request).await.unwrap().into_inner().alert.unwrap();
    let ack = alert.ack.unwrap();
    assert_eq!([ack.acknowledged_by, ack.on_behalf_of], ["bot", "ann"]);
    assert_eq!(alert.annotations["ack_on_behalf_of"], "ann");
    let shown = cluster.cli(&format!("alerts show {} -o json", alert.id)).await;
    assert_eq!(serde_json::from_str::<serde_json::Value>(&shown).unwrap()["ack"]["on_behalf_of"], "ann");
    until_audited(&cluster, |line| line.actor == "bot" && line.detail.contains("ann")).await;

    let mut request = current::ResolveAlertRequest::default();
    request.alert_id = alert.id;
    request.on_behalf_of = "cy".into();
    let alert = alerts.resolve_alert(request).await.unwrap().into_inner().alert.unwrap();
    assert_eq!(alert.ack.unwrap().on_behalf_of, "cy");
}

#[tokio::test]
async fn pages_list_simultaneous_events_once_and_each_is_found_by_id() {
    let cluster = Cluster::start(programs!()).await;
    let mut events = EventServiceClient::new(cluster.channel.clone());
    let mut new = v1::AddEventRequest::default();
    new.kind = "deploy".into();
    new.time = Some(timestamp(SystemClock.now().wall));
    for number in 0..5 {
        new.text = format!("v{number}");
        events.add_event(new.clone()).await.unwrap();
    }
    let mut request = current::ListEventsRequest::default();
    request.kind = new.kind;
    let all = events.list_events(request.clone()).await.unwrap().into_inner().events;
    assert_eq!(all.len(), 5);
    request.limit = 2;
    for expect in all.chunks(2) {
        let page = events.list_events(request.clone()).await.unwrap().into_inner();
        assert_eq!(page.events, expect);
        request.page_token = page.next_page_token;
    }
    assert_eq!(request.page_token, "");
    request.page_token = format!("1-{}", &all[0].id[2..]);
    assert_eq!(status::fields(&events.list_events(request).await.unwrap_err())[0].0, "page_token");

    let mut get = current::GetEventRequest::default();
    get.id.clone_from(&all[4].id);
    assert_eq!(events.get_event(get).await.unwrap().into_inner().event.as_ref(), all.last());
    assert!(cluster.cli(&format!("events show {}", all[4].id)).await.contains(&all[4].text));
    assert_eq!(cluster.cli("events --kind deploy -n 6000 -o csv").await.lines().count(), 6);
}

#[tokio::test]
async fn a_forgotten_node_is_refused_a_rejoin_with_a_reason_code() {
    let cluster = Cluster::start(programs!()).await;
    cluster.enrol("n1", v1::MemberRole::Observer, "").await;
    cluster.admin_service().forget_node(v1::ForgetNodeRequest { name: "n1".into() }).await.unwrap();
    let paths = IdentityPaths::below(&cluster.agent_dir("n1"), "agent", "aggregators");
    let error = rejoin(&cluster.ports.enrol, &paths, SystemClock.now().wall).await.err().unwrap();
    let RenewError::Status(refusal) = &error else { panic!("{error:?}") };
    assert_eq!(refusal.code(), Code::Unauthenticated);
    // `ErrorReason::matches` would accept the wording too.
    assert!(String::from_utf8_lossy(refusal.details()).contains("NOT_ENROLLED"), "{refusal:?}");
}

#[tokio::test]
async fn an_invitation_takes_both_spellings_of_a_role() {
    let cluster = Cluster::start(programs!()).await;
    let invite = async |name: &str, role: &str| {
        let mut request = v1::InviteUserRequest::default();
        (request.name, request.role) = (name.into(), role.into());
        UserServiceClient::new(cluster.channel.clone()).invite_user(request).await
    };
    for (name, role) in [("olga", "operator"), ("otto", "ROLE_OPERATOR")] {
        invite(name, role).await.unwrap();
        until_audited(&cluster, |line| {
            let text = format!("{} {}", line.subject, line.detail);
            text.contains(name) && text.contains("operator")
        })
        .await;
    }
    for role in ["ROLE_UNSPECIFIED", "ROLE_"] {
        assert_eq!(status::fields(&invite("eve", role).await.unwrap_err())[0].0, "role");
    }
}

#[tokio::test]
async fn a_reload_audits_the_old_and_the_new_threshold() {
    let config = |value: f64| format!("[[rules.threshold]]\nrule = '{RULE}'\nvalue = {value}\n");
    let cluster = Cluster::configured(programs!(), &[], Some(&config(91.5))).await;
    cluster.configure(&config(93.5));
    cluster.aggregator.signal(rustix::process::Signal::HUP);
    let parts = ["rules.threshold: ", RULE, "91.5", "93.5"];
    until_audited(&cluster, |line| {
        line.action == "reload" && parts.iter().all(|part| line.detail.contains(*part))
    })
    .await;
}

#[tokio::test]
async fn a_backup_restores_a_holder_a_threshold_and_a_pause() {
    let (mut cluster, _agents) = Cluster::with_voters(programs!(), &["n1", "n2", "n3"]).await;
    let backup = cluster.dir().join("backup.tar").display().to_string();
    cluster.cli("nodes maintenance n1 on --wait --holder job").await;
    cluster.cli(&format!("rules thresholds set {RULE} 97 node=n2")).await;
    cluster.cli(&format!("rules pause {RULE}")).await;
    cluster.cli(&format!("backup {backup}")).await;
    cluster.cli("nodes maintenance n1 off --holder job").await;
    cluster.cli(&format!("rules thresholds set {RULE} 98 node=n2")).await;
    cluster.cli(&format!("rules resume {RULE}")).await;
    cluster.aggregator.signal(rustix::process::Signal::TERM);
    cluster.aggregator.ended().await;
    let restored = cluster.run_aggregator(&["restore", "--force", &backup]).await;
    assert_eq!(restored.code, Some(0), "{}", restored.stderr);

    let cluster = cluster.revive_aggregator().await;
    let mut rules = RuleServiceClient::new(cluster.channel.clone());
    let listed = rules.list_thresholds(v1::ListThresholdsRequest::default()).await.unwrap().into_inner();
    assert_eq!((listed.thresholds[0].value, &*listed.thresholds[0].note), (97.0, "the rule is paused"));
    assert!(cluster.cli("nodes maintenance n1 off --holder job").await.starts_with("Released"));
}
