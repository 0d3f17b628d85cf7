//! `quorate version`: the versions of the CLI and of the aggregator.

use crate::conn::Connection;
use crate::mark::Marks;
use crate::output::Output;
use crate::text::{Style, Text};
use serde::Serialize;

#[derive(Serialize)]
struct Versions {
    client: &'static str,
    /// Absent if the aggregator is not reachable.
    #[serde(skip_serializing_if = "Option::is_none")]
    aggregator: Option<String>,
}

/// Prints the versions. Succeeds without an aggregator, so that it also works as a check of the installation.
pub(crate) async fn run(conn: anyhow::Result<Connection>, output: &mut Output) -> anyhow::Result<u8> {
    let fetched = async { anyhow::Ok(conn?.aggregator().await?.version) }.await;
    let aggregator = fetched.as_ref().ok().cloned();
    output.show(&Versions { client: env!("CARGO_PKG_VERSION"), aggregator }, draw)?;
    if let Err(error) = fetched {
        output.message(&format!("the aggregator's version is unknown: {error:#}"));
    }
    Ok(0)
}

fn draw(versions: &Versions, _: Marks) -> Vec<Text> {
    let line = |name: &str, version: &str| {
        Text::new().with(Style::Dim, format!("{name:<12}")).with(Style::Plain, version)
    };
    let aggregator = versions.aggregator.as_deref().map(|version| line("aggregator", version));
    [line("client", versions.client)].into_iter().chain(aggregator).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Format;
    use crate::output::tests::captured;

    #[tokio::test]
    async fn succeeds_without_an_aggregator() {
        let (mut output, results, messages) = captured(Format::Table);
        assert_eq!(run(Err(anyhow::anyhow!("connection refused")), &mut output).await.unwrap(), 0);
        assert_eq!(results.text(), format!("client      {}\n", env!("CARGO_PKG_VERSION")));
        assert_eq!(messages.text(), "quorate: the aggregator's version is unknown: connection refused\n");
    }
}
