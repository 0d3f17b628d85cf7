-- What `default` in `[rules] presets` stands for: see identity/registry/rule.rs. Only `init` writes the row, so an
-- installation that predates presets has none and keeps all its built-in rules.
CREATE TABLE default_presets (
    name TEXT PRIMARY KEY NOT NULL
);
