//! Authentication, headers, proxies and TLS options, against nginx, Redis and certificates made by OpenSSL.

use super::{PATIENCE, page, receiver, secret, verdict};
use quorate_notify::page::Kind;
use quorate_tests::servers::Server;
use quorate_tests::sink::{Identity, Sink, Turn, always};
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

/// `ann:p@ss:word`.
const BASIC: &str = "Basic YW5uOnBAc3M6d29yZA==";

async fn send(section: &str) -> String {
    verdict(receiver(section, Path::new("")).send(&page(Kind::Firing), PATIENCE).await)
}

/// The usual recipe: a self-signed `server.crt` that is marked as a CA, and an X.509 v1 `client.crt` signed by it.
fn certificates(dir: &Path) {
    let script = "new='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
        openssl req -x509 $new -keyout server.key -out server.crt -subj /CN=hooks \
            -addext subjectAltName=DNS:hooks.test
        openssl req $new -keyout client.key -subj /CN=quorate |
            openssl x509 -req -CA server.crt -CAkey server.key -set_serial 2 -out client.crt
        for file in server.crt client.crt client.key; do printf '\\357\\273\\277' | cat - $file > bom-$file; done";
    let output = std::process::Command::new("sh").args(["-ec", script]).current_dir(dir).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

/// An nginx in one process, with this content in its only `server` block, in which `PORT` stands for its port.
async fn nginx(dir: &Path, server: &str) -> Server {
    let path = dir.display();
    let temporary =
        ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|it| format!("{it}_temp_path {path};"));
    Server::start(dir, "nginx", |port| {
        let config = format!(
            "daemon off; master_process off; pid {path}/pid; error_log stderr notice; events {{}}
             http {{ access_log off; {} server {{ {} }} }}",
            temporary.concat(),
            server.replace("PORT", &port.to_string())
        );
        std::fs::write(dir.join("nginx.conf"), config).unwrap();
        format!("nginx -p {path} -c {path}/nginx.conf")
    })
    .await
}

/// A proxy that tunnels to `target` whatever it is asked for, if the password is right. Reports each request's head.
async fn tunnel(target: SocketAddr) -> (SocketAddr, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, (report, heads)) = (listener.local_addr().unwrap(), mpsc::channel(16));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (mut stream, mut head) = (BufReader::new(stream), String::new());
            while stream.read_line(&mut head).await.unwrap() > 2 {}
            let is_known = head.contains(BASIC);
            report.send(head).await.unwrap();
            let status = if is_known { 200 } else { 407 };
            stream
                .write_all(format!("HTTP/1.0 {status} Proxy\r\nVia: test\r\n\r\n").as_bytes())
                .await
                .unwrap();
            if is_known {
                let mut upstream = TcpStream::connect(target).await.unwrap();
                tokio::spawn(async move { copy_bidirectional(&mut stream, &mut upstream).await.ok() });
            }
        }
    });
    (address, heads)
}

#[tokio::test]
#[ignore = "needs nginx and OpenSSL"]
async fn nginx_accepts_a_client_certificate_basic_auth_and_headers() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().display();
    certificates(dir.path());
    let sink = Sink::web(None, always(Turn::status(200))).await;
    secret(dir.path(), "users", "ann:{PLAIN}hunter2");
    secret(dir.path(), "password", "\u{feff}hunter2");
    let block = format!(
        "listen 127.0.0.1:PORT ssl; ssl_certificate server.crt; ssl_certificate_key server.key;
         ssl_client_certificate server.crt; ssl_verify_client on; auth_basic hooks; auth_basic_user_file users;
         location / {{ proxy_pass http://{}; proxy_set_header X-Tls $ssl_server_name/$ssl_client_s_dn; }}",
        sink.address
    );
    let server = nginx(dir.path(), &block).await;
    let section = |tls: &[&str]| {
        format!(
            "[webhook]\nurl = 'https://127.0.0.1:{}/'\n[http_config]\n\
             basic_auth = {{ username = 'ann', password_file = '{path}/password' }}\n\
             http_headers.X-Team = {{ values = ['ops'], secrets = ['s'], files = ['{path}/password'] }}\n\
             [http_config.tls_config]\n{}",
            server.address.port(),
            tls.join("\n")
        )
    };
    let own = &format!("cert_file = '{path}/bom-client.crt'\nkey_file = '{path}/bom-client.key'");
    let (ca, name) = (&format!("ca_file = '{path}/bom-server.crt'"), "server_name = 'hooks.test'");
    assert_eq!(send(&section(&[own, ca, name])).await, "taken");
    let request = &sink.received()[0];
    assert_eq!(request.header("x-tls"), Some("hooks.test/CN=quorate"));
    let team = request.headers.iter().filter(|(name, _)| name == "x-team").map(|(_, value)| value);
    assert_eq!(team.collect::<Vec<_>>(), ["ops", "s", "hunter2"]);
    let global = receiver(&section(&[own, name]), &dir.path().join("bom-server.crt"));
    assert_eq!(verdict(global.send(&page(Kind::Firing), PATIENCE).await), "taken");
    let missing = &own.replace("bom-client.key", "missing.key");
    for (tls, expect) in [
        (&[own, "insecure_skip_verify = true"][..], "taken"),
        (&[own, name], "the certificate is not from a trusted CA: set `ca_file`"),
        (&[own, ca], "not valid for name"),
        (&[ca, name], "never: `127.0.0.1` answered 400"),
        (&[missing, ca, name], "again: TLS handshake failed with `127.0.0.1`: failed to read"),
    ] {
        let found = send(&section(tls)).await;
        assert!(found.contains(expect), "{tls:?}: {found}");
    }
    secret(dir.path(), "password", "wrong");
    assert!(send(&section(&[own, ca, name])).await.starts_with("never: `127.0.0.1` answered 401"));
}

#[tokio::test]
#[ignore = "needs nginx"]
async fn nginx_forwards_plain_http_as_a_proxy() {
    let dir = tempfile::tempdir().unwrap();
    let identity = Identity::new(dir.path());
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let block = format!(
        "listen 127.0.0.1:PORT ssl; ssl_certificate sink.crt; ssl_certificate_key sink.key;
         if ($http_proxy_authorization != '{BASIC}') {{ return 407; }}
         location / {{ proxy_pass http://{}; proxy_set_header X-Request $request; }}",
        sink.address
    );
    let proxy = nginx(dir.path(), &block).await;
    let token = secret(dir.path(), "token", "k3y");
    let through = async |user: &str, more: &str| {
        let section = format!(
            "[webhook]\nurl = 'http://{}/hook?a=1'\n[http_config]\nproxy_url = 'https://{user}@127.0.0.1:{}'\n\
             authorization = {{ type = 'GenieKey', credentials_file = '{}' }}\n{more}",
            sink.address,
            proxy.address.port(),
            token.display()
        );
        verdict(receiver(&section, &identity.ca_file).send(&page(Kind::Firing), PATIENCE).await)
    };
    assert_eq!(through("ann:p%40ss:word", "").await, "taken");
    let refused = through("ann:wrong", "").await;
    assert_eq!(
        refused,
        "again: `127.0.0.1` or its proxy answered 407: check the proxy's user name and password"
    );
    assert_eq!(through("ann:wrong", "no_proxy = '127.0.0.0/8'").await, "taken");
    let [proxied, direct] = <[_; 2]>::try_from(sink.received()).unwrap();
    assert_eq!(
        proxied.header("x-request"),
        Some(&*format!("POST http://{}/hook?a=1 HTTP/1.1", sink.address))
    );
    assert_eq!(proxied.header("authorization"), Some("GenieKey k3y"));
    assert_eq!((direct.header("x-request"), direct.header("proxy-authorization")), (None, None));
}

#[tokio::test]
async fn https_is_tunnelled_and_the_egress_policy_still_applies() {
    let dir = tempfile::tempdir().unwrap();
    let identity = Identity::new(dir.path());
    let sink = Sink::web(Some(&identity), always(Turn::status(200))).await;
    let (proxy, mut heads) = tunnel(sink.address).await;
    let (password, port) = (secret(dir.path(), "password", "p@ss:word"), sink.address.port());
    let through = async |host: &str, allow: &str| {
        let section = format!(
            "[webhook]\nurl = 'https://{host}:{port}/hook'\n[http_config]\nproxy_url = 'ann@{proxy}'\n\
             proxy_password_file = '{}'\nproxy_connect_header.X-Route = ['out']\ntls_config.server_name = 'localhost'",
            password.display()
        );
        let policy = format!("allow = [{allow}]\nca_file = '{}'", identity.ca_file.display());
        let egress = quorate_notify::egress::Egress::new(&toml::from_str(&policy).unwrap()).unwrap();
        let webhook =
            quorate_notify::receiver::open("ops", &toml::from_str(&section).unwrap(), &egress.into());
        verdict(webhook.unwrap().send(&page(Kind::Firing), PATIENCE).await)
    };
    // Only the proxy knows this name.
    assert_eq!(through("hooks.test", "'127.0.0.1'").await, "taken");
    let head = heads.recv().await.unwrap();
    assert!(head.starts_with(&format!("CONNECT hooks.test:{port} HTTP/1.1\r\n")), "{head}");
    assert!(head.contains("x-route: out\r\n"), "{head}");
    let request = &sink.received()[0];
    assert_eq!(request.head, "POST /hook");
    assert_eq!((request.header("proxy-authorization"), request.header("x-route")), (None, None));
    // The proxy's own address is checked, and so is a target address in any notation.
    assert!(through("hooks.test", "").await.starts_with("never: blocked 127.0.0.1 (loopback)"));
    let _own = TcpListener::bind(("127.0.0.2", port)).await.unwrap();
    for host in ["127.0.0.2", "0x7f.2"] {
        assert!(through(host, "'127.0.0.1'").await.starts_with("never: blocked 127.0.0.2"), "{host}");
    }
    assert!(heads.is_empty());
    secret(dir.path(), "password", "wrong");
    let expect = format!(
        "again: failed to connect to {proxy}: the proxy answered CONNECT hooks.test:{port} with 407: check its user \
         name and password"
    );
    assert_eq!(through("hooks.test", "'127.0.0.1'").await, expect);
}

#[tokio::test]
#[ignore = "needs Redis and OpenSSL"]
async fn redis_accepts_a_client_certificate_and_keys_in_another_database() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().display();
    certificates(dir.path());
    let flags = format!(
        "--port 0 --tls-port PORT --unixsocket {path}/socket --tls-cert-file {path}/server.crt \
         --tls-key-file {path}/server.key --tls-ca-cert-file {path}/server.crt"
    );
    let server = Server::redis(dir.path(), &flags).await;
    let anonymous = format!(
        "redis_keys = {{ database = 3, prefix = 'q:' }}\n[redis]\nhost = '127.0.0.1'\nport = {}\ntls = true\n\
         [tls_config]\nca_file = '{path}/server.crt'\nserver_name = 'hooks.test'\n",
        server.address.port()
    );
    let refused = send(&anonymous).await;
    assert!(refused.starts_with("again"), "{refused}");
    let section = format!("{anonymous}cert_file = '{path}/client.crt'\nkey_file = '{path}/client.key'");
    assert_eq!(send(&section).await, "taken");
    let values = [("health:a".to_owned(), "up".to_owned())];
    receiver(&section, Path::new("")).cache().unwrap().keep(&values, Duration::from_secs(600)).await.unwrap();
    let mut socket = tokio::net::UnixStream::connect(dir.path().join("socket")).await.unwrap();
    socket.write_all(b"DBSIZE\r\nSELECT 3\r\nGET q:health:a\r\nQUIT\r\n").await.unwrap();
    let mut replies = String::new();
    socket.read_to_string(&mut replies).await.unwrap();
    assert_eq!(replies, ":0\r\n+OK\r\n$2\r\nup\r\n+OK\r\n");
}

#[test]
fn invalid_options_name_the_key() {
    let egress = super::egress(Path::new(""));
    let hook = |options: &str| format!("webhook.url = 'http://hooks.test'\n{options}");
    let http = |options: &str| hook(&format!("[http_config]\n{options}"));
    for (section, expect) in [
        (http("basic_auth.username = 'a'\nauthorization = {}"), "http_config.basic_auth` cannot be combined"),
        (http("authorization.type = 'BASIC'"), "http_config.authorization.type` cannot be Basic"),
        (http("http_headers.Content-Length.values = ['1']"), "http_config.http_headers` cannot set"),
        (http("http_headers.A.secrets = [\"hunter2\\nB: c\"]"), "http_config.http_headers` has a line break"),
        (http("proxy_url = 'socks5://a:hunter2@p'"), "http_config.proxy_url` must use http or https"),
        (http("proxy_url = 'p'\nproxy_from_environment = true"), "http_config.proxy_url` cannot be combined"),
        (http("no_proxy = 'a'"), "http_config.no_proxy` needs `proxy_url`"),
        (
            http("tls_config.cert_file = '/c'"),
            "http_config.tls_config` is invalid: a client certificate needs",
        ),
        (hook("webhook.token_file = '/t'\nhttp_config.basic_auth.username = 'a'"), "http_config` cannot set"),
        (hook("tls_config = {}"), "tls_config` is only for SMTP and Redis"),
        ("redis.host = 'r'\ntls_config = {}".to_owned(), "tls_config` needs TLS to be on"),
        ("redis.host = 'r'\nhttp_config = {}".to_owned(), "http_config` is only for receivers that use HTTP"),
        ("teams = {}\nmax_alerts = 1".to_owned(), "max_alerts` is only for webhooks"),
        ("alertmanager = {}\nsend_resolved = false".to_owned(), "send_resolved` must be true"),
        ("telegram = { token_file = '/t', chat_id = 'ops' }".to_owned(), "telegram.chat_id` is \"ops\""),
        (
            "ntfy = { topic = 'a', url = 'http://n.test/hunter2' }".to_owned(),
            "ntfy.url` must not have a path",
        ),
        ("ntfy.topic = 'hunter2/x'".to_owned(), "ntfy.topic` is invalid"),
    ] {
        let error = quorate_notify::receiver::open("ops", &toml::from_str(&section).unwrap(), &egress).err();
        let error = error.unwrap_or_default();
        let is_named = error.starts_with(&format!("`notify.receiver.ops.{expect}"));
        assert!(is_named && !error.contains("hunter2"), "{section}: {error}");
    }
}

#[tokio::test]
async fn a_renewed_egress_ca_file_needs_no_reload() {
    let (old, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (ca_file, identity) = (Identity::new(old.path()).ca_file, Identity::new(new.path()));
    let sink = Sink::web(Some(&identity), always(Turn::status(200))).await;
    let webhook = receiver(&format!("webhook.url = 'https://{}/'", sink.address), &ca_file);
    let refused = verdict(webhook.send(&page(Kind::Firing), PATIENCE).await);
    assert!(refused.starts_with("again: TLS handshake failed"), "{refused}");
    std::fs::rename(&identity.ca_file, &ca_file).unwrap();
    assert_eq!(verdict(webhook.send(&page(Kind::Firing), PATIENCE).await), "taken");
}
