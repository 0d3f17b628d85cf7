//! `quorate rules presets`: the presets of built-in rules, and which of their rules are enabled.

use crate::mark::Marks;
use crate::table::{Table, left};
use crate::text::{Style, Text};
use crate::view::Rule;
use serde::Serialize;

/// All presets, those with enabled rules first.
#[derive(Debug, Serialize)]
pub(crate) struct PresetList {
    presets: Vec<Preset>,
}

#[derive(Debug, Serialize)]
struct Preset {
    name: String,
    enabled_rules: Vec<String>,
    disabled_rules: Vec<String>,
}

impl PresetList {
    /// Groups the built-in rules by preset.
    pub(crate) fn new(rules: Vec<Rule>) -> PresetList {
        let mut presets: Vec<Preset> = Vec::new();
        for rule in rules {
            let Some(name) = rule.preset else { continue };
            let at = presets.iter().position(|preset| preset.name == name).unwrap_or_else(|| {
                presets.push(Preset { name, enabled_rules: Vec::new(), disabled_rules: Vec::new() });
                presets.len() - 1
            });
            let Preset { enabled_rules, disabled_rules, .. } = &mut presets[at];
            if rule.disabled { disabled_rules } else { enabled_rules }.push(rule.name);
        }
        PresetList { presets }
    }

    /// One row per rule, so that no name is cut off.
    pub(crate) fn draw(&self, marks: Marks) -> Vec<Text> {
        if self.presets.is_empty() {
            return vec![Text::plain("This aggregator has no presets: upgrade it.")];
        }

        let mut table = Table::new(&[left("PRESET"), left("STATE"), left("RULE")]);
        for preset in &self.presets {
            let enabled = preset.enabled_rules.iter().map(|rule| (Style::Good, "enabled", rule));
            let disabled = preset.disabled_rules.iter().map(|rule| (Style::Dim, "disabled", rule));
            for (style, state, rule) in enabled.chain(disabled) {
                let name = Text::new().with(Style::Bold, &preset.name);
                table.row([name, Text::new().with(style, state), Text::plain(rule)]);
            }
        }

        let hint = "To enable more, set `presets` or `enabled` under [rules] in aggregator.toml and reload.";
        [table.lines(marks), vec![Text::new(), Text::new().with(Style::Dim, hint)]].concat()
    }
}
