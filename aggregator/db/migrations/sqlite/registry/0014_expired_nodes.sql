-- Ephemeral nodes that have expired. A row keeps the node's history queryable; its name is free for a new node.
CREATE TABLE expired_nodes (
    id BIGINT PRIMARY KEY NOT NULL,
    name TEXT NOT NULL,
    cluster TEXT NOT NULL,
    zone TEXT,
    labels TEXT NOT NULL,
    expire_after_ms BIGINT,
    expired_ms BIGINT NOT NULL
);
