-- What nodes were doing when alerts began: see evidence/database. Beside alerts, with which it goes.

-- What one node was doing at one moment.
CREATE TABLE evidence (
    key TEXT PRIMARY KEY NOT NULL,
    at_ms BIGINT NOT NULL,
    -- What pages say of it.
    lines TEXT NOT NULL,
    -- Packed JSON.
    body BLOB NOT NULL
);
CREATE INDEX evidence_at ON evidence (at_ms);

-- Which alerts it belongs to: many that begin together share it.
CREATE TABLE alert_evidence (
    alert TEXT NOT NULL,
    -- What the alert was then: pending or firing.
    occasion TEXT NOT NULL,
    evidence TEXT NOT NULL,
    PRIMARY KEY (alert, occasion)
);
CREATE INDEX alert_evidence_evidence ON alert_evidence (evidence);
