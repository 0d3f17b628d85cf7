//! SMTP, IMAP and POP3 against scripted servers.

use crate::tls::{acceptor, ca};
use crate::{run, serve};
use quorate_common::net::Stream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_rustls::TlsAcceptor;

const SMTP: &str = "220-mx\r\n220 ESMTP|>EHLO [127.0.0.1]|250-mx\r\n250-starttls\r\n250 8BITMIME|>STARTTLS";
const IMAP: &str = ">a CAPABILITY|* CAPABILITY IMAP4rev1\r\na OK done|>a LOGOUT|* BYE\r\na OK";

/// Plays the steps between `|`: `>` expects a line, `TLS` starts the handshake, and anything else is sent.
async fn play(mut stream: Box<dyn Stream>, script: String, acceptor: TlsAcceptor) -> std::io::Result<()> {
    for step in script.split('|') {
        if step == "TLS" {
            stream = Box::new(acceptor.accept(stream).await?);
        } else if let Some(expected) = step.strip_prefix('>') {
            let mut line = vec![0; expected.len() + 2];
            stream.read_exact(&mut line).await?;
            assert_eq!(String::from_utf8_lossy(&line), format!("{expected}\r\n"));
        } else {
            stream.write_all(format!("{step}\r\n").as_bytes()).await.and(stream.flush().await)?;
        }
    }
    Ok(())
}

#[tokio::test]
async fn each_step_of_the_dialogue_has_its_reason() {
    let ca = ca();
    let smtp = format!("{SMTP}|220 go|TLS|>EHLO [127.0.0.1]|250 mx|>QUIT|221 bye");
    for (url, script, year, expect) in [
        ("smtp://HOST", &*smtp, 2100, ": "),
        ("smtp://HOST", &smtp, 2020, "tls_expired: the certificate expired on 2020-01-01"),
        ("smtps://HOST", "TLS|220 mx|>EHLO [127.0.0.1]|250 mx", 2100, ": "),
        ("imap://HOST", &format!("* OK hi|>a STARTTLS|a OK go|TLS|{IMAP}"), 2100, ": "),
        ("imaps://HOST", &format!("TLS|* OK hi|{IMAP}"), 2100, ": "),
        ("pop3://HOST", "+OK hi|>STLS|+OK|TLS|>QUIT|+OK", 2100, ": "),
        ("pop3s://HOST", "TLS|+OK hi|>QUIT|+OK", 2100, ": "),
        ("smtp://HOST?starttls=false", "220 mx|>EHLO [127.0.0.1]|250 mx", 0, ": "),
        ("smtp://HOST", "220 mx|>EHLO [127.0.0.1]|250 mx", 0, "tls: the server does not offer STARTTLS"),
        (
            "smtp://HOST",
            &format!("{SMTP}|454 no key"),
            0,
            "tls: the server answered STARTTLS with `454 no key`",
        ),
        ("smtp://HOST", "421 busy", 0, "not_ready: the server answered the connection with `421 busy`"),
        ("smtp://HOST", "220 mx|>EHLO [127.0.0.1]|550 no", 0, "server_error: the server answered EHLO"),
        ("smtp://HOST", "+OK hi", 0, "protocol: the reply is not SMTP: `+OK hi`"),
        ("smtp://HOST", "220-mx", 0, "connection_closed: "),
        ("imap://HOST", "* BYE full", 0, "not_ready: "),
        ("imap://HOST", "* OK hi|>a STARTTLS|a BAD unknown", 0, "tls: "),
        ("pop3://HOST", "+OK hi|>STLS|-ERR unknown", 0, "tls: the server answered STLS"),
    ] {
        let (acceptor, own) = (acceptor(&ca, year.max(2020), &[]), script.to_owned());
        let address = serve(move |stream| play(Box::new(stream), own.clone(), acceptor.clone())).await;
        let options = if year == 0 { String::new() } else { format!("tls.ca = {:?}", ca.pem()) };
        let report = run(&url.replace("HOST", &address.to_string()), &options).await;
        assert!(format!("{}: {}", report.reason, report.message).starts_with(expect), "{script}: {report:?}");
        let expiry = (year > 0).then(|| rcgen::date_time_ymd(year, 1, 1).unix_timestamp());
        assert_eq!(report.cert_expiry, expiry, "{script}");
    }
}
