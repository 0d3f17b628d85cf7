//! PostgreSQL with a synchronous replica, and the paths on which an aggregator reaches them.

use quorate_db::testing::TestServer;
use quorate_tests::chaos::{Admission, Chaos, Flow, Way, Weather};

pub struct Database {
    primary: TestServer,
    /// `None` after its promotion.
    replica: Option<TestServer>,
}

/// A proxy for each server.
pub struct Links(Vec<Chaos>);

impl Database {
    pub fn start() -> Database {
        let primary = TestServer::start();
        Database { replica: Some(primary.synchronous_replica()), primary }
    }

    pub async fn links(&self) -> Links {
        let mut links = Vec::new();
        for server in [&self.primary].into_iter().chain(&self.replica) {
            links.push(Chaos::start(format!("127.0.0.1:{}", server.port()), 1).await.unwrap());
        }
        Links(links)
    }

    pub fn stop(&mut self) {
        self.primary.stop();
    }

    /// Starts the stopped primary, or replaces it with the replica.
    pub fn resume(&mut self, is_promotion: bool) {
        if is_promotion {
            self.primary = self.replica.take().unwrap();
            self.primary.promote();
        } else {
            self.primary.resume();
        }
    }
}

impl Links {
    pub fn url(&self) -> String {
        let port = |link: &Chaos| link.address.rsplit_once(':').unwrap().1.parse().unwrap();
        TestServer::url_of_hosts(&self.0.iter().map(port).collect::<Vec<u16>>())
    }

    pub fn set_cut(&self, is_cut: bool) {
        let held = Weather::both(Way { flow: Flow::Hold, ..Way::default() });
        let weather =
            if is_cut { Weather { admission: Admission::Swallow, ..held } } else { Weather::default() };
        self.0.iter().for_each(|link| link.set(weather));
    }
}
