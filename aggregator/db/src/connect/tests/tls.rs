//! TLS modes, certificates and authentication, compared with psql.

use super::{ask, assert_fails, parse};
use crate::testing::{PASSWORD, TestServer};
use quorate_fetch::{POSTGRESQL_ALPN, TlsOptions, Trace};
use std::process::Command;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const HAS_TLS: &str = "SELECT ssl::text FROM pg_stat_ssl WHERE pid = pg_backend_pid()";
const TLS: Result<&str, &str> = Ok("true");
const PLAIN: Result<&str, &str> = Ok("false");
const UNTRUSTED: Result<&str, &str> = Err("not from a trusted CA: set `sslrootcert`");

/// OpenSSL's defaults, as in the recipes of PostgreSQL's manual. Most keys are elliptic, which is faster.
const CERTIFICATES: &str = r#"
set -e; umask 077
ec='-newkey ec -pkeyopt ec_paramgen_curve:P-256'
request() { openssl req -new -nodes $ec -keyout $1.key -out $1.csr -subj /CN=$2; }
sign() { n=$1 ca=$2; shift 2; openssl x509 -req -in $n.csr -CA $ca.crt -CAkey $ca.key -out $n.crt "$@"; }
echo basicConstraints=critical,CA:true > ca.ext
openssl req -x509 -nodes -keyout self.key -out self.crt -subj /CN=db.test
for n in root other; do request $n root; openssl x509 -req -in $n.csr -signkey $n.key -extfile ca.ext -out $n.crt; done
request v1 db.test; sign v1 root -sha384
request expired db.test; sign expired root -days -1
request middle middle; sign middle root -extfile ca.ext
request chained '*.b.test'; sign chained middle; cat middle.crt >> chained.crt
request forged db.test; sign forged v1; cat v1.crt >> forged.crt
(cat ca.ext; echo 'nameConstraints=permitted;DNS:elsewhere.test') > limited.ext
request limited limited; sign limited root -extfile limited.ext
request outside db.test; sign outside limited; cat limited.crt >> outside.crt
echo subjectAltName=DNS:san.test > san.ext; request san db.test; sign san root -extfile san.ext
echo extendedKeyUsage=serverAuth > cn.ext; request cn db.test; sign cn root -extfile cn.ext
echo extendedKeyUsage=clientAuth > user.ext; request user db.test; sign user root -extfile user.ext
echo basicConstraints=critical,CA:true,pathlen:0 > last.ext; request last last; sign last root -extfile last.ext
request extra extra; sign extra last -extfile ca.ext
request deep db.test; sign deep extra; cat extra.crt last.crt >> deep.crt
(cat ca.ext; echo keyUsage=digitalSignature) > signer.ext; request signer signer; sign signer root -extfile signer.ext
request misused db.test; sign misused signer; cat signer.crt >> misused.crt
request client quorate; sign client root -days -1
"#;

struct Bench {
    server: TestServer,
    dir: TempDir,
}

impl Bench {
    fn start() -> Bench {
        let bench = Bench { server: TestServer::start(), dir: TempDir::new().unwrap() };
        bench.shell(CERTIFICATES);
        bench
    }

    fn shell(&self, script: &str) {
        let output = Command::new("sh").args(["-c", script]).current_dir(&self.dir).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }

    fn install(&self, file: &str, name: &str) {
        self.server.write(name, &std::fs::read(self.dir.path().join(file)).unwrap());
    }

    fn present(&self, certificate: &str) {
        for suffix in ["crt", "key"] {
            self.install(&format!("{certificate}.{suffix}"), &format!("server.{suffix}"));
        }
        self.server.set("ssl", "on");
    }

    fn admit(&self, kind: &str, method: &str) {
        self.server
            .write("pg_hba.conf", format!("local all all trust\n{kind} all all all {method}\n").as_bytes());
        self.server.reload();
    }

    /// `./` in `query` stands for the directory of the certificates.
    fn url(&self, query: &str) -> String {
        let query = query.replace("./", &format!("{}/", self.dir.path().display()));
        format!("{}?host=db.test&hostaddr=127.0.0.1&{query}", self.server.url())
    }

    async fn check(&self, cases: &[(&str, Result<&str, &str>)]) {
        for (query, expect) in cases {
            let url = self.url(query);
            let found = ask(&parse(&url), HAS_TLS).await;
            match expect {
                Ok(expect) => assert_eq!(found.as_deref(), Ok(*expect), "{query}"),
                Err(expect) => {
                    assert!(found.as_ref().is_err_and(|it| it.contains(expect)), "{query}: {found:?}")
                }
            }
            let psql =
                Command::new("psql").args(["-XAtwc", HAS_TLS, &url]).env("HOME", self.dir.path()).output();
            let psql = psql.unwrap();
            assert_eq!(
                String::from_utf8_lossy(&psql.stdout).trim(),
                expect.unwrap_or(""),
                "{query}: {psql:?}"
            );
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL and OpenSSL"]
async fn modes_mean_what_they_mean_to_psql() {
    let bench = Bench::start();
    let unbound = Err("`channel_binding=require` cannot be met");
    let no_tls = Err("does not support TLS: turn TLS on");
    bench
        .check(&[
            ("sslmode=prefer", PLAIN),
            ("sslmode=require", no_tls),
            ("channel_binding=require", unbound),
        ])
        .await;
    bench.present("v1");
    let cases = [
        ("sslmode=disable", PLAIN),
        ("sslmode=allow", PLAIN),
        ("sslmode=prefer", TLS),
        ("sslmode=prefer&sslrootcert=./other.crt", PLAIN),
        ("sslmode=require&channel_binding=require", TLS),
        ("sslmode=require&sslrootcert=./other.crt", UNTRUSTED),
        ("sslmode=require&sslrootcert=./missing.crt", TLS),
        ("sslmode=verify-ca&sslrootcert=./missing.crt", Err("missing.crt`: No such file")),
        ("sslmode=verify-ca&sslrootcert=./root.key", Err("`sslrootcert` holds no valid PEM")),
        ("sslmode=verify-ca&sslrootcert=./root.crt&host=x.test", TLS),
        (
            "sslmode=verify-full&sslrootcert=./root.crt&host=x.test",
            Err("use the certificate's name as the host"),
        ),
        ("sslmode=verify-full&sslrootcert=./root.crt&ssl_max_protocol_version=TLSv1.2", TLS),
        ("sslmode=verify-full", UNTRUSTED),
        ("sslmode=verify-ca", UNTRUSTED),
    ];
    bench.check(&cases).await;
    bench.admit("hostssl", "scram-sha-256");
    bench.check(&[("sslmode=allow", TLS), ("sslmode=disable", Err("pg_hba.conf"))]).await;
    bench.admit("hostnossl", "password");
    bench.check(&[("sslmode=prefer", PLAIN), ("sslmode=require", Err("pg_hba.conf"))]).await;
    // psql 15 lacks this parameter.
    assert_fails(ask(&parse(&bench.url("require_auth=!password")), HAS_TLS).await, &["method `password`"]);
    bench.admit("host", "trust");
    bench.check(&[("channel_binding=require", unbound)]).await;

    bench.server.sql(&format!("SET password_encryption = md5; ALTER USER quorate PASSWORD '{PASSWORD}'"));
    bench.admit("host", "md5");
    bench.shell(&format!("echo 'db.test:*:quorate:quorate:{PASSWORD}' > passwords; chmod 600 passwords"));
    let url = bench.url("passfile=./passwords").replace(&format!(":{PASSWORD}"), "");
    assert_eq!(ask(&parse(&url), HAS_TLS).await.as_deref(), Ok("true"));
    bench.shell("chmod 644 passwords");
    assert_fails(
        ask(&parse(&url), HAS_TLS).await,
        &["passwords` cannot be used: other users", "`passfile` with mode 0600"],
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL and OpenSSL"]
async fn certificates_are_verified_as_by_psql_and_read_for_each_connection() {
    let bench = Bench::start();
    for (certificate, root, host, expect) in [
        ("self", "self", "db.test&channel_binding=require", TLS),
        ("self", "root", "db.test", UNTRUSTED),
        ("chained", "root", "A.b.test", TLS),
        ("chained", "root", "a.a.b.test", Err("not valid for name")),
        ("expired", "root", "db.test", Err("expired on")),
        ("forged", "root", "db.test", UNTRUSTED),
        ("outside", "root", "db.test", Err("the certificate is invalid")),
        ("user", "root", "db.test", Err("certificate")),
        ("deep", "root", "db.test", Err("the certificate is invalid")),
        ("misused", "root", "db.test", Err("the certificate is invalid")),
        ("san", "root", "san.test", TLS),
        ("san", "root", "db.test", Err("not valid for name")),
        ("cn", "root", "db.test", TLS),
        ("v1", "root", "db.test", TLS),
    ] {
        bench.present(certificate);
        bench.check(&[(&format!("sslmode=verify-full&sslrootcert=./{root}.crt&host={host}"), expect)]).await;
    }

    // Checks of PostgreSQL accept that last certificate too. Other protocols refuse it, as Prometheus does.
    let options = TlsOptions { ca_file: Some(bench.dir.path().join("root.crt")), ..TlsOptions::default() };
    for (protocol, expect) in [(Some(POSTGRESQL_ALPN), true), (None, false)] {
        let mut stream = TcpStream::connect(("127.0.0.1", bench.server.port())).await.unwrap();
        stream.write_all(b"\0\0\0\x08\x04\xd2\x16\x2f").await.unwrap();
        assert_eq!(stream.read_u8().await.unwrap(), b'S');
        let mut trace = Trace::default();
        assert_eq!(options.handshake(stream, "db.test", protocol, &mut trace).await.is_ok(), expect);
    }

    bench.install("root.crt", "root.crt");
    bench.server.set("ssl_ca_file", "root.crt");
    bench.admit("hostssl", "cert");
    bench.shell("cp other.crt trusted.crt");
    let postgres = parse(
        &bench.url("sslmode=verify-ca&sslrootcert=./trusted.crt&sslcert=./client.crt&sslkey=./client.key"),
    );
    assert_fails(ask(&postgres, HAS_TLS).await, &["not from a trusted CA"]);
    bench.shell("cp root.crt trusted.crt");
    assert_fails(ask(&postgres, HAS_TLS).await, &["CertificateExpired", "`sslcert`"]);
    bench.shell("openssl x509 -req -in client.csr -CA root.crt -CAkey root.key -out client.crt");
    assert_eq!(ask(&postgres, HAS_TLS).await.as_deref(), Ok("true"));
}
