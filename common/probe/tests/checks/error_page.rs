//! The start of a failed HTTP response.

use crate::runner::report;
use crate::{check, read_request, serve};
use flate2::Compression;
use flate2::read::GzEncoder;
use quorate_common::appender::LatestSamples;
use quorate_common::clock::SystemClock;
use quorate_common::records::Records;
use quorate_probe::{CheckReport, HostPaths, Job, ResponseBody, Runner};
use std::io::Read;
use std::sync::Arc;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

async fn site(mut stream: TcpStream) -> std::io::Result<()> {
    let request = read_request(&mut stream).await?;
    let path = request.split([' ', '?']).nth(1).unwrap_or_default();
    let mut gzip = Vec::new();
    GzEncoder::new(&b"<title>Oops</title><p>pool exhausted"[..], Compression::fast())
        .read_to_end(&mut gzip)?;
    let (head, body) = match path {
        "/ok" => ("200 OK", &b"fine"[..]),
        "/gzip" => ("502 Bad Gateway\r\nContent-Type: text/html\r\nContent-Encoding: gzip", &gzip[..]),
        "/image" => ("500 Oops\r\nContent-Type: image/png", &b"PNG"[..]),
        "/login" => ("302 Found\r\nLocation: /echo\r\nSet-Cookie: session=f81d4fae7dec", &b""[..]),
        "/echo" => ("401 Unauthorized", request.as_bytes()),
        _ => ("503 Service Unavailable\r\nContent-Length: 100", &b"draining"[..]),
    };
    stream.write_all(&[format!("HTTP/1.1 {head}\r\n\r\n").as_bytes(), body].concat()).await?;
    if path == "/stalled" { std::future::pending().await } else { Ok(()) }
}

#[tokio::test]
async fn a_failed_status_comes_with_the_start_of_the_body() {
    let (address, records, id) = (serve(site).await, Records::default(), Job::local_report_id("api", 0));
    let (mut reports, mut bodies) = (records.view::<CheckReport>(), records.view::<ResponseBody>());
    let samples = Arc::new(LatestSamples::default());
    let mut runner = Runner::new(samples, records, Arc::new(SystemClock), HostPaths::default());
    let mut run = async |path: &str, options: &str| {
        let options = format!("interval = '400d'\n{options}");
        runner.set([Job::new(check(&format!("http://{address}/{path}"), &options))]);
        let found = report(&mut reports, &id, 1).await;
        bodies.refresh();
        let body = bodies.get(&id).map(|body| body.text.clone());
        runner.set([]);
        reports.refresh();
        bodies.refresh();
        assert_eq!(bodies.iter().count(), 0);
        (found.message, body)
    };
    assert_eq!(run("gzip", "").await.1.as_deref(), Some("Oops pool exhausted"));
    let (message, body) = run("stalled", "").await;
    assert_eq!(
        (&*message, body.as_deref()),
        ("HTTP 503 Service Unavailable, expected 2xx", Some("draining"))
    );
    for (path, options) in [("image", ""), ("ok", "http.status = 204"), ("echo", "http.status = 401")] {
        assert_eq!(run(path, options).await.1, None, "{path}");
    }
    let options = "username = 'probe'\npassword = 'hunter2'\nhttp.headers = { X-Key = 'zq81-vv07-pl33' }\n\
        http.body = '{\"password\": \"hunter2\", \"token\": \"wm55tt\"}'";
    let echo = run("echo?api_key=ab12cd", options).await.1.unwrap();
    assert!(
        echo.starts_with("POST /echo?api_key=<secret> HTTP/1.1") && echo.contains("Basic <secret>"),
        "{echo}"
    );
    assert!(["hunter2", "zq81", "wm55tt"].iter().all(|secret| !echo.contains(secret)), "{echo}");
    let echo = run("echo?api_key=ab%2Bcd%2Fef%2Bgh12%3D", "").await.1.unwrap();
    assert!(echo.starts_with("GET /echo?api_key=<secret> HTTP/1.1"), "{echo}");
    let echo = run("login", "").await.1.unwrap();
    assert!(echo.contains("session=<secret>"), "{echo}");
}
