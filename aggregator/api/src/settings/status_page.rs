//! Merges the stored settings of the status page with the section `[status_page]`. Pure.

use super::STATUS_PAGE;
use quorate_notify::stored::Definitions;
use quorate_status_page::Config;

/// A page that the file turns on stays on, and keeps its services.
pub(super) fn merge(file: &Config, definitions: &Definitions) -> Result<Config, String> {
    let mut merged = file.clone();
    if definitions.names(STATUS_PAGE).is_empty() {
        return Ok(merged);
    }

    let mut stored: Config = definitions.section(STATUS_PAGE, "", &["enabled", "title", "service"])?;
    if !stored.enabled {
        return Ok(merged);
    }

    merged.enabled = true;
    if definitions.get(STATUS_PAGE, "").is_some_and(|keys| keys.contains_key("title")) {
        merged.title.clone_from(&stored.title);
    }

    merged.service.retain(|_| file.enabled);
    stored.service.retain(|service| merged.service.iter().all(|other| other.name != service.name));
    merged.service.append(&mut stored.service);

    if merged.service.is_empty() {
        return Err("`service` is empty: choose at least one service".to_owned());
    }

    match merged.problems().pop() {
        Some((_, problem)) => Err(problem),
        None => Ok(merged),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn publishes_only_the_services_of_an_enabled_source() {
        for (in_file, is_stored, expect) in [(true, true, "f s"), (false, true, "s"), (true, false, "f")] {
            let file = format!("enabled = {in_file}\ntitle = 'T'\nservice = [{{ name = 'f' }}]");
            let stored = serde_json::json!({"enabled": is_stored, "service": [{"name": "s"}]});
            let mut definitions = Definitions::default();
            definitions.insert(STATUS_PAGE, "", stored.to_string());
            let merged = merge(&toml::from_str(&file).unwrap(), &definitions).unwrap();
            let names: Vec<&str> = merged.service.iter().map(|service| service.name.as_str()).collect();
            assert_eq!(
                (merged.enabled, merged.title.as_str(), names.join(" ").as_str()),
                (true, "T", expect)
            );
        }
    }
}
