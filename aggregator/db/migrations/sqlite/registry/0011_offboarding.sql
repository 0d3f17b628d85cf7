-- What revoking a user needs: see identity/registry/offboard.rs.

-- The admin who created the token. Null if the audit log had lost that entry before this migration.
ALTER TABLE tokens ADD COLUMN created_by TEXT;
UPDATE tokens SET created_by = audit.actor FROM audit
    WHERE audit.action = 'create_token' AND tokens.id = substr(audit.detail, instr(audit.detail, ', id ') + 5, 16);
CREATE INDEX tokens_name ON tokens (name);

-- Keys of revoked users. Enrolling one again would make its old certificates valid again.
CREATE TABLE revoked_keys (
    spki_sha256 TEXT PRIMARY KEY NOT NULL
);
