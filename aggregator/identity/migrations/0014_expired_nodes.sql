-- Ephemeral nodes that have expired. A row keeps the node's history queryable; its name is free for a new node.
CREATE TABLE expired_nodes (
    id BIGINT PRIMARY KEY NOT NULL,
    name TEXT NOT NULL,
    cluster TEXT NOT NULL,
    zone TEXT,
    -- One `name=value` per line. Node labels have no control characters.
    labels TEXT NOT NULL,
    expired_ms BIGINT NOT NULL
);
