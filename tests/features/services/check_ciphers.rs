//! Checks and scrapes of OpenSSL servers with old or rare TLS parameters.

use super::check_protocols::outcome;
use quorate_fetch::{Dialer, HttpClient, HttpOptions, Request, Trace};
use quorate_tests::servers::Server;

#[tokio::test]
#[ignore = "needs OpenSSL"]
async fn a_refused_handshake_names_what_the_server_needs() {
    let dir = tempfile::tempdir().unwrap();
    let request = "req -x509 -newkey rsa:2048 -nodes -subj /CN=old -keyout key -out cert".split(' ');
    let made = std::process::Command::new("openssl").args(request).current_dir(&dir).output().unwrap();
    assert!(made.status.success(), "{made:?}");
    for (flags, expect) in [
        ("-tls1_2 -groups secp521r1", "UP"),
        ("-tls1_3 -groups secp521r1", "UP"),
        ("-tls1_2 -cipher ECDHE-RSA-AES256-SHA", "chooses the cipher ECDHE-RSA-AES256-SHA, which"),
        ("-tls1_2 -cipher AES128-GCM-SHA256", "chooses the cipher AES128-GCM-SHA256, which"),
        ("-tls1 -cipher AES128-SHA:@SECLEVEL=0", "chooses TLS 1.0 and the cipher AES128-SHA, which"),
        ("-tls1_2 -groups brainpoolP256r1 -cipher ECDHE+AESGCM", "chooses the group brainpoolP256r1, which"),
        ("-tls1_3 -groups X448", "chooses the group X448, which"),
        // It prefers an old cipher, but refuses for another reason.
        ("-tls1_2 -Verify 1 -serverpref -cipher AES128-SHA:ECDHE+AESGCM", "may need a client certificate"),
    ] {
        let files = format!("-cert {0}/cert -key {0}/key", dir.path().display());
        let command = |port| format!("openssl s_server -www -accept 127.0.0.1:{port} {files} {flags}");
        let server = Server::start(dir.path(), "openssl", command).await;
        let url = format!("https://{}/", server.address);
        let found = outcome(&url, "tls.insecure_skip_verify = true").await;
        assert!(found.contains(expect), "{flags}: {found}");
        assert_eq!(found == "UP", expect == "UP", "{flags}: {found}");
        if expect.starts_with("chooses") {
            assert_eq!(outcome(&format!("tls://{}", server.address), "").await, found);
            // As a scrape does.
            let options = HttpOptions { keep_alive: true, ..HttpOptions::default() };
            let (mut client, mut trace) = (HttpClient::new(Dialer::default(), options), Trace::default());
            let error = client.send(&Request::get(url.parse().unwrap()), &mut trace).await.err().unwrap();
            assert_eq!(format!("{}: {error}", error.reason), found);
        }
    }
}
