//! The classes of errors, and how servers, drivers and runtimes word them.

use super::Blame::{self, Own, Rejected, Symptom, Unreachable};
use super::Kind::{self, Other, State};
use super::{Class, alternatives};
use quorate_servers::KINDS;
use quorate_servers::errors::{Errors, Fault};
use regex::bytes::{RegexSet, RegexSetBuilder};
use std::sync::LazyLock;

/// Precedes the HTTP status of a response that was received. A plain `status=` is usually that of one sent.
const STATUS: &str = r"(http( error)?|status code|with( status)?|(unexpected|bad|upstream) status|returned|answered|responded|response code|indicate success):? (status )?";
/// Follows a status, but not a count such as `returned 500 rows`.
const END: &str =
    r"(\.?$|\. |[^\w .]| (\W|$|(for|from|to|on|in|at|after|with|bad|not|internal|traceback)\b|\w+[=:]))";

/// The blame, kind, words and expression of a class. Expressions match lower-case text, and each of their lines is an
/// alternative.
type Row = (Blame, Kind, &'static str, &'static str);

/// Consequences, whose text would also match a cause.
#[rustfmt::skip]
const CONSEQUENCES: &[Row] = &[
    (Symptom, Other, "client went away",
        r"client prematurely closed|client timed out|(receive data from|send data to) client
        connection to client lost|unexpected eof on client|clientabortexception|client (disconnected|closed)
        ignoring epipe|while sending to client|got (an error|timeout) (reading|writing) communication packets
        tls handshake error from|while ssl handshaking$|could not accept ssl|startup packet
        closed normally without authentication|brokenpipeerror"),
    (Symptom, Other, "worker timed out",
        r"worker timeout|perhaps out of memory|harakiri|maximum execution time of|execution timed out
        rack::timeout"),
    (Symptom, Other, "login of a check rejected", r#"quorate_check|(user|role) ["']quorate"#),
    (Symptom, Other, "transaction already aborted",
        r"current transaction is aborted|discarded because of previous errors"),
    (Symptom, Other, "advice at startup", r"overcommit|transparent huge|deprecat|reusing connections"),
    // systemd logs this whenever a forking service ends at once.
    (Symptom, Other, "start not completed", r"can't open pid file \S+ \(yet\?\)"),
    // Any client of nginx can provoke these.
    (Symptom, Other, "requested file not found",
        r#"\[error\] \S+ \*\d+ (\w+\(\) )?"[^"]*" (failed|is not found) \((2|20|36): "#),
];

/// The classes that follow those of the kinds of server.
#[rustfmt::skip]
const GENERAL: &[Row] = &[
    // Proxies and application servers.
    (Own, Other, "worker connections exhausted", r"worker_connections are not enough"),
    (Own, Other, "rate limit reached", r"limiting (requests|connections)(, excess| by zone)"),
    (Own, Other, "request too large", r"intended to send too large"),
    (Own, Other, "upstream header too large", r"upstream sent too big header"),
    (Own, Other, "access forbidden by the configuration",
        r"access forbidden by rule|directory index of \S+ is forbidden|client denied by server configuration"),
    (Own, Other, "redirect loop", r"redirection cycle|too ?many ?redirects|redirect count exceeded"),
    (Symptom, Other, "all workers busy",
        r"reached (pm\.)?max_children|reached maxrequestworkers|rejectedexecutionexception"),
    (Symptom, Other, "connection pool exhausted",
        r"pool (is |has been )?(exhausted|full)|queuepool limit|connection is not available, request
        timeout acquiring a connection|timeout exceeded when trying to connect
        (connection|resource) from (the )?pool|pool ?time(d )?out"),
    // Connections that fail with the error of a file.
    (Unreachable, Kind::NotRunning, "socket missing",
        r"(connect\(\) to|on socket) \S+ failed\W+(2: )?no such file|connect: no such file|connect enoent
        error 2 connecting to|through socket \S+ \(2\)"),
    (Rejected, Other, "permission denied on the socket",
        r"(connect\(\) to|on socket) \S+ failed\W+(13: )?permission denied|connect: permission denied
        connect eacces|error 13 connecting to"),
    (Unreachable, Other, "listen queue full", r"connect\(\) to \S+ failed \(11:|connect eagain"),
    // TLS and DNS.
    (Rejected, State, "certificate expired",
        r"certificate (has |is )?expired|cert_has_expired|certificateexpired|certificate is not yet valid"),
    (Rejected, Other, "certificate for another name",
        r"(hostname|ip address) mismatch|certificate does not match|does not match (certificate|host name)
        certificate is (not )?valid for|no subject alternative"),
    (Rejected, Other, "certificate not trusted",
        r"certificate.verify.(failed|error)|self.signed.cert|unknown (authority|ca\b)|unknownissuer
        unable to (get local issuer|verify the first|find valid certification)|pkix path|bad certificate
        certificate required|remote certificate is invalid"),
    (Rejected, Other, "TLS handshake failed",
        r"wrong.version.number|handshake.failure|alert.protocol.version|no shared cipher
        ssl_do_handshake\(\) failed|sslhandshakeexception|server does not support ssl
        http response to https client|\beproto\b"),
    (Own, Kind::Unresolved, "host name not resolved (DNS)",
        r"name or service not known|failure in name resolution|could not translate host name
        \b(enotfound|eai_again|nxdomain|gaierror)\b|no such host|unknownhostexception|could not be resolved
        (could not|failed to) resolve (host|')|host not found|no address associated|no resolver defined
        getaddrinfo[\w .-]* failed|unknown (mysql )?server host|failed to lookup address|dial tcp: lookup"),
    // The operating system.
    (Own, Kind::DiskFull, "disk full", r"no space left|\benospc\b|disk (is )?full|not enough space on the disk"),
    (Own, State, "disk quota exceeded", r"dis[kc] quota exceeded|\bedquot\b"),
    (Own, Other, "file size limit reached", r"file too large|\befbig\b|file size limit exceeded"),
    (Own, Kind::ReadOnly, "read-only filesystem", r"read-only file ?system|\berofs\b"),
    (Own, Kind::OpenFiles, "too many open files",
        r"too many open files|\be[mn]file\b|out of file descriptors|no file descriptors available"),
    (Own, Kind::TaskLimit, "thread or process limit reached",
        r"can't start new thread|(unable to|failed to|can't) create (a )?(new )?(native |os )?thread
        (cannot|could not|can't|failed to) fork[\w ]*: resource
        fork(\(\) failed|: retry|: resource| rejected by pids)|pthread_create\W+(failed|resource)
        spawn (\S+ )?eagain"),
    (Own, Kind::OutOfMemory, "out of memory",
        r"out ?of ?memory|memoryerror|cannot allocate memory|\benomem\b|allowed memory size of|bad_alloc
        memory allocation of \d+ bytes failed|buffer allocation failed"),
    (Own, Other, "address already in use",
        r"(address|port \d+) (is |was )?already in use|eaddrinuse|connection in use:|port is already allocated
        still could not bind"),
    (Own, Other, "local address or port unavailable", r"cannot assign requested address|eaddrnotavail"),
    (Own, Kind::ConntrackFull, "connection tracking table full", r"table full, dropping packet"),
    (Own, State, "disk I/O error",
        r"input/output error|\beio\b|disk i/o error|i/o error, dev|stale (nfs )?file handle
        structure needs cleaning"),
    (Own, Other, "permission denied",
        r"permission denied|\b(eacces|eperm)\b|operation not permitted|file\.accessdeniedexception
        access to the path \S+ is denied|attempt to write a readonly database"),
    // The program and its files.
    (Own, Other, "module or library missing",
        r"no module named|cannot find (module|package)|classnotfoundexception|noclassdeffounderror
        cannot load such file|cannot open shared object|could not load file or assembly
        failed opening required|class \S+ not found"),
    (Own, Other, "incompatible module or library",
        r"importerror|module \S+ has no attribute|nosuch(method|field)error|unsupportedclassversion
        undefined symbol|version \S+ not found|node_module_version|does not provide an export|err_require_esm
        missingmethodexception"),
    (Own, Other, "file or directory missing",
        r"no such file or directory|\benoent\b|(file|directory|template)notfound|nosuchfileexception
        unable to open database file|command not found"),
    (Own, Other, "wrong type of file",
        r"\b(is|not) a directory|\be(is|not)dir\b|exec format error|too many levels of symbolic"),
    (Own, Other, "certificate or key unusable",
        r"(cannot|could not) load (server )?(certificate|private key)|key.values.mismatch|no start line"),
    (Own, Other, "file locked", r"database (table )?is locked|sqlite_busy|lock file \S+ already exists"),
    (Own, Other, "table or column missing", r"no such (table|column)|has no column named"),
    (Own, State, "data corrupt",
        r"disk image is malformed|file is not a database|checksum mismatch|bad file format reading
        unpicklingerror"),
    (Own, Other, "setting missing",
        r"(missing|undefined) (required )?(env\b|environment|setting|config)
        environment variable (\S+ )?(is )?(not|missing|required|must)|could not resolve placeholder"),
    (Own, Other, "invalid configuration",
        r"\[emerg\]|(invalid|bad|malformed) config|config(uration)? ?(file )?(error|is invalid)
        configuration file \S+ (test failed|contains errors)
        (parse|parsing|load|loading) (the )?config\w*( file)?:|bad directive
        unrecognized configuration parameter|invalid value for parameter|syntax error in file
        unknown variable '|improperlyconfigured|configparser\.|tomldecodeerror|yaml\.(scanner|parser)
        yamlexception|could not load \S+\.conf\b"),
    (Symptom, Other, "invalid JSON",
        r"jsondecodeerror|in json at position|not valid json|end of json input|jsonparseexception
        looking for beginning of value"),
    (Symptom, Other, "invalid SQL", r"syntax error at (or near|end of input)|error in your sql syntax"),
    (Own, Other, "syntax error in the code", r"\b(syntax|indentation)error\b|php parse error"),
    (Own, Other, "stack overflow",
        r"maximum (recursion depth|call stack size)|stack ?overflow(error|exception|$)|stack level too deep
        overflowed its stack"),
    (Own, Other, "process crashed",
        r"segmentation fault|segfault at|core dumped|(on|by|got) signal (4|6|7|11)\b|was sent sig(segv|bus)"),
    (Own, Other, "process killed", r"(exited on|terminated by) signal 9\b"),
    // Any server.
    (Unreachable, Kind::NotRunning, "connection refused",
        r"connection ?refused|econnrefused|actively refused|connection to \S+ refused|connect call failed"),
    (Unreachable, Other, "no route to the host",
        r"no route to host|(network|host) (is )?unreachable|\be(host|net)unreach"),
    (Rejected, Other, "rate limit reached",
        r"STATUS429END|too many requests|rate.limit (exceeded|reached)|rate.limited|throttlingexception"),
    (Rejected, Other, "credentials rejected",
        r"STATUS401END|\b401:? (client error|\(?unauthorized)|invalid api.key|authenticationerror|access_refused
        code = unauthenticated"),
    (Rejected, Other, "access forbidden",
        r"STATUS403END|\b403:? (client error|\(?forbidden)|code = permissiondenied"),
    (Rejected, Kind::ConnectionLimit, "connection limit reached", r"too many connections"),
    (Unreachable, Other, "request not accepted (HTTP 4xx)", r"STATUS4[0-3]\dEND|\b4\d\d client error"),
    (Unreachable, Other, "server error (HTTP 5xx)",
        r"STATUS50[0-4]END|\b5\d\d server error|bad gateway|service unavailable|gateway time-?out"),
    (Unreachable, Other, "no upstream available",
        r"no (live|healthy) upstream|has no server available|upstream server temporarily disabled
        circuit ?(breaker )?(is )?open"),
    (Unreachable, Kind::Timeout, "timeout",
        r"timed ?out
        timeout ?(error|exception|expired|exceeded|reading|connecting|writing|waiting|awaiting|calling|while|after|of \d)
        (read|connect|connection|i/o|open|request|upstream|due to|error:|failed:) ?timeout($|[^\w=])
        deadline.?(exceeded|has elapsed)|operation was aborted"),
    (Unreachable, Other, "connection lost",
        r"connection ?reset|econn(reset|aborted)|socket hang up|other side closed|upstream prematurely closed
        remote end closed|server disconnected|closed by (the )?(server|remote)
        connection (already closed|is closed|aborted)|broken pipe|\bepipe\b|incompleteread|empty reply from
        bad connection|: (unexpected )?eof$"),
    (Unreachable, Other, "invalid response",
        r"upstream sent (invalid|no valid)|badstatusline|\bhpe_invalid|malformed http response"),
    (Unreachable, Other, "connection failed",
        r"(could not|couldn't|cannot|can't|unable to|failed to) (connect|reach)
        (connection|request|call) to \S+ failed|fetch failed|communications link failure
        connect(ion)?(error|exception)|connection attempts? failed|code = unavailable"),
];

/// The class of the headline, or else that of the whole message. Both are in lower case.
pub(super) fn find(headline: &str, message: &str) -> Option<&'static Class> {
    static WORDINGS: LazyLock<Option<RegexSet>> =
        LazyLock::new(|| set(classes().into_iter().map(|(_, expression)| expression)));
    static MARKS: LazyLock<Option<RegexSet>> =
        LazyLock::new(|| set(servers().map(|(_, errors)| errors.drivers)));
    // Each class as listed, and for each driver.
    static VARIANTS: LazyLock<Vec<(Class, Vec<Class>)>> = LazyLock::new(|| {
        let mut variants = Vec::new();
        for (class, _) in classes() {
            let by_driver = servers().map(|(server, _)| Class { server, ..class }).collect();
            variants.push((class, by_driver));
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

/// All classes with their expressions. The first match counts.
fn classes() -> Vec<(Class, &'static str)> {
    let of_row =
        |&(blame, kind, words, expression): &Row| (Class { words, blame, kind, server: "" }, expression);

    let mut classes: Vec<_> = CONSEQUENCES.iter().map(of_row).collect();
    for (server, errors) in servers() {
        for &(fault, words, expression) in errors.classes {
            let (blame, kind) = meaning(fault);
            classes.push((Class { words, blame, kind, server }, expression));
        }
    }
    classes.extend(GENERAL.iter().map(of_row));
    classes
}

fn servers() -> impl Iterator<Item = (&'static str, &'static Errors)> {
    KINDS.iter().filter_map(|kind| Some((kind.name, kind.errors.as_ref()?)))
}

fn meaning(fault: Fault) -> (Blame, Kind) {
    match fault {
        Fault::State => (Rejected, State),
        Fault::ConnectionLimit => (Rejected, Kind::ConnectionLimit),
        Fault::DiskFull => (Rejected, Kind::DiskFull),
        Fault::Starting => (Unreachable, Kind::Starting),
        Fault::Stopping => (Unreachable, Kind::NotRunning),
        Fault::Unreachable => (Unreachable, Other),
        _ => (Rejected, Other),
    }
}

fn set(expressions: impl Iterator<Item = &'static str>) -> Option<RegexSet> {
    let expressions =
        expressions.map(|lines| alternatives(lines).replace("STATUS", STATUS).replace("END", END));
    RegexSetBuilder::new(expressions).unicode(false).dfa_size_limit(8 << 20).build().ok()
}
