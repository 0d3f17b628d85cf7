-- Who else was told of an alert because nobody looked after it: see alert/escalation. Deleted with the alert.

CREATE TABLE escalations (
    alert TEXT NOT NULL,
    at_ms BIGINT NOT NULL,
    level BIGINT NOT NULL,
    -- All of it, as JSON.
    body TEXT NOT NULL,
    PRIMARY KEY (alert, at_ms, level)
);
