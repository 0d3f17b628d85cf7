//! Certificates with weak keys or signatures, made and presented by OpenSSL with its security checks off.

use crate::hostile::siege::Siege;
use quorate_tests::wait::WAIT_MAX;
use std::path::Path;
use std::process::Stdio;
use tokio::process::Command;

const NAMES: &str = "subjectAltName=URI:spiffe://quorate/agent/honest-0\nextendedKeyUsage=clientAuth\nkeyUsage=digitalSignature\n";

/// A kind of certificate that is refused.
struct Weak {
    /// How its key is made.
    key: [&'static str; 4],
    /// What it is signed with.
    digest: &'static str,
    /// Its source address, because rejections are logged per network.
    from: &'static str,
    /// The aggregator's expected message.
    expect: &'static str,
}

const KINDS: [Weak; 2] = [
    Weak {
        key: ["-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256"],
        digest: "-sha1",
        from: "127.0.66.131",
        expect: "the certificate has an unsupported signature algorithm, such as SHA-1",
    },
    Weak {
        key: ["-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:1024"],
        digest: "-sha256",
        from: "127.0.66.132",
        expect: "invalid signature, or an unsupported key such as RSA below 2048 bits",
    },
];

/// OpenSSL's stdout and stderr.
async fn openssl(dir: &Path, args: &[&str]) -> (bool, String) {
    let mut command = Command::new("openssl");
    command.args(args).current_dir(dir).stdin(Stdio::null()).kill_on_drop(true);
    let ended = tokio::time::timeout(WAIT_MAX, command.output()).await.expect("openssl ends").unwrap();
    let output = [ended.stdout, ended.stderr].concat();
    (ended.status.success(), String::from_utf8_lossy(&output).into_owned())
}

async fn made(dir: &Path, args: &[&str]) {
    let (is_made, text) = openssl(dir, args).await;
    assert!(is_made, "{args:?}: {text}");
}

/// Signs with the real CA, whose files have been copied here.
async fn sign(dir: &Path, Weak { key, digest, .. }: &Weak) {
    made(dir, &[&["genpkey", "-out", "key"][..], key].concat()).await;
    made(dir, &["req", "-new", "-key", "key", "-subj", "/CN=weak", "-out", "csr"]).await;
    let authority = ["-CA", "intermediate.crt", "-CAkey", "intermediate.key", "-days", "1"];
    let request = ["x509", "-req", "-in", "csr", "-out", "leaf", "-extfile", "names", digest];
    made(dir, &[&request[..], &authority].concat()).await;
}

pub async fn weak_signatures_and_keys(siege: &Siege) {
    let dir = siege.cluster.dir().join("weak");
    std::fs::create_dir(&dir).unwrap();
    for file in ["intermediate.crt", "intermediate.key", "root.crt"] {
        std::fs::copy(siege.cluster.dir().join("aggregator/ca").join(file), dir.join(file)).unwrap();
    }
    std::fs::write(dir.join("names"), NAMES).unwrap();
    for weak in KINDS {
        sign(&dir, &weak).await;
        let bind = format!("{}:0", weak.from);
        let way = ["s_client", "-connect", siege.grpc(), "-bind", &bind, "-tls1_3", "-ign_eof"];
        let own = ["-cert", "leaf", "-key", "key", "-cert_chain", "intermediate.crt", "-CAfile", "root.crt"];
        let unguarded = ["-cipher", "DEFAULT@SECLEVEL=0"];
        let (_, text) = openssl(&dir, &[&way[..], &own, &unguarded].concat()).await;
        assert!(
            text.contains("Verify return code: 0 (ok)") && text.contains("SSL alert number 51"),
            "{text}"
        );
        siege.until_logged(weak.from).await;
        let log = siege.cluster.aggregator.log();
        let line = log.lines().find(|line| line.contains(weak.from)).unwrap();
        assert!(line.contains(r#""reason":"tls""#) && line.contains(weak.expect), "{line}");
    }
}
