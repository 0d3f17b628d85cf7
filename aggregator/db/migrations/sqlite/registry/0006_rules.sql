-- Rules that were made by calls, beside those of files: see serve/rule/book.rs.

CREATE TABLE rules (
    name TEXT PRIMARY KEY NOT NULL,
    -- What the call said, in JSON.
    definition TEXT NOT NULL,
    changed_ms BIGINT NOT NULL,
    changed_by TEXT NOT NULL
);
