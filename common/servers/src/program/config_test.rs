//! What the configuration tests share, and those of the programs that have no folder.
//!
//! A configuration can load code, so a test as root names only paths that no other user controls. Included files are
//! not verified: a test has the same risk as a start of the server, and must not run periodically.

use crate::setup::LocalServer;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

pub(crate) fn command(words: &[&str]) -> Vec<String> {
    words.iter().copied().map(String::from).collect()
}

/// Whether only the owner of `/` can change or create this path.
pub(crate) fn is_protected(server: &LocalServer<'_>, path: &str) -> bool {
    let Ok(root) = server.host_path("/").metadata() else { return false };
    let is_closed = |part: &Path| match server.host_path(&part.to_string_lossy()).metadata() {
        Ok(found) => found.uid() == root.uid() && found.mode() & 0o022 == 0,
        // The test must report a file that has been deleted.
        Err(error) => error.kind() == std::io::ErrorKind::NotFound,
    };
    path.starts_with('/') && Path::new(path).ancestors().all(is_closed)
}

pub(super) fn apache(server: &LocalServer<'_>) -> Option<Vec<String>> {
    // Only Debian's wrapper sets the variables that its files use.
    let program = if server.process == "apache2" { "apache2ctl" } else { "httpd" };
    let is_packaged = |word: &String| {
        ["-k", "start", "restart", "graceful", "-D", "FOREGROUND", "-DFOREGROUND"].contains(&word.as_str())
    };
    server.arguments().iter().all(is_packaged).then(|| command(&[program, "-t"]))
}

pub(super) fn sshd(server: &LocalServer<'_>) -> Option<Vec<String>> {
    // The test would miss its host key.
    if server.argument("-h").is_some() {
        return None;
    }
    match server.argument("-f") {
        Some(file) => is_protected(server, &file).then(|| command(&["sshd", "-t", "-f", &file])),
        None => Some(command(&["sshd", "-t"])),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::Program;
    use std::fs::{Permissions, create_dir_all, set_permissions, write};
    use std::os::unix::fs::PermissionsExt;

    /// A server on a host where `/a.hcl` has this text, and anyone can write in `/proc`.
    fn server(process: &str, cmdline: &str, text: &str) -> LocalServer<'static> {
        let root = tempfile::tempdir().unwrap();
        create_dir_all(root.path().join("proc/0")).unwrap();
        write(root.path().join("proc/0/cmdline"), cmdline.replace('|', "\0")).unwrap();
        write(root.path().join("a.hcl"), text).unwrap();
        for (path, mode) in [("", 0o755), ("a.hcl", 0o644), ("proc", 0o777)] {
            set_permissions(root.path().join(path), Permissions::from_mode(mode)).unwrap();
        }

        let mut server = LocalServer::new(move |path| root.path().join(path));
        server.process = process.into();
        server.uid = u32::from(process == "postgres");
        server
    }

    #[test]
    fn tests_the_files_in_use_unless_another_user_controls_them() {
        for (process, cmdline, expect) in [
            ("nginx", "nginx: master process nginx -c /n -g daemon on;", "nginx -t -q -c /n"),
            ("nginx", "nginx: master process nginx -c /proc/n", ""),
            ("haproxy", "haproxy|-Ws|-f|/h|-f|/i|-L|lb|-sf|7", "haproxy -c -f /h -f /i -L lb"),
            ("haproxy", "haproxy|-f|h", ""),
            ("haproxy", "haproxy|-f|/a.hcl", ""),
            ("keepalived", "keepalived|-f|/proc/k", ""),
            ("sshd", "sshd: /usr/sbin/sshd -D -f /s [listener]", "sshd -t -f /s"),
            ("apache2", "apache2|-k|start", "apache2ctl -t"),
            ("httpd", "httpd|-f|/other", ""),
            ("postgres", "/bin/postgres|-D|/d", "/bin/postgres -C port -D /d -C port"),
            ("postgres", "/bin/sh|-D|/d", ""),
        ] {
            let program = Program::of(process).unwrap();
            let mut server = server(process, cmdline, "bind \"${ADDRESS}\"");
            assert_eq!(program.config_test(&server).unwrap_or_default().join(" "), expect, "{cmdline}");

            server.is_in_container = true;
            assert_eq!(program.config_test(&server), None);
        }
    }

    #[test]
    fn a_server_without_auto_unseal_needs_a_person() {
        for (cmdline, text, expect) in [
            ("bao|server|-config=/a.hcl", "ui = true", true),
            ("bao|server|-config|/", "seal \"transit\" {\n address = \"https://a\"\n}", false),
            ("bao|server|-config=/a.hcl", r#"{"seal": [{"awskms": {}}]}"#, false),
            ("bao|server|-config=/a.hcl", "# seal \"awskms\" {}\n/*\nseal \"pkcs11\" {}\n*/", true),
            ("bao|server|-config=/a.hcl", "seal \"awskms\" { disabled = \"true\" }", true),
            ("bao|server|-config=/a.hcl", "seal \"shamir\" {}", true),
            ("bao|server|-config=/missing", "", true),
            ("bao|agent|-config=/a.hcl", "", false),
        ] {
            let why = Program::of("bao").unwrap().needs_person(&server("bao", cmdline, text));
            assert_eq!(why.is_some(), expect, "{cmdline} {text}");
        }
    }
}
