//! Tells a mistyped `--node` from a node that has nothing to report.

use crate::conn::Connection;
use crate::output::Output;

/// For a result without the node. An unknown name is no error, because alerts and events outlast their node.
pub(super) async fn warn(name: &str, conn: &Connection, output: &mut Output) {
    if name.is_empty() {
        return;
    }

    let warning = match conn.nodes("").await {
        Ok(list) if list.nodes.iter().any(|node| node.name == name) => return,
        Ok(_) => format!("no node is named `{name}`: see `quorate nodes`"),
        Err(error) => format!("the node `{name}` may not exist: {error}"),
    };
    output.warn(&[warning]);
}
