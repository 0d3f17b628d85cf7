-- What held when, and what became of alerts and pages on their way to people: see chronicle/. Rows are added, and
-- deleted when they are old.

CREATE TABLE chronicle (
    id INTEGER PRIMARY KEY NOT NULL,
    at_ms BIGINT NOT NULL,
    kind TEXT NOT NULL,
    -- The name or id of what it is about.
    subject TEXT NOT NULL,
    -- JSON; null where something is no more.
    body TEXT NOT NULL
);
CREATE INDEX chronicle_subject ON chronicle (kind, subject, at_ms);
CREATE INDEX chronicle_at ON chronicle (kind, at_ms);
