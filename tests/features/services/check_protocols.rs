//! Checks against real PostgreSQL, Redis, DNS and gRPC servers.

use quorate_probe::CheckConfig;
use quorate_tests::process::Process;
use quorate_tests::servers::Server;
use rustix::process::{Signal, getuid};
use std::ffi::OsStr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use tonic_health::ServingStatus;

/// `UP`, or the reason and message.
pub async fn outcome(url: &str, options: &str) -> String {
    let text = format!("name = 'x'\nurl = '{url}'\ndegraded_after = '1m'\ndown_after = '1m'\n{options}");
    let report = toml::from_str::<CheckConfig>(&text).unwrap().run_once().await.unwrap().remove(0);
    if report.reason.is_empty() { "UP".to_owned() } else { format!("{}: {}", report.reason, report.message) }
}

async fn expect(url: &str, options: &str, start: &str) {
    let found = outcome(url, options).await;
    assert!(found.starts_with(start), "{url} {options}: {found}");
}

fn free_port() -> u16 {
    quorate_tests::scraping::free_address().port()
}

fn start(dir: &Path, name: &str, words: &[&str]) -> Process {
    let args: Vec<&OsStr> = words[1..].iter().map(OsStr::new).collect();
    Process::start(dir, name, Path::new(words[0]), &args)
}

/// Starts one of PostgreSQL's programs, which refuse to run as root. `TestServer` has neither TLS nor a readable log.
fn postgres(dir: &Path, program: &str, args: &[&str]) -> Process {
    let user: &[&str] = if getuid().is_root() {
        &["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"]
    } else {
        &[]
    };
    start(dir, program, &[user, &[program], args].concat())
}

/// Writes a certificate for 127.0.0.1 and its key, and returns the option that trusts it.
fn certificate(dir: &Path) -> String {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    std::fs::write(dir.join("server.crt"), made.cert.pem()).unwrap();
    std::fs::write(dir.join("server.key"), made.signing_key.serialize_pem()).unwrap();
    std::fs::set_permissions(dir.join("server.key"), PermissionsExt::from_mode(0o600)).unwrap();
    format!("tls.ca_file = {:?}", dir.join("server.crt"))
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn postgres_logins_pass_and_leave_the_log_empty() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::set_permissions(&dir, PermissionsExt::from_mode(0o777)).unwrap();
    let (dir, data) = (dir.path(), dir.path().join("data"));
    let mut init =
        postgres(dir, "initdb", &["--no-sync", "--no-locale", "-U", "postgres", data.to_str().unwrap()]);
    assert!(init.ended().await.success(), "{}", init.log());
    let trust = certificate(&data);
    let owner = std::os::unix::fs::MetadataExt::uid(&data.metadata().unwrap());
    std::os::unix::fs::chown(data.join("server.key"), Some(owner), None).unwrap();
    let rules = [
        "template1 postgres samehost trust",
        "all old samehost md5",
        "all plain samehost password",
        "all all samehost scram-sha-256",
    ];
    std::fs::write(data.join("pg_hba.conf"), rules.map(|rule| format!("host {rule}\n")).concat()).unwrap();
    let port = free_port().to_string();
    let args = ["-D", data.to_str().unwrap(), "-h", "127.0.0.1", "-p", &port, "-k", "", "-l", "-F"];
    let mut server = postgres(dir, "postgres", &args);
    server.until_logged("ready to accept connections").await;
    let roles = "CREATE USER app PASSWORD 'p@ss'; CREATE USER plain PASSWORD 'p@ss'; \
                 SET password_encryption = md5; CREATE USER old PASSWORD 'p@ss'";
    let mut psql =
        postgres(dir, "psql", &["-Xh", "127.0.0.1", "-p", &port, "-U", "postgres", "-c", roles, "template1"]);
    assert!(psql.ended().await.success(), "{}", psql.log());

    let (quiet, url) =
        (server.log().len(), |user: &str, rest: &str| format!("postgres://{user}127.0.0.1:{port}{rest}"));
    for user in ["", "app@", "app:p%40ss@", "old:p%40ss@", "plain:p%40ss@"] {
        for rest in ["", "?sslmode=disable", "?sslmode=require"] {
            expect(&url(user, rest), "", "UP").await;
        }
    }
    expect(&url("", "/template1"), "", "UP").await;
    expect(&url("", ""), &format!("username = 'app'\npassword = 'p@ss'\n{trust}"), "UP").await;
    expect(
        &url("app:wrong@", ""),
        "",
        "auth: password authentication failed for user \"app\" (SQLSTATE 28P01)",
    )
    .await;
    server.until_logged("password authentication failed").await;
    let log = server.log();
    assert!(log[quiet..].lines().next().unwrap().contains("password authentication failed"), "{log}");

    expect(&url("app:p%40ss@", "/shop"), "", "server_error: database \"shop\" does not exist").await;
    expect(&url("", "?sslmode=verify-full"), "", "tls_untrusted").await;
    server.signal(Signal::INT);
    server.ended().await;
    expect(&url("", ""), "", "connection_refused").await;
}

#[tokio::test]
#[ignore = "needs Redis"]
async fn redis_answers_with_passwords_users_and_tls() {
    let dir = tempfile::tempdir().unwrap();
    let (trust, tls_port) = (certificate(dir.path()), free_port());
    let flags = format!(
        "--requirepass hunter2 --user monitor on '>other' +ping --tls-port {tls_port} --tls-cert-file server.crt \
         --tls-key-file server.key --tls-auth-clients no"
    );
    let server = Server::redis(dir.path(), &flags).await;
    let port = server.address.port();
    let url = |user: &str| format!("redis://{user}127.0.0.1:{port}/0");
    expect(&url(":hunter2@"), "", "UP").await;
    expect(&url("monitor:other@"), "", "UP").await;
    expect(&format!("rediss://127.0.0.1:{tls_port}"), &format!("password = 'hunter2'\n{trust}"), "UP").await;
    expect(&url(""), "", "auth: the server requires a password").await;
    expect(&url(":wrong@"), "", "auth: the server answered: WRONGPASS").await;
    server.process.stop().await;
    expect(&url(":hunter2@"), "", "connection_refused").await;
}

#[tokio::test]
#[ignore = "needs Redis"]
async fn a_redis_cluster_without_slots_is_down() {
    let dir = tempfile::tempdir().unwrap();
    let flags = format!("--cluster-enabled yes --cluster-port {}", free_port());
    let server = Server::redis(dir.path(), &flags).await;
    expect(&format!("redis://{}", server.address), "", "not_ready: the cluster is down").await;
}

#[tokio::test]
#[ignore = "needs dnsmasq"]
async fn dns_answers_are_compared_and_large_ones_use_tcp() {
    let (dir, port, long) = (tempfile::tempdir().unwrap(), free_port(), "x".repeat(200));
    let line = format!(
        "dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --bind-interfaces \
         --listen-address=127.0.0.1 --port={port} --local=/test/ --host-record=db.test,192.0.2.7,2001:db8::7 \
         --cname=www.test,db.test --mx-host=mail.test,db.test,10 --srv-host=_pg._tcp.test,db.test,5432 \
         --txt-record=big.test,{long},{long},{long}"
    );
    let server = start(dir.path(), "dnsmasq", &line.split(' ').collect::<Vec<_>>());
    server.until_logged("started").await;
    for (query, options, start) in [
        ("db.test", "", "UP"),
        ("www.test.", "dns.answers = '192.0.2.7'\ndns.tcp = true", "UP"),
        ("db.test", "dns.type = 'AAAA'\ndns.answers = '2001:DB8:0::7'", "UP"),
        ("mail.test?type=MX", "dns.answers = ['10 db.test.', 'DB.test']", "UP"),
        ("_pg._tcp.test?type=SRV", "dns.answers = '0 0 5432 db.test'", "UP"),
        ("big.test?type=TXT", &format!("dns.answers = '{}'", long.repeat(3)), "UP"),
        ("db.test", "dns.answers = '192.0.2.8'", "dns_answer: `db.test` has A 192.0.2.7, expected 192.0.2.8"),
        ("db.test?type=TXT", "", "dns_answer: `db.test` has no TXT record"),
        ("gone.test", "", "dns_rcode: the server answered NXDOMAIN for `gone.test`"),
        ("other.invalid", "", "dns_rcode: the server answered REFUSED"),
    ] {
        expect(&format!("dns://127.0.0.1:{port}/{query}"), options, start).await;
    }
}

#[tokio::test]
async fn grpc_health_follows_the_serving_status() {
    let (reporter, service) = tonic_health::server::health_reporter();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("grpc://{}", listener.local_addr().unwrap());
    let incoming = tokio_stream::wrappers::TcpListenerStream::new(listener);
    tokio::spawn(tonic::transport::Server::builder().add_service(service).serve_with_incoming(incoming));
    let cart = format!("{url}/shop.Cart");
    expect(&url, "", "UP").await;
    expect(&cart, "", "not_serving: the health service does not know this service name").await;
    reporter.set_service_status("shop.Cart", ServingStatus::NotServing).await;
    expect(&cart, "", "not_serving: the health service reports NOT_SERVING").await;
    reporter.set_service_status("shop.Cart", ServingStatus::Serving).await;
    expect(&cart, "", "UP").await;
}
