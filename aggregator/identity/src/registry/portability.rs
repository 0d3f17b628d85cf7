//! Tests of input that PostgreSQL treats differently from SQLite.

use super::tests::{enrol, node, open};
use super::*;

const NOW: WallTime = WallTime(1_795_000_000_000_000_000);

#[tokio::test]
async fn text_with_nul_is_stored_and_found() {
    let dir = tempfile::tempdir().unwrap();
    let registry = open(&dir).await;
    enrol(&registry, node("n1", false), [1; 32]).await.unwrap();
    registry.revoke_node("a\0b", "n1", "nul\0\u{1}", NOW).await.unwrap();
    assert_eq!(registry.list_nodes().await.unwrap()[0].revoke_reason, "nul\0\u{1}");
    let filter = AuditFilter { actor: Some("a\0b".into()), ..AuditFilter::default() };
    assert_eq!(registry.list_audit(&filter, 9).await.unwrap().len(), 1);
    let unknown = registry.forget_node("ann", "n1\0", NOW).await.unwrap_err();
    assert!(matches!(unknown, RegistryError::NotFound { .. }), "{unknown}");
}

#[tokio::test]
async fn names_sort_by_bytes_and_may_be_long() {
    let dir = tempfile::tempdir().unwrap();
    let registry = open(&dir).await;
    // Hashes, because an index compresses its keys.
    let long: String = (0..=255).map(|byte| to_hex(&quorate_common::tls::sha256(&[byte]))).collect();
    let mut names = ["b", "B", "a-b", "ab", "a b", "é", &long].map(str::to_owned);
    for name in &names {
        let row = RuleRow { name: name.clone(), definition: "{}".into() };
        registry.write_rule("ann", (None, &row), NOW).await.unwrap();
        assert!(registry.write_rule("ann", (None, &row), NOW).await.is_err(), "names are unique");
    }
    names.sort();
    let listed: Vec<String> = registry.list_rules().await.unwrap().into_iter().map(|row| row.name).collect();
    assert_eq!(listed, names);
    registry.write_service_state(&[(&long, Some("1")), (&long, Some("2")), ("gone", None)]).await.unwrap();
    assert_eq!(registry.service_state().await.unwrap(), [(long, "2".to_owned())]);
}
