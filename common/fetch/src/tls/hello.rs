//! Finds out why a server refuses the handshake, by offering it old versions, ciphers and curves and reading its choice.
//!
//! The handshake is abandoned there. No key is agreed, so nothing is ever sent with such a cipher.

use quorate_common::net::Stream;
use quorate_common::rng::{Rng, SystemRng};
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const TLS12: u16 = 0x0303;
const TLS13: u16 = 0x0304;
/// Room for a long certificate chain before the key exchange.
const REPLY_BYTES_MAX: usize = 64 << 10;
const HANDSHAKE: u8 = 22;
const SERVER_HELLO: u8 = 2;
const SERVER_KEY_EXCHANGE: u8 = 12;
const SERVER_HELLO_DONE: u8 = 14;
const SUPPORTED_VERSIONS: u16 = 43;
const KEY_SHARE: u16 = 51;

const VERSIONS: [u16; 2] = [TLS13, TLS12];
const SUITES: [u16; 9] = [0x1301, 0x1302, 0x1303, 0xc02b, 0xc02c, 0xc02f, 0xc030, 0xcca8, 0xcca9];
const GROUPS: [u16; 4] = [29, 23, 24, 25];
const SIGNATURES: [u16; 10] =
    [0x0403, 0x0503, 0x0603, 0x0807, 0x0804, 0x0805, 0x0806, 0x0401, 0x0501, 0x0601];

const OTHER_VERSIONS: [(u16, &str); 3] = [(0x0302, "TLS 1.1"), (0x0301, "TLS 1.0"), (0x0300, "SSL 3.0")];
/// With OpenSSL's names, which server configurations use.
const OTHER_SUITES: [(u16, &str); 32] = [
    (0x009e, "DHE-RSA-AES128-GCM-SHA256"),
    (0x009f, "DHE-RSA-AES256-GCM-SHA384"),
    (0xccaa, "DHE-RSA-CHACHA20-POLY1305"),
    (0xc023, "ECDHE-ECDSA-AES128-SHA256"),
    (0xc024, "ECDHE-ECDSA-AES256-SHA384"),
    (0xc027, "ECDHE-RSA-AES128-SHA256"),
    (0xc028, "ECDHE-RSA-AES256-SHA384"),
    (0xc009, "ECDHE-ECDSA-AES128-SHA"),
    (0xc00a, "ECDHE-ECDSA-AES256-SHA"),
    (0xc013, "ECDHE-RSA-AES128-SHA"),
    (0xc014, "ECDHE-RSA-AES256-SHA"),
    (0xc0ac, "ECDHE-ECDSA-AES128-CCM"),
    (0xc0ad, "ECDHE-ECDSA-AES256-CCM"),
    (0xc060, "ECDHE-ARIA128-GCM-SHA256"),
    (0xc061, "ECDHE-ARIA256-GCM-SHA384"),
    (0x1304, "TLS_AES_128_CCM_SHA256"),
    (0x1305, "TLS_AES_128_CCM_8_SHA256"),
    (0x0067, "DHE-RSA-AES128-SHA256"),
    (0x006b, "DHE-RSA-AES256-SHA256"),
    (0x0033, "DHE-RSA-AES128-SHA"),
    (0x0039, "DHE-RSA-AES256-SHA"),
    (0x009c, "AES128-GCM-SHA256"),
    (0x009d, "AES256-GCM-SHA384"),
    (0x003c, "AES128-SHA256"),
    (0x003d, "AES256-SHA256"),
    (0x002f, "AES128-SHA"),
    (0x0035, "AES256-SHA"),
    (0x0041, "CAMELLIA128-SHA"),
    (0x0084, "CAMELLIA256-SHA"),
    (0x000a, "DES-CBC3-SHA"),
    (0x0005, "RC4-SHA"),
    (0x0004, "RC4-MD5"),
];
const OTHER_GROUPS: [(u16, &str); 10] = [
    (30, "X448"),
    (26, "brainpoolP256r1"),
    (27, "brainpoolP384r1"),
    (28, "brainpoolP512r1"),
    (22, "secp256k1"),
    (21, "secp224r1"),
    (19, "secp192r1"),
    (256, "ffdhe2048"),
    (257, "ffdhe3072"),
    (258, "ffdhe4096"),
];
const OTHER_SIGNATURES: [(u16, &str); 3] = [(0x0808, "Ed448"), (0x0201, "RSA+SHA1"), (0x0203, "ECDSA+SHA1")];

/// What a server selects from an offer.
#[derive(Debug, Default)]
pub(crate) struct Choice {
    version: u16,
    suite: u16,
    group: u16,
    signature: u16,
}

/// Reads the fields of a TLS message.
struct Reader<'a>(&'a [u8]);

/// The server's choice among the supported parameters, and also among the others if `offers_others` is set.
pub(super) async fn ask(
    mut stream: impl Stream,
    name: &ServerName<'_>,
    offers_others: bool,
) -> Option<Choice> {
    stream.write_all(&client_hello(name, offers_others)).await.ok()?;
    let mut messages = Vec::new();
    while messages.len() < REPLY_BYTES_MAX && stream.read_u8().await.ok()? == HANDSHAKE {
        let [_, _, high, low] = stream.read_u32().await.ok()?.to_be_bytes();
        let mut record = vec![0; u16::from_be_bytes([high, low]).into()];
        stream.read_exact(&mut record).await.ok()?;
        messages.extend(record);
        if let Some(choice) = Choice::parse(&messages) {
            return Some(choice);
        }
    }
    None
}

impl Choice {
    /// Reads the server's handshake messages; `None` if more are needed.
    pub(crate) fn parse(messages: &[u8]) -> Option<Choice> {
        let mut messages = Reader(messages);
        let mut choice = Choice::default();
        while choice.version != TLS13 {
            match (messages.take(1)?[0], messages.vector(3)?) {
                (SERVER_HELLO, hello) => choice.read_hello(hello)?,
                // With ECDHE, a named curve comes first.
                (SERVER_KEY_EXCHANGE, Reader([3, rest @ ..])) if choice.suite >= 0xc000 => {
                    let mut exchange = Reader(rest);
                    choice.group = exchange.number()?;
                    exchange.vector(1)?;
                    choice.signature = match exchange.number() {
                        Some(signature) if choice.version == TLS12 => signature,
                        _ => 0,
                    };
                    break;
                }
                (SERVER_KEY_EXCHANGE | SERVER_HELLO_DONE, _) => break,
                _ => {}
            }
        }
        Some(choice)
    }

    /// Names what is not supported, and the fix.
    pub(crate) fn problem(&self) -> Option<String> {
        let parts = [
            (self.version, &OTHER_VERSIONS[..], "", "TLS 1.2"),
            (self.suite, &OTHER_SUITES[..], "the cipher ", "ECDHE with AES-GCM or ChaCha20"),
            (self.group, &OTHER_GROUPS[..], "the group ", "X25519 or secp256r1"),
            (self.signature, &OTHER_SIGNATURES[..], "the signature ", "RSA or ECDSA with SHA-256"),
        ];
        let named = parts.iter().filter_map(|(code, others, kind, fix)| {
            Some((format!("{kind}{}", others.iter().find(|(other, _)| other == code)?.1), *fix))
        });
        let (names, fixes): (Vec<_>, Vec<_>) = named.unzip();
        let names = names.join(" and ");
        let fixes = fixes.join(" and ");
        (!names.is_empty()).then(|| {
            format!("the server is running, but chooses {names}, which Quorate does not support: enable {fixes} on it")
        })
    }

    fn read_hello(&mut self, mut hello: Reader<'_>) -> Option<()> {
        self.version = hello.number()?;

        // The random bytes and the session ID.
        hello.take(32).and(hello.vector(1))?;
        self.suite = hello.number()?;
        hello.take(1)?;

        let mut extensions = hello.vector(2).unwrap_or(Reader(&[]));
        while let Some((kind, mut value)) = extensions.number().zip(extensions.vector(2)) {
            match kind {
                SUPPORTED_VERSIONS => self.version = value.number()?,
                KEY_SHARE => self.group = value.number()?,
                _ => {}
            }
        }
        Some(())
    }
}

impl<'a> Reader<'a> {
    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        self.0.split_off(..length)
    }

    fn number(&mut self) -> Option<u16> {
        Some(u16::from_be_bytes(self.take(2)?.try_into().ok()?))
    }

    /// The bytes after a length of `width` bytes.
    fn vector(&mut self, width: usize) -> Option<Reader<'a>> {
        let length = self.take(width)?.iter().fold(0, |length, byte| length << 8 | usize::from(*byte));
        self.take(length).map(Reader)
    }
}

fn client_hello(name: &ServerName<'_>, offers_others: bool) -> Vec<u8> {
    let list = |supported: &[u16], others: &[(u16, &str)]| -> Vec<u8> {
        let offered = if offers_others { others } else { &[] };
        let others = offered.iter().map(|(code, _)| code);
        supported.iter().chain(others).flat_map(|code| code.to_be_bytes()).collect()
    };
    let extension = |kind: u16, value: Vec<u8>| [kind.to_be_bytes().to_vec(), vector(2, &value)].concat();
    let mut extensions = vec![
        extension(10, vector(2, &list(&GROUPS, &OTHER_GROUPS))),
        // Uncompressed points, and secure renegotiation.
        extension(11, vector(1, &[0])),
        extension(0xff01, vector(1, &[])),
        extension(13, vector(2, &list(&SIGNATURES, &OTHER_SIGNATURES))),
        extension(SUPPORTED_VERSIONS, vector(1, &list(&VERSIONS, &OTHER_VERSIONS))),
        // Without a key share, a TLS 1.3 server names its group in a retry request.
        extension(KEY_SHARE, vector(2, &[])),
    ];

    if let ServerName::DnsName(name) = name {
        let host = vector(2, name.as_ref().trim_end_matches('.').as_bytes());
        extensions.insert(0, extension(0, vector(2, &[vec![0], host].concat())));
    }

    let mut random = vec![0; 32];
    SystemRng.fill(&mut random);
    let session = vector(1, &[]);
    let suites = vector(2, &list(&SUITES, &OTHER_SUITES));
    let compression = vector(1, &[0]);
    let hello = [vec![3, 3], random, session, suites, compression, vector(2, &extensions.concat())];
    [vec![HANDSHAKE, 3, 1], vector(2, &[vec![1], vector(3, &hello.concat())].concat())].concat()
}

/// The bytes, after their length in `width` bytes.
fn vector(width: usize, bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u64).to_be_bytes()[8 - width..], bytes].concat()
}
