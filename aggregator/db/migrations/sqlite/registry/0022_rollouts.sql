-- Rollouts, and the turns that guards ask for. Only the leader of their shard writes them.
CREATE TABLE rollouts (
    shard TEXT NOT NULL,
    id TEXT NOT NULL,
    -- JSON.
    body TEXT NOT NULL,
    PRIMARY KEY (shard, id)
);

-- Each node's part in a rollout.
CREATE TABLE rollout_turns (
    shard TEXT NOT NULL,
    rollout TEXT NOT NULL,
    node TEXT NOT NULL,
    -- JSON.
    body TEXT NOT NULL,
    PRIMARY KEY (shard, rollout, node)
);
