-- Quorum checks that were added through the API.
CREATE TABLE quorums (
    name TEXT PRIMARY KEY NOT NULL,
    -- The keys of a `[health.quorum]` section, in JSON, including its secrets.
    definition TEXT NOT NULL,
    -- Its nodes, separated by spaces. They are not safe to stop if the definition cannot be decoded.
    nodes TEXT NOT NULL
);
