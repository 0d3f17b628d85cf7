-- Change events. Absent values are empty.
CREATE TABLE events (
    -- A hash of the other columns, so that recording an event again changes nothing.
    id TEXT PRIMARY KEY NOT NULL,
    at_ms BIGINT NOT NULL,
    kind TEXT NOT NULL,
    node TEXT NOT NULL,
    service TEXT NOT NULL,
    -- The name of the rule that was edited.
    rule TEXT NOT NULL,
    body TEXT NOT NULL,
    actor TEXT NOT NULL
);
CREATE INDEX events_at ON events (at_ms);

-- The last ranking of an alert's causes, as JSON. It outlasts the samples and log lines that it was made from.
CREATE TABLE alert_causes (
    alert TEXT PRIMARY KEY NOT NULL,
    at_ms BIGINT NOT NULL,
    body TEXT NOT NULL
);
CREATE INDEX alert_causes_at ON alert_causes (at_ms);
