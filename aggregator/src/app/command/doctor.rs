//! The `doctor` command: checks that the aggregator can start, as the user that runs it. It changes nothing.

use crate::app::configuration::with_stored::MergedRouting;
use crate::app::configuration::{configure, describe, made};
use crate::app::listeners::http_certificate;
use crate::app::runtime;
use crate::app::storage::clock::diagnosis;
use crate::app::storage::database;
use crate::app::storage::recover;
use crate::app::storage::state::{RESTORE_CA, missing_ca_fix};
use crate::cli::Common;
use crate::config::AggregatorConfig;
use quorate_common::account::{check_access, run_as};
use quorate_common::config::Environment;
use quorate_common::error::chain;
use quorate_common::model::time::WallTime;
use quorate_common::program::{Failure, print};
use quorate_common::service::Service;
use quorate_common::telemetry::{Colour, colour_choice};
use quorate_common::terminal::finding::{Finding, Report};
use quorate_common::terminal::mark::Marks;
use quorate_common::tls::{Credential, validity};
use quorate_common::{damaged, tls};
use quorate_identity::ca::Authority;
use quorate_identity::ca::local::read_hosts;
use quorate_identity::init::StatePaths;
use std::io::IsTerminal;
use std::path::Path;

/// Runs `doctor`.
pub(crate) fn run(common: &Common, json: bool, now: WallTime) -> Result<(), Failure> {
    let configured =
        configure(&common.into()).map_or_else(|_| AggregatorConfig::default(), |loaded| loaded.value);

    let dir = common.dir.clone().unwrap_or_else(|| configured.state_dir.clone());
    let account = Service::AGGREGATOR.account(&dir);
    let clock = || Vec::from_iter(diagnosis::finding(&configured, &dir, now));
    let all = || {
        Ok([
            configuration(common),
            state(&dir, now),
            damage(&configured, &dir, now),
            backend(&configured, &dir),
            clock(),
        ]
        .concat())
    };
    let findings = run_as(account.as_ref(), all)?;
    let report = Report { findings };
    let environment = Environment::capture();
    if json {
        print(&serde_json::to_string(&report).map_err(|error| Failure::failed(&error))?);
    } else {
        let color = colour_choice(Colour::Auto, &environment, std::io::stdout().is_terminal());
        for line in &report.lines(Marks::of_locale(&environment)) {
            print(&line.paint(color));
        }
    }

    match report.exit_code() {
        0 => Ok(()),
        code => Err(Failure::Verdict(code)),
    }
}

fn configuration(common: &Common) -> Vec<Finding> {
    const CHECK: &str = "configuration";
    let checked = configure(&common.into()).and_then(|loaded| {
        let (rules, settings) = made(&loaded, None).map_err(|error| Failure::configuration(&error))?;
        let problems = crate::app::alerting::pages::template_problems(&loaded);
        if problems.is_empty() {
            let stored = MergedRouting::new(&loaded.value, &settings).findings();
            Ok((describe(&loaded, &rules), loaded.value.scrape.jobs(), stored))
        } else {
            Err(Failure::configuration(&quorate_common::config::ConfigError { problems }))
        }
    });

    match checked {
        Ok((files, jobs, stored)) => files
            .into_iter()
            .map(|file| Finding::ok(CHECK, file))
            .chain(jobs.findings())
            .chain(stored)
            .collect(),
        Err(Failure::Configuration(text) | Failure::Failed(text)) => {
            let advice = "fix it, then run `quorate-aggregator check-config`";
            text.lines().map(|line| Finding::failed(CHECK, line).advise(advice)).collect()
        }
        Err(Failure::Verdict(_)) => Vec::new(),
    }
}

fn state(dir: &Path, now: WallTime) -> Vec<Finding> {
    let paths = StatePaths::below(dir);
    if paths.authority.try_exists().is_ok_and(|found| !found) {
        let text = format!("`{}` contains no CA", dir.display());
        return vec![Finding::failed("state files", text).advise(missing_ca_fix(&paths))];
    }

    let authority = Authority::load(&paths.authority).map(|ca| format!("trust domain {}", ca.trust_domain()));
    let hosts = read_hosts(&paths).map(|hosts| hosts.join(", "));
    let mut findings = vec![check_access(dir), finding("CA", authority), finding("hosts", hosts)];
    let advice = "remove server.crt and server.key and restart the aggregator, which issues new ones";
    match Credential::load(&paths.server_chain, &paths.server_key) {
        Ok(own) => {
            let renew = "put `ca/root.key` back and reload; near the root's end, \
                         run `quorate-aggregator ca roll`";
            let checks = [("certificate", advice), ("intermediate", renew)];
            let dates = own.chain.iter().filter_map(|certificate| validity(certificate).ok());
            findings
                .extend(dates.zip(checks).map(|(dates, (name, advice))| dates.finding(name, advice, now)));
        }
        Err(error) => findings.push(Finding::failed("certificate", chain(&error))),
    }
    findings
}

/// Finds damage that need not prevent a start. Intact files are not listed.
fn damage(config: &AggregatorConfig, dir: &Path, now: WallTime) -> Vec<Finding> {
    let paths = StatePaths::below(dir);
    let mut findings = damaged::findings(dir);
    let root_key = quorate_identity::ca::Paths::below(&paths.authority).root_key;
    let new_admin = "run `quorate-aggregator init --recover`";

    // These files may be absent.
    for (error, advice) in [
        (tls::load_key(&root_key).err(), RESTORE_CA),
        (tls::load_key(&paths.admin_key).err(), new_admin),
        (tls::load_certificates(&paths.admin_chain).err(), new_admin),
        (tls::load_certificates(&paths.admin_roots).err(), new_admin),
    ] {
        if let Some(error @ tls::TlsError::Pem { .. }) = error {
            findings.push(Finding::failed("state files", chain(&error)).advise(advice));
        }
    }

    findings.extend(http_certificate::problem(config, now).map(|text| Finding::failed("certificate", text)));
    if database::moved_to(&paths).is_none()
        && let Ok(runtime) = runtime()
    {
        findings.extend(runtime.block_on(recover::findings(&paths)));
    }
    findings
}

/// Checks that the configured database holds the state. Working SQLite files are not listed.
fn backend(config: &AggregatorConfig, dir: &Path) -> Vec<Finding> {
    let paths = StatePaths::below(dir);
    let checked = config.postgres().and_then(|postgres| {
        let check = async {
            match (&postgres, paths.authority.is_dir()) {
                (postgres, true) => database::diagnose(postgres.as_ref(), &paths).await,
                (Some(postgres), false) => database::inspect(postgres).await.map(drop),
                (None, false) => Ok(()),
            }?;
            match &postgres {
                Some(postgres) => database::check_commits(postgres).await,
                None => Ok(()),
            }
        };
        runtime()?.block_on(check)?;
        Ok(postgres)
    });

    match checked {
        Ok(postgres) => {
            postgres.iter().map(|it| Finding::ok("database", format!("PostgreSQL {it}"))).collect()
        }
        Err(Failure::Configuration(text) | Failure::Failed(text)) => vec![Finding::failed("database", text)],
        Err(Failure::Verdict(_)) => Vec::new(),
    }
}

fn finding(check: &str, result: Result<String, impl std::error::Error>) -> Finding {
    result.map_or_else(|error| Finding::failed(check, chain(&error)), |text| Finding::ok(check, text))
}
