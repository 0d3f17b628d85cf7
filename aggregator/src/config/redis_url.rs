//! Turns `REDIS_URL` into a Redis receiver.

use super::AggregatorConfig;
use quorate_common::config::{Environment, Loaded, Problem};
use quorate_notify::receiver::{self, redis::RedisUrl};

/// The name of the receiver, unless one for the same server is configured.
const NAME: &str = "redis";
/// Its name if another receiver has that one.
const OTHER_NAME: &str = "redis-url";

/// Applies the variable, if it is set, or returns what is wrong with it.
pub(crate) fn apply(loaded: &mut Loaded<AggregatorConfig>, environment: &Environment) -> Result<(), Problem> {
    let problem = |message: String| Problem { place: RedisUrl::VARIABLE.to_owned(), message };
    let url = RedisUrl::of(environment).map_err(|error| problem(format!("invalid URL: {error}")))?;
    let Some(url) = url else { return Ok(()) };
    let notify = &mut loaded.value.notify;
    let mut all = notify.receiver.iter();
    let same = all.find(|(_, receiver)| receiver.redis.as_ref().is_some_and(|it| url.is_server_of(it)));

    let free =
        [NAME, OTHER_NAME].into_iter().find(|name| notify.receiver.get(*name).is_none_or(has_no_destination));
    let name = same.map(|(name, _)| name.as_str()).or(free).map(str::to_owned).ok_or_else(|| {
        problem(format!("the receivers `{NAME}` and `{OTHER_NAME}` have other destinations: rename one"))
    })?;
    if !notify.receiver.contains_key(&name) {
        add_to_routes(notify, &name);
    }

    let receiver = notify.receiver.entry(name.clone()).or_default();
    url.apply(receiver.redis.get_or_insert_default());

    if let Some(database) = url.database() {
        receiver.redis_keys.get_or_insert_default().database = database;
    }

    loaded.variables.push((RedisUrl::VARIABLE.to_owned(), format!("notify.receiver.{name}.redis.host")));
    Ok(())
}

/// Whether a section only has options for the URL's server. Any other must keep its destination and its password.
fn has_no_destination(section: &receiver::ReceiverConfig) -> bool {
    section.type_names().iter().all(|name| *name == "redis")
        && section.redis.as_ref().is_none_or(|redis| redis.host.is_empty())
}

/// Adds the receiver to each route that notifies any, unless a route names it. A catch-all route of its own would
/// match the alerts that otherwise go to every receiver because no route matches them.
fn add_to_routes(notify: &mut quorate_notify::NotifyConfig, receiver: &str) {
    if notify.route.iter().any(|route| route.receivers.iter().any(|name| name == receiver)) {
        return;
    }
    for route in &mut notify.route {
        // An empty name stands for a missing key, which is reported later.
        if route.receivers.iter().any(|name| !name.is_empty()) {
            route.receivers.push(receiver.to_owned());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn applied(url: &str, text: &str) -> Result<quorate_notify::NotifyConfig, String> {
        let value = AggregatorConfig { notify: toml::from_str(text).unwrap(), ..AggregatorConfig::default() };
        let mut loaded = Loaded { value, files: Vec::new(), variables: Vec::new() };
        apply(&mut loaded, &Environment::from_iter([("REDIS_URL", url)])).map_err(|it| it.to_string())?;
        Ok(loaded.value.notify)
    }

    #[test]
    fn adds_a_receiver_without_the_password_or_completes_the_configured_one() {
        let check = |url: &str, text: &str, expect: &str| {
            assert_eq!(applied(url, text), Ok(toml::from_str(expect).unwrap()), "{url} {text}");
        };
        check("", "", "");
        check(
            "rediss://ann:secret@cache:7000/2",
            "",
            "[receiver.redis]\nredis = {host = 'cache', port = 7000, tls = true, user = 'ann'}\n\
             redis_keys.database = 2",
        );
        check(
            "redis://:secret@cache",
            "[receiver.redis.redis]\nchannel = 'pages'\npassword_file = '/a'",
            "[receiver.redis.redis]\nhost = 'cache'\nchannel = 'pages'",
        );
        for other in [
            "[receiver.redis.redis]\nhost = 'pager'\ntls = true\npassword_file = '/a'",
            "[receiver.redis.log]",
        ] {
            check("redis://cache", other, &format!("{other}\n[receiver.redis-url.redis]\nhost = 'cache'"));
        }
        let own = "[receiver.values.redis]\nhost = 'cache'\ntls = true\npassword_file = '/a'";
        check("redis://cache", own, own);
    }

    #[test]
    fn joins_the_routes_that_notify_unless_one_names_it() {
        let receivers = |lists: [&str; 2], rest: &str| {
            let routes = lists.map(|list| format!("[[route]]\nreceivers = {list}\n")).concat();
            let routes = applied("redis://cache", &(routes + rest)).unwrap().route;
            routes.iter().map(|route| route.receivers.join("+")).collect::<Vec<_>>()
        };
        assert_eq!(receivers(["['a']", "[]"], ""), ["a+redis", ""]);
        assert_eq!(receivers(["['a']", "['redis']"], ""), ["a", "redis"]);
        assert_eq!(receivers(["['a']", "[]"], "[receiver.redis]"), ["a", ""]);
    }

    #[test]
    fn an_invalid_url_is_an_error_that_does_not_quote_it() {
        let error = applied("redis//:secret@cache", "").unwrap_err();
        assert!(
            error.starts_with("REDIS_URL: invalid URL: expected `redis://") && !error.contains("secret"),
            "{error}"
        );
    }
}
