//! What is redacted, what stays, and that JSON stays valid.

use super::*;
use quorate_common::rng::{Rng, SeededRng};

fn redact(patterns: &[&str], text: &str) -> String {
    let patterns = patterns.iter().map(|pattern| Regex::new(pattern).unwrap()).collect();
    Redactor::new(true, patterns).redact(text, &mut false).replace(REDACTED, "#")
}

#[test]
fn redacts_well_known_secrets() {
    for (text, expected) in [
        (r#"{"Password": "a \"b\" é","n":1}"#, r##"{"Password": "#","n":1}"##),
        (r#"{"pin_token":1234,"secret":null}"#, r##"{"pin_token":"#","secret":null}"##),
        (r#"{"body":"{\"apiKey\":\"a\\\"b\"}"}"#, r##"{"body":"{\"apiKey\":\"#\"}"}"##),
        (r#"{"Authorization":["Basic YQ==","b"],"n":1}"#, r##"{"Authorization":["#","#"],"n":1}"##),
        (r#"{"msg":"login password=hunter2","n":1}"#, r#"{"msg":"login password=#","n":1}"#),
        (r#"db_password="a b" SECRET_KEY=c user=ann"#, r##"db_password="#" SECRET_KEY=# user=ann"##),
        ("{'client_secret': 'a b'} password = x", "{'client_secret': '#'} password = #"),
        ("\"GET /a?access_token=abc&x=1 HTTP/1.1\"", "\"GET /a?access_token=#&x=1 HTTP/1.1\""),
        ("Authorization: Bearer abc next", "Authorization: Bearer # next"),
        ("X-Api-Key: k3y next", "X-Api-Key: # next"),
        ("ALTER ROLE ann PASSWORD 'it''s a b' VALID", "ALTER ROLE ann PASSWORD '#' VALID"),
        (r#"{"q":"create user a password E'x'"}"#, r#"{"q":"create user a password E'#'"}"#),
        ("CREATE USER 'a'@'%' IDENTIFIED BY 'x y';", "CREATE USER 'a'@'%' IDENTIFIED BY '#';"),
        ("IDENTIFIED WITH sha256_password BY 'x'", "IDENTIFIED WITH sha256_password BY '#'"),
        (r#"IDENTIFIED BY "x" PASSWORD('y')"#, r##"IDENTIFIED BY "#" PASSWORD('#')"##),
        ("Host=db;Pwd=a;b;User Id=ann;", "Host=db;Pwd=#;User Id=ann;"),
        ("Pwd={a;b=c};Host=db AccountKey=YQ==;Suffix=x", "Pwd=#;Host=db AccountKey=#;Suffix=x"),
        ("User(name=ann, password=a)b, token=c) left", "User(name=ann, password=#, token=#) left"),
        ("[password=p&ss] {User:ann Password:letmein}", "[password=#] {User:ann Password:#}"),
        ("dsn 'host=db password=it's' failed", "dsn 'host=db password=#' failed"),
        ("/a?token=abc&raw /b?to=x%3Ftoken%3Dabc%26y", "/a?token=#&raw /b?to=x%3Ftoken%3D#%26y"),
        ("password_confirmation=a password2=b", "password_confirmation=# password2=#"),
        ("run --db-password letmein -v --api-key 'a b' x", "run --db-password # -v --api-key '#' x"),
        (r#"{"argv":["--token","abc","-v"]}"#, r##"{"argv":["--token","#","-v"]}"##),
        ("['--password', 'abc']", "['--password', '#']"),
        ("<user>ann</user><dbPassword>a b</dbPassword>", "<user>ann</user><dbPassword>#</dbPassword>"),
        (
            "<w:Password Type='t'><![CDATA[a<b]]></w:Password>",
            "<w:Password Type='t'><![CDATA[#]]></w:Password>",
        ),
        (r#"<property name="password" value="a b"/>"#, r##"<property name="password" value="#"/>"##),
        (r#"{"name":"DB_PASSWORD","value":"a"}"#, r##"{"name":"DB_PASSWORD","value":"#"}"##),
        ("COMMAND=/usr/bin/mysql -P3306 -pletmein shop", "COMMAND=/usr/bin/mysql -P3306 -p# shop"),
        ("curl -H 'X-Token: k3y' -u ann:letmein x", "curl -H 'X-Token: #' -u ann:# x"),
        ("sshpass -p letmein ssh -p 22 db", "sshpass -p # ssh -p 22 db"),
        ("https://3f9a1c0e7b5d4a2f8e6c@sentry.test/1", "https://#@sentry.test/1"),
        ("INFO:root:password:letmein /auth/token:abc123def", "INFO:root:password:# /auth/token:#"),
        ("login(passwd: l3tmein) token=a{B9x", "login(passwd: #) token=#"),
        ("password=a,Pass user=ann [x] pwd=a,,b]]c9", "password=# user=ann [x] pwd=#"),
        ("{a:{Password:x},id:1} cookie=a=1;b=2", "{a:{Password:#},id:1} cookie=#"),
        ("https://deadbeefcafe1234567890@sentry.test/1", "https://#@sentry.test/1"),
        ("<token><![CDATA[a]b]]></token> secret=a;cd==&x=1", "<token><![CDATA[#]]></token> secret=#&x=1"),
        ("password:\tl3tmein DB_PASS=x first_pass=3", "password:\t# DB_PASS=# first_pass=3"),
        ("DB_PASS: letmein", "DB_PASS: #"),
        ("{'DB_PASS': 'x'} DB_PASS = y", "{'DB_PASS': '#'} DB_PASS = #"),
        (r#"{"m":"{\"DB_PASS\":\"x\"}"}"#, r##"{"m":"{\"DB_PASS\":\"#\"}"}"##),
        ("sudo --login mysql -p123456", "sudo --login mysql -p#"),
        (r#"{"DB_PASS":"x","first_pass":3}"#, r##"{"DB_PASS":"#","first_pass":3}"##),
        ("sudo --preserve-env mysql -pletmein shop", "sudo --preserve-env mysql -p# shop"),
        ("password: letmein user: ann", "password: # user: ann"),
        (concat!("token=abc#012Caused by#011ghp_", "0123456789abcdefgh"), "token=##012Caused by#011#"),
        ("Cookie: a=1; b=2", "Cookie: #"),
        ("password: letmein", "password: #"),
        ("dial postgres://ann:p@ss@db:5432/x", "dial postgres://ann:#@db:5432/x"),
        ("got eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiIxIn0.c2ln-_, ok", "got #, ok"),
        (concat!("id AKIA", "ABCDEFGHIJKLMNOP ghp_", "0123456789abcdefgh"), "id # #"),
        (
            concat!(r#"{"k":"-----BEGIN EC PRIVATE"#, r#" KEY-----\nMHc\n-----END EC PRIVATE KEY-----"}"#),
            concat!(r#"{"k":"-----BEGIN EC PRIVATE"#, r#" KEY-----#-----END EC PRIVATE KEY-----"}"#),
        ),
    ] {
        assert_eq!(redact(&[], text), expected);
    }
    assert_eq!(redact(&[], &format!("enroll q1.{} q1.csv", "aB_3".repeat(30))), "enroll # q1.csv");
}

#[test]
fn keeps_innocent_text() {
    for text in [
        "token_count=5 tokens=7 password= user=ann has_password=true",
        "password reset for ann; Failed password for root",
        "invalid token: expired",
        "msg='wrong password' user='ann' identified by its key, identified as 'ann', identified ",
        "open /etc/passwd: permission denied",
        "Access denied (using password: YES)",
        "sudo: ann : PWD=/home/ann ; USER=root",
        "https://example.com:8443/@ann?mail=a@b ssh://git@host Asia/Tokyo bearer of news",
        r#"{"msg":"missing password=","event":"token","secret":{"name":"db"}}"#,
        "pam_unix(passwd:chauthtok): done; pam_sss(chpasswd:account)",
        "rpc://CoarseGrainedScheduler@192.0.2.1:7077 smtp://deployment-account-2@mail",
        "/etc/passwd:12: bad line; Token::parse failed in auth/token:45",
        "arn:aws:secretsmanager:eu-west-1:1:secret:shop-db-4fA9",
        "appToken=Token{78af589 x} token=android.os.BinderProxy@2bd79ce",
        "password=*** secret=${SECRET} token=<nil> (password=?)",
        "--password is required; pg_dump --no-password shop --token --verbose",
        "usage: login <user> <password> [<token>] <secret><name>db</name></secret>",
        "mysql -p shop; mysql shop | mkdir -pv x; sshpass -e ssh -p 22 db; curl -u ann x",
        "find /var/lib/mysql -print; docker run --name mysql -p3306:3306",
        r#"{"flag":"--password","user":"ann","a":"<password>","b":"</password>"}"#,
        "Invalid password: expired, please reset; token1=ETH; use --password instead",
        "Unexpected token: '}'",
        "-----BEGIN CERTIFICATE-----",
    ] {
        assert_eq!(redact(&[], text), text);
    }
}

#[test]
fn redacts_a_private_key_across_records() {
    let (mut redactor, mut in_key) = (Redactor::new(true, Vec::new()), false);
    let lines =
        [concat!("-----BEGIN PRIVATE", " KEY-----"), "MIIEvQ+/", "Ab==", "-----END PRIVATE KEY-----", "done"];
    let redacted = lines.map(|line| redactor.redact(line, &mut in_key).to_owned());
    assert_eq!(redacted, [lines[0], REDACTED, REDACTED, lines[3], "done"]);
}

#[test]
fn user_patterns_replace_groups_or_the_match() {
    assert_eq!(redact(&[r"card (\d+)", r"\w+@\w+"], "card 41 of ann@x é"), "card # of # é");
    assert_eq!(redact(&[r"\d{4}"], r#"{"n":123456,"s":"a1234b"}"#), r##"{"n":"#","s":"a#b"}"##);
}

#[test]
fn json_stays_valid() {
    let parts = [
        "password", "token", "=", ":", "\"", "'", "\\", " ", "[", "é", "\u{1}", "://", "@", "12", "\n",
        "cookie", "--token ", "<secret>", "</", "curl -u ", "mysql -p", "{", ",", "value",
    ];
    let mut redactor = Redactor::new(true, vec![Regex::new("2.{3}").unwrap()]);
    let mut rng = SeededRng::new(1);
    for _ in 0..3000 {
        let mut text =
            || (0..rng.below(8)).map(|_| parts[rng.below(parts.len() as u64) as usize]).collect::<String>();
        let line = serde_json::json!({ text(): text(), text(): [text(), 125], text(): 12.5 }).to_string();
        let redacted = redactor.redact(&line, &mut false);
        assert!(serde_json::from_str::<serde_json::Value>(redacted).is_ok(), "{line} became {redacted}");
        redactor.redact(&text(), &mut false);
    }
}
