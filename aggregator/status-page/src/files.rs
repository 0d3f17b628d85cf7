//! The files of the page, ready to send.

use crate::summary::Summary;
use crate::{badge, feed, html};
use bytes::Bytes;
use flate2::write::GzEncoder;
use std::collections::HashMap;
use std::io::Write;

const SVG: &str = "image/svg+xml";

/// By path below the page's address.
pub(crate) type Files = HashMap<String, File>;

/// A response body.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct File {
    /// Its media type.
    pub content_type: &'static str,
    /// Its content.
    pub plain: Bytes,
    /// The same with gzip, if it is large.
    pub gzip: Option<Bytes>,
}

pub(crate) fn of(summary: &Summary) -> Files {
    let common = [
        ("", "text/html; charset=utf-8", html::page(summary)),
        ("status.css", "text/css; charset=utf-8", include_str!("status.css").to_owned()),
        ("refresh.js", "text/javascript", include_str!("../../web/src/status-refresh.js").to_owned()),
        ("status.json", "application/json", serde_json::to_string(summary).unwrap_or_default()),
        ("feed.atom", "application/atom+xml", feed::atom(summary)),
        ("icon.svg", SVG, badge::icon(summary.status)),
        ("badge.svg", SVG, badge::status("status", summary.status)),
    ];

    let badges = summary.services.iter().flat_map(|service| {
        [("status", badge::status(&service.name, service.status)), ("uptime", badge::uptime(service))]
            .map(|(kind, svg)| (format!("badges/{}/{kind}.svg", service.id), file(SVG, svg)))
    });
    common.into_iter().map(|(path, kind, text)| (path.to_owned(), file(kind, text))).chain(badges).collect()
}

fn file(content_type: &'static str, text: String) -> File {
    let compress = || {
        let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(text.as_bytes()).and_then(|()| encoder.finish()).ok()
    };
    let gzip = (content_type != SVG).then(compress).flatten();
    File { content_type, plain: text.into(), gzip: gzip.map(Bytes::from) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::summary::State;
    use quorate_common::model::time::WallTime;
    use quorate_identity::registry::NoticeRow;
    use serde_json::json;

    #[test]
    fn files_have_no_markup_of_users_and_no_private_name() {
        let hostile = "<script>\"'&\u{1b}";
        let config = json!({"title": hostile, "service": [{"name": "private-db", "title": format!("Shop {hostile}")}]});
        let mut notice = NoticeRow::default();
        [notice.kind, notice.title, notice.text, notice.changed_by] =
            [hostile, hostile, hostile, "private-user"].map(Into::into);
        notice.updates.push((WallTime(0), hostile.into()));
        let (mut window, now) = (quorate_checks::MaintenanceWindow::default(), WallTime(1 << 60));
        [window.title, window.text, window.comment, window.changed_by] =
            [hostile, hostile, "private-comment", "private-user"].map(Into::into);
        window.nodes.insert("private-node".into());
        window.services.extend(["private-db".to_owned(), "private-other".to_owned()]);
        (window.start, window.duration_seconds) = (Some(now), 60);
        let config = serde_json::from_value(config).unwrap();
        let mut summary = Summary::new(&config, &[State::Outage], &HashMap::new(), &[notice], now);
        summary.maintenance.push(crate::announcement::Announcement::of(&window, &config, &[], now).unwrap());
        let files = of(&summary);
        assert_eq!(files.len(), 9);
        for (path, file) in &files {
            let text = std::str::from_utf8(&file.plain).unwrap();
            assert!(!text.contains("private") && !text.contains('\u{1b}'), "{path}: {text}");
            assert!(path == "status.json" || !text.contains("<script>"), "{path}: {text}");
        }
        let badge = std::str::from_utf8(&files["badges/shop-script/status.svg"].plain).unwrap();
        assert!(
            badge.contains("<title>Shop &#60;script&#62;&#34;&#39;&#38;\u{fffd}: outage</title>"),
            "{badge}"
        );
    }
}
