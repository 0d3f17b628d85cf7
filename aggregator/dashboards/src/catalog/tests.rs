//! Tests of the catalog on a real registry.

use super::*;
use quorate_common::clock::SystemClock;

async fn open(dir: &tempfile::TempDir) -> (Registry, Catalog) {
    let registry = Registry::open(&dir.path().join("registry.db"), "q").await.unwrap();
    (registry.clone(), Catalog::new(registry, Arc::new(SystemClock), &config(dir)))
}

fn config(dir: &tempfile::TempDir) -> Config {
    Config { files: vec![format!("{}/*.json", dir.path().display())] }
}

fn model(uid: &str, title: &str) -> Vec<u8> {
    serde_json::json!({"uid": uid, "title": title, "panels": []}).to_string().into_bytes()
}

#[tokio::test]
async fn only_one_of_several_editors_saves() {
    let dir = tempfile::tempdir().unwrap();
    let (_, catalog) = open(&dir).await;
    let opened =
        catalog.put("a", model("x", "First"), Uid::OwnOrRandom, Expected::Absent).await.unwrap().version;
    let save = |actor| catalog.put(actor, model("x", actor), Uid::Only("x"), Expected::Version(&opened));
    let (winner, refusal) = match tokio::join!(save("b"), save("c")) {
        (Ok(saved), Err(error)) | (Err(error), Ok(saved)) => (saved.title, error.to_string()),
        both => panic!("{both:?}"),
    };
    assert!(refusal.starts_with(&format!("{winner} changed dashboard `x` at ")), "{refusal}");
    assert!(save(&winner).await.is_ok(), "a repeated request succeeds");
    assert!(matches!(
        catalog.put("d", model("x", "D"), Uid::OwnOrRandom, Expected::Absent).await,
        Err(DashboardError::Conflict(_))
    ));
    assert_eq!(open(&dir).await.1.get("x").await.unwrap().0.title, winner);
    catalog.delete("d", "x").await.unwrap();
    assert!(matches!(save("b").await, Err(DashboardError::NotFound(_))));
    catalog.put("d", model("x", "Other"), Uid::OwnOrRandom, Expected::Absent).await.unwrap();
    assert!(matches!(save("b").await, Err(DashboardError::Conflict(_))), "a version is not used again");
}

#[tokio::test]
async fn file_hides_a_stored_dashboard_without_losing_it() {
    let dir = tempfile::tempdir().unwrap();
    let (_, catalog) = open(&dir).await;
    catalog.put("a", model("x", "Stored"), Uid::OwnOrRandom, Expected::Any).await.unwrap();
    std::fs::write(dir.path().join("x.json"), model("x", "File")).unwrap();
    catalog.configure(&config(&dir));
    assert_eq!(catalog.get("x").await.unwrap().0.title, "File");
    assert_eq!(catalog.list().await.1, ["a file hides the stored dashboard `x`: delete one of them"]);
    for uid in ["x", BUILT_IN.keys().next().unwrap()] {
        let refusal = catalog.put("a", model(uid, "New"), Uid::OwnOrRandom, Expected::Any).await.unwrap_err();
        assert!(refusal.to_string().contains("read-only"), "{refusal}");
    }
    catalog.configure(&Config { files: Vec::new() });
    assert_eq!(catalog.get("x").await.unwrap().0.title, "Stored");
}

#[tokio::test]
async fn dashboards_stay_readable_without_the_database() {
    let dir = tempfile::tempdir().unwrap();
    let (registry, catalog) = open(&dir).await;
    catalog.put("a", model("x", "Stored"), Uid::OwnOrRandom, Expected::Any).await.unwrap();
    registry.close().await;
    let (dashboard, warning) = catalog.get("x").await.unwrap();
    assert_eq!(dashboard.model().unwrap().into_bytes(), model("x", "Stored"));
    assert!(warning.unwrap().starts_with("stored dashboards may be out of date"));
    assert_eq!(catalog.list().await.0.len(), BUILT_IN.len() + 1);
    assert!(matches!(catalog.get("other").await, Err(DashboardError::Unavailable(_))), "it may exist");
}

#[tokio::test]
async fn repeated_import_without_a_uid_makes_no_copy() {
    let dir = tempfile::tempdir().unwrap();
    let (_, catalog) = open(&dir).await;
    let put = async |uid| catalog.put("a", model("", "Café"), uid, Expected::Absent).await.unwrap().uid;
    let imported = put(Uid::OwnOrTitle).await;
    assert!(imported.starts_with("caf--") && imported == put(Uid::OwnOrTitle).await, "{imported}");
    assert_ne!(put(Uid::OwnOrRandom).await, put(Uid::OwnOrRandom).await);
}

#[tokio::test]
async fn invalid_stored_dashboard_is_reported_and_read_once() {
    let dir = tempfile::tempdir().unwrap();
    let (registry, catalog) = open(&dir).await;
    catalog.put("a", model("x", "Stored"), Uid::OwnOrRandom, Expected::Any).await.unwrap();
    let mut row = DashboardRow::default();
    (row.uid, row.version, row.changed_by) = ("x".into(), "other".into(), "a".into());
    // The row stays the same, so the valid model shows whether it is read again.
    for text in ["[]".to_owned(), String::from_utf8(model("x", "Unread")).unwrap()] {
        registry.write_dashboard(&row, ("X", &text), |_| Ok::<(), RegistryError>(())).await.unwrap();
        let (all, warnings) = catalog.list().await;
        assert_eq!((all.len(), warnings.len()), (BUILT_IN.len(), 1));
        assert!(warnings[0].starts_with("the stored dashboard `x` is invalid"), "{warnings:?}");
        assert_eq!(catalog.get("x").await.unwrap_err().to_string(), warnings[0]);
    }
    catalog.put("a", model("x", "Repaired"), Uid::OwnOrRandom, Expected::Any).await.unwrap();
    assert_eq!(catalog.get("x").await.unwrap().0.title, "Repaired");
    assert!(catalog.list().await.1.is_empty());
}
