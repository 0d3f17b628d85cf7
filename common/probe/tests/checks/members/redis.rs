//! Redis and Valkey, under Sentinel and in a cluster.

use super::{assess, is_available_with_note, view, why_unreadable};
use crate::serve;
use crate::tls::{acceptor_for, ca};
use quorate_common::net::Stream;
use quorate_probe::adapter::View;
use rcgen::CertificateParams;
use std::net::SocketAddr;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio_rustls::TlsAcceptor;

/// Later lines replace these.
const INFO: &str = "redis_version:7.0.15\nrole:master\nmaster_repl_offset:0\nmaxmemory:0\nused_memory:1\n\
    mem_not_counted_for_evict:0\nconnected_clients:1\nserver_time_usec:0\nsentinel_tilt:0\n";
/// The members `c` and `d` share a host but not a name, and `e` and `f` a name but not a host.
const CLUSTER_NODES: &str = "a 10.0.0.1:6379@16379,localhost myself,master - 0 0 1 connected 0-16383\n\
    b 10.0.0.1:6380@16380,localhost,shard-id=1 slave a 0 0 1 connected\n\
    c 10.0.0.2:6379@16379,c.example slave a 0 0 1 connected\n\
    d 10.0.0.2:6380@16380,d.example slave a 0 0 1 connected\n\
    e 10.0.0.3:6379@16379,proxy.example slave a 0 0 1 connected\n\
    f 10.0.0.4:6379@16379,proxy.example slave a 0 0 1 connected\n\
    g 10.0.0.5:6379@16379 slave a 0 0 1 connected\n";

/// The start of a command, and its reply.
type Replies = Vec<(&'static str, String)>;

fn text(text: &str) -> String {
    format!("${}\r\n{text}\r\n", text.len())
}

fn words(words: &str) -> String {
    let items: Vec<String> = words.split(' ').map(text).collect();
    format!("*{}\r\n{}", items.len(), items.concat())
}

/// Denies the commands that have no reply.
async fn server(info: &str, mut replies: Replies, tls: Option<TlsAcceptor>) -> SocketAddr {
    replies.push(("INFO", text(&format!("{INFO}{info}"))));
    replies.push(("PING", "+PONG\r\n".into()));
    serve(move |stream| {
        let replies = replies.clone();
        let tls = tls.clone();
        async move {
            match tls {
                Some(tls) => talk(Box::new(tls.accept(stream).await?), &replies).await,
                None => talk(Box::new(stream), &replies).await,
            }
        }
    })
    .await
}

async fn talk(stream: Box<dyn Stream>, replies: &Replies) -> std::io::Result<()> {
    let mut lines = BufReader::new(stream).lines();
    while let Some(count) = lines.next_line().await? {
        let mut command = Vec::new();
        for _ in 0..count[1..].parse::<u32>().unwrap() {
            lines.next_line().await?;
            command.extend(lines.next_line().await?);
        }

        let command = command.join(" ");
        let found = replies.iter().find(|(start, _)| command.starts_with(start));
        let reply = found.map_or("-NOPERM denied\r\n", |(_, reply)| reply);
        lines.get_mut().write_all(reply.as_bytes()).await?;
        lines.get_mut().flush().await?;
    }
    Ok(())
}

async fn cluster_member(info: &str, state: &str, tls: Option<TlsAcceptor>) -> SocketAddr {
    let replies = vec![
        ("CLUSTER INFO", text(&format!("{state}\ncluster_slots_assigned:16384"))),
        ("CLUSTER NODES", text(CLUSTER_NODES)),
    ];
    server(&format!("redis_mode:cluster\n{info}"), replies, tls).await
}

#[tokio::test]
async fn a_newer_version_is_read_with_a_note() {
    for (info, has_note) in
        [("redis_version:9.0.0", true), ("valkey_version:9.0.0", false), ("valkey_version:10.0.0", true)]
    {
        let address = cluster_member(info, "cluster_state:ok", None).await;
        assert_eq!(is_available_with_note(&format!("redis-cluster://{address}")).await, has_note, "{info}");
    }
}

#[tokio::test]
async fn an_answer_of_another_form_is_unreadable() {
    for (kind, address, field) in [
        ("redis-cluster", cluster_member("role:primary", "cluster_state:ok", None).await, "`role`"),
        ("redis-cluster", cluster_member("", "state:ok", None).await, "`cluster_state`"),
        ("sentinel", server("role:slave\nreplica_priority:0", Vec::new(), None).await, "`slave_priority`"),
    ] {
        let message = why_unreadable(&format!("{kind}://{address}")).await;
        assert!(message.contains(field), "{message}");
    }
}

#[tokio::test]
async fn members_are_read_at_their_host_names_if_certificates_need_that() {
    let ca = ca();
    let names = CertificateParams::new(["localhost".to_owned(), "127.0.0.1".to_owned()]).unwrap();
    let secured = cluster_member("", "cluster_state:ok", Some(acceptor_for(&names, &ca, &[]))).await.port();
    let plain = cluster_member("", "cluster_state:ok", None).await.port();
    let trust = format!("tls.ca = '''{}'''", ca.pem());

    let by_name = "localhost localhost 10.0.0.2 10.0.0.2 10.0.0.3 10.0.0.4 10.0.0.5";
    let by_address = "10.0.0.1 10.0.0.1 10.0.0.2 10.0.0.2 10.0.0.3 10.0.0.4 10.0.0.5";
    for (url, options, expect) in [
        (format!("+tls://localhost:{secured}"), trust.clone(), by_name),
        (
            format!("+tls://localhost:{secured}"),
            format!("{trust}\ntls.server_name = 'localhost'"),
            by_address,
        ),
        (format!("+tls://127.0.0.1:{secured}"), trust, by_address),
        (format!("://localhost:{plain}"), String::new(), by_address),
    ] {
        let members = view(&format!("redis-cluster{url}"), &options).await.members;
        let hosts: Vec<&str> = members.iter().map(|peer| peer.host.as_str()).collect();
        assert_eq!(hosts.join(" "), expect, "{url}");
        // A master lists its replicas under this name.
        assert_eq!(members[1].name, "10.0.0.1:6380");
    }
}

#[tokio::test]
async fn only_a_blocked_write_shows_a_pause() {
    for (command, description, is_paused) in [
        ("set", Some("set write denyoom"), true),
        ("set", None, true),
        ("evalsha", Some("evalsha noscript"), true),
        ("VSIM", None, false),
        ("VADD", None, false),
        ("search", Some("search readonly"), false),
        ("train", Some("train write module"), false),
    ] {
        let mut replies = vec![("CLIENT LIST", text(&format!("id=1 flags=b cmd={command}\n")))];
        replies.extend(description.map(|description| ("COMMAND INFO", words(description))));
        let address = server("blocked_clients:1\nclients_in_timeout_table:0", replies, None).await;

        let problem = view(&format!("sentinel://{address}"), "").await.problem;
        assert_eq!(problem.as_deref(), is_paused.then_some("its writes are paused"), "{command}");
    }
}

/// The views of a Sentinel, its master, and a replica whose ACL denies `FAILOVER`.
async fn views_without_failover_permission(sentinel_version: &str) -> [View; 3] {
    let master = "name m ip a port 1 runid a flags master last-ok-ping-reply 0 config-epoch 1 quorum 1 \
        failover-timeout 1000 down-after-milliseconds 1000";
    let replica =
        "ip b port 1 runid b flags slave last-ok-ping-reply 0 role-reported slave slave-priority 100";
    let sentinel_replies = vec![
        ("SENTINEL MASTERS", words(master)),
        ("SENTINEL REPLICAS", words(replica)),
        ("SENTINEL SENTINELS", "*0\r\n".into()),
        ("SENTINEL MYID", text("s")),
    ];
    let replica_replies = vec![
        ("ACL USERS", words("default")),
        ("COMMAND INFO", words("multi slaveof config client exec failover")),
        (
            "ACL DRYRUN default FAILOVER",
            text("User default has no permissions to run the 'failover' command"),
        ),
        ("ACL DRYRUN", "+OK\r\n".into()),
    ];

    let read = async |info: &str, replies| {
        view(&format!("sentinel://{}", server(info, replies, None).await), "").await
    };
    let sentinel = read(&format!("server_mode:sentinel\n{sentinel_version}"), sentinel_replies).await;
    let mut master = read("", Vec::new()).await;
    let mut replica = read("role:slave\nslave_priority:100\nmaster_link_status:up", replica_replies).await;
    master.id = "redis-a:1".into();
    replica.id = "redis-b:1".into();
    [sentinel, master, replica]
}

#[tokio::test]
async fn only_the_sentinel_of_valkey_9_0_0_needs_the_permission_to_abort() {
    for (version, may_stop) in
        [("valkey_version:9.0.1", true), ("valkey_version:9.0.0", false), ("redis_version:9.0.0", true)]
    {
        let requirements = assess("sentinel", &views_without_failover_permission(version).await).requirements;
        let remains = |id: &str| id != "redis-a:1";
        let unmet = requirements.iter().find(|requirement| !requirement.is_met(&remains, &[].into()));
        assert_eq!(unmet.is_none(), may_stop, "{version}: {unmet:?}");
        assert!(unmet.is_none_or(|requirement| requirement.what.contains("FAILOVER ABORT")), "{unmet:?}");
    }
}
