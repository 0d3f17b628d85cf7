//! Web sessions across a crash, a revocation and a restore.

use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use quorate_tests::wait::until;
use quorate_tests::web_session::WebSession;

#[tokio::test]
async fn session_survives_a_crash_and_an_ended_one_never_returns() {
    let cluster = Cluster::configured(programs!(), &[], Some("[http]\nsession_lifetime = \"30d\"")).await;
    let ann = WebSession::log_in(&cluster, "ann").await;
    let bob = WebSession::log_in(&cluster, "bob").await;
    let eve = WebSession::log_in(&cluster, "eve").await;
    assert_eq!(ann.expires_in_s, 30 * 86_400);
    let (directory, backup) = (cluster.dir().join("aggregator/sessions"), cluster.dir().join("backup.tar"));
    let files = || std::fs::read_dir(&directory).unwrap().map(|entry| entry.unwrap().path());
    assert!(files().all(|path| !std::fs::read_to_string(path).unwrap().contains("qrs_")));
    let ended = cluster.run_client(&["backup", backup.to_str().unwrap()]).await;
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);

    assert_eq!(cluster.run_client(&["users", "revoke", "eve", "--yes"]).await.code, Some(0));
    until("the revoked session is removed", async || files().count() == 2).await;
    bob.log_out(&cluster).await;
    cluster.aggregator.kill();
    let mut cluster = cluster.revive_aggregator().await;
    for (session, expect) in [(&ann, 200), (&bob, 401), (&eve, 401)] {
        assert_eq!(session.status(&cluster).await, expect);
    }

    // The backup undoes the revocation, but has no sessions.
    cluster.aggregator.kill();
    cluster.aggregator.ended().await;
    let ended = cluster.run_aggregator(&["restore", "--force", backup.to_str().unwrap()]).await;
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    let cluster = cluster.revive_aggregator().await;
    for session in [&ann, &bob, &eve] {
        assert_eq!(session.status(&cluster).await, 401);
    }
}
