//! HTTP checks see what a browser sees: cookies, content encodings, character sets and many headers.

use crate::{outcome, read_request, serve};
use flate2::Compression;
use flate2::read::{DeflateEncoder, GzEncoder, ZlibEncoder};
use std::io::Read;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

/// [`page`], and 20 MiB of zeros.
const BROTLI_PAGE: &str = "1bcf02f81d09766c89dbaf895183f0f8844938b39762a3ab5d4aab107450fd311e13";
const BROTLI_ZEROS: &str = "cbffff3ff82700e2b14020f7fe8fffff7ff04f00c4611180eefd5ffeffffe09f0088c30200ddfb1f";

fn page() -> Vec<u8> {
    "<p>fatal error</p>".repeat(40).into_bytes()
}

fn bytes(hex: &str) -> Vec<u8> {
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
}

fn all(mut encoder: impl Read) -> Vec<u8> {
    let mut encoded = Vec::new();
    encoder.read_to_end(&mut encoded).unwrap();
    encoded
}

/// The outcome for a server that answers 200 with these headers.
async fn answered(headers: &str, body: &[u8], options: &str) -> String {
    let response = [format!("HTTP/1.1 200 OK\r\n{headers}\r\n\r\n").as_bytes(), body].concat();
    let address = serve(move |mut stream: TcpStream| {
        let response = response.clone();
        async move { read_request(&mut stream).await.and(stream.write_all(&response).await) }
    });
    outcome(&format!("http://{}", address.await), options).await
}

#[tokio::test]
async fn conditions_apply_to_the_decoded_body() {
    let (page, level) = (page(), Compression::fast());
    let gzip = |plain: &[u8]| all(GzEncoder::new(plain, level));
    for (name, body) in [
        ("br", bytes(BROTLI_PAGE)),
        ("deflate", all(ZlibEncoder::new(&page[..], level))),
        ("Deflate", all(DeflateEncoder::new(&page[..], level))),
        ("zstd", zstd::encode_all(&page[..], 1).unwrap()),
        ("gzip", gzip(&page)),
        ("x-gzip", gzip(&page)),
        ("br, gzip", gzip(&bytes(BROTLI_PAGE))),
        ("gzip\r\nContent-Encoding: gzip", gzip(&gzip(&page))),
    ] {
        let header = format!("Content-Encoding: {name}");
        let whole = "http.body_matches = '^(<p>fatal error</p>){40}$'";
        assert_eq!(answered(&header, &body, whole).await, "UP", "{name}");
        let error = answered(&header, &body, "http.body_not_contains = 'fatal error'").await;
        assert_eq!(error, "DOWN body: the body contains `fatal error`", "{name}");
        let cut = answered(&header, &body[..body.len() - 9], "http.body_not_contains = 'x'").await;
        assert!(cut.starts_with("DOWN protocol: invalid "), "{name}: {cut}");
        let large = answered(&header, &body, "http.body_size_max = '500B'").await;
        assert!(large.starts_with("DOWN body_too_large"), "{name}: {large}");
        assert_eq!(answered(&header, b"", "http.method = 'HEAD'").await, "UP", "{name}");
    }
    let bomb = answered("Content-Encoding: br", &bytes(BROTLI_ZEROS), "http.body_size_max = '100KiB'").await;
    assert!(bomb.starts_with("DOWN body_too_large"), "{bomb}");
    assert_eq!(
        answered("Content-Encoding: compress", &page, "http.body_not_contains = 'x'").await,
        "DOWN protocol: the body has the content encoding `compress`, expected gzip, deflate, br or zstd"
    );
    assert_eq!(answered("Content-Encoding: compress", &page, "").await, "UP");
    assert_eq!(answered("Content-Encoding: UTF-8", &page, "http.body_contains = 'fatal'").await, "UP");
}

#[tokio::test]
async fn conditions_apply_to_the_text_in_any_character_set() {
    let json = "http.json = {path = '$.a', equals = 'ü'}";
    let cases: [(&str, &[u8], &str, &str); 6] = [
        ("text/html; charset=gbk", b"\xd5\xfd\xb3\xa3", "http.body_contains = '正常'", "UP"),
        (
            "text/html",
            b"<meta charset=gbk>\xb4\xed",
            "http.body_not_contains = '错'",
            "DOWN body: the body contains `错`",
        ),
        ("application/json", b"\xef\xbb\xbf{\"a\":\"\xc3\xbc\"}", json, "UP"),
        ("application/json", b"\xff\xfe{\0\"\0a\0\"\0:\0\"\0\xfc\0\"\0}\0", json, "UP"),
        ("application/json; charset=latin1", b"{\"a\":\"\xfc\"}", json, "UP"),
        ("application/json; charset=latin1", b"{\"a\":\"\xc3\xbc\"}", json, "UP"),
    ];
    for (content_type, body, options, expect) in cases {
        assert_eq!(
            answered(&format!("Content-Type: {content_type}"), body, options).await,
            expect,
            "{body:?}"
        );
    }
}

#[tokio::test]
async fn many_headers_pass_and_too_many_name_the_limit() {
    let links = |count| "Link: </a.css>\r\n".repeat(count) + "X-Last: 1";
    assert_eq!(answered(&links(1500), b"", "http.response_headers.x-last = '1'").await, "UP");
    let refused = answered(&links(2500), b"", "").await;
    assert_eq!(refused, "DOWN protocol: the response has more than 2000 headers or 128 KiB of them");
}

#[tokio::test]
async fn cookies_follow_redirects_within_a_site_and_a_run() {
    let address = serve(async |mut stream: TcpStream| {
        let (request, port) = (read_request(&mut stream).await?, stream.local_addr()?.port());
        let head = match request.split(' ').nth(1).unwrap_or_default() {
            "/echo" => "200 OK".to_owned(),
            _ if request.contains("id=7") => "200 OK".to_owned(),
            "/away" => format!("302 Found\r\nLocation: http://localhost:{port}/echo\r\nSet-Cookie: id=7"),
            "/named" => "302 Found\r\nLocation: /named\r\nSet-Cookie: id=7; Domain=shop.test".to_owned(),
            _ => "302 Found\r\nLocation: /\r\nSet-Cookie: id=7; HttpOnly".to_owned(),
        };
        stream.write_all(format!("HTTP/1.1 {head}\r\n\r\n{request}").as_bytes()).await
    });
    let address = address.await;
    for (path, options) in [
        ("", "http.body_contains = 'Cookie: id=7'"),
        ("", "http.headers.Cookie = 'own=1'\nhttp.body_contains = 'Cookie: own=1; id=7'"),
        ("named", "http.headers.Host = 'www.shop.test'"),
        ("away", "http.headers.Cookie = 'own=1'\nhttp.body_not_contains = 'Cookie'"),
    ] {
        assert_eq!(outcome(&format!("http://{address}/{path}"), options).await, "UP", "{path} {options}");
    }
}
