-- Service checks that were created through the API.
CREATE TABLE checks (
    name TEXT PRIMARY KEY NOT NULL,
    -- The submitted definition, in JSON, including its secrets.
    definition TEXT NOT NULL,
    changed_ms BIGINT NOT NULL,
    changed_by TEXT NOT NULL
);

-- The token that may send the heartbeats of a check, which can also be defined in the configuration.
CREATE TABLE heartbeat_tokens (
    name TEXT PRIMARY KEY NOT NULL,
    sha256 TEXT NOT NULL
);

-- What service evaluation needs after a restart: last heartbeats and open problems. Values are JSON.
CREATE TABLE service_state (
    name TEXT PRIMARY KEY NOT NULL,
    value TEXT NOT NULL
);
