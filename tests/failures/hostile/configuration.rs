//! Invalid configuration, keys and certificates, and badly timed signals.

use crate::hostile::forge::{Leaf, Stolen};
use crate::hostile::raw::{Raw, from};
use crate::hostile::siege::Siege;
use crate::hostile::wire::head;
use quorate_proto::v1;
use quorate_proto::v1::create_token_request::Subject;
use quorate_tests::cluster::Cluster;
use quorate_tests::process::Process;
use quorate_tests::programs;
use quorate_tests::wait::until_some;
use rcgen::ExtendedKeyUsagePurpose;
use rustix::process::Signal;
use std::ffi::OsStr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// The exit code and output of `check-config` for a file.
async fn check_config(dir: &Path, config: &Path) -> (Option<i32>, String) {
    let args = [OsStr::new("check-config"), "--config".as_ref(), config.as_ref()];
    let ended = Process::run(dir, "check", &programs!().aggregator, &args).await;
    (ended.code, ended.stderr.replace(&format!("{}/", dir.display()), ""))
}

/// An empty file is valid and changes nothing. TOML has no anchors, so there are no expansion bombs.
#[tokio::test]
async fn rejects_invalid_config_files() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("a.toml");
    let cases: [(&[u8], &str); 9] = [
        (
            b"[limits.door]\nconnections = 5",
            "a.toml:2:1: unknown key `connections` in [limits.door], did you mean `connections_max`?",
        ),
        (
            b"[limits.door]\nconnections_max = \"many\"",
            "a.toml:2:19: `limits.door.connections_max`: invalid type: string \"many\", expected a whole number from 0 to 4294967295",
        ),
        (
            b"[limits.door]\nconnections_max = -1",
            "a.toml:2:19: `limits.door.connections_max`: invalid value: integer `-1`, expected a whole number from 0 to 4294967295",
        ),
        (
            b"\n[limits]\ndoor = { connections_max = 0 }",
            "a.toml:3:28: `limits.door.connections_max` is 0, expected 1 to 10000000",
        ),
        (
            b"[limits.agent]\nmessage_bytes_max = 1",
            "a.toml:2:21: `limits.agent.message_bytes_max` is 1, expected 1024 to 67108864",
        ),
        (b"[log]\nlevel = \"info\"\nlevel = \"warn\"", "a.toml:3:1: duplicate key"),
        (b"[[[", "a.toml:1:"),
        (b"\x7fELF\x02\x01\xff\xfe", "a.toml: failed to read: stream did not contain valid UTF-8"),
        (&[b'#'; 10 << 20], "a.toml: larger than 1048576 bytes"),
    ];
    for (text, expect) in cases {
        std::fs::write(&file, text).unwrap();
        let (code, text) = check_config(dir.path(), &file).await;
        assert_eq!(code, Some(78), "{text}");
        assert!(text.starts_with(&format!("quorate-aggregator: {expect}")), "{text}\nexpected {expect}");
    }
    let (code, text) = check_config(dir.path(), &dir.path().join("absent.toml")).await;
    assert_eq!(
        (code, text.contains("absent.toml: failed to read: No such file")),
        (Some(78), true),
        "{text}"
    );
    std::fs::write(&file, b"").unwrap();
    assert_eq!(check_config(dir.path(), &file).await, (Some(0), String::new()));
}

/// A config file has no secrets and may be world-readable, but write access controls the program.
#[tokio::test]
async fn checks_file_permissions() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("a.toml");
    std::fs::write(&file, b"").unwrap();
    std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o664)).unwrap();
    let expect =
        "quorate-aggregator: a.toml: has mode 0664, expected 0644 or less: other users can write to it\n";
    assert_eq!(check_config(dir.path(), &file).await, (Some(78), expect.to_owned()));

    let cluster = Cluster::start(programs!()).await;
    let state = cluster.dir().join("aggregator");
    let key = state.join("server.key");
    std::fs::set_permissions(&key, std::fs::Permissions::from_mode(0o640)).unwrap();
    let last = reloaded(&cluster, 0).await;
    assert!(!last.ok && last.text.contains("server.key` has mode 0640, expected 0600"), "{last:?}");
    // And it does not start with it.
    cluster.aggregator.signal(Signal::TERM);
    let (mut aggregator, dir) = cluster.into_parts();
    aggregator.ended().await;
    let args = [OsStr::new("run"), "--dir".as_ref(), state.as_ref()];
    let ended = Process::run(dir.path(), "second", &programs!().aggregator, &args).await;
    assert_eq!(ended.code, Some(1), "{}", ended.stderr);
    assert!(ended.stderr.contains("server.key` has mode 0640, expected 0600"), "{}", ended.stderr);
}

/// A mismatched key is covered in `tests/features/reload`, and an expired CA in the unit tests of `app/listeners/certificate.rs`, which
/// control the clock.
#[tokio::test]
async fn warns_of_expiring_certificate() {
    let siege = Siege::begin(0, &[]).await;
    let stolen = Stolen::of(&siege);
    let cluster = &siege.cluster;
    let leaf = Leaf {
        not_after: 3 * 86_400,
        purpose: ExtendedKeyUsagePurpose::ServerAuth,
        ..Leaf::of("spiffe://quorate/aggregator/aggregator")
    };
    let (chain, key) = stolen.sign_pem(&leaf);
    std::fs::write(cluster.dir().join("aggregator/server.crt"), chain).unwrap();
    std::fs::write(cluster.dir().join("aggregator/server.key"), key).unwrap();
    let last = reloaded(cluster, 0).await;
    assert!(last.ok, "{last:?}");
    siege.until_logged("certificate expires in less than 7 days").await;
    let shown = cluster.status().await.certificates;
    assert_eq!(shown[0].subject, "spiffe://quorate/aggregator/aggregator");
}

/// Sends SIGHUP and waits for another outcome than the one at `before` (seconds).
async fn reloaded(cluster: &Cluster, before: i64) -> v1::Reload {
    cluster.aggregator.signal(Signal::HUP);
    until_some("a reload", async || {
        cluster.status().await.configuration.unwrap().last_reload.filter(|last| stamp(last) > before)
    })
    .await
}

fn stamp(reload: &v1::Reload) -> i64 {
    let at = reload.at.unwrap();
    at.seconds * 1_000_000 + i64::from(at.nanos) / 1000
}

async fn limit(cluster: &Cluster, key: &str) -> u64 {
    let limits = cluster.status().await.limits;
    limits.into_iter().find(|limit| limit.key == key).unwrap().value
}

#[tokio::test]
async fn reload_is_atomic() {
    let config = "[limits.door]\nconnections_max = 100\n";
    let cluster = Cluster::configured(programs!(), &[], Some(config)).await;
    let status = cluster.status().await.configuration.unwrap();
    assert_eq!((status.revision, status.last_reload, status.files.len()), (1, None, 1));

    // One key is valid and one is not, so neither is applied.
    cluster.configure("[limits.door]\nconnections_max = 200\n[limits.agent]\nframe_bytes_max = 1\n");
    let last = reloaded(&cluster, 0).await;
    let expect = "aggregator.toml:4:19: `limits.agent.frame_bytes_max` is 1, expected 1024 to 67108864";
    assert!(!last.ok && last.text.contains(expect), "{last:?}");
    assert!(cluster.aggregator.log().contains("reload failed, keeping previous config"));
    assert_eq!(limit(&cluster, "limits.door.connections_max").await, 100);
    assert_eq!(cluster.status().await.configuration.unwrap().revision, 1);

    cluster.configure(
        "[limits.door]\nconnections_max = 200\n[limits.call]\nrequest_bytes_max = 1024\n\
         [advertise]\nenrol = [\"elsewhere.example:7\"]\n[evaluate]\nquorum_need = { default = 5 }\n\
         [log]\nlevel = \"debug\"\nformat = \"text\"\n",
    );
    let last = reloaded(&cluster, stamp(&last)).await;
    assert!(last.ok, "{last:?}");
    let status = cluster.status().await.configuration.unwrap();
    assert_eq!((status.revision, &status.needs_restart[..]), (2, &["log.format, log.colour".to_owned()][..]));
    assert_eq!(limit(&cluster, "limits.door.connections_max").await, 200);
    // The new config applies to tokens, health evaluation and calls on new connections.
    let node = v1::NodeDeclaration { name: "n1".into(), ..v1::NodeDeclaration::default() };
    let token = quorate_common::token::Token::parse(&cluster.token(Subject::Node(node)).await.token).unwrap();
    assert_eq!(token.addresses, ["elsewhere.example:7"]);
    let config = crate::hostile::forge::client(&cluster.admin());
    let mut raw = Raw::open(from(62), &cluster.ports.grpc, &config).await.unwrap();
    let path = "/quorate.v1.ClusterService/GetHealth";
    raw.send(
        &[crate::hostile::wire::call(1, path, &[]), crate::hostile::wire::last(1, &head(0, 1025))].concat(),
    )
    .await
    .unwrap();
    let (code, text) = raw.answer(1).await.status();
    assert!(code == 11 && text.ends_with("the limit is: 1024 bytes"), "{code} {text}");
    let doubt = "cluster `default` has 0 votes, but quorum_need is 5";
    assert!(cluster.aggregator.log().contains(doubt));
    assert!(cluster.aggregator.log().contains("needs a restart"));
}

#[tokio::test]
async fn handles_signals_during_reload() {
    let pair = |value: u32| {
        format!("[limits.door]\nconnections_max = {value}\n[limits.enrol]\naddresses_max = {value}\n")
    };
    let cluster = Cluster::configured(programs!(), &[], Some(&pair(1000))).await;
    for round in 0..100_u32 {
        match round % 3 {
            0 => cluster.configure(&pair(1000 + round)),
            1 => cluster.configure("[limits.door]\nconnections_max = 7\nnonsense = 1\n"),
            _ => cluster.configure("connections_max = \"\u{0}"),
        }
        cluster.aggregator.signal(Signal::HUP);
        cluster.aggregator.signal(Signal::PIPE);
        if round % 10 == 0 {
            let (listener, enrol) = pair_in_force(&cluster).await;
            assert!(listener == enrol && (1000..1100).contains(&listener), "{listener} {enrol}");
        }
    }
    cluster.configure(&pair(4242));
    let mut before = 0;
    // Signals during a reload are merged; the last configuration is applied eventually.
    let went_well =
        async || cluster.status().await.configuration.unwrap().last_reload.is_some_and(|last| last.ok);
    while pair_in_force(&cluster).await != (4242, 4242) || !went_well().await {
        before = stamp(&reloaded(&cluster, before).await);
    }
    let status = cluster.status().await.configuration.unwrap();
    assert!(status.revision <= 36, "{}", status.revision);
    cluster.aggregator.stop().await;
}

async fn pair_in_force(cluster: &Cluster) -> (u64, u64) {
    let limits = cluster.status().await.limits;
    let of = |key: &str| limits.iter().find(|limit| limit.key == key).unwrap().value;
    (of("limits.door.connections_max"), of("limits.enrol.addresses_max"))
}

#[tokio::test]
async fn shows_next_five_maintenance_windows() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("a.toml");
    let window = "name = 'backup'\nmatch = ['node=\"a\"']\ndays = ['sat']\nfrom = '22:00'\nto = '01:00'\nzone = 'Asia/Tokyo'";
    std::fs::write(&file, format!("[[notify.window]]\n{window}\n")).unwrap();
    let args = [OsStr::new("check-config"), "--config".as_ref(), file.as_ref()];
    let ended = Process::run(dir.path(), "check", &programs!().aggregator, &args).await;
    let opening = regex::Regex::new(r"Sat \S+ 22:00 to Sun \S+ 01:00 \(\S+T13:00Z to \S+T16:00Z\)").unwrap();
    assert_eq!(opening.find_iter(&ended.stdout).count(), 5, "{ended:?}");
}
