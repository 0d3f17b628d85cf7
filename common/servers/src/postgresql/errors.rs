//! How PostgreSQL and its drivers word their errors.

use crate::errors::Errors;
use crate::errors::Fault::{
    self, ConnectionLimit, DiskFull, Rejected, Starting, State, Stopping, Unreachable,
};

pub(super) const ERRORS: Errors = Errors {
    drivers: r"postgres|psycopg|asyncpg|npgsql|\bpg::|\bpq: |connection to server (at|on socket)",
    classes: CLASSES,
};

#[rustfmt::skip]
const CLASSES: &[(Fault, &str, &str)] = &[
    (Rejected, "login rejected",
        r"authentication failed for user|no pg_hba.conf entry|pg_hba.conf rejects|not permitted to log in
        role \S+ does not exist|no password supplied|\b28p01\b|client password must be"),
    (ConnectionLimit, "connection limit reached",
        r"too many clients already|remaining connection slots|too many connections for
        no more connections allowed"),
    (Rejected, "privilege missing",
        r"permission denied (for (table|relation|schema|sequence|database|function|view|materialized)|to (create|set))
        must be (owner of|superuser)|row-level security"),
    (State, "database closed to connections", r"not currently accepting connections"),
    (State, "writes refused in read-only mode",
        r"in a read-only transaction|cannot execute [\w ]+ during recovery"),
    (Rejected, "database missing", r"database \S+ does not exist"),
    (Rejected, "column missing", r"column \S+ (of relation \S+ )?does not exist"),
    (Rejected, "table missing", r"relation \S+ does not exist|no partition of relation"),
    (Rejected, "schema does not match the query",
        r"(schema|type|sequence) \S+ does not exist|function \S+\([^)]*\) does not exist|operator does not exist
        cached plan must not|but expression is of type|more expressions than target"),
    (Rejected, "deadlock", r"deadlock detected"),
    (Rejected, "blocked by a lock",
        r"due to lock timeout|could not obtain lock|still waiting for \w+lock"),
    (Rejected, "statement timeout", r"due to statement timeout"),
    (Rejected, "idle session ended by a timeout",
        r"due to (idle-in-transaction|idle-session|transaction) timeout"),
    (Rejected, "conflict between transactions",
        r"could not serialize access|conflict with recovery"),
    (Rejected, "sequence or integer range exhausted",
        r"nextval: reached|(integer|smallint|bigint) out of range"),
    (State, "transaction IDs exhausted", r"database is not accepting commands"),
    (DiskFull, "disk full",
        r"could not (extend|write to|write block)[^:]*: (no space left|disk quota)|diskfull"),
    (State, "permission denied on data files",
        r#"could not open file "(base|global|pg_)[^:]*: permission denied"#),
    (Rejected, "memory or temporary space exhausted",
        r"out of shared memory|could not resize shared memory|exceeds temp_file_limit"),
    (State, "data corrupt",
        r#"invalid pages? (in|among) block|page verification failed|could not read blocks? \d
        (missing|unexpected) chunk number|could not open file "(base|global)/"#),
    (Rejected, "constraint violated", r"violates [\w -]+ constraint|value too long for type"),
    (Stopping, "server starting or stopping", r"the database system is shutting"),
    (Starting, "server starting or stopping",
        r"the database system is (starting|in recovery|not)|terminating connection because of"),
    (Unreachable, "server starting or stopping", r"terminating connection due to"),
    (Unreachable, "connection lost",
        r"server closed the connection unexpectedly|connection terminated unexpectedly|ssl syscall error
        ssl connection has been closed|while sending to the backend"),
];
