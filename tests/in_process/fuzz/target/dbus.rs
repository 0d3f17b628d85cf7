//! The fuzz target for messages from the system bus.

use super::{Target, ended, then};
use quorate_probe::dbus::{Reply, message_bytes};

pub fn targets() -> Vec<Target> {
    vec![Target {
        name: "dbus",
        run,
        seeds,
        words: &[b"l", b"B", b"\x01s\0", b"\x01t\0", b"\x01g\0", b"\x01v\0"],
    }]
}

fn run(input: &[u8]) -> u64 {
    let length = message_bytes(input);
    assert!(length.iter().all(|bytes| (16..=16 << 20).contains(bytes)));
    let reply = || Reply::decode(input).transpose();
    let units = reply().map(|reply| reply?.units());
    assert!(units.iter().flatten().all(|units| units.len() <= input.len() / 64));
    let units = units.map_or(0, |units| ended(&units, Vec::len));
    let property = reply().map_or(0, |reply| ended(&reply.and_then(Reply::property), |_| 1));
    then(then(ended(&length, |_| 1), units), property)
}

fn seeds() -> Vec<Vec<u8>> {
    let mut units = vec![0; 8];
    for name in ["a.service", "b.timer"] {
        pad(&mut units, 8);
        for text in [name, "", "loaded", "active", "running", "", "/unit"] {
            put(&mut units, text);
        }
        pad(&mut units, 4);
        units.extend([0; 4]);
        ["", "/"].into_iter().for_each(|text| put(&mut units, text));
    }
    let length = units.len() as u32 - 8;
    units[..4].copy_from_slice(&length.to_le_bytes());
    vec![
        message(b"", "a(ssssssouso)", &units),
        message(b"", "v", b"\x01s\0\0\x06\0\0\0active\0"),
        message(b"", "v", b"\x01u\0\0\x02\0\0\0"),
        message(b"\x04\x01s\0\x03\0\0\0a.B\0", "s", b"\x02\0\0\0no\0"),
    ]
}

/// A reply, or an error if it has the header field for one.
fn message(error_field: &[u8], signature: &str, body: &[u8]) -> Vec<u8> {
    let mut fields = [b"\x05\x01u\0\x01\0\0\0", error_field].concat();
    pad(&mut fields, 8);
    fields.extend([b"\x08\x01g\0", &[signature.len() as u8][..], signature.as_bytes(), b"\0"].concat());
    let mut message = vec![b'l', if error_field.is_empty() { 2 } else { 3 }, 0, 1];
    message.extend([body.len() as u32, 1, fields.len() as u32].into_iter().flat_map(u32::to_le_bytes));
    message.extend(fields);
    pad(&mut message, 8);
    [&message, body].concat()
}

fn pad(bytes: &mut Vec<u8>, to: usize) {
    bytes.resize(bytes.len().next_multiple_of(to), 0);
}

fn put(bytes: &mut Vec<u8>, text: &str) {
    pad(bytes, 4);
    bytes.extend((text.len() as u32).to_le_bytes());
    bytes.extend(text.bytes().chain([0]));
}
