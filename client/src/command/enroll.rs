//! `quorate enroll --token TOKEN`: exchanges a token for a client credential and writes `client.toml`, so that later
//! commands need no flags.
//!
//! Overwrites nothing without `--force`. The exception is files beside a pending key: they come from an interrupted
//! attempt, which rerunning the command completes.

use crate::config;
use crate::output::Output;
use crate::text::quoted;
use anyhow::{Context, bail};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::identity::Role;
use quorate_common::model::time::WallTime;
use quorate_common::tls::pinned_config;
use quorate_common::token::Token;
use quorate_proto::connect::{Options, any_channel};
use quorate_proto::enrol::exchange;
use quorate_proto::identity::{IdentityPaths, Issued};
use std::io;
use std::path::{Path, PathBuf};

/// Command-line arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Token printed by `quorate token create --user`
    #[arg(long)]
    pub token: String,
    /// Directory for the certificate, key and client.toml [default: that of --config, or ~/.config/quorate]
    #[arg(long, value_name = "DIR")]
    pub dir: Option<PathBuf>,
    /// Overwrite an existing credential and client.toml
    #[arg(long)]
    pub force: bool,
}

/// Enrols, then prints the credential's location and expiry. `config` is the value of `--config`.
pub(crate) async fn run(args: &Args, config: Option<&Path>, output: &mut Output) -> anyhow::Result<u8> {
    let (dir, file_name) = destination(args.dir.as_deref(), config)?;
    let token = Token::parse(&args.token)?;
    let issued = enrol(&token, &dir, file_name, args.force, SystemClock.now().wall).await?;

    let who = format!("{} {}", token.role, issued.name);
    output.message(&format!("enrolled as {who} in `{}`, until {}", dir.display(), issued.not_after));

    let written = dir.join(file_name);
    if let Some(config) = config
        && config.canonicalize().ok() != written.canonicalize().ok()
    {
        output.warn(&[format!("`{}` was not written, because --dir takes precedence", config.display())]);
    }
    let is_default = args.dir.is_none() && config.is_none();
    let flag = if is_default { String::new() } else { format!("--config {} ", quoted(&written)) };
    output.message(&format!("try: quorate {flag}status"));
    Ok(0)
}

/// The directory for the credential, and the name of the configuration file in it.
fn destination<'a>(dir: Option<&Path>, config: Option<&'a Path>) -> anyhow::Result<(PathBuf, &'a str)> {
    if let Some(dir) = dir {
        return Ok((dir.to_owned(), config::FILE));
    }
    let Some(config) = config else {
        return Ok((config::directory().context("no home directory: pass --dir DIR")?, config::FILE));
    };

    let file_name = match config.file_name().and_then(|name| name.to_str()) {
        Some(name) if !config.is_dir() => name,
        _ => bail!("--config `{}` names no file: for a directory, pass --dir", config.display()),
    };
    let parent = config.parent().filter(|parent| !parent.as_os_str().is_empty());
    Ok((parent.unwrap_or(Path::new(".")).to_owned(), file_name))
}

/// Enrols a user into `dir`, which then holds `ca.crt`, `client.crt`, `client.key` and the configuration file.
async fn enrol(
    token: &Token,
    dir: &Path,
    file_name: &str,
    force: bool,
    now: WallTime,
) -> anyhow::Result<Issued> {
    if !matches!(token.role, Role::Viewer | Role::Operator | Role::Admin) {
        bail!(
            "token is for {} {}, not for a user: use quorate-agent enroll on the node",
            token.role,
            token.name
        );
    }

    let paths = IdentityPaths::below(dir, "client", file_name);
    if !force {
        refuse_overwriting(&paths)?;
    }

    let issued = exchange(token, &paths, now).await?;
    let address = preferred(&issued, token).await.context("enrolment server sent no aggregator address")?;
    let others = issued.aggregators.iter().filter(|other| *other != address);
    issued.save(&paths, &settings(&others.fold(address.clone(), |all, other| format!("{all},{other}")))?)?;
    Ok(issued)
}

/// A key means a completed enrolment; any other file without a pending key was placed there manually.
fn refuse_overwriting(paths: &IdentityPaths) -> anyhow::Result<()> {
    let IdentityPaths { key, chain, roots, aggregators, enrolment, pending_key, .. } = paths;
    let others = [chain, roots, aggregators, enrolment];
    let is_unfinished = is_there(pending_key)?;
    let mut protected = vec![key];
    if !is_unfinished {
        protected.extend(others);
    }

    for path in protected {
        if is_there(path)? {
            bail!("`{}` already exists: --force overwrites it, --dir DIR enrols elsewhere", path.display());
        }
    }
    Ok(())
}

/// Whether the path exists, counting dangling symlinks.
fn is_there(path: &Path) -> anyhow::Result<bool> {
    match path.symlink_metadata() {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error).with_context(|| format!("failed to access `{}`", path.display())),
    }
}

/// The aggregator's address on the host that this machine can reach, or else its first.
async fn preferred<'a>(issued: &'a Issued, token: &Token) -> Option<&'a String> {
    let host = |address: &str| address.rsplit_once(':').map(|(host, _)| host.to_owned());
    if issued.aggregators.len() > 1
        && let Ok(tls) = pinned_config(token.root_spki_sha256)
        && let Ok((reached, _)) = any_channel(&token.addresses, tls.into(), Options::CALL).await
        && let Some(same) = issued.aggregators.iter().find(|address| host(address) == host(&reached))
    {
        return Some(same);
    }
    issued.aggregators.first()
}

/// Contents of `client.toml`: the aggregators' addresses and relative paths to the credential.
fn settings(addresses: &str) -> anyhow::Result<String> {
    let checked = addresses.parse::<config::Addresses>();
    checked.map_err(|error| anyhow::anyhow!("enrolment server sent a bad address: {error}"))?;
    Ok(format!("address = \"{addresses}\"\nca = \"ca.crt\"\ncert = \"client.crt\"\nkey = \"client.key\"\n"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::fake::{authority, in_front, server_credential};
    use quorate_common::error::chain;
    use quorate_common::secret::Secret;
    use quorate_common::tls::{Credential, certificates_from_pem, client_config, enrolment_config};
    use quorate_common::tls::{load_certificates, spki_sha256};
    use quorate_proto::v1;
    use quorate_proto::v1::enrolment_service_server::{EnrolmentService, EnrolmentServiceServer};
    use quorate_proto::v1::{EnrolRequest, EnrolResponse};
    use rcgen::{CertificateSigningRequestParams, Issuer, KeyPair, SanType};
    use std::os::unix::fs::PermissionsExt;
    use tonic::{Request, Response, Status};

    /// Issues a certificate for admin `ann` to any caller.
    struct Authority(Issuer<'static, KeyPair>, String);

    #[tonic::async_trait]
    impl EnrolmentService for Authority {
        async fn join(&self, _: Request<v1::JoinRequest>) -> Result<Response<v1::JoinResponse>, Status> {
            Err(Status::unimplemented("only for nodes"))
        }

        async fn check_enrolment(
            &self,
            _: Request<v1::CheckEnrolmentRequest>,
        ) -> Result<Response<v1::CheckEnrolmentResponse>, Status> {
            Err(Status::unimplemented("only for nodes"))
        }

        async fn enrol(&self, request: Request<EnrolRequest>) -> Result<Response<EnrolResponse>, Status> {
            let csr = request.into_inner().csr.into();
            let mut asked = CertificateSigningRequestParams::from_der(&csr).unwrap();
            let uri = "spiffe://quorate/admin/ann".to_owned().try_into().unwrap();
            asked.params.subject_alt_names.push(SanType::URI(uri));
            let issued = v1::Issued {
                certificate_chain_pem: asked.signed_by(&self.0).unwrap().pem(),
                roots_pem: self.1.clone(),
                name: "ann".into(),
                aggregators: vec!["agg.example:7443".into()],
                enrolment: Vec::new(),
            };
            Ok(Response::new(EnrolResponse { issued: Some(issued) }))
        }

        async fn challenge(
            &self,
            _: Request<v1::ChallengeRequest>,
        ) -> Result<Response<v1::ChallengeResponse>, Status> {
            Err(Status::unimplemented("rejoin is not supported"))
        }

        async fn rejoin(
            &self,
            _: Request<v1::RejoinRequest>,
        ) -> Result<Response<v1::RejoinResponse>, Status> {
            Err(Status::unimplemented("rejoin is not supported"))
        }
    }

    /// A token for `role` and `name`, pointing at a server that runs until the test ends.
    async fn token(role: Role, name: &str) -> Token {
        let (ca, pem) = authority();
        let roots = certificates_from_pem(pem.as_bytes(), "test").unwrap();
        let config = enrolment_config(server_credential(&ca), &roots).unwrap();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let plain = listener.local_addr().unwrap();
        let service = EnrolmentServiceServer::new(Authority(ca, pem));
        let incoming = tokio_stream::wrappers::TcpListenerStream::new(listener);
        let server = tonic::transport::Server::builder().add_service(service);
        drop(tokio::spawn(server.serve_with_incoming(incoming)));
        Token {
            id: "0123456789abcdef".into(),
            secret: Secret::new(vec![1; 32]),
            root_spki_sha256: spki_sha256(&roots[0]).unwrap(),
            role,
            name: name.into(),
            addresses: vec![in_front(plain, config).await.to_string()],
        }
    }

    async fn run(token: &Token, dir: &Path, force: bool) -> Result<Issued, String> {
        let enrolled = enrol(token, dir, config::FILE, force, SystemClock.now().wall).await;
        enrolled.map_err(|error| chain(error.as_ref()))
    }

    fn mode(path: &Path) -> u32 {
        path.metadata().unwrap().permissions().mode() & 0o777
    }

    #[tokio::test]
    async fn later_commands_need_no_flags() {
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join("config/quorate");
        run(&token(Role::Admin, "ann").await, &dir, false).await.unwrap();
        let target = config::Target::resolve(config::Partial::default(), None, Some(&dir)).unwrap();
        assert_eq!(target.address.to_string(), "agg.example:7443");
        let own = Credential::load(&target.cert, &target.key).unwrap();
        client_config(&load_certificates(&target.ca).unwrap(), Some(own)).expect("they fit one another");
        let mut names = Vec::new();
        for entry in dir.read_dir().unwrap() {
            let entry = entry.unwrap();
            assert_eq!(mode(&entry.path()), 0o600);
            names.push(entry.file_name().into_string().unwrap());
        }
        names.sort();
        assert_eq!(names, ["ca.crt", "client.crt", "client.key", "client.toml"]);
        assert_eq!(mode(&dir), 0o700);
    }

    #[tokio::test]
    async fn overwrites_only_with_force() {
        let dir = tempfile::tempdir().unwrap();
        let token = token(Role::Admin, "ann").await;
        let settings = dir.path().join(config::FILE);
        std::fs::write(&settings, "# mine\n").unwrap();
        let error = run(&token, dir.path(), false).await.unwrap_err();
        assert!(error.contains("client.toml` already exists: --force"), "{error}");
        assert_eq!(dir.path().read_dir().unwrap().count(), 1, "no key was made");
        run(&token, dir.path(), true).await.unwrap();
        let key = dir.path().join("client.key");
        let first = std::fs::read(&key).unwrap();
        let error = run(&token, dir.path(), false).await.unwrap_err();
        assert!(error.contains("client.key` already exists"), "{error}");
        assert_eq!(std::fs::read(&key).unwrap(), first);
        // Interrupted before the last step: rerunning completes it with the same key.
        std::fs::rename(&key, dir.path().join("pending.key")).unwrap();
        run(&token, dir.path(), false).await.unwrap();
        assert_eq!(std::fs::read(&key).unwrap(), first);
    }

    #[tokio::test]
    async fn rejects_node_token_and_mismatched_certificate() {
        let dir = tempfile::tempdir().unwrap();
        let state = dir.path().join("state");
        let check = async |role, name, expect: &str| {
            let error = run(&token(role, name).await, &state, false).await.unwrap_err();
            assert!(error.contains(expect), "{error}");
        };
        check(Role::Agent, "n1", "token is for agent n1, not for a user: use quorate-agent").await;
        assert!(!state.try_exists().unwrap(), "nothing was written");
        check(Role::Viewer, "ann", "sent a certificate for another name or role").await;
        check(Role::Admin, "bob", "sent a certificate for another name or role").await;
        assert!(!state.join("client.toml").try_exists().unwrap());
    }
}
