//! The flags that `plan` and `start` share.

use crate::command::nodes::parse_label;
use crate::conn::RolloutSpec;
use crate::quantity::parse_duration;
use anyhow::ensure;
use std::time::Duration;

/// What a rollout does, where and when.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("where").required(true).multiple(true))]
pub(super) struct Selection {
    /// reboot, upgrade, or an action that the hosts define
    action: String,
    /// The nodes of this cluster; repeatable
    #[arg(long = "cluster", group = "where", value_name = "CLUSTER")]
    clusters: Vec<String>,
    /// The nodes with this label; repeatable, and all must match
    #[arg(long = "label", group = "where", value_name = "NAME=VALUE", value_parser = parse_label)]
    labels: Vec<(String, String)>,
    /// This node; repeatable
    #[arg(long = "node", group = "where", value_name = "NODE")]
    nodes: Vec<String>,
    /// All nodes
    #[arg(long, group = "where", conflicts_with_all = ["clusters", "labels", "nodes"])]
    all: bool,
    /// The most nodes that are out at once, if that is safe
    #[arg(long, default_value_t = 1, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    /// How long a returned node must work without a new alert [default: 30s]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    soak: Option<Duration>,
    /// Halt if a step, or the wait for the next turn, takes longer [default: 20m]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    step_timeout: Option<Duration>,
    /// Leave out the nodes on which nothing is due
    #[arg(long)]
    due: bool,
    /// Begin turns only then, such as "sat,sun 02:00-05:00 Europe/Berlin"
    #[arg(long)]
    window: Option<String>,
    /// Run again in each window; implies --due
    #[arg(long, requires = "window")]
    repeat: bool,
}

impl Selection {
    pub(super) fn into_spec(self) -> anyhow::Result<RolloutSpec> {
        let mut spec = RolloutSpec::default();
        spec.action = self.action;
        spec.clusters = self.clusters;
        spec.nodes = self.nodes;
        spec.all = self.all;
        for (name, value) in self.labels {
            ensure!(
                !spec.labels.contains_key(&name),
                "--label {name} is given twice, and no node has both values"
            );
            spec.labels.insert(name, value);
        }

        spec.limit = self.limit;
        spec.soak = self.soak.map(TryInto::try_into).transpose()?;
        spec.timeout = self.step_timeout.map(TryInto::try_into).transpose()?;
        spec.only_due = self.due;
        spec.window = self.window.unwrap_or_default();
        spec.repeat = self.repeat;
        Ok(spec)
    }
}
