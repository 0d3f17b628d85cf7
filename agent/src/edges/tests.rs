//! Tests of the table with constructed sockets, and of the kernel's interface with real ones.

use super::netlink::{CLOSED, ESTABLISHED, SYN_SENT, TcpSocket, Traffic};
use super::state::State;
use super::table::{PER_SERVICE_MAX, Table};
use super::*;
use crate::discover::{Creator, InstanceConfig, Owner, Ownership};
use quorate_common::appender::LatestSamples;
use quorate_common::quantity::Period;

const DATABASE: &str = "10.0.0.2:5432";

fn service(name: &str) -> Ownership {
    Ownership::Service(Arc::new(Owner { service: name.to_owned(), ..Owner::default() }))
}

fn socket(state: u8, sent_ms: u32, received_ms: u32) -> TcpSocket {
    let traffic = Traffic {
        has_connected: true,
        retransmits: 0,
        sent_ms: Some(sent_ms),
        received_ms: Some(received_ms),
        acknowledged_ms: received_ms,
    };
    TcpSocket {
        state,
        local: "10.0.0.1:40000".parse().unwrap(),
        remote: DATABASE.parse().unwrap(),
        creator: Creator::default(),
        traffic,
    }
}

fn to(remote: &str, socket: TcpSocket) -> TcpSocket {
    TcpSocket { remote: remote.parse().unwrap(), ..socket }
}

/// One interval, in which the open sockets are the shop's.
fn dump(table: &mut Table, sockets: &[TcpSocket]) -> Vec<State> {
    let now = table.dumped + INTERVAL * 3;
    let (closed, open): (Vec<TcpSocket>, Vec<TcpSocket>) =
        sockets.iter().copied().partition(|it| it.state == CLOSED);
    table.close(&closed, now);
    for socket in &open {
        if let Some(edge) = table.connect(socket, &service("shop"), now) {
            edge.open.count(socket, INTERVAL * 3);
        }
    }
    table.settle(now);
    table.all().map(|(_, edge)| edge.health.state).collect()
}

#[test]
fn states_follow_the_traffic() {
    let prompt = socket(ESTABLISHED, 110, 100);
    let mut same_tick = socket(ESTABLISHED, 8_000, 8_000);
    same_tick.traffic.acknowledged_ms = 7_960;
    let unanswered = Traffic { retransmits: 1, ..Traffic::default() };
    let refused = TcpSocket { state: CLOSED, traffic: Traffic::default(), ..prompt };
    let cases = [
        (socket(ESTABLISHED, 60_010, 60_000), State::Idle),
        (socket(ESTABLISHED, 8_000, 8_000), State::Ok),
        (socket(CLOSED, 0, 4), State::Ok),
        (socket(ESTABLISHED, 8_000, 9_000), State::Hanging),
        (same_tick, State::Hanging),
        (socket(CLOSED, 2_000, 3_000), State::Hanging),
        (TcpSocket { state: SYN_SENT, traffic: unanswered, ..prompt }, State::Failing),
        (refused, State::Failing),
        (to("10.0.0.2:0", refused), State::Failing),
        (to("10.0.0.3:0", refused), State::Idle),
    ];
    for (case, expected) in cases {
        let mut table = Table::default();
        assert_eq!(dump(&mut table, &[prompt; 2]), [State::Ok]);
        for _ in 0..5 {
            assert_eq!(dump(&mut table, &[case]), [expected], "{case:?}");
        }
        assert_eq!(dump(&mut table, &[prompt]), [State::Ok]);
    }
}

#[test]
fn a_long_poll_does_not_hang() {
    let mut table = Table::default();
    for age in [100, 200, 300, 9_000, 24_000] {
        assert_ne!(dump(&mut table, &[socket(ESTABLISHED, age, age + 4)])[0], State::Hanging);
    }
}

#[test]
fn short_connections_are_ownerless_until_one_is_caught() {
    let mut table = Table::default();
    assert_eq!([(); 3].map(|()| dump(&mut table, &[socket(CLOSED, 8, 4)]).len()), [0, 0, 1]);
    assert_eq!(table.edges.keys().collect::<Vec<_>>(), [""]);
    dump(&mut table, &[socket(ESTABLISHED, 8, 4)]);
    assert_eq!(table.edges.keys().collect::<Vec<_>>(), ["shop"]);
    table.settle(table.dumped + RETENTION);
    assert!(table.edges.is_empty());
}

#[test]
fn the_agents_checks_neither_make_an_edge_nor_keep_one_ok() {
    let mut table = Table::default();
    table.own.add("postgres://db-1", Period::from_secs(5));
    let check = [socket(CLOSED, 8, 4)];
    assert!((0..10).all(|_| dump(&mut table, &check).is_empty()));
    assert_eq!(dump(&mut table, &[socket(ESTABLISHED, 8, 4)]), [State::Ok]);
    assert_eq!(dump(&mut table, &check), [State::Idle]);
}

#[test]
fn an_ownerless_edge_ends_once_the_agents_checks_explain_it() {
    let mut table = Table::default();
    let check = [socket(CLOSED, 8, 4)];
    assert_eq!([(); 3].map(|()| dump(&mut table, &check).len()), [0, 0, 1]);
    table.own.add("postgres://db-1", Period::from_secs(5));
    assert!(dump(&mut table, &check).is_empty());
}

#[test]
fn a_connection_that_outlives_its_listener_is_not_reversed() {
    let outbound = socket(ESTABLISHED, 8, 4);
    let accepted = TcpSocket { local: outbound.remote, remote: outbound.local, ..outbound };
    let mut table = Table::default();
    assert!((0..3).all(|_| dump(&mut table, &[accepted]).is_empty()));
}

#[test]
fn private_destinations_replace_public_ones_at_the_limit() {
    let private = socket(ESTABLISHED, 8, 4);
    let sockets: Vec<_> =
        (0..40).map(|host| to(&format!("203.0.113.{host}:443"), private)).chain([private]).collect();
    let mut table = Table::default();
    assert_eq!(dump(&mut table, &sockets).len(), PER_SERVICE_MAX);
    assert!(table.has_client(private.remote));
    assert_eq!(table.dropped, 9);
}

#[test]
fn searches_back_off_until_the_traffic_grows() {
    let mut backoff = search::Backoff::default();
    let rounds: Vec<u32> =
        (0..20).filter(|round| backoff.try_start(5.0, BootTime(0) + INTERVAL * *round)).collect();
    assert_eq!(rounds, [0, 1, 4, 13]);
    assert!(backoff.try_start(50.0, BootTime(0) + INTERVAL * 20));
}

fn observer_of(instance: InstanceConfig) -> Observer {
    let config = AgentConfig { instance: [("shop".to_owned(), instance)].into(), ..AgentConfig::default() };
    Observer::new(Arc::new(config), ContainerNames::default(), Records::default())
}

#[test]
fn without_sockets_only_declared_edges_are_reported() {
    let mut observer =
        observer_of(InstanceConfig { depends_on: vec!["redis".to_owned()], ..InstanceConfig::default() });
    dump(&mut observer.table, &[socket(ESTABLISHED, 8, 4)]);
    let samples = LatestSamples::default();
    let mut publisher = Publisher::new(&samples);
    for (is_available, expected) in [(true, [2, 1, 0]), (false, [0, 1, 1])] {
        publisher.publish(&observer, is_available);
        let count = |text: &str| samples.all().keys().filter(|series| series.contains(text)).count();
        assert_eq!([DATABASE, "service:redis", "unavailable"].map(count), expected);
    }
}

#[test]
fn ownerless_traffic_is_reported_only_if_it_is_sustained() {
    let burst = vec![socket(CLOSED, 8, 4); 50];
    for (busy_dumps, expected) in [(4, false), (8, true)] {
        let mut observer = observer_of(InstanceConfig::default());
        let samples = LatestSamples::default();
        let mut publisher = Publisher::new(&samples);
        for index in 0..20 {
            let table = &mut observer.table;
            if index < busy_dumps {
                let now = table.dumped;
                table.edge(&Arc::default(), Address::Unix("/run/db.sock".to_owned()), now);
                dump(table, &burst);
            } else {
                dump(table, &[]);
            }
            publisher.publish(&observer, true);
            let has = |text: &str| samples.all().keys().any(|series| series.contains(text));
            if !expected || index >= busy_dumps {
                assert_eq!([DATABASE, "db.sock"].map(has), [expected; 2], "dump {index}");
            }
        }
    }
}

#[test]
fn instances_only_leaves_out_other_programs() {
    for instances_only in [false, true] {
        let mut observer = observer_of(InstanceConfig::default());
        Arc::make_mut(&mut observer.config).map.instances_only = instances_only;
        observer.owners.isolated.insert("queue".to_owned());
        let table = &mut observer.table;
        for name in ["shop", "cache"] {
            table.listeners.add(Address::Unix(format!("/run/{name}.sock")), &service(name), BootTime(0));
        }
        for _ in 0..8 {
            table.edge(&Arc::default(), Address::Unix("/run/db.sock".to_owned()), table.dumped);
            dump(table, &[socket(ESTABLISHED, 8, 4)]);
        }
        let samples = LatestSamples::default();
        let mut publisher = Publisher::new(&samples);
        publisher.publish(&observer, true);
        let has = |text: &str| samples.all().keys().any(|series| series.contains(text));
        assert_eq!([DATABASE, "shop.sock"].map(has), [true; 2]);
        assert_eq!(["db.sock", "cache.sock", "queue"].map(has), [!instances_only; 3]);
        Arc::make_mut(&mut observer.config).instance.clear();
        assert_eq!(observer.has_services(), !instances_only);
    }
}

#[test]
fn commands_minutes_apart_are_not_sustained() {
    let mut table = Table::default();
    for index in 0..30 {
        let is_running = index % 10 < 3;
        if is_running {
            table.edge(&Arc::default(), Address::Unix("/run/db.sock".to_owned()), table.dumped);
        }
        let burst = vec![socket(CLOSED, 8, 4); 50 * usize::from(is_running)];
        dump(&mut table, &burst);
    }
    assert_eq!(Vec::from_iter(table.all().map(|(_, edge)| edge.is_sustained)), [false; 2]);
}

#[test]
fn an_open_session_or_pool_does_not_hide_short_connections() {
    let mut table = Table::default();
    let open = socket(ESTABLISHED, 8, 4);
    for _ in 0..3 {
        table.connect(&open, &Ownership::Ignored, BootTime(0));
        dump(&mut table, &[socket(CLOSED, 8, 4)]);
    }
    assert_eq!(table.edges.keys().collect::<Vec<_>>(), [""]);
    dump(&mut table, &[open]);
    assert!(!table.has_short_client(open.remote));
}

#[test]
fn an_edge_fails_after_a_reload_and_a_pause() {
    let mut observer = observer_of(InstanceConfig::default());
    let open = socket(ESTABLISHED, 8, 4);
    dump(&mut observer.table, &[open]);
    let config = observer.config.clone();
    let mut table = observer.reloaded(config).table;
    assert_eq!(dump(&mut table, &[]), [State::Idle]);
    let refused = TcpSocket { state: CLOSED, traffic: Traffic::default(), ..open };
    assert_eq!(dump(&mut table, &[to("10.0.0.2:0", refused)]), [State::Failing]);
}

#[cfg(target_os = "linux")]
mod kernel {
    use super::*;
    use crate::edges::netlink::Netlink;
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};
    use std::os::unix::net::{UnixListener, UnixStream};

    #[test]
    fn finds_a_connection_by_its_addresses_and_notices_its_end() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let remote = listener.local_addr().unwrap();
        let mut client = TcpStream::connect(remote).unwrap();
        let local = client.local_addr().unwrap();
        let (mut server, _) = listener.accept().unwrap();
        server.write_all(b"x").unwrap();
        client.read_exact(&mut [0]).unwrap();
        let found = Netlink::open().unwrap().find(local, remote).unwrap();
        assert_eq!(found.creator.uid, rustix::process::geteuid().as_raw());
        assert!(crate::edges::host::own_sockets().contains(&found.creator.inode));
        assert!(
            found.traffic.has_connected
                && found.traffic.received_ms.is_some()
                && found.traffic.sent_ms.is_none()
        );

        let mut notices = Netlink::subscribe().unwrap();
        drop((server, client));
        let mut closed = Vec::new();
        assert!((0..10_000).any(|_| {
            std::thread::park_timeout(Duration::from_millis(2));
            notices.drain(&mut closed, usize::MAX);
            closed.iter().any(|it| (it.state, it.local, it.remote) == (CLOSED, local, remote))
        }));
    }

    #[test]
    fn names_a_listener_counts_its_client_and_remembers_it() {
        let listener = TcpListener::bind("127.0.61.1:0").unwrap();
        let local = listener.local_addr().unwrap();
        let _ends = (TcpStream::connect(local).unwrap(), listener.accept().unwrap());
        let mut observer =
            observer_of(InstanceConfig { ports: vec![local.port()], ..InstanceConfig::default() });
        observer.scan(BootTime(0), BURST).unwrap();
        let found = &observer.table.listeners.reported[&Address::Tcp(local)];
        assert_eq!((found.owner.service.as_str(), found.is_open, found.clients), ("shop", true, 1));
        rustix::net::shutdown(&listener, rustix::net::Shutdown::Both).unwrap();
        observer.scan(BootTime(0) + INTERVAL, BURST).unwrap();
        assert!(!observer.table.listeners.reported[&Address::Tcp(local)].is_open);
    }

    #[test]
    fn finds_the_server_of_a_unix_connection() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("shop.sock");
        let listener = UnixListener::bind(&path).unwrap();
        let _ends = (UnixStream::connect(&path).unwrap(), listener.accept().unwrap());
        let mut observer = Observer::default();
        observer
            .owners
            .by_uid
            .insert(rustix::process::geteuid().as_raw(), [service("shop"), service("proxy")].into());
        let mut netlink = Netlink::open().unwrap();
        observer.scan_unix_listeners(&mut netlink);
        observer.scan_unix_connections(&mut netlink, true);
        let address = Address::Unix(path.to_str().unwrap().to_owned());
        assert_eq!(observer.table.listeners.reported[&address].owner.service, "shop");
        let client = if rustix::process::geteuid().is_root() { "" } else { "proxy" };
        assert_eq!(observer.table.edges[client][&address].open.all, 1);
    }
}
