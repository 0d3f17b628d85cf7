-- ../../sqlite/registry/0018_quorums.sql describes this table.

CREATE TABLE quorums (
    name TEXT COLLATE "C" PRIMARY KEY,
    definition TEXT COLLATE "C" NOT NULL,
    nodes TEXT COLLATE "C" NOT NULL
);

CREATE TRIGGER revise AFTER INSERT OR UPDATE OR DELETE ON quorums EXECUTE FUNCTION revise('checks');
