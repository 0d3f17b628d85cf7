//! Views and mock members for the tests of an adapter.

use super::access::{Access, now};
use super::switchover::Handover;
use super::{Adapter, Assessment, Survey, View};
use crate::client::{ClientOptions, Endpoint};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The view of member `id` in a cluster of the voters `a`, `b` and `c`, which `a` leads.
pub(crate) fn view(id: &str, details: Value) -> View {
    let members = ["a", "b", "c"].map(|id| json!({"id": id, "name": id, "votes": 1}));
    let view = json!({"id": id, "members": members, "leader": "a", "side": "a", "details": details});
    serde_json::from_value(view).unwrap()
}

pub(crate) fn assess(adapter: &Adapter, views: &[View]) -> Assessment {
    let members = View::most_trusted(views).map(|view| &view.members[..]).unwrap_or_default();
    adapter.assess(&Survey::new(&views.iter().collect::<Vec<_>>(), members))
}

/// Whether these members, whose IDs are single letters, may stop together. Every other one responds.
pub(crate) fn may_stop(assessment: &Assessment, stopping: &str) -> bool {
    let works = |id: &str| {
        let is_sound = assessment.members.iter().any(|it| it.peer.id == id && it.problem.is_none());
        is_sound && !stopping.contains(id)
    };
    assessment.requirements.iter().all(|requirement| requirement.is_met(&works, &BTreeSet::new()))
}

/// The IDs of the members that may stop alone.
pub(crate) fn stoppable(assessment: &Assessment) -> String {
    let ids = assessment.members.iter().map(|standing| standing.peer.id.as_str());
    ids.filter(|id| may_stop(assessment, id)).collect()
}

/// Serves HTTP on loopback. `answer` gets the path and the body of each request.
pub(crate) async fn serve(mut answer: impl FnMut(&str, &str) -> (u16, Value) + Send + 'static) -> Access {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let access = access(listener.local_addr().unwrap().port());
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                head.push(stream.read_u8().await.unwrap().into());
            }
            let length = head.lines().find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok());
            let mut body = vec![0; length.unwrap_or(0)];
            stream.read_exact(&mut body).await.unwrap();

            let (status, json) = answer(head.split(' ').nth(1).unwrap(), &String::from_utf8_lossy(&body));
            let response = format!("HTTP/1.1 {status} X\r\nConnection: close\r\n\r\n{json}");
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    });
    access
}

pub(crate) fn access(port: u16) -> Access {
    Access {
        endpoint: Endpoint::parse("tcp://127.0.0.1", Some(port)).unwrap(),
        options: ClientOptions { timeout: std::time::Duration::from_secs(60), ..ClientOptions::default() },
        tls: None,
        dialer: Default::default(),
        refreshed_at: now(),
        expects_refreshes: false,
    }
}

/// The line or the error of a switchover from 127.0.0.1, which prefers 127.0.0.3.
pub(crate) async fn switch_over(adapter: &'static Adapter, access: &Access) -> String {
    let own = BTreeSet::from([[127, 0, 0, 1].into()]);
    let handover = Handover { adapter, access, own: &own, preferred: &[[127, 0, 0, 3].into()] };
    (adapter.switchover.as_ref().unwrap().run)(&handover).await.unwrap_or_else(|error| error.message)
}
