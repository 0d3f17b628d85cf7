//! The workload of an application fleet: pods with histograms, and the panels of their dashboards.

mod data;
mod panels;

use super::workload::{Case, Workload};

pub fn workload() -> Workload {
    let cases = panels::PANELS.map(|(name, minutes, query)| Case::graph(name, minutes, query));
    Workload { part: "fleet", size_flag: "--fleet-pods", write: data::write, cases: cases.into() }
}
