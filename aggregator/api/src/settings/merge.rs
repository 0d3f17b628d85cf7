//! One merge of the stored settings with those of the file. Building it compiles regular expressions, and so blocks.

use super::{FileSettings, STATUS_PAGE, status_page};
use quorate_notify::config::RouteConfig;
use quorate_notify::stored::{Definition, Definitions, MergedSettings, ROUTE};
use quorate_regexp::Reservation;
use quorate_status_page::Config as PageConfig;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::Arc;

/// For each stored route, its definition and its share of the budget for regular expressions.
pub(super) type Reservations = BTreeMap<String, Arc<(Definition, Reservation)>>;

/// The settings that result from a file and from stored definitions.
pub(super) struct Merge {
    pub file: Arc<FileSettings>,
    pub definitions: Definitions,
    pub merged: MergedSettings,
    pub status_page: PageConfig,
    pub reservations: Reservations,
}

impl Merge {
    /// Merges all definitions, whatever their cost. An unchanged route keeps its `earlier` reservation.
    pub(super) fn new(file: Arc<FileSettings>, definitions: Definitions, earlier: &Reservations) -> Merge {
        // First, so that the merge finds every expression compiled.
        let mut reservations = Reservations::new();
        for name in definitions.names(ROUTE) {
            let route = definitions.get(ROUTE, name).unwrap_or_default();
            let held = match earlier.get(name) {
                Some(held) if held.0 == route => held.clone(),
                _ => {
                    let ((), reservation) = Reservation::restore(|| compile(&route));
                    Arc::new((route, reservation))
                }
            };
            reservations.insert(name.to_owned(), held);
        }

        let mut merged = definitions.add_to(file.settings.clone(), &file.notify, file.dashboard.as_ref());
        let status_page = status_page::merge(&file.status_page, &definitions).unwrap_or_else(|problem| {
            merged.problems.insert((STATUS_PAGE, String::new()), problem);
            file.status_page.clone()
        });
        Merge { file, definitions, merged, status_page, reservations }
    }

    /// Merges `definitions`, in which one item is new or changed. The error says why that item is refused.
    pub(super) fn with_change(
        &self,
        definitions: Definitions,
        kind: &'static str,
        name: &str,
    ) -> Result<Merge, String> {
        let mut reservations = self.reservations.clone();
        if kind == ROUTE {
            let route = definitions.get(ROUTE, name).unwrap_or_default();
            let replaced_bytes = reservations.get(name).map_or(0, |held| held.1.bytes());
            let admitted = Reservation::admit_with_allowance(replaced_bytes, || compile(&route));
            let ((), reservation) = admitted.map_err(|error| format!("the route is refused: {error}"))?;
            reservations.insert(name.to_owned(), Arc::new((route, reservation)));
        }

        let merge = Merge::new(self.file.clone(), definitions, &reservations);
        if let Some(problem) = merge.merged.problems.get(&(kind, name.to_owned())) {
            return Err(problem.clone());
        }

        let mut problems = merge.merged.problems.iter();
        let newly_broken = problems.find(|(item, _)| !self.merged.problems.contains_key(item));
        if let Some(((kind, name), problem)) = newly_broken {
            return Err(format!("the change would break {kind} `{name}`: {problem}"));
        }
        Ok(merge)
    }

    pub(super) fn log_problems(&self) {
        for ((kind, name), problem) in &self.merged.problems {
            tracing::warn!(class = "action", %kind, %name, %problem, "a stored setting is not fully in effect");
        }
    }
}

/// Compiles the regular expressions of a route. The merge reports an invalid one.
fn compile(route: &Definition) {
    if let Ok(route) = RouteConfig::deserialize(route) {
        route.compile_severity_aliases();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_notify::NotifyConfig;
    use quorate_notify::stored::RECEIVER;
    use serde_json::json;

    fn definitions(receiver: &str, matchers: usize) -> Definitions {
        let mut definitions = Definitions::default();
        for name in ["old", "new"] {
            definitions.insert(
                RECEIVER,
                name,
                json!({"type": "webhook", "url": "https://example.com/"}).to_string(),
            );
        }
        let route = json!({"receivers": [receiver], "match": vec![r"a=~\pL{20}"; matchers]});
        definitions.insert(ROUTE, "big", route.to_string());
        definitions
    }

    #[test]
    fn stored_route_above_the_limit_stays_in_effect_and_can_change_but_not_grow() {
        let file =
            FileSettings::new(Default::default(), &NotifyConfig::default(), &PageConfig::default(), None);
        let merge = Merge::new(Arc::new(file), definitions("old", 600), &Reservations::new());
        assert_eq!(merge.merged.problems, BTreeMap::new());
        assert!(merge.merged.settings.terms.all().iter().any(|route| route.matchers.len() == 600));

        assert!(merge.with_change(definitions("new", 600), ROUTE, "big").is_ok());
        let refusal = merge.with_change(definitions("new", 601), ROUTE, "big").err().unwrap();
        assert!(refusal.contains("more than 8 MiB"), "{refusal}");
    }
}
