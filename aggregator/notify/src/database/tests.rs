use super::*;
use crate::dispatcher::Dispatcher;
use crate::mute::MuteInputs;
use crate::test_util::terms;
use quorate_alerting::test_util::alert;
use quorate_alerting::{Change, Transition};

#[tokio::test]
async fn round_trips_stored_state() {
    let dir = tempfile::tempdir().unwrap();
    let pages = PageStore::new(
        Database::open_at(&quorate_db::testing::location(&dir.path().join("alerts.db")).await).await.unwrap(),
    );
    assert_eq!(pages.load().await.unwrap(), StoredNotifyState::default());
    let now = WallTime(1_000_000_000_000);
    let mut pager = Dispatcher::new(StoredNotifyState::default(), Arc::new(terms("")), now);
    let fired = |seq, node| Transition { seq, at: now, change: Change::Fired, alert: Arc::new(alert(node)) };
    pager.process(&[fired(7, "x"), fired(8, "y")]);
    pager.advance(&MuteInputs::default(), now);
    pager.advance(&MuteInputs::default(), WallTime(now.0 + 10_000_000_000));
    let batch = pager.take().unwrap();
    pages.write(&batch).await.unwrap();
    pages.write(&batch).await.unwrap();
    let kept = pages.load().await.unwrap();
    assert_eq!(kept.seq, 8);
    assert_eq!((kept.incidents.len(), kept.cases.len(), kept.letters.len()), (1, 2, 4));
    for (key, case) in &batch.cases {
        assert!(kept.cases.contains(&(key.clone(), case.clone().unwrap())));
    }
    for (number, queued) in &batch.letters {
        assert!(kept.letters.contains(&(*number, queued.clone().unwrap())));
    }
    let gone = Batch { letters: vec![(1, None), (99, None)], ..Batch::default() };
    pages.write(&gone).await.unwrap();
    assert_eq!(pages.load().await.unwrap().letters.len(), 3);
}
