//! Writes the Atom feed (RFC 4287). Each update has its own entry, because readers do not announce a changed one.

use crate::announcement::Announcement;
use crate::html::{escape, utc};
use crate::summary::{Notice, Summary};

const ENTRIES_MAX: usize = 100;

struct Entry<'a> {
    id: String,
    updated: &'a str,
    title: String,
    text: String,
}

pub(crate) fn atom(summary: &Summary) -> String {
    let notices = summary.notices.iter().flat_map(of_notice);
    let mut entries: Vec<_> = notices.chain(summary.maintenance.iter().map(of_window)).collect();
    entries.sort_by_key(|entry| std::cmp::Reverse(entry.updated));
    let updated = entries.first().map_or(&*summary.updated, |entry| entry.updated);
    let entries: String = entries.iter().take(ENTRIES_MAX).map(xml).collect();

    // The page does not know its public address.
    let id: String = summary.title.bytes().map(|byte| format!("{byte:02x}")).collect();
    let title = escape(&summary.title);
    format!(
        "<?xml version=\"1.0\" encoding=\"utf-8\"?>\n<feed xmlns=\"http://www.w3.org/2005/Atom\">\
         <id>urn:quorate:status:{id}</id><title>{title}</title><updated>{updated}</updated>\
         <author><name>{title}</name></author><link rel=\"self\" href=\"feed.atom\"/><link href=\"./\"/>\n\
         {entries}</feed>\n"
    )
}

fn of_notice(notice: &Notice) -> Vec<Entry<'_>> {
    let mut steps: Vec<(&str, &str)> = notice.updates.iter().map(|it| (&*it.time, &*it.text)).collect();
    for time in notice.resolved.iter().chain([&notice.created]) {
        if steps.iter().all(|(known, _)| *known != time.as_str()) {
            steps.push((time.as_str(), ""));
        }
    }

    let entries = steps.into_iter().map(|(updated, text)| {
        let prefix = if notice.resolved.as_deref() == Some(updated) { "Resolved: " } else { "" };
        let id = format!("notice:{}:{updated}", notice.id);
        let title = format!("{prefix}{}", notice.title);
        Entry { id, updated, title, text: text.to_owned() }
    });
    entries.collect()
}

fn of_window(window: &Announcement) -> Entry<'_> {
    let Announcement { id, title, text, services, start, end, updated, .. } = window;
    let text = format!("Maintenance of {} from {} to {}.\n{text}", services.join(", "), utc(start), utc(end));
    Entry { id: format!("maintenance:{id}:{start}"), updated, title: title.clone(), text }
}

fn xml(entry: &Entry<'_>) -> String {
    let [id, title, text] = [&entry.id, &entry.title, &entry.text].map(|it| escape(it));
    format!(
        "<entry><id>urn:quorate:{id}</id><title>{title}</title><updated>{}</updated><link href=\"./\"/>\
         <content type=\"text\">{text}</content></entry>\n",
        entry.updated
    )
}
