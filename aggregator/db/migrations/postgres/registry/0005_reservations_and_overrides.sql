-- ../../sqlite/registry/0019_reservations_and_overrides.sql describes these tables. Leaders of 0.1.1 may still run on
-- other shards: the functions and the view exist only for them.

-- Avoids deadlocks: this is the lock of all changes, and the tables follow in the order in which a backup reads them.
SELECT pg_advisory_xact_lock(8175563244202059010);

ALTER TABLE events ADD COLUMN automatic BIGINT NOT NULL DEFAULT 0;
UPDATE events SET automatic = 1 WHERE kind = 'restart' AND actor = '' AND body LIKE '% restarted automatically%';

CREATE FUNCTION mark_automatic() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    NEW.automatic := 1;
    RETURN NEW;
END $$;
-- A restore has the term 0, and must store its rows unchanged.
CREATE TRIGGER mark_automatic BEFORE INSERT ON events FOR EACH ROW
    WHEN (NEW.kind = 'restart' AND NEW.actor = '' AND NEW.body LIKE '% restarted automatically%'
        AND current_setting('quorate.term', true) <> '0')
    EXECUTE FUNCTION mark_automatic();

-- Not columns of `nodes`, which would fail a running leader's prepared `SELECT *`.
CREATE TABLE reservations (
    node BIGINT PRIMARY KEY REFERENCES nodes (id) ON DELETE CASCADE,
    reserved_by TEXT COLLATE "C" NOT NULL,
    holder TEXT COLLATE "C" NOT NULL
);

CREATE FUNCTION reserve_from_reason() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    names TEXT[] := regexp_match(NEW.maintenance_reason,
        '^[[]reserved by ((?:(?!, holder )[^]])*), holder ([A-Za-z0-9_.-]{1,253})]');
BEGIN
    DELETE FROM quorate.reservations WHERE node = NEW.id;
    IF NEW.maintenance <> 0 AND names[2] = btrim(names[2], '.-') THEN
        INSERT INTO quorate.reservations VALUES (NEW.id, names[1], names[2]);
    END IF;
    RETURN NULL;
END $$;
CREATE TRIGGER reserve AFTER UPDATE OF maintenance_reason ON nodes
    FOR EACH ROW EXECUTE FUNCTION reserve_from_reason();
UPDATE nodes SET maintenance_reason = maintenance_reason WHERE maintenance <> 0;

CREATE TABLE rule_overrides (
    rule TEXT COLLATE "C" NOT NULL,
    changes TEXT COLLATE "C" NOT NULL,
    changed_ms BIGINT NOT NULL,
    changed_by TEXT COLLATE "C" NOT NULL,
    EXCLUDE USING hash (rule WITH =)
);
CREATE TRIGGER revise AFTER INSERT OR UPDATE OR DELETE ON rule_overrides EXECUTE FUNCTION revise('rules');
ALTER TABLE rules RENAME TO api_rules;
INSERT INTO rule_overrides SELECT substr(name, 11), definition, changed_ms, changed_by FROM api_rules
    WHERE substr(name, 1, 10) = 'overrides ' AND substr(definition, 1, 13) = '{"overrides":';
DELETE FROM api_rules WHERE name IN (SELECT 'overrides ' || rule FROM rule_overrides);

-- A backup selects `ctid` from every table.
CREATE VIEW rules AS
    SELECT name, definition, changed_ms, changed_by, ctid FROM api_rules
    UNION ALL SELECT 'overrides ' || rule, changes, changed_ms, changed_by, ctid FROM rule_overrides;

CREATE FUNCTION write_rule() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF TG_OP = 'DELETE' THEN
        DELETE FROM quorate.api_rules WHERE name = OLD.name;
        DELETE FROM quorate.rule_overrides WHERE 'overrides ' || rule = OLD.name;
        RETURN OLD;
    ELSIF substr(NEW.name, 1, 10) = 'overrides ' AND substr(NEW.definition, 1, 13) = '{"overrides":' THEN
        INSERT INTO quorate.rule_overrides VALUES (substr(NEW.name, 11), NEW.definition, NEW.changed_ms, NEW.changed_by);
    ELSE
        INSERT INTO quorate.api_rules VALUES (NEW.name, NEW.definition, NEW.changed_ms, NEW.changed_by);
    END IF;
    RETURN NEW;
END $$;
CREATE TRIGGER write INSTEAD OF INSERT OR DELETE ON rules FOR EACH ROW EXECUTE FUNCTION write_rule();
