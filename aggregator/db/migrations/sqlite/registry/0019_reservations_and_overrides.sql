-- 1 for a restart that a supervisor made and counted. It is no part of the ID.
ALTER TABLE events ADD COLUMN automatic BIGINT NOT NULL DEFAULT 0;
UPDATE events SET automatic = 1 WHERE kind = 'restart' AND actor = '' AND body LIKE '% restarted automatically%';

-- Who holds a node's maintenance. 0.1.1 has it only in the reason: `[reserved by USER, holder ID] TEXT`.
CREATE TABLE reservations (
    node BIGINT PRIMARY KEY NOT NULL REFERENCES nodes (id) ON DELETE CASCADE,
    reserved_by TEXT NOT NULL,
    holder TEXT NOT NULL
);
WITH prefixes (node, names) AS (
    SELECT id, substr(maintenance_reason, 14, instr(maintenance_reason, ']') - 14) FROM nodes
    WHERE maintenance <> 0 AND maintenance_reason GLOB '[[]reserved by *]*'
), parts (node, reserved_by, holder) AS (
    SELECT node, substr(names, 1, instr(names, ', holder ') - 1), substr(names, instr(names, ', holder ') + 9)
    FROM prefixes WHERE instr(names, ', holder ') > 0
)
INSERT INTO reservations SELECT * FROM parts
    WHERE length(holder) BETWEEN 1 AND 253 AND holder NOT GLOB '*[^A-Za-z0-9_.-]*' AND holder = trim(holder, '.-');

-- A rule's pause and thresholds. In 0.1.1, they are a row of `rules` named `overrides ID`.
CREATE TABLE rule_overrides (
    -- The rule's ID.
    rule TEXT PRIMARY KEY NOT NULL,
    -- JSON.
    changes TEXT NOT NULL,
    changed_ms BIGINT NOT NULL,
    changed_by TEXT NOT NULL
);
-- In PostgreSQL, the old name becomes a view for older aggregators.
ALTER TABLE rules RENAME TO api_rules;
INSERT INTO rule_overrides SELECT substr(name, 11), definition, changed_ms, changed_by FROM api_rules
    WHERE substr(name, 1, 10) = 'overrides ' AND substr(definition, 1, 13) = '{"overrides":';
DELETE FROM api_rules WHERE name IN (SELECT 'overrides ' || rule FROM rule_overrides);
