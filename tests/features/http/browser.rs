//! Drives Debian's headless Chromium through its WebDriver: JSON over HTTP, one call at a time.

use quorate_tests::http::{Answer, ask_within};
use quorate_tests::launch::reserve;
use quorate_tests::process::Process;
use quorate_tests::wait::{WAIT_MAX, until_some};
use rustix::process::geteuid;
use serde_json::{Value, json};
use std::ffi::OsStr;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;

/// Flags that stop the browser from contacting its vendor's servers.
const QUIET: [&str; 7] = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
];

/// A browser with one tab, closed on drop.
pub struct Browser {
    address: String,
    session: String,
    _driver: Process,
}

impl Browser {
    /// Starts one that keeps its files below `dir`.
    pub async fn start(dir: &Path) -> Browser {
        // With port 0, the driver picks one that is free for IPv6, and fails if it is taken for IPv4.
        let reserved = reserve("127.0.0.1");
        let port = format!("--port={}", reserved.local_addr().unwrap().port());
        let driver = Process::start(dir, "chromedriver", Path::new("chromedriver"), &[OsStr::new(&port)]);
        let address = until_some("the driver listens", async || {
            let text = std::fs::read_to_string(dir.join("chromedriver.out")).unwrap();
            let port = text.split("successfully on port ").nth(1)?.split_once('.')?.0.to_owned();
            port.parse::<u16>().ok().map(|port| format!("127.0.0.1:{port}"))
        });
        let mut browser = Browser { address: address.await, session: String::new(), _driver: driver };
        let mut args: Vec<String> = QUIET.iter().map(|&arg| arg.to_owned()).collect();
        args.push(format!("--user-data-dir={}", dir.join("chromium").display()));
        if geteuid().is_root() {
            // It does not start as root otherwise.
            args.push("--no-sandbox".to_owned());
        }
        let options = json!({ "goog:chromeOptions": { "args": args } });
        let wanted = json!({ "capabilities": { "alwaysMatch": options } });
        let begun = browser.call("POST", "/session", &wanted).await;
        browser.session = format!("/session/{}", begun["sessionId"].as_str().unwrap());
        browser
    }

    /// Opens an address.
    pub async fn open(&self, url: &str) {
        self.call("POST", &format!("{}/url", self.session), &json!({ "url": url })).await;
    }

    /// Evaluates a JavaScript expression in the page.
    pub async fn value(&self, expression: &str) -> Value {
        let script = json!({ "script": format!("return {expression}"), "args": [] });
        self.call("POST", &format!("{}/execute/sync", self.session), &script).await
    }

    /// Waits until the page shows `text`, and returns the page's text.
    pub async fn shows(&self, text: &str) -> String {
        let shown = async || {
            let all = self.value("document.body.innerText").await.as_str()?.to_owned();
            all.contains(text).then_some(all)
        };
        until_some(text, shown).await
    }

    async fn call(&self, method: &str, path: &str, body: &Value) -> Value {
        let body = body.to_string();
        let head = head(&self.address, method, path, body.len());
        let answer: Answer = ask_within(WAIT_MAX, &self.address, &head, &body).await;
        assert_eq!(answer.status, 200, "{path}: {answer:?}");
        answer.json()["value"].take()
    }
}

fn head(address: &str, method: &str, path: &str, length: usize) -> String {
    format!(
        "{method} {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\nContent-Type: application/json\r\n\
         Content-Length: {length}"
    )
}

impl Drop for Browser {
    /// Killing the driver would leave the browser running, and `drop` cannot use the async runtime.
    fn drop(&mut self) {
        if let Ok(mut stream) = TcpStream::connect(&self.address) {
            let head = head(&self.address, "DELETE", &self.session, 0);
            stream.set_read_timeout(Some(WAIT_MAX)).ok();
            stream.write_all(format!("{head}\r\n\r\n").as_bytes()).ok();
            // It answers when the browser is gone, and may leave the connection open.
            stream.read_exact(&mut [0; 1]).ok();
        }
    }
}
