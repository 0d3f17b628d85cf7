//! How MySQL, MariaDB and their drivers word their errors.

use crate::errors::Errors;
use crate::errors::Fault::{self, ConnectionLimit, Rejected, State, Unreachable};

pub(super) const ERRORS: Errors = Errors { drivers: r"mysql|mariadb", classes: CLASSES };

#[rustfmt::skip]
const CLASSES: &[(Fault, &str, &str)] = &[
    (Rejected, "privilege missing",
        r"command denied to user|access denied for user \S+ to database|access denied. you need"),
    (Rejected, "login rejected",
        r"access denied for user|this account is locked|is not allowed to connect to this|is blocked because of
        your password has expired|using insecure transport"),
    (ConnectionLimit, "connection limit reached",
        r"\b1040\W+too many connections|er_con_count_error|max_user_connections|has exceeded the 'max_"),
    (State, "writes refused in read-only mode",
        r"running with the --(super-)?read.only|table \S+ is read only|innodb is in read only"),
    (Rejected, "database missing", r"unknown database '"),
    (Rejected, "column missing", r"unknown column '"),
    (Rejected, "table missing", r"table \S+ doesn't exist"),
    (Rejected, "deadlock", r"deadlock found when"),
    (Rejected, "blocked by a lock", r"lock wait timeout exceeded"),
    (Rejected, "statement timeout", r"max_statement_time exceeded|maximum statement execution time"),
    (State, "table full", r"table \S+ is full"),
    (State, "data corrupt", r"marked as crashed|page corruption|incorrect key file"),
    (Rejected, "request too large", r"packet bigger than|packet for query is too large"),
    (Rejected, "constraint violated",
        r"duplicate entry '|foreign key constraint fails|(data too long|out of range value) for column
        doesn't have a default value|column \S+ cannot be null"),
    (Unreachable, "connection lost",
        r"server has gone away|lost connection to (mysql )?server|protocol_connection_lost
        server shutdown in progress"),
];
