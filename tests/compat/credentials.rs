//! Supplies the private keys that the fixtures omit.
//!
//! The aggregator runs at the fixture's date while TLS uses the system clock, so certificates must be valid at both.
//! Those that `init` and enrolment issue expire too soon for that.

use quorate_common::atomic_file;
use quorate_common::model::identity::Generation;
use quorate_common::tls::sha256;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, PublicKeyData, SanType,
    date_time_ymd,
};
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{AssertSqlSafe, Connection, Executor, SqliteConnection};
use std::path::Path;

/// Writes a new CA and certificates for the aggregator, the admin and node `n1`, and registers their public keys.
///
/// The registry is updated with plain SQL, so that the aggregator under test is the first to migrate it.
/// Returns the SQL that makes the same changes in PostgreSQL.
pub async fn issue(aggregator: &Path, agent: &Path) -> String {
    let options = SqliteConnectOptions::new().filename(aggregator.join("registry.db"));
    let mut registry = SqliteConnection::connect_with(&options).await.unwrap();

    let authority = |name: &str| {
        let mut params = params(name, "");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params
    };
    let root = CertifiedIssuer::self_signed(authority("root"), KeyPair::generate().unwrap()).unwrap();
    let intermediate =
        CertifiedIssuer::signed_by(authority("intermediate"), KeyPair::generate().unwrap(), &root).unwrap();
    for (name, issuer) in [("root", &root), ("intermediate", &intermediate)] {
        write(&aggregator.join(format!("ca/{name}.crt")), &issuer.pem());
        write(&aggregator.join(format!("ca/{name}.key")), &issuer.key().serialize_pem());
    }
    let leaf = |stem: &Path, params: CertificateParams| {
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &intermediate).unwrap();
        write(&stem.with_extension("crt"), &(certificate.pem() + &intermediate.pem()));
        write(&stem.with_extension("key"), &key.serialize_pem());
        fingerprint(&key.subject_public_key_info())
    };

    let mut server = params("server", "/aggregator/aggregator");
    // With other names, the aggregator would replace the certificate.
    server.subject_alt_names.extend([
        SanType::IpAddress([127, 0, 0, 1].into()),
        SanType::IpAddress(std::net::Ipv6Addr::LOCALHOST.into()),
        SanType::DnsName("localhost".try_into().unwrap()),
    ]);
    leaf(&aggregator.join("server"), server);
    write(&aggregator.join("hosts"), "127.0.0.1\n");

    let admin_key = leaf(&aggregator.join("admin/admin"), params("admin", "/admin/admin"));
    write(&aggregator.join("admin/ca.crt"), &root.pem());

    let sql = "SELECT enrolled_ms, generation FROM nodes WHERE name = 'n1'";
    let (enrolment, number) = sqlx::query_as(sql).fetch_one(&mut registry).await.unwrap();
    let mut node = params("n1", "/agent/n1");
    node.distinguished_name
        .push(DnType::OrganizationalUnitName, Generation { enrolment, number }.to_string());
    let node_key = leaf(&agent.join("agent"), node);
    write(&agent.join("ca.crt"), &root.pem());

    let sql = format!(
        "UPDATE users SET spki_sha256 = '{admin_key}' WHERE name = 'admin'; \
         UPDATE nodes SET spki_sha256 = '{node_key}' WHERE name = 'n1'"
    );
    registry.execute(AssertSqlSafe(sql.clone())).await.unwrap();
    registry.close().await.unwrap();
    format!("SET search_path = quorate; {sql}; UPDATE roots SET sha256 = '{}'", fingerprint(root.der()))
}

fn fingerprint(der: &[u8]) -> String {
    sha256(der).iter().map(|byte| format!("{byte:02x}")).collect()
}

fn params(name: &str, identity: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    // An agent renews after a third of the lifetime, which is in 2100.
    (params.not_before, params.not_after) = (date_time_ymd(2020, 1, 1), date_time_ymd(2260, 1, 1));
    params.distinguished_name.push(DnType::CommonName, name);
    params.subject_alt_names.push(SanType::URI(format!("spiffe://quorate{identity}").try_into().unwrap()));
    params
}

fn write(path: &Path, text: &str) {
    atomic_file::create_directory(path.parent().unwrap()).unwrap();
    atomic_file::replace(path, text.as_bytes(), atomic_file::PRIVATE).unwrap();
}
