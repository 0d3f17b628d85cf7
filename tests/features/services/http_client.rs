//! Every user of the HTTP client takes the same options. Only the proxy knows the server's name, and the server
//! requires a client certificate.

use super::service_state::until_status;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::tls::provider;
use quorate_proto::v1::{self, MemberRole, ServiceStatus, create_token_request::Subject};
use quorate_tests::cluster::Cluster;
use quorate_tests::scraping::start_agent;
use quorate_tests::wait::eventually;
use quorate_tests::{http, programs};
use rcgen::{CertifiedKey, KeyPair};
use rustls::pki_types::PrivateKeyDer;
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use serde_json::json;
use std::collections::HashSet;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

/// The first segment of each user's path, and its section on the aggregator. `URL` stands for its URL.
const USERS: [(&str, &str); 6] = [
    ("check", "[[check]]\nname = 'own'\ninterval = '1s'\nurl = 'URL'"),
    (
        "scrape",
        "[[scrape.scrape_configs]]\njob_name = 'j'\nscrape_interval = '1s'\nscheme = 'https'\n\
                metrics_path = '/scrape'\nstatic_configs = [{ targets = ['server.test'] }]",
    ),
    ("samples", "[export.samples]\nurl = 'URL'\nbatch_send_deadline = '100ms'"),
    ("logs", "[export.logs]\nurl = 'URL'\nbatch_send_deadline = '100ms'"),
    ("read", "[remote_read]\nurl = 'URL'\nread_recent = true"),
    ("receiver", "[notify.receiver.hook.webhook]\nurl = 'URL'\n[notify.receiver.hook.http_config]"),
];

/// The first segment of a request's path, its `Authorization` header, and the client's certificate.
type Requests = Arc<Mutex<HashSet<(String, String, Vec<u8>)>>>;

fn basic(pair: &str) -> String {
    format!("Basic {}", STANDARD.encode(pair))
}

fn certificate(name: &str) -> CertifiedKey<KeyPair> {
    rcgen::generate_simple_self_signed([name.to_owned()]).unwrap()
}

async fn read_head(stream: &mut (impl AsyncBufRead + Unpin)) -> io::Result<String> {
    let mut head = String::new();
    while stream.read_line(&mut head).await? > 2 {}
    if head.is_empty() { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(head) }
}

fn header<'a>(head: &'a str, name: &str) -> &'a str {
    let mut headers = head.lines().filter_map(|line| line.split_once(": "));
    headers.find(|(found, _)| found.eq_ignore_ascii_case(name)).map_or("", |(_, value)| value)
}

/// Acts as the proxy, and then as the server behind it. The connection stays open, so the client must close it to
/// present a renewed certificate.
async fn serve(stream: TcpStream, acceptor: TlsAcceptor, requests: Requests) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    let head = read_head(&mut stream).await?;
    if !head.starts_with("CONNECT server.test:443 ")
        || header(&head, "proxy-authorization") != basic("pat:p@ss")
    {
        return stream.write_all(b"HTTP/1.1 407 No\r\n\r\n").await;
    }
    stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    let stream = acceptor.accept(stream).await?;
    let peer = stream.get_ref().1.peer_certificates().unwrap()[0].to_vec();
    let mut stream = BufReader::new(stream);
    loop {
        let head = read_head(&mut stream).await?;
        stream.read_exact(&mut vec![0; header(&head, "content-length").parse().unwrap_or(0)]).await?;
        let user = head.split(['/', ' ']).nth(2).unwrap().to_owned();
        requests.lock().unwrap().insert((user, header(&head, "authorization").to_owned(), peer.clone()));
        stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").await?;
        stream.flush().await?;
    }
}

async fn listen(server: &CertifiedKey<KeyPair>, clients: &[CertifiedKey<KeyPair>]) -> (SocketAddr, Requests) {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(clients.iter().map(|client| client.cert.der().clone()));
    let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider()).build().unwrap();
    let key = PrivateKeyDer::try_from(server.signing_key.serialize_der()).unwrap();
    let config =
        ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions().unwrap();
    let config =
        config.with_client_cert_verifier(verifier).with_single_cert(vec![server.cert.der().clone()], key);
    let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));
    let (listener, requests) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), Requests::default());
    let (address, recorded) = (listener.local_addr().unwrap(), requests.clone());
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, acceptor.clone(), recorded.clone()));
        }
    });
    (address, requests)
}

#[tokio::test]
async fn every_user_honours_a_proxy_a_client_certificate_basic_auth_and_renewed_files() {
    let (server, clients) = (certificate("server.test"), [certificate("first"), certificate("second")]);
    let ((proxy, requests), dir) = (listen(&server, &clients).await, tempfile::tempdir().unwrap());
    let write = |name: &str, text: String| {
        quorate_common::atomic_file::replace(&dir.path().join(name), text.as_bytes(), 0o600).unwrap();
    };
    let renew = |round: usize| {
        write("own.pem", clients[round].cert.pem() + &clients[round].signing_key.serialize_pem());
        write("password", format!("hunter{round}"));
    };
    write("ca.pem", server.cert.pem());
    renew(0);
    let (path, proxy_url) = (dir.path().display(), format!("http://pat:p%40ss@{proxy}"));
    let section = |user: &str, start: &str| {
        format!(
            "{}\nproxy_url = '{proxy_url}'\nbasic_auth = {{ username = 'ann', password_file = '{path}/password' }}\n\
             tls_config = {{ ca_file = '{path}/ca.pem', cert_file = '{path}/own.pem', key_file = '{path}/own.pem' }}\n",
            start.replace("URL", &format!("https://server.test/{user}"))
        )
    };
    let config =
        USERS.map(|(user, start)| section(user, start)).concat() + "[notify.egress]\nallow = ['127.0.0.1']\n";
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    cluster.enrol("n1", MemberRole::Voter, "").await;
    let agent_config = section("agent", &USERS[0].1.replace("own", "local"))
        + &format!("[remote_checks]\nallow = ['server.test', '{proxy}']\n");
    let _agent = start_agent(&cluster, &programs!().agent, "n1", &agent_config);
    let operator = v1::HttpDeclaration { name: "shipper".into(), role: v1::Role::Operator.into() };
    let (address, token) = (&cluster.ports.http, cluster.token(Subject::Http(operator)).await.token);

    for (round, client) in clients.iter().enumerate() {
        renew(round);
        let test = cluster.run_client(&["notify", "test", "hook"]).await;
        eventually("a request from every user", async || {
            let line = json!({"streams": [{"stream": {"job": "a"}, "values": [[SystemClock.now().wall.0.to_string(), "a"]]}]});
            http::post(address, "/loki/api/v1/push", &token, ("application/json", &line.to_string())).await;
            http::get(address, "/api/v1/query?query=up", &token).await;
            let mut missing = Vec::from_iter(USERS.iter().map(|(user, _)| *user).chain(["agent"]));
            let (auth, own, requests) = (basic(&format!("ann:hunter{round}")), client.cert.der(), requests.lock().unwrap());
            missing.retain(|user| !requests.contains(&((*user).to_owned(), auth.clone(), own.to_vec())));
            if missing.is_empty() { Ok(()) } else { Err(format!("round {round} lacks {missing:?}; {test:?}")) }
        })
        .await;
    }

    // A check from the API has its secrets inline, and an agent uses only a proxy that it allows.
    let tls = json!({"ca": server.cert.pem(), "cert": clients[0].cert.pem(), "key": clients[0].signing_key.serialize_pem()});
    for (name, proxy_url, status, reason) in [
        ("central", proxy_url.clone(), ServiceStatus::Up, ""),
        ("barred", proxy_url.replace("127.0.0.1", "127.0.0.2"), ServiceStatus::Unknown, "is not allowed"),
    ] {
        let check = json!({
            "name": name, "url": "https://server.test/central", "locations": "node=\"n1\"", "proxy_url": proxy_url,
            "basic_auth": {"username": "ann", "password": "hunter2"}, "tls_config": tls,
        });
        let shown = http::post(address, "/api/v1/checks", &token, ("application/json", &check.to_string()))
            .await
            .body;
        assert!(
            shown.contains("<secret>") && !shown.contains("hunter") && !shown.contains("p%40ss"),
            "{shown}"
        );
        until_status(&cluster, name, status, reason).await;
    }
    let central = ("central".to_owned(), basic("ann:hunter2"), clients[0].cert.der().to_vec());
    assert!(requests.lock().unwrap().contains(&central));
    a_reload_is_audited_without_secrets(&cluster, &config).await;
}

async fn a_reload_is_audited_without_secrets(cluster: &Cluster, config: &str) {
    cluster
        .configure(&config.replace("p%40ss", "hunter3").replace("password_file = '", "password = 'hunter4"));
    cluster.aggregator.signal(rustix::process::Signal::HUP);
    let audit = eventually("the reload", async || {
        let audit = cluster.run_client(&["audit", "-o", "json"]).await.stdout;
        if audit.contains("needs a restart: export, remote_read") { Ok(audit) } else { Err(audit) }
    })
    .await;
    assert!(
        audit.contains("basic_auth.password") && !audit.contains("hunter") && !audit.contains("p%40ss"),
        "{audit}"
    );
}
