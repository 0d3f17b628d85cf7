-- Alerts, and everything that happened to them: see alert/database. A database of its own, so that ten thousand
-- alerts at once keep nobody waiting who asks whether a node may speak.

CREATE TABLE alerts (
    id TEXT PRIMARY KEY NOT NULL,
    rule TEXT NOT NULL,
    state TEXT NOT NULL,
    -- From 0, as severities are ordered.
    severity BIGINT NOT NULL,
    since_ms BIGINT NOT NULL,
    fired_ms BIGINT,
    resolved_ms BIGINT,
    -- The alert, as JSON.
    body TEXT NOT NULL,
    -- What is remembered of it to judge the next one with the same labels, as JSON; null once that is of no use.
    life TEXT
);
CREATE INDEX alerts_since ON alerts (since_ms);
CREATE INDEX alerts_life ON alerts (id) WHERE life IS NOT NULL;

-- Numbered without a hole, in the order in which they happened.
CREATE TABLE transitions (
    seq BIGINT PRIMARY KEY NOT NULL,
    at_ms BIGINT NOT NULL,
    change TEXT NOT NULL,
    alert TEXT NOT NULL,
    -- The alert after it, as JSON.
    body TEXT NOT NULL
);
CREATE INDEX transitions_alert ON transitions (alert, seq);

-- As far as rules are known to have been judged, and for how long in all. Only one row.
CREATE TABLE judged (
    id BIGINT PRIMARY KEY NOT NULL CHECK (id = 1),
    at_ms BIGINT NOT NULL,
    own_ms BIGINT NOT NULL,
    -- The number of the last transition: the oldest are deleted some day.
    seq BIGINT NOT NULL
);
