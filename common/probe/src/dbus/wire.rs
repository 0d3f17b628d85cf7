//! The D-Bus wire format, as far as systemd's replies need it. Values are aligned from the start of the message, and a
//! body starts at a multiple of 8.

use super::{BusError, Property, Unit};

/// The fixed part of a header, up to the length of its fields.
pub const HEADER_BYTES: usize = 16;
/// A list of about 60,000 units.
const MESSAGE_BYTES_MAX: u64 = 16 << 20;

const METHOD_CALL: u8 = 1;
const METHOD_RETURN: u8 = 2;
const ERROR: u8 = 3;
/// Reading a state must not make the bus start a program.
const NO_AUTO_START: u8 = 2;

// The codes of header fields.
const PATH: u8 = 1;
const INTERFACE: u8 = 2;
const MEMBER: u8 = 3;
const ERROR_NAME: u8 = 4;
const REPLY_SERIAL: u8 = 5;
const DESTINATION: u8 = 6;
const SIGNATURE: u8 = 8;

/// A method call whose arguments are strings.
pub(super) struct Call<'a> {
    pub destination: &'a str,
    pub path: &'a str,
    pub interface: &'a str,
    pub member: &'a str,
    pub arguments: &'a [&'a str],
}

/// The answer to a call.
#[derive(Debug)]
pub struct Reply<'a> {
    /// The serial of the call.
    pub serial: u32,
    error_name: Option<String>,
    signature: String,
    body: Reader<'a>,
}

impl Call<'_> {
    pub(crate) fn encode(&self, serial: u32) -> Vec<u8> {
        let mut body = Vec::new();
        self.arguments.iter().for_each(|argument| put_string(&mut body, argument));
        let mut fields = Vec::new();
        let strings = [
            (PATH, b'o', self.path),
            (INTERFACE, b's', self.interface),
            (MEMBER, b's', self.member),
            (DESTINATION, b's', self.destination),
        ];
        for (code, kind, value) in strings {
            fields.extend([code, 1, kind, 0]);
            put_string(&mut fields, value);
            pad(&mut fields, 8);
        }
        fields.extend([SIGNATURE, 1, b'g', 0, self.arguments.len() as u8]);
        fields.extend(self.arguments.iter().map(|_| b's').chain([0]));

        let mut message = vec![b'l', METHOD_CALL, NO_AUTO_START, 1];
        message
            .extend([body.len() as u32, serial, fields.len() as u32].into_iter().flat_map(u32::to_le_bytes));
        message.extend(fields);
        pad(&mut message, 8);
        message.extend(body);
        message
    }
}

/// The length of the message that starts with `header`.
///
/// # Errors
/// It is not a header, or the message is too long.
pub fn message_bytes(header: &[u8]) -> Result<usize, BusError> {
    let mut reader = Reader::new(header)?;
    reader.take(4)?;
    let (body, _serial, fields) = (reader.u32()?, reader.u32()?, reader.u32()?);
    let bytes = HEADER_BYTES as u64 + u64::from(fields).next_multiple_of(8) + u64::from(body);
    if bytes <= MESSAGE_BYTES_MAX {
        Ok(bytes as usize)
    } else {
        Err(BusError::Malformed("longer than 16 MiB"))
    }
}

impl<'a> Reply<'a> {
    /// Decodes the header of a whole message; `None` if it is not a reply.
    ///
    /// # Errors
    /// The header is malformed.
    pub fn decode(message: &'a [u8]) -> Result<Option<Reply<'a>>, BusError> {
        let mut reader = Reader::new(message)?;
        if !matches!(reader.take(12)?[1], METHOD_RETURN | ERROR) {
            return Ok(None);
        }
        let (mut serial, mut error_name, mut signature) = (None, None, String::new());
        let end = reader.array_end()?;
        while reader.at < end {
            reader.align(8)?;
            match (reader.take(1)?[0], reader.variant()?) {
                (REPLY_SERIAL, Property::Number(number)) => serial = u32::try_from(number).ok(),
                (ERROR_NAME, Property::Text(text)) => error_name = Some(text),
                (SIGNATURE, Property::Text(text)) => signature = text,
                _ => {}
            }
        }
        reader.align(8)?;
        Ok(serial.map(|serial| Reply { serial, error_name, signature, body: reader }))
    }

    /// The result of `Get`.
    ///
    /// # Errors
    /// The call failed, or the value is not a string or an unsigned number.
    pub fn property(self) -> Result<Property, BusError> {
        self.body("v")?.variant()
    }

    /// The result of `ListUnits`.
    ///
    /// # Errors
    /// The call failed, or the list is malformed.
    pub fn units(self) -> Result<Vec<Unit>, BusError> {
        let mut body = self.body("a(ssssssouso)")?;
        let (end, mut units) = (body.array_end()?, Vec::new());
        while body.at < end {
            body.align(8)?;
            let [name, _description, load_state, active_state, _sub_state, _follows, path] =
                body.strings()?;
            let (_job_id, [_job_type, _job_path]) = (body.u32()?, body.strings()?);
            let [name, load_state, active_state, path] =
                [name, load_state, active_state, path].map(str::to_owned);
            units.push(Unit { name, load_state, active_state, path });
        }
        Ok(units)
    }

    /// The body, if the call succeeded and returned this type.
    pub(super) fn body(mut self, signature: &str) -> Result<Reader<'a>, BusError> {
        if let Some(name) = self.error_name {
            let message = self.body.string().unwrap_or_default().chars().take(200).collect();
            return Err(BusError::Failed { name: name.chars().take(200).collect(), message });
        }
        if self.signature == signature { Ok(self.body) } else { Err(BusError::Malformed("unexpected type")) }
    }
}

/// A position in a message.
#[derive(Debug)]
pub(super) struct Reader<'a> {
    message: &'a [u8],
    at: usize,
    is_big_endian: bool,
}

impl<'a> Reader<'a> {
    fn new(message: &'a [u8]) -> Result<Reader<'a>, BusError> {
        match message {
            [order @ (b'l' | b'B'), _, _, 1, ..] => {
                Ok(Reader { message, at: 0, is_big_endian: *order == b'B' })
            }
            _ => Err(BusError::Malformed("unknown byte order or version")),
        }
    }

    fn take(&mut self, bytes: usize) -> Result<&'a [u8], BusError> {
        let taken = self.message[self.at..].get(..bytes).ok_or(BusError::Malformed("truncated"))?;
        self.at += bytes;
        Ok(taken)
    }

    fn align(&mut self, to: usize) -> Result<(), BusError> {
        self.take(self.at.next_multiple_of(to) - self.at).map(drop)
    }

    fn number(&mut self, bytes: usize) -> Result<u64, BusError> {
        self.align(bytes)?;
        let (digits, push) =
            (self.take(bytes)?.iter(), |number: u64, byte: &u8| number << 8 | u64::from(*byte));
        Ok(if self.is_big_endian { digits.fold(0, push) } else { digits.rfold(0, push) })
    }

    fn u32(&mut self) -> Result<u32, BusError> {
        self.number(4).map(|number| number as u32)
    }

    /// Text after a length of `length_bytes`, and before a NUL.
    fn text(&mut self, length_bytes: usize) -> Result<&'a str, BusError> {
        let length = self.number(length_bytes)? as usize;
        let text = self.take(length)?;
        self.take(1)?;
        std::str::from_utf8(text).map_err(|_| BusError::Malformed("not UTF-8"))
    }

    fn string(&mut self) -> Result<&'a str, BusError> {
        self.text(4)
    }

    fn strings<const N: usize>(&mut self) -> Result<[&'a str; N], BusError> {
        let mut strings = [""; N];
        for string in &mut strings {
            *string = self.string()?;
        }
        Ok(strings)
    }

    /// Enters an array of structs.
    fn array_end(&mut self) -> Result<usize, BusError> {
        let bytes = self.u32()? as usize;
        self.align(8)?;
        Ok(self.at.saturating_add(bytes))
    }

    fn variant(&mut self) -> Result<Property, BusError> {
        match self.text(1)? {
            "s" | "o" => self.string().map(|text| Property::Text(text.to_owned())),
            "g" => self.text(1).map(|text| Property::Text(text.to_owned())),
            "u" => self.number(4).map(Property::Number),
            "t" => self.number(8).map(Property::Number),
            _ => Err(BusError::Malformed("unexpected type")),
        }
    }
}

fn pad(bytes: &mut Vec<u8>, to: usize) {
    bytes.resize(bytes.len().next_multiple_of(to), 0);
}

fn put_string(bytes: &mut Vec<u8>, text: &str) {
    pad(bytes, 4);
    bytes.extend((text.len() as u32).to_le_bytes());
    bytes.extend(text.bytes().chain([0]));
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The reply to call 7: a variant with the `t` 258.
    const LITTLE: &[u8] =
        b"l\x02\0\x01\x10\0\0\0\x01\0\0\0\x0f\0\0\0\x05\x01u\0\x07\0\0\0\x08\x01g\0\x01v\0\0\
        \x01t\0\0\0\0\0\0\x02\x01\0\0\0\0\0\0";
    const BIG: &[u8] = b"B\x02\0\x01\0\0\0\x10\0\0\0\x01\0\0\0\x0f\x05\x01u\0\0\0\0\x07\x08\x01g\0\x01v\0\0\
        \x01t\0\0\0\0\0\0\0\0\0\0\0\0\x01\x02";

    fn property(message: &[u8]) -> Result<(u32, Property), BusError> {
        let reply = Reply::decode(message)?.unwrap();
        Ok((reply.serial, reply.property()?))
    }

    #[test]
    fn decodes_both_byte_orders_and_rejects_every_truncation() {
        for message in [LITTLE, BIG] {
            assert_eq!(message_bytes(&message[..HEADER_BYTES]).unwrap(), message.len());
            assert_eq!(property(message).unwrap(), (7, Property::Number(258)));
            assert!((0..message.len()).all(|end| property(&message[..end]).is_err()));
        }
    }

    #[test]
    fn rejects_a_long_message_from_its_header() {
        let error = message_bytes(b"l\x02\0\x01\xff\xff\xff\xff\x01\0\0\0\xff\xff\xff\xff").unwrap_err();
        assert_eq!(error.to_string(), "malformed D-Bus message: longer than 16 MiB");
    }

    #[test]
    fn rejects_a_reply_of_another_type() {
        let error = Reply::decode(LITTLE).unwrap().unwrap().units().unwrap_err();
        assert_eq!(error.to_string(), "malformed D-Bus message: unexpected type");
    }
}
