-- ../../sqlite/registry/0022_rollouts.sql describes these tables.

CREATE TABLE rollouts (
    shard TEXT COLLATE "C" NOT NULL,
    id TEXT COLLATE "C" NOT NULL,
    body TEXT COLLATE "C" NOT NULL,
    PRIMARY KEY (shard, id)
);

CREATE TABLE rollout_turns (
    shard TEXT COLLATE "C" NOT NULL,
    rollout TEXT COLLATE "C" NOT NULL,
    node TEXT COLLATE "C" NOT NULL,
    body TEXT COLLATE "C" NOT NULL,
    PRIMARY KEY (shard, rollout, node)
);
