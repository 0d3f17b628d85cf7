//! The sink's SMTP server. Accepts any credentials and records whether each command arrived over TLS.

use super::{Record, Turn};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

/// One SMTP session.
struct Talk<'a> {
    record: &'a Record,
    /// The scripted response.
    turn: Turn,
    is_secured: bool,
    offers_tls: bool,
    commands: Vec<(String, String)>,
}

pub(crate) async fn serve(stream: TcpStream, acceptor: Option<TlsAcceptor>, record: Record) {
    let turn = record.turn();
    let mut talk = Talk {
        record: &record,
        turn,
        is_secured: false,
        offers_tls: acceptor.is_some(),
        commands: Vec::new(),
    };
    let mut stream = BufReader::new(stream);
    if !talk.reply(&mut stream, "", "220 sink ready").await || !talk.listen(&mut stream).await {
        return;
    }
    let Some(acceptor) = acceptor else { return };
    if let Ok(secured) = acceptor.accept(stream.into_inner()).await {
        (talk.is_secured, talk.offers_tls) = (true, false);
        talk.listen(&mut BufReader::new(secured)).await;
    }
}

pub(crate) async fn serve_tls(stream: TcpStream, acceptor: TlsAcceptor, record: Record) {
    let Ok(secured) = acceptor.accept(stream).await else { return };
    let turn = record.turn();
    let mut talk = Talk { record: &record, turn, is_secured: true, offers_tls: false, commands: Vec::new() };
    let mut stream = BufReader::new(secured);
    if talk.reply(&mut stream, "", "220 sink ready").await {
        talk.listen(&mut stream).await;
    }
}

impl Talk<'_> {
    /// Handles commands. Returns whether to continue over TLS.
    async fn listen<S: AsyncRead + AsyncWrite + Unpin>(&mut self, stream: &mut BufReader<S>) -> bool {
        while let Some(line) = line(stream).await {
            let verb = line.split([' ', ':']).next().unwrap_or_default().to_ascii_uppercase();
            let by = if self.is_secured { "tls" } else { "plain" };
            self.commands.push((by.to_owned(), line));
            let usual = match verb.as_str() {
                "EHLO" if self.offers_tls => "250-sink\r\n250-8BITMIME\r\n250 STARTTLS",
                "EHLO" => "250-sink\r\n250-8BITMIME\r\n250 AUTH PLAIN LOGIN XOAUTH2",
                "AUTH" => "235 welcome",
                "DATA" => "354 go on",
                "QUIT" => "221 farewell",
                "STARTTLS" if self.offers_tls => "220 go on",
                "STARTTLS" => "502 no",
                _ => "250 ok",
            };
            if !self.reply(stream, &verb, usual).await || verb == "QUIT" {
                return false;
            }
            match verb.as_str() {
                "STARTTLS" if self.offers_tls => return true,
                "DATA" if !self.take(stream).await => return false,
                _ => {}
            }
        }
        false
    }

    /// Reads the message after `DATA`.
    async fn take<S: AsyncRead + AsyncWrite + Unpin>(&mut self, stream: &mut BufReader<S>) -> bool {
        let mut mail = String::new();
        loop {
            match line(stream).await {
                Some(line) if line == "." => break,
                Some(line) => mail += &format!("{}\n", line.strip_prefix('.').unwrap_or(&line)),
                None => return false,
            }
        }
        let from = self.commands.iter().rev().find(|(_, line)| line.starts_with("MAIL"));
        let head = from.map(|(_, line)| line.clone()).unwrap_or_default();
        self.record.push(self.turn.clone(), head, std::mem::take(&mut self.commands), mail);
        self.reply(stream, ".", "250 taken").await
    }

    /// Sends the usual reply unless the script overrides it. Returns whether the session continues.
    async fn reply<S>(&self, stream: &mut BufReader<S>, verb: &str, usual: &str) -> bool
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let text = match &self.turn {
            Turn::Silence => {
                while line(stream).await.is_some() {}
                return false;
            }
            Turn::Reset | Turn::Cut if verb == "." => return false,
            Turn::Reply(at, text) if *at == verb || self.is_last(at) => text,
            Turn::Replies(all) => {
                all.iter().find(|(at, _)| *at == verb || self.is_last(at)).map_or(usual, |(_, text)| *text)
            }
            Turn::Slow(verbs, delay) if verbs.contains(&verb) => {
                tokio::time::sleep(*delay).await;
                usual
            }
            _ => usual,
        };
        stream.get_mut().write_all(format!("{text}\r\n").as_bytes()).await.is_ok()
    }
}

impl Talk<'_> {
    /// Whether the last command line equals `command`.
    fn is_last(&self, command: &str) -> bool {
        self.commands.last().is_some_and(|(_, line)| line == command)
    }
}

async fn line<S: AsyncRead + Unpin>(stream: &mut BufReader<S>) -> Option<String> {
    let mut line = String::new();
    let length = stream.read_line(&mut line).await.ok()?;
    (length > 0).then(|| line.trim_end_matches(['\r', '\n']).to_owned())
}
