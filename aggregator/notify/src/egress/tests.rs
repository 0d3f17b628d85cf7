use super::*;
use quorate_common::error::chain;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::net::TcpListener;

fn allowing(networks: &[&str]) -> Config {
    Config { allow: networks.iter().map(|text| text.parse().unwrap()).collect(), ..Config::default() }
}

/// Returns a different address on each lookup.
struct Fickle {
    answers: Vec<Vec<IpAddr>>,
    asked: Arc<AtomicUsize>,
}

impl HostResolver for Fickle {
    fn addresses<'a>(&'a self, _: &'a str, port: u16) -> Pending<'a, Vec<SocketAddr>> {
        let answer = &self.answers[self.asked.fetch_add(1, Ordering::Relaxed) % self.answers.len()];
        Box::pin(async move { Ok(answer.iter().map(|address| (*address, port).into()).collect()) })
    }
}

fn denied(what: &str) -> String {
    format!("blocked {what}: add it to `notify.egress.allow`")
}

#[test]
fn special_addresses_are_denied_by_default() {
    let closed = Egress::new(&Config::default()).unwrap();
    for (address, expect) in [
        ("::1", "::1 (loopback)"),
        ("::ffff:169.254.169.254", "169.254.169.254 (link-local)"),
        ("169.254.169.254", "169.254.169.254 (link-local)"),
        ("10.1.2.3", "10.1.2.3 (private)"),
    ] {
        assert_eq!(closed.check_address(address.parse().unwrap()).unwrap_err().to_string(), denied(expect));
    }
}

#[tokio::test]
async fn connects_only_to_allowed_addresses() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let closed = Egress::new(&Config::default()).unwrap();
    // The resolver turns a single number into the same address.
    for host in ["127.0.0.1", "::ffff:127.0.0.1", "2130706433", "0x7f000001"] {
        let error = closed.connect(host, port).await.unwrap_err();
        assert_eq!(error.to_string(), denied("127.0.0.1 (loopback)"), "{host}");
    }
    let open = Egress::new(&allowing(&["127.0.0.0/8"])).unwrap();
    let ours = open.connect("127.0.0.1", port).await.unwrap();
    // The blocked attempts made no connection.
    assert_eq!(listener.accept().await.unwrap().1, ours.local_addr().unwrap());
}

#[tokio::test]
async fn proxy_leads_a_stored_receiver_to_no_denied_name() {
    let target: Url = "http://chat.example/".parse().unwrap();
    let check = async |addresses: &[&str], is_stored: bool| {
        let answers = vec![addresses.iter().map(|address| address.parse().unwrap()).collect()];
        let names = Box::new(Fickle { answers, asked: Arc::default() });
        let mut egress = Egress::with_names(&allowing(&["127.0.0.1"]), names).unwrap();
        if is_stored {
            egress = egress.with_stored_secrets(BTreeMap::new());
        }
        egress.check_behind_proxy(&target).await.map_err(|error| error.to_string())
    };

    assert_eq!(check(&["127.0.0.1", "127.0.0.2"], true).await, Err(denied("127.0.0.2 (loopback)")));
    assert_eq!(check(&["127.0.0.1"], true).await, Ok(()));
    assert_eq!(check(&[], true).await, Ok(()));
    assert_eq!(check(&["127.0.0.2"], false).await, Ok(()));
}

/// Listeners on one port of 127.0.0.1 and 127.0.0.2.
async fn two_listeners() -> ([IpAddr; 2], u16, [TcpListener; 2]) {
    let addresses = [1, 2].map(|last| IpAddr::from([127, 0, 0, last]));
    let first = TcpListener::bind((addresses[0], 0)).await.unwrap();
    let port = first.local_addr().unwrap().port();
    (addresses, port, [first, TcpListener::bind((addresses[1], port)).await.unwrap()])
}

#[tokio::test]
async fn resolves_once_and_connects_to_checked_address() {
    let ([allowed, barred], port, _listeners) = two_listeners().await;
    let asked = Arc::new(AtomicUsize::new(0));
    let answers = vec![vec![barred, allowed], vec![barred], vec![]];
    let names = Fickle { answers, asked: asked.clone() };
    let egress = Egress::with_names(&allowing(&["127.0.0.1"]), Box::new(names)).unwrap();
    let stream = egress.connect("hooks.example", port).await.unwrap();
    assert_eq!((stream.peer_addr().unwrap().ip(), asked.load(Ordering::Relaxed)), (allowed, 1));
    let error = egress.connect("hooks.example", port).await.unwrap_err();
    assert_eq!(error.to_string(), denied("127.0.0.2 (loopback)"));
    let nothing = egress.connect("hooks.example", port).await.unwrap_err();
    assert_eq!(chain(&nothing), "failed to resolve `hooks.example`: no addresses found");
}

#[tokio::test]
async fn the_current_policy_applies_to_last_good_addresses() {
    let (addresses, port, _listeners) = two_listeners().await;
    let lookups = AtomicUsize::new(0);
    let resolver = Resolver::new(move |_| match lookups.fetch_add(1, Ordering::Relaxed) {
        0 => Ok(addresses.iter().map(|address| (*address, 0).into()).collect()),
        _ => Err(io::Error::other("SERVFAIL")),
    });
    for (allow, expect) in [
        ("127.0.0.1", "127.0.0.1".to_owned()),
        ("127.0.0.2", "127.0.0.2".to_owned()),
        ("127.0.0.3", denied("127.0.0.2 (loopback)")),
    ] {
        let egress = Egress::with_names(&allowing(&[allow]), Box::new(resolver.clone())).unwrap();
        let peer = egress.connect("hooks.example", port).await.map(|stream| stream.peer_addr().unwrap().ip());
        assert_eq!(peer.map_or_else(|error| error.to_string(), |peer| peer.to_string()), expect);
    }
}
