//! The calls to systemd, and its replies and signals, as zbus messages.

use super::{BusError, Property, Unit};
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::num::NonZeroU32;
use zbus::message::{Body, Flags, PrimaryHeader, Type};
use zbus::{Error, Message, ObjectPath, Variant};

/// The fixed part of a header, up to the length of its fields.
pub const HEADER_BYTES: usize = 16;
/// A list of about 60,000 units.
const MESSAGE_BYTES_MAX: usize = 16 << 20;

/// Name, description, load state, active state, substate, followed unit, object, and the job's ID, type and object.
type UnitRow<'a> =
    (String, &'a str, String, String, &'a str, &'a str, ObjectPath<'a>, u32, &'a str, ObjectPath<'a>);

/// A method call with up to two arguments, which are strings.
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
    message: Message,
    bytes: PhantomData<&'a [u8]>,
}

impl Call<'_> {
    pub(crate) fn encode(&self, serial: u32) -> Result<Vec<u8>, BusError> {
        let call = Message::method_call(self.path, self.member)
            .destination(self.destination)
            .interface(self.interface)
            .serial(NonZeroU32::new(serial).unwrap_or(NonZeroU32::MIN))
            // Reading a state must not make the bus start a program.
            .with_flags(Flags::NO_AUTO_START);
        let message = match *self.arguments {
            [] => call.build(&()),
            [one] => call.build(&(one,)),
            [one, other, ..] => call.build(&(one, other)),
        };
        Ok(message.map_err(malformed)?.data().to_vec())
    }
}

/// The length of the message that starts with `header`.
///
/// # Errors
/// It is not a header, or the message is too long.
pub fn message_bytes(header: &[u8]) -> Result<usize, BusError> {
    let (_, bytes) = PrimaryHeader::parse_with_len(header).map_err(malformed)?;
    if bytes <= MESSAGE_BYTES_MAX { Ok(bytes) } else { Err(BusError::Malformed("longer than 16 MiB")) }
}

impl<'a> Reply<'a> {
    /// Decodes the header of a whole message; `None` if it is not a reply.
    ///
    /// # Errors
    /// The header is malformed.
    pub fn decode(message: &'a [u8]) -> Result<Option<Reply<'a>>, BusError> {
        let message = Message::from_parts(message.to_vec(), &mut Vec::new()).map_err(malformed)?;
        let is_reply = matches!(message.message_type(), Type::MethodReturn | Type::Error);
        let serial = if is_reply { message.header().reply_serial() } else { None };
        Ok(serial.map(|serial| Reply { serial: serial.get(), message, bytes: PhantomData }))
    }

    /// The result of `Get`.
    ///
    /// # Errors
    /// The call failed, or the value is not a string or an unsigned number.
    pub fn property(self) -> Result<Property, BusError> {
        match self.body()?.deserialize::<Variant<'_>>().map_err(malformed)? {
            Variant::Str(text) => Ok(Property::Text(text.to_string())),
            Variant::ObjectPath(path) => Ok(Property::Text(path.to_string())),
            Variant::U32(number) => Ok(Property::Number(number.into())),
            Variant::U64(number) => Ok(Property::Number(number)),
            _ => Err(malformed(Error::IncorrectType)),
        }
    }

    /// The result of `Get`, for a string or a list of strings.
    pub(super) fn texts(self) -> Result<Vec<String>, BusError> {
        let text = |value: &Variant<'_>| match value {
            Variant::Str(text) => Ok(text.to_string()),
            _ => Err(malformed(Error::IncorrectType)),
        };
        match self.body()?.deserialize::<Variant<'_>>().map_err(malformed)? {
            Variant::Array(values) => values.iter().map(text).collect(),
            value => Ok(vec![text(&value)?]),
        }
    }

    /// The result of `ListUnits`.
    ///
    /// # Errors
    /// The call failed, or the list is malformed.
    pub fn units(self) -> Result<Vec<Unit>, BusError> {
        let body = self.body()?;
        let rows: Vec<UnitRow<'_>> = body.deserialize().map_err(malformed)?;
        let unit = |(name, _, load_state, active_state, _, _, path, ..): UnitRow<'_>| Unit {
            name,
            load_state,
            active_state,
            path: path.to_string(),
        };
        Ok(rows.into_iter().map(unit).collect())
    }

    /// The body, if the call succeeded.
    pub(super) fn body(&self) -> Result<Body, BusError> {
        let body = self.message.body();
        let header = self.message.header();
        let Some(name) = header.error_name() else { return Ok(body) };
        let message: &str = body.deserialize_ignore_signature().unwrap_or_default();
        Err(BusError::Failed { name: name.to_string(), message: message.chars().take(200).collect() })
    }
}

/// The object and `ActiveExitTimestamp` in a service's `PropertiesChanged` signal.
pub(super) fn service_exit(message: Vec<u8>) -> Option<(String, u64)> {
    let message = Message::from_parts(message, &mut Vec::new()).ok()?;
    let header = message.header();
    let body = message.body();
    // Any user can address a signal to a connection, past its match rule.
    let path = header.path().filter(|it| it.ends_with("_2eservice") && header.destination().is_none())?;
    let (_, changed, _): (&str, BTreeMap<&str, Variant<'_>>, Vec<&str>) = body.deserialize().ok()?;
    let Variant::U64(us) = changed.get("ActiveExitTimestamp")? else { return None };
    Some((path.to_string(), *us))
}

fn malformed(error: Error) -> BusError {
    BusError::Malformed(match error {
        Error::IncorrectType | Error::SignatureMismatch(..) => "unexpected type",
        Error::OutOfBounds => "truncated",
        Error::ExcessData => "too long",
        _ => "invalid encoding",
    })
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
        let error = message_bytes(b"l\x02\0\x01\0\0\0\x01\x01\0\0\0\x08\0\0\0").unwrap_err();
        assert_eq!(error.to_string(), "malformed D-Bus message: longer than 16 MiB");
    }

    #[test]
    fn rejects_a_reply_of_another_type() {
        let error = Reply::decode(LITTLE).unwrap().unwrap().units().unwrap_err();
        assert_eq!(error.to_string(), "malformed D-Bus message: unexpected type");
    }
}
