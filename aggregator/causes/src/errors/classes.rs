//! The classes of errors, and how servers, drivers and runtimes word them.

use super::Blame::{self, Own, Rejected, Symptom, Unreachable};
use super::{Class, alternatives};
use regex::bytes::{RegexSet, RegexSetBuilder};
use std::sync::LazyLock;

// The classes that a ranking matches with other evidence.
pub(crate) const CONNECTION_LIMIT: &str = "connection limit reached";
pub(crate) const DISK_FULL: &str = "disk full";
pub(crate) const OUT_OF_MEMORY: &str = "out of memory";
const READ_ONLY: &str = "read-only filesystem";
const OPEN_FILES: &str = "too many open files";
const TASK_LIMIT: &str = "thread or process limit reached";
const CONNTRACK_FULL: &str = "connection tracking table full";
pub(crate) const TIMED_OUT: &str = "timeout";
pub(crate) const UNRESOLVED: &str = "host name not resolved (DNS)";
/// The classes that describe a server's state, whatever its client sends.
pub(crate) const SERVER_STATES: &[&str] = &[
    DISK_FULL,
    "database closed to connections",
    "writes refused in read-only mode",
    "transaction IDs exhausted",
    "permission denied on data files",
    "data corrupt",
    "table full",
    "memory limit (maxmemory) reached",
    "writes refused by a read-only replica",
    "writes refused because saving to disk fails",
    "writes refused for too few replicas",
    "data still loading",
    "primary or cluster down",
    "certificate expired",
    "disk quota exceeded",
    READ_ONLY,
    "disk I/O error",
];

/// Precedes the HTTP status of a response that was received. A plain `status=` is usually that of one sent.
const STATUS: &str = r"(http( error)?|status code|with( status)?|(unexpected|bad|upstream) status|returned|answered|responded|response code|indicate success):? (status )?";
/// Follows a status, but not a count such as `returned 500 rows`.
const END: &str =
    r"(\.?$|\. |[^\w .]| (\W|$|(for|from|to|on|in|at|after|with|bad|not|internal|traceback)\b|\w+[=:]))";
/// Each kind of server, and the marks of its drivers.
const DRIVERS: [(&str, &str); 3] = [
    ("postgresql", r"postgres|psycopg|asyncpg|npgsql|\bpg::|\bpq: |connection to server (at|on socket)"),
    ("mysql", r"mysql|mariadb"),
    ("redis", r"(\b|io|p)redis(\b|conn|command|timeout|exception)|jedis|lettuce|valkey"),
];

/// The blame, server, words and expression of each class; the first match counts. Expressions match lower-case text,
/// and each of their lines is an alternative.
#[rustfmt::skip]
const CLASSES: &[(Blame, &str, &str, &str)] = &[
    // Consequences, whose text would also match a cause below.
    (Symptom, "", "client went away",
        r"client prematurely closed|client timed out|(receive data from|send data to) client
        connection to client lost|unexpected eof on client|clientabortexception|client (disconnected|closed)
        ignoring epipe|while sending to client|got (an error|timeout) (reading|writing) communication packets
        tls handshake error from|while ssl handshaking$|could not accept ssl|startup packet
        closed normally without authentication|brokenpipeerror"),
    (Symptom, "", "worker timed out",
        r"worker timeout|perhaps out of memory|harakiri|maximum execution time of|execution timed out
        rack::timeout"),
    (Symptom, "", "login of a check rejected", r#"quorate_check|(user|role) ["']quorate"#),
    (Symptom, "", "transaction already aborted",
        r"current transaction is aborted|discarded because of previous errors"),
    (Symptom, "", "advice at startup", r"overcommit|transparent huge|deprecat|reusing connections"),
    // systemd logs this whenever a forking service ends at once.
    (Symptom, "", "start not completed", r"can't open pid file \S+ \(yet\?\)"),
    // Any client of nginx can provoke these.
    (Symptom, "", "requested file not found",
        r#"\[error\] \S+ \*\d+ (\w+\(\) )?"[^"]*" (failed|is not found) \((2|20|36): "#),
    // PostgreSQL.
    (Rejected, "postgresql", "login rejected",
        r"authentication failed for user|no pg_hba.conf entry|pg_hba.conf rejects|not permitted to log in
        role \S+ does not exist|no password supplied|\b28p01\b|client password must be"),
    (Rejected, "postgresql", CONNECTION_LIMIT,
        r"too many clients already|remaining connection slots|too many connections for
        no more connections allowed"),
    (Rejected, "postgresql", "privilege missing",
        r"permission denied (for (table|relation|schema|sequence|database|function|view|materialized)|to (create|set))
        must be (owner of|superuser)|row-level security"),
    (Rejected, "postgresql", "database closed to connections", r"not currently accepting connections"),
    (Rejected, "postgresql", "writes refused in read-only mode",
        r"in a read-only transaction|cannot execute [\w ]+ during recovery"),
    (Rejected, "postgresql", "database missing", r"database \S+ does not exist"),
    (Rejected, "postgresql", "column missing", r"column \S+ (of relation \S+ )?does not exist"),
    (Rejected, "postgresql", "table missing", r"relation \S+ does not exist|no partition of relation"),
    (Rejected, "postgresql", "schema does not match the query",
        r"(schema|type|sequence) \S+ does not exist|function \S+\([^)]*\) does not exist|operator does not exist
        cached plan must not|but expression is of type|more expressions than target"),
    (Rejected, "postgresql", "deadlock", r"deadlock detected"),
    (Rejected, "postgresql", "blocked by a lock",
        r"due to lock timeout|could not obtain lock|still waiting for \w+lock"),
    (Rejected, "postgresql", "statement timeout", r"due to statement timeout"),
    (Rejected, "postgresql", "idle session ended by a timeout",
        r"due to (idle-in-transaction|idle-session|transaction) timeout"),
    (Rejected, "postgresql", "conflict between transactions", r"could not serialize access|conflict with recovery"),
    (Rejected, "postgresql", "sequence or integer range exhausted",
        r"nextval: reached|(integer|smallint|bigint) out of range"),
    (Rejected, "postgresql", "transaction IDs exhausted", r"database is not accepting commands"),
    (Rejected, "postgresql", DISK_FULL,
        r"could not (extend|write to|write block)[^:]*: (no space left|disk quota)|diskfull"),
    (Rejected, "postgresql", "permission denied on data files",
        r#"could not open file "(base|global|pg_)[^:]*: permission denied"#),
    (Rejected, "postgresql", "memory or temporary space exhausted",
        r"out of shared memory|could not resize shared memory|exceeds temp_file_limit"),
    (Rejected, "postgresql", "data corrupt",
        r#"invalid page in block|page verification failed|could not read blocks? \d
        (missing|unexpected) chunk number|could not open file "(base|global)/"#),
    (Rejected, "postgresql", "constraint violated", r"violates [\w -]+ constraint|value too long for type"),
    (Unreachable, "postgresql", "server starting or stopping",
        r"the database system is (starting|shutting|in recovery|not)|terminating connection (due to|because of)"),
    (Unreachable, "postgresql", "connection lost",
        r"server closed the connection unexpectedly|connection terminated unexpectedly|ssl syscall error
        ssl connection has been closed|while sending to the backend"),
    // MySQL and MariaDB.
    (Rejected, "mysql", "privilege missing",
        r"command denied to user|access denied for user \S+ to database|access denied. you need"),
    (Rejected, "mysql", "login rejected",
        r"access denied for user|this account is locked|is not allowed to connect to this|is blocked because of
        your password has expired|using insecure transport"),
    (Rejected, "mysql", CONNECTION_LIMIT,
        r"\b1040\W+too many connections|er_con_count_error|max_user_connections|has exceeded the 'max_"),
    (Rejected, "mysql", "writes refused in read-only mode",
        r"running with the --(super-)?read.only|table \S+ is read only|innodb is in read only"),
    (Rejected, "mysql", "database missing", r"unknown database '"),
    (Rejected, "mysql", "column missing", r"unknown column '"),
    (Rejected, "mysql", "table missing", r"table \S+ doesn't exist"),
    (Rejected, "mysql", "deadlock", r"deadlock found when"),
    (Rejected, "mysql", "blocked by a lock", r"lock wait timeout exceeded"),
    (Rejected, "mysql", "statement timeout", r"max_statement_time exceeded|maximum statement execution time"),
    (Rejected, "mysql", "table full", r"table \S+ is full"),
    (Rejected, "mysql", "data corrupt", r"marked as crashed|page corruption|incorrect key file"),
    (Rejected, "mysql", "request too large", r"packet bigger than|packet for query is too large"),
    (Rejected, "mysql", "constraint violated",
        r"duplicate entry '|foreign key constraint fails|(data too long|out of range value) for column
        doesn't have a default value|column \S+ cannot be null"),
    (Unreachable, "mysql", "connection lost",
        r"server has gone away|lost connection to (mysql )?server|protocol_connection_lost
        server shutdown in progress"),
    // Redis. Some drivers remove the code from the start of a reply.
    (Rejected, "redis", "memory limit (maxmemory) reached", r"when used memory"),
    (Rejected, "redis", "login rejected",
        r"\bnoauth\b|\bwrongpass\b|invalid username-password pair|err invalid password
        without any password configured|but no password is set|running in protected mode
        authentication required\."),
    (Rejected, "redis", "privilege missing", r"\bnoperm\b|no permissions to (run|access)"),
    (Rejected, "redis", CONNECTION_LIMIT, r"max number of clients"),
    (Rejected, "redis", "writes refused by a read-only replica", r"against a read only|on readonly replica"),
    (Rejected, "redis", "writes refused because saving to disk fails",
        r"\bmisconf\b|configured to save rdb snapshots|errors writing to the aof"),
    (Rejected, "redis", "writes refused for too few replicas", r"not enough good (replicas|slaves)"),
    (Rejected, "redis", "blocked by a script", r"is busy running a|slow script detected"),
    (Rejected, "redis", "data still loading", r"is loading the dataset"),
    (Rejected, "redis", "primary or cluster down",
        r"\b(masterdown|clusterdown)\b|link with master is down|no master found for"),
    (Rejected, "redis", "key of the wrong type",
        r"holding the wrong kind of value|value is not an integer or out of range"),
    (Rejected, "redis", "unknown command or script", r"(err|responseerror:) unknown command|no matching script"),
    (Rejected, "redis", "output buffer limit reached", r"overcoming of output buffer limits"),
    (Unreachable, "redis", "connection lost",
        r"max retries per request|socket closed unexpectedly|stream isn't writeable"),
    // Proxies and application servers.
    (Own, "", "worker connections exhausted", r"worker_connections are not enough"),
    (Own, "", "rate limit reached", r"limiting (requests|connections)(, excess| by zone)"),
    (Own, "", "request too large", r"intended to send too large"),
    (Own, "", "upstream header too large", r"upstream sent too big header"),
    (Own, "", "access forbidden by the configuration",
        r"access forbidden by rule|directory index of \S+ is forbidden|client denied by server configuration"),
    (Own, "", "redirect loop", r"redirection cycle|too ?many ?redirects|redirect count exceeded"),
    (Symptom, "", "all workers busy",
        r"reached (pm\.)?max_children|reached maxrequestworkers|rejectedexecutionexception"),
    (Symptom, "", "connection pool exhausted",
        r"pool (is |has been )?(exhausted|full)|queuepool limit|connection is not available, request
        timeout acquiring a connection|timeout exceeded when trying to connect
        (connection|resource) from (the )?pool|pool ?time(d )?out"),
    // Connections that fail with the error of a file.
    (Unreachable, "", "socket missing",
        r"(connect\(\) to|on socket) \S+ failed\W+(2: )?no such file|connect: no such file|connect enoent
        error 2 connecting to|through socket \S+ \(2\)"),
    (Rejected, "", "permission denied on the socket",
        r"(connect\(\) to|on socket) \S+ failed\W+(13: )?permission denied|connect: permission denied
        connect eacces|error 13 connecting to"),
    (Unreachable, "", "listen queue full", r"connect\(\) to \S+ failed \(11:|connect eagain"),
    // TLS and DNS.
    (Rejected, "", "certificate expired",
        r"certificate (has |is )?expired|cert_has_expired|certificateexpired|certificate is not yet valid"),
    (Rejected, "", "certificate for another name",
        r"(hostname|ip address) mismatch|certificate does not match|does not match (certificate|host name)
        certificate is (not )?valid for|no subject alternative"),
    (Rejected, "", "certificate not trusted",
        r"certificate.verify.(failed|error)|self.signed.cert|unknown (authority|ca\b)|unknownissuer
        unable to (get local issuer|verify the first|find valid certification)|pkix path|bad certificate
        certificate required|remote certificate is invalid"),
    (Rejected, "", "TLS handshake failed",
        r"wrong.version.number|handshake.failure|alert.protocol.version|no shared cipher
        ssl_do_handshake\(\) failed|sslhandshakeexception|server does not support ssl
        http response to https client|\beproto\b"),
    (Own, "", UNRESOLVED,
        r"name or service not known|failure in name resolution|could not translate host name
        \b(enotfound|eai_again|nxdomain|gaierror)\b|no such host|unknownhostexception|could not be resolved
        (could not|failed to) resolve (host|')|host not found|no address associated|no resolver defined
        getaddrinfo[\w .-]* failed|unknown (mysql )?server host|failed to lookup address|dial tcp: lookup"),
    // The operating system.
    (Own, "", DISK_FULL, r"no space left|\benospc\b|disk (is )?full|not enough space on the disk"),
    (Own, "", "disk quota exceeded", r"dis[kc] quota exceeded|\bedquot\b"),
    (Own, "", "file size limit reached", r"file too large|\befbig\b|file size limit exceeded"),
    (Own, "", READ_ONLY, r"read-only file ?system|\berofs\b"),
    (Own, "", OPEN_FILES,
        r"too many open files|\be[mn]file\b|out of file descriptors|no file descriptors available"),
    (Own, "", TASK_LIMIT,
        r"can't start new thread|(unable to|failed to|can't) create (a )?(new )?(native |os )?thread
        (cannot|could not|can't|failed to) fork[\w ]*: resource
        fork(\(\) failed|: retry|: resource| rejected by pids)|pthread_create\W+(failed|resource)
        spawn (\S+ )?eagain"),
    (Own, "", OUT_OF_MEMORY,
        r"out ?of ?memory|memoryerror|cannot allocate memory|\benomem\b|allowed memory size of|bad_alloc
        memory allocation of \d+ bytes failed|buffer allocation failed"),
    (Own, "", "address already in use",
        r"(address|port \d+) (is |was )?already in use|eaddrinuse|connection in use:|port is already allocated
        still could not bind"),
    (Own, "", "local address or port unavailable", r"cannot assign requested address|eaddrnotavail"),
    (Own, "", CONNTRACK_FULL, r"table full, dropping packet"),
    (Own, "", "disk I/O error",
        r"input/output error|\beio\b|disk i/o error|i/o error, dev|stale (nfs )?file handle
        structure needs cleaning"),
    (Own, "", "permission denied",
        r"permission denied|\b(eacces|eperm)\b|operation not permitted|file\.accessdeniedexception
        access to the path \S+ is denied|attempt to write a readonly database"),
    // The program and its files.
    (Own, "", "module or library missing",
        r"no module named|cannot find (module|package)|classnotfoundexception|noclassdeffounderror
        cannot load such file|cannot open shared object|could not load file or assembly
        failed opening required|class \S+ not found"),
    (Own, "", "incompatible module or library",
        r"importerror|module \S+ has no attribute|nosuch(method|field)error|unsupportedclassversion
        undefined symbol|version \S+ not found|node_module_version|does not provide an export|err_require_esm
        missingmethodexception"),
    (Own, "", "file or directory missing",
        r"no such file or directory|\benoent\b|(file|directory|template)notfound|nosuchfileexception
        unable to open database file|command not found"),
    (Own, "", "wrong type of file",
        r"\b(is|not) a directory|\be(is|not)dir\b|exec format error|too many levels of symbolic"),
    (Own, "", "certificate or key unusable",
        r"(cannot|could not) load (server )?(certificate|private key)|key.values.mismatch|no start line"),
    (Own, "", "file locked", r"database (table )?is locked|sqlite_busy|lock file \S+ already exists"),
    (Own, "", "table or column missing", r"no such (table|column)|has no column named"),
    (Own, "", "data corrupt",
        r"disk image is malformed|file is not a database|checksum mismatch|bad file format reading
        unpicklingerror"),
    (Own, "", "setting missing",
        r"(missing|undefined) (required )?(env\b|environment|setting|config)
        environment variable (\S+ )?(is )?(not|missing|required|must)|could not resolve placeholder"),
    (Own, "", "invalid configuration",
        r"\[emerg\]|(invalid|bad|malformed) config|config(uration)? ?(file )?(error|is invalid)
        configuration file \S+ (test failed|contains errors)
        (parse|parsing|load|loading) (the )?config\w*( file)?:|bad directive
        unrecognized configuration parameter|invalid value for parameter|syntax error in file
        unknown variable '|improperlyconfigured|configparser\.|tomldecodeerror|yaml\.(scanner|parser)
        yamlexception|could not load \S+\.conf\b"),
    (Symptom, "", "invalid JSON",
        r"jsondecodeerror|in json at position|not valid json|end of json input|jsonparseexception
        looking for beginning of value"),
    (Symptom, "", "invalid SQL", r"syntax error at (or near|end of input)|error in your sql syntax"),
    (Own, "", "syntax error in the code", r"\b(syntax|indentation)error\b|php parse error"),
    (Own, "", "stack overflow",
        r"maximum (recursion depth|call stack size)|stack ?overflow(error|exception|$)|stack level too deep
        overflowed its stack"),
    (Own, "", "process crashed",
        r"segmentation fault|segfault at|core dumped|(on|by|got) signal (4|6|7|11)\b|was sent sig(segv|bus)"),
    (Own, "", "process killed", r"(exited on|terminated by) signal 9\b"),
    // Any server.
    (Unreachable, "", "connection refused",
        r"connection ?refused|econnrefused|actively refused|connection to \S+ refused|connect call failed"),
    (Unreachable, "", "no route to the host",
        r"no route to host|(network|host) (is )?unreachable|\be(host|net)unreach"),
    (Rejected, "", "rate limit reached",
        r"STATUS429END|too many requests|rate.limit (exceeded|reached)|rate.limited|throttlingexception"),
    (Rejected, "", "credentials rejected",
        r"STATUS401END|\b401:? (client error|\(?unauthorized)|invalid api.key|authenticationerror|access_refused
        code = unauthenticated"),
    (Rejected, "", "access forbidden", r"STATUS403END|\b403:? (client error|\(?forbidden)|code = permissiondenied"),
    (Rejected, "", CONNECTION_LIMIT, r"too many connections"),
    (Unreachable, "", "request not accepted (HTTP 4xx)", r"STATUS4[0-3]\dEND|\b4\d\d client error"),
    (Unreachable, "", "server error (HTTP 5xx)",
        r"STATUS50[0-4]END|\b5\d\d server error|bad gateway|service unavailable|gateway time-?out"),
    (Unreachable, "", "no upstream available",
        r"no (live|healthy) upstream|has no server available|upstream server temporarily disabled
        circuit ?(breaker )?(is )?open"),
    (Unreachable, "", TIMED_OUT,
        r"timed ?out
        timeout ?(error|exception|expired|exceeded|reading|connecting|writing|waiting|awaiting|calling|while|after|of \d)
        (read|connect|connection|i/o|open|request|upstream|due to|error:|failed:) ?timeout($|[^\w=])
        deadline.?(exceeded|has elapsed)|operation was aborted"),
    (Unreachable, "", "connection lost",
        r"connection ?reset|econn(reset|aborted)|socket hang up|other side closed|upstream prematurely closed
        remote end closed|server disconnected|closed by (the )?(server|remote)
        connection (already closed|is closed|aborted)|broken pipe|\bepipe\b|incompleteread|empty reply from
        bad connection|: (unexpected )?eof$"),
    (Unreachable, "", "invalid response",
        r"upstream sent (invalid|no valid)|badstatusline|\bhpe_invalid|malformed http response"),
    (Unreachable, "", "connection failed",
        r"(could not|couldn't|cannot|can't|unable to|failed to) (connect|reach)
        (connection|request|call) to \S+ failed|fetch failed|communications link failure
        connect(ion)?(error|exception)|connection attempts? failed|code = unavailable"),
];

/// A resource that several services can lack at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Shortage {
    Storage,
    Files,
    Tasks,
    Conntrack,
    Memory,
    Dns,
}

impl Shortage {
    pub(crate) fn of(class: &Class) -> Option<Shortage> {
        match class.words {
            DISK_FULL | READ_ONLY => Some(Shortage::Storage),
            OPEN_FILES => Some(Shortage::Files),
            TASK_LIMIT => Some(Shortage::Tasks),
            CONNTRACK_FULL => Some(Shortage::Conntrack),
            OUT_OF_MEMORY => Some(Shortage::Memory),
            UNRESOLVED => Some(Shortage::Dns),
            _ => None,
        }
    }
}

/// The class of the headline, or else that of the whole message. Both are in lower case.
pub(super) fn find(headline: &str, message: &str) -> Option<&'static Class> {
    static WORDINGS: LazyLock<Option<RegexSet>> = LazyLock::new(|| set(CLASSES.iter().map(|row| row.3)));
    static MARKS: LazyLock<Option<RegexSet>> = LazyLock::new(|| set(DRIVERS.iter().map(|row| row.1)));
    // Each class as listed, and for each driver.
    static VARIANTS: LazyLock<Vec<(Class, [Class; 3])>> = LazyLock::new(|| {
        let mut variants = Vec::new();
        for &(blame, server, words, _) in CLASSES {
            variants.push((
                Class { words, blame, server },
                DRIVERS.map(|(server, _)| Class { words, blame, server }),
            ));
        }
        variants
    });
    let first = |set: &RegexSet| {
        [headline, message].into_iter().find_map(|text| set.matches(text.as_bytes()).into_iter().next())
    };
    let (class, by_driver) = VARIANTS.get(first(WORDINGS.as_ref()?)?)?;
    if !class.blame.is_remote() || !class.server.is_empty() {
        return Some(class);
    }
    first(MARKS.as_ref()?).map_or(Some(class), |driver| by_driver.get(driver))
}

fn set(expressions: impl Iterator<Item = &'static str>) -> Option<RegexSet> {
    let expressions =
        expressions.map(|lines| alternatives(lines).replace("STATUS", STATUS).replace("END", END));
    RegexSetBuilder::new(expressions).unicode(false).dfa_size_limit(8 << 20).build().ok()
}

#[cfg(test)]
mod tests {
    #[test]
    fn server_states_are_classes() {
        for words in super::SERVER_STATES {
            assert!(super::CLASSES.iter().any(|class| class.2 == *words), "{words}");
        }
    }
}
