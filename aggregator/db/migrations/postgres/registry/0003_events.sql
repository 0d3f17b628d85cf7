-- ../../sqlite/registry/0017_events.sql describes these tables.

CREATE TABLE events (
    id TEXT COLLATE "C" PRIMARY KEY,
    at_ms BIGINT NOT NULL,
    kind TEXT COLLATE "C" NOT NULL,
    node TEXT COLLATE "C" NOT NULL,
    service TEXT COLLATE "C" NOT NULL,
    rule TEXT COLLATE "C" NOT NULL,
    body TEXT COLLATE "C" NOT NULL,
    actor TEXT COLLATE "C" NOT NULL
);
CREATE INDEX events_at ON events (at_ms);

CREATE TABLE alert_causes (
    alert TEXT COLLATE "C" PRIMARY KEY,
    at_ms BIGINT NOT NULL,
    body TEXT COLLATE "C" NOT NULL
);
CREATE INDEX alert_causes_at ON alert_causes (at_ms);
