//! The HTTP client against scripted servers.

use crate::*;
use flate2::Compression;
use flate2::write::GzEncoder;
use std::io::Write;
use std::sync::{Arc, Mutex};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

const OK: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";

/// The number of its connection, and the request's head.
type Requests = Arc<Mutex<Vec<(usize, String)>>>;

/// Gives each connection its list of responses, and then closes it.
async fn serve(script: Vec<Vec<Vec<u8>>>) -> (Url, Requests) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (url, requests) = (format!("http://{}/", listener.local_addr().unwrap()), Requests::default());
    let log = requests.clone();
    tokio::spawn(async move {
        for (number, responses) in script.into_iter().enumerate() {
            let (mut stream, _) = listener.accept().await.unwrap();
            'connection: for response in responses {
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n") {
                    let Ok(byte) = stream.read_u8().await else { break 'connection };
                    head.push(byte);
                }
                log.lock().unwrap().push((number, String::from_utf8(head).unwrap().to_lowercase()));
                stream.write_all(&response).await.ok();
            }
        }
    });
    (url.parse().unwrap(), requests)
}

async fn fetch(client: &mut HttpClient, request: &Request) -> Result<Vec<u8>, FetchError> {
    client.send(request, &mut Trace::default()).await?.bytes().await
}

fn redirect(to: &str) -> Vec<u8> {
    format!("HTTP/1.1 302 Found\r\nLocation: {to}\r\nContent-Length: 0\r\n\r\n").into()
}

#[tokio::test]
async fn reuses_a_connection_and_replaces_a_dead_one() {
    let (url, requests) = serve(vec![vec![OK.into(), OK.into()], vec![OK.into()]]).await;
    let mut client =
        HttpClient::new(Dialer::default(), HttpOptions { keep_alive: true, ..HttpOptions::default() });
    for _ in 0..3 {
        assert_eq!(fetch(&mut client, &Request::get(url.clone())).await.unwrap(), b"ok");
    }
    assert_eq!(requests.lock().unwrap().iter().map(|(number, _)| *number).collect::<Vec<_>>(), [0, 0, 1]);
}

#[tokio::test]
async fn gzip_is_limited_after_decompression_and_verified() {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(&vec![b'a'; 1 << 20]).unwrap();
    let packed = encoder.finish().unwrap();
    for (body, limit, expect) in [
        (&packed[..], 1 << 20, Ok(1 << 20)),
        (&packed.repeat(2)[..], 2 << 20, Ok(2 << 20)),
        (&packed[..], (1 << 20) - 1, Err(reason::BODY_TOO_LARGE)),
        (&packed[..packed.len() - 9], 1 << 20, Err(reason::PROTOCOL)),
        (b"plain text, not gzip", 1 << 20, Err(reason::PROTOCOL)),
    ] {
        let (url, _) =
            serve(vec![vec![[b"HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\n\r\n", body].concat()]]).await;
        let options = HttpOptions { gzip: true, body_bytes_max: limit, ..HttpOptions::default() };
        let found = fetch(&mut HttpClient::new(Dialer::default(), options), &Request::get(url)).await;
        assert_eq!(found.map(|body| body.len()).map_err(|error| error.reason), expect);
    }
}

#[tokio::test]
async fn credentials_do_not_follow_a_redirect_to_another_origin() {
    let (other, elsewhere) = serve(vec![vec![OK.into()]]).await;
    let (url, here) = serve(vec![vec![redirect("/next")], vec![redirect(other.as_str())]]).await;
    let mut request = Request { auth: Auth::bearer(Credential::Text("hunter2".into())), ..Request::get(url) };
    request.headers.insert("x-api-key", "hunter3".parse().unwrap());
    fetch(&mut HttpClient::new(Dialer::default(), HttpOptions::default()), &request).await.unwrap();
    let secrets = |requests: &Requests| -> Vec<usize> {
        requests.lock().unwrap().iter().map(|(_, head)| head.matches("hunter").count()).collect()
    };
    assert_eq!((secrets(&here), secrets(&elsewhere)), (vec![2, 2], vec![0]));
}

#[tokio::test]
async fn the_allow_list_applies_to_redirects_and_resolved_addresses() {
    let (other, elsewhere) = serve(vec![vec![OK.into()]]).await;
    let (url, _) = serve(vec![vec![redirect(other.as_str())]]).await;
    let allow = AllowList::parse([url.authority(), "127.9.0.0/16"]).unwrap();
    let mut client = HttpClient::new(Dialer::restricted(allow), HttpOptions::default());
    let by_name = other.as_str().replace("127.0.0.1", "localhost").parse().unwrap();
    for url in [url.clone(), by_name] {
        let error = fetch(&mut client, &Request::get(url)).await.unwrap_err();
        assert_eq!(error.reason, reason::NOT_ALLOWED, "{error}");
        assert!(error.message.contains("`remote_checks.allow`"), "{error}");
    }
    assert!(elsewhere.lock().unwrap().is_empty());
}

#[tokio::test]
async fn the_allow_list_applies_to_a_proxy_and_to_the_target_behind_it() {
    let (proxy, requests) = serve(vec![vec![OK.into()]]).await;
    let config =
        HttpConfig { proxy_url: format!("a:b@{}", proxy.authority()).into(), ..HttpConfig::default() };
    let (own, target) = (proxy.authority(), "127.0.0.2:81");
    let refused = Err(reason::NOT_ALLOWED);
    for (allow, expect) in [(vec![own], refused), (vec![target], refused), (vec![own, target], Ok(()))] {
        let dialer = Dialer::restricted(AllowList::parse(allow).unwrap());
        let mut client =
            HttpClient::new(dialer, HttpOptions::default()).with_settings(config.settings().unwrap().into());
        let found = fetch(&mut client, &Request::get(format!("http://{target}/a?b").parse().unwrap())).await;
        assert_eq!(found.map(drop).map_err(|error| error.reason), expect);
    }
    let [(_, head)] = &requests.lock().unwrap()[..] else { panic!("expected one request") };
    assert!(
        head.starts_with("get http://127.0.0.2:81/a?b http/1.1")
            && head.contains("proxy-authorization: basic ytpi"),
        "{head}"
    );
}

#[tokio::test]
async fn a_connection_is_kept_until_renewed_tls_files_are_usable() {
    let (url, requests) = serve(vec![vec![OK.into(); 3]; 3]).await;
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("ca.pem");
    // With these options, any file that exists is usable.
    let tls = TlsOptions { ca_file: Some(file.clone()), insecure_skip_verify: true, ..TlsOptions::default() };
    let mut client =
        HttpClient::new(Dialer::default(), HttpOptions { tls, keep_alive: true, ..HttpOptions::default() });
    for content in [Some("old"), None, Some("renewed")] {
        content.map_or_else(|| std::fs::remove_file(&file), |text| std::fs::write(&file, text)).unwrap();
        tokio::time::sleep(client::TLS_CHECK_INTERVAL).await;
        fetch(&mut client, &Request::get(url.clone())).await.unwrap();
    }
    assert_eq!(requests.lock().unwrap().iter().map(|(number, _)| *number).collect::<Vec<_>>(), [0, 0, 1]);
}

#[test]
fn invalid_options_are_explained_without_their_secrets() {
    for (config, expect) in [
        (r#"{"basic_auth": "a:hunter2"}"#, "such as { username"),
        (r#"{"authorization": "Bearer hunter2"}"#, "such as { type"),
        (r#"{"http_headers": {"A": "hunter2"}}"#, "{ secrets = ["),
        (r#"{"http_headers": {"A": {"secrets": "hunter2"}}}"#, "{ secrets = ["),
        (r#"{"proxy_connect_header": {"A": "hunter2"}}"#, "{ X-Key = ["),
        (r#"{"basic_auth": {"pass": "hunter2"}}"#, "unknown field `pass`"),
        (r#"{"bearer_token": ""}"#, "is empty"),
        (r#"{"authorization": {"credentials": " "}}"#, "is empty"),
    ] {
        let parsed = serde_json::from_str::<HttpConfig>(config);
        let message = parsed.map_or_else(|error| error.to_string(), |it| it.strict_settings().unwrap_err().1);
        assert!(message.contains(expect) && !message.contains("hunter2"), "{config}: {message}");
    }
    let pair: HttpConfig = serde_json::from_str(r#"{"basic_auth": ["a", "hunter2"]}"#).unwrap();
    assert!(pair.strict_settings().is_ok() && !format!("{pair:?}").contains("hunter2"));
}
