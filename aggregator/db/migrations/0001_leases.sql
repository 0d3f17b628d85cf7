-- One row per shard. All times are the database's.
CREATE TABLE leases (
    shard TEXT PRIMARY KEY,
    term BIGINT NOT NULL,
    holder TEXT NOT NULL,
    expires TIMESTAMPTZ NOT NULL,
    -- The holder stopped cleanly.
    released BOOLEAN NOT NULL,
    -- The holder no longer serves, and is about to release the lease.
    stopping BOOLEAN NOT NULL DEFAULT false,
    renewals BIGINT NOT NULL DEFAULT 0,
    -- Makes `term` a key. A takeover then waits for fenced transactions, and a renewal does not.
    UNIQUE (shard, term)
);

CREATE TABLE standbys (
    shard TEXT NOT NULL,
    name TEXT NOT NULL,
    seen TIMESTAMPTZ NOT NULL,
    PRIMARY KEY (shard, name)
);

-- Which of a node's frames are in the remote store.
CREATE TABLE checkpoints (
    shard TEXT NOT NULL,
    node BIGINT NOT NULL,
    body BYTEA NOT NULL,
    PRIMARY KEY (shard, node)
);

-- Refuses a write from a former leader. Connections without a term belong to commands such as `init`.
CREATE FUNCTION check_term() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    own_term BIGINT := coalesce(nullif(current_setting('quorate.term', true), ''), '0');
BEGIN
    IF own_term > 0 THEN
        PERFORM 1 FROM quorate_ha.leases
            WHERE shard = current_setting('quorate.shard') AND term = own_term FOR KEY SHARE;
        IF NOT FOUND THEN
            RAISE EXCEPTION 'another aggregator has taken over from term %', own_term USING ERRCODE = 'QH001';
        END IF;
    END IF;
    RETURN NULL;
END $$;

-- Runs after every migration, so that no table and no statement can miss the check.
CREATE FUNCTION fence_tables(schema_name TEXT) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    unfenced regclass;
BEGIN
    FOR unfenced IN
        SELECT c.oid FROM pg_class c
        WHERE c.relnamespace = schema_name::regnamespace AND c.relkind = 'r'
            AND c.relname <> '_sqlx_migrations' AND c.oid <> 'quorate_ha.leases'::regclass
            AND NOT EXISTS (SELECT 1 FROM pg_trigger WHERE tgrelid = c.oid AND tgname = 'fence')
    LOOP
        EXECUTE format(
            'CREATE TRIGGER fence BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON %s '
            'FOR EACH STATEMENT EXECUTE FUNCTION quorate_ha.check_term()', unfenced);
    END LOOP;
END $$;
