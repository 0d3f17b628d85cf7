//! A templated body and a consumer that does not accept it.

use super::*;
use crate::egress::{self, Egress};
use crate::receiver::Class;
use std::collections::VecDeque;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

const KEY: &str = "hunter2";
/// In place of a status: the consumer closes the connection.
const NO_RESPONSE: u16 = 0;

/// Answers with the statuses in turn and echoes each body. Returns `T` for a templated request and `D` for a default one.
async fn consume(listener: TcpListener, mut statuses: VecDeque<u16>) -> String {
    let mut requests = String::new();
    while let Some(status) = statuses.pop_front() {
        let (mut stream, mut bytes) = (listener.accept().await.unwrap().0, Vec::new());
        let (head, body) = loop {
            assert!(stream.read_buf(&mut bytes).await.unwrap() > 0);
            let text = String::from_utf8_lossy(&bytes);
            let whole = text.split_once("\r\n\r\n").filter(|it| serde_json::from_str::<Value>(it.1).is_ok());
            if let Some((head, body)) = whole {
                break (head.to_lowercase(), body.to_owned());
            }
        };
        let (letter, suffix) = if body.contains(KEY) { ('T', "") } else { ('D', "-default") };
        let header = format!("idempotency-key: {}{suffix}", page("").key).to_lowercase();
        assert!(head.lines().any(|line| line == header), "{head}");
        requests.push(letter);
        if status != NO_RESPONSE {
            let response = format!("HTTP/1.1 {status} X\r\ncontent-length: {}\r\n\r\n{body}", body.len());
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    }
    requests
}

/// Retries a page until it is delivered. Returns the requests, the errors, and the cause for `TemplateFailing`.
async fn deliver(statuses: &[u16]) -> (String, Vec<String>, Option<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let config = json!({"webhook": {"url": format!("http://{}/", listener.local_addr().unwrap())}});
    let consumer = tokio::spawn(consume(listener, statuses.iter().copied().collect()));
    let egress = egress::Config { allow: vec!["127.0.0.1".parse().unwrap()], ..egress::Config::default() };
    let egress = Arc::new(Egress::new(&egress).unwrap());
    let receiver = crate::receiver::open("r", &serde_json::from_value(config).unwrap(), &egress).unwrap();
    let templates = load("webhook", json!({"body": json!({"key": KEY}).to_string()}), &[]);
    let settings =
        templates.apply(Settings { receivers: [("r".into(), receiver)].into(), ..Settings::default() });
    let mut errors = Vec::new();
    while let Err(error) = settings.receivers["r"].deliver(&page(""), None, Duration::from_secs(60)).await {
        assert!(error.class != Class::Permanent && errors.len() < statuses.len(), "{statuses:?}: {error}");
        errors.push(error.to_string());
    }
    assert!(consumer.is_finished(), "{statuses:?}");
    (consumer.await.unwrap(), errors, templates.failing(SystemClock.now().wall).remove("r"))
}

#[tokio::test]
async fn errors_do_not_quote_a_templated_body() {
    let (_, errors, failure) = deliver(&[503, 422, 200]).await;
    assert_eq!(errors, ["`127.0.0.1` answered 503"]);
    assert_eq!(failure.unwrap(), "the result of the template was rejected: `127.0.0.1` answered 422");

    let templates = load("webhook", json!({"body": format!("{{{{ range {KEY:?} }}}}{{{{ end }}}}")}), &[]);
    assert!(templates.preview(&page("")).remove(0).1.unwrap_err().contains(KEY));
    let receivers = [("r".into(), Arc::new(Service::default()) as Arc<dyn Receiver>)].into();
    let settings = templates.apply(Settings { receivers, ..Settings::default() });
    settings.receivers["r"].send(&page(""), Duration::ZERO).await.unwrap();
    let failure = templates.failing(SystemClock.now().wall).remove("r").unwrap();
    assert_eq!(failure, "`template.body` failed: run `test-routes --preview` to see the cause");
}

#[tokio::test]
async fn the_default_follows_a_rejection_or_repeated_500s_under_its_own_key() {
    for (statuses, expect, is_failing) in [
        (&[422, 503, 422, 200][..], "TDTD", true),
        (&[500, 500, 500, 200], "TTTD", true),
        // Outages, whichever request ends them.
        (&[500, 500, 200], "TTT", false),
        (&[500, 500, 500, 500, 200], "TTTDT", false),
        (&[500, 500, 500, 500, 500, 200], "TTTDTD", false),
        (&[503, 504, 502, NO_RESPONSE, 200], "TTTTT", false),
        // A consumer that takes only the template's format.
        (&[500, 500, 500, 400, 200], "TTTDT", false),
        // A default that may have arrived is repeated, unless it is rejected.
        (&[500, 500, 500, NO_RESPONSE, 503, 200], "TTTDDD", false),
        (&[500, 500, 500, NO_RESPONSE, 400, 200], "TTTDDT", false),
    ] {
        let (requests, _, failure) = deliver(statuses).await;
        assert_eq!((requests.as_str(), failure.is_some()), (expect, is_failing), "{statuses:?}");
    }
}
