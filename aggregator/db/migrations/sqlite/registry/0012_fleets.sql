-- Node labels, ephemeral nodes and join tokens: see registry/join.rs.

-- One `name=value` per line.
ALTER TABLE nodes ADD COLUMN labels TEXT NOT NULL DEFAULT '';
-- Set for an ephemeral node: how long it may be absent.
ALTER TABLE nodes ADD COLUMN expire_after_ms BIGINT;
-- A new name must not differ from an existing one only by case.
CREATE INDEX nodes_lower_name ON nodes (lower(name));

-- Copied to the nodes that the token enrols.
ALTER TABLE tokens ADD COLUMN labels TEXT NOT NULL DEFAULT '';
ALTER TABLE tokens ADD COLUMN expire_after_ms BIGINT;

-- A join token has the name `*`, and its `used_ms` stays null.
ALTER TABLE tokens ADD COLUMN uses BIGINT NOT NULL DEFAULT 0;
-- Null for no limit.
ALTER TABLE tokens ADD COLUMN uses_max BIGINT;
ALTER TABLE tokens ADD COLUMN joined_ms BIGINT;
