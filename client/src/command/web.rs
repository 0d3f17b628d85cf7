//! `quorate web`: prints a one-time login link for the web UI, and optionally opens it.

use crate::conn::Connection;
use crate::output::Output;
use crate::text::Text;
use anyhow::{Context, bail};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use std::process::Stdio;
use std::time::Duration;
use tokio::process::Command;

/// The program that opens a URL in the user's default browser.
const OPENER: &str = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
/// Some openers run until the browser exits, so one still running after this time is assumed to have succeeded.
const OPENED_AFTER: Duration = Duration::from_secs(5);
/// Everything but the unreserved characters of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Command-line arguments.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Args {
    /// The page to show after login, such as `alerts/ID` or `nodes/NAME`, or a dashboard URL from a notification
    pub page: Option<String>,
    /// Also open the link in a browser; other users of this host can briefly see it in the process list
    #[arg(long)]
    pub open: bool,
}

/// Creates a link and prints it.
pub(crate) async fn run(args: Args, conn: &Connection, output: &mut Output) -> anyhow::Result<u8> {
    let mut link = conn.web_link().await?;
    if let Some(route) = args.page.as_deref().and_then(route) {
        link.url = format!("{}&next={}", link.url, utf8_percent_encode(&route, ESCAPED));
    }
    output.show(&link, |link, _| vec![Text::plain(&link.url)])?;
    if let Some(expires) = link.expires {
        output.message(&format!("the login link can be used once, until {expires}"));
    }
    if args.open {
        open(OPENER, &link.url).await?;
    }
    Ok(0)
}

/// The dashboard route of a page or URL, with a leading slash; `None` for the overview. A URL contributes only its
/// route, so the login secret never goes to another host.
fn route(page: &str) -> Option<String> {
    let page = page.trim();
    let is_url = page.starts_with("http://") || page.starts_with("https://");
    let route = match page.split_once('#') {
        // A login link, whose secret must not be repeated.
        Some((_, fragment)) if fragment.starts_with("link=") => {
            let next = fragment.split('&').find_map(|pair| pair.strip_prefix("next="))?;
            percent_decode_str(next).decode_utf8_lossy()
        }
        Some((base, fragment)) if is_url || base.is_empty() || fragment.starts_with('/') => fragment.into(),
        None if is_url => return None,
        _ => page.into(),
    };
    let route = route.trim_start_matches('/');
    (!route.is_empty()).then(|| format!("/{route}"))
}

/// Passes the URL to `program` without a shell. The URL is untrusted, so it must be HTTP or HTTPS.
async fn open(program: &str, url: &str) -> anyhow::Result<()> {
    if !url.starts_with("https://") && !url.starts_with("http://") {
        bail!("the aggregator's link is not an HTTP(S) URL");
    }

    let mut command = Command::new(program);
    let quiet = command.arg(url).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut child = quiet
        .process_group(0)
        .spawn()
        .with_context(|| format!("failed to start `{program}`: open the link manually"))?;
    let ended = tokio::time::timeout(OPENED_AFTER, child.wait()).await.ok().transpose()?;
    if ended.is_some_and(|status| !status.success()) {
        bail!("`{program}` found no browser: open the link manually");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Format;
    use crate::command::fake::Fake;
    use crate::output::tests::captured;

    #[tokio::test]
    async fn prints_only_link_to_stdout() {
        let (mut output, out, err) = captured(Format::Table);
        run(Args { page: None, open: false }, &Fake::default().serve().await, &mut output).await.unwrap();
        assert_eq!(out.text(), "http://127.0.0.1:7444/#link=qrl_1\n");
        assert_eq!(err.text(), "quorate: the login link can be used once, until 2026-11-20T19:06:05.000Z\n");
    }

    #[tokio::test]
    async fn link_opens_the_given_page() {
        let conn = Fake::default().serve().await;
        for (page, expect) in [
            ("alerts/9f2c", "&next=%2Falerts%2F9f2c"),
            ("#/alerts/9f2c", "&next=%2Falerts%2F9f2c"),
            ("https://ops.example/q/#/nodes/db-1?range=1h", "&next=%2Fnodes%2Fdb-1%3Frange%3D1h"),
            ("/explore?expr=a%20b&range=1h", "&next=%2Fexplore%3Fexpr%3Da%2520b%26range%3D1h"),
            ("https://ops.example/#link=qrl_0&next=%2Frules", "&next=%2Frules"),
            ("https://ops.example/#link=qrl_0", ""),
            ("https://ops.example/q/", ""),
            ("/", ""),
        ] {
            let (mut output, out, _) = captured(Format::Table);
            run(Args { page: Some(page.to_owned()), open: false }, &conn, &mut output).await.unwrap();
            assert_eq!(out.text(), format!("http://127.0.0.1:7444/#link=qrl_1{expect}\n"), "{page}");
        }
    }

    #[tokio::test]
    async fn opens_only_http_urls_and_reports_failures() {
        let check = async |program: &str, url: &str, expect: &str| {
            let opened = open(program, url).await;
            assert_eq!(opened.map_or_else(|error| error.to_string(), |()| String::new()), expect);
        };
        check("true", "http://a/#link=b", "").await;
        check("false", "https://a", "`false` found no browser: open the link manually").await;
        check("/no/such", "http://a", "failed to start `/no/such`: open the link manually").await;
        for wrong in ["file:///etc/passwd", "--version", "javascript:alert(1)"] {
            check("true", wrong, "the aggregator's link is not an HTTP(S) URL").await;
        }
    }
}
