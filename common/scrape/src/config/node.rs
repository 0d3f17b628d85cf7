//! Reads the files of scrape jobs and targets into a [`Node`].

pub(crate) use quorate_document::{DocumentError as Invalid, Node, Value};

use quorate_document::{Place, read_yaml};
use std::io::Read;
use std::path::Path;

/// Maximum size of a configuration or target file.
const FILE_BYTES_MAX: u64 = 16 << 20;
/// Maximum number of values in such a file.
const NODES_MAX: usize = 1_000_000;

/// An error that concerns a whole file.
pub(crate) fn in_file(message: String) -> Invalid {
    Invalid { place: Place::default(), message }
}

/// `file:line`, or the file alone if the line is unknown.
pub(crate) fn place(error: &Invalid, file: &str) -> String {
    if error.place.line == 0 { file.to_owned() } else { format!("{file}:{}", error.place.line) }
}

/// Parses YAML, which includes JSON.
pub(crate) fn from_yaml(text: &str) -> Result<Node, Invalid> {
    let documents = read_yaml(text, NODES_MAX);
    if let Some(Invalid { place, message }) = documents.errors.first() {
        return Err(Invalid { place: *place, message: format!("invalid YAML: {message}") });
    }
    let mut roots = documents.roots.into_iter().filter(|root| root.value != Value::Nothing);
    match (roots.next(), roots.next()) {
        (_, Some(second)) => {
            Err(second.invalid("invalid YAML: a second document; remove the `---` before it"))
        }
        (first, None) => Ok(first.unwrap_or(Node { place: Place::default(), value: Value::Nothing })),
    }
}

/// Reads a regular file.
pub(crate) fn read_text(path: &Path) -> Result<String, Invalid> {
    let text = read_file(path, FILE_BYTES_MAX).and_then(|bytes| {
        String::from_utf8(bytes).map_err(|_| std::io::Error::other("not UTF-8: save it as UTF-8"))
    });
    text.map_err(|error| in_file(format!("failed to read the file: {error}")))
}

/// Reads a regular file of at most `bytes_max`. Opening a named pipe would block.
pub(crate) fn read_file(path: &Path, bytes_max: u64) -> std::io::Result<Vec<u8>> {
    if !std::fs::metadata(path)?.is_file() {
        return Err(std::io::Error::other("not a regular file"));
    }
    let mut bytes = Vec::new();
    std::fs::File::open(path)?.take(bytes_max + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > bytes_max {
        return Err(std::io::Error::other(format!("larger than {bytes_max} bytes")));
    }
    Ok(bytes)
}
