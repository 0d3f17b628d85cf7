//! Walks an OTLP request in either encoding without decoding it as a whole.
//!
//! Decoded messages can be sixty times their encoded size, so only one data point or resource is decoded at a time.

use super::Encoding;
use prost::Message;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use serde::de::{DeserializeOwned, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;
use std::fmt;

/// Maximum encoded size of a data point or resource.
const LEAF_BYTES_MAX: usize = 256 * 1024;

/// A field that holds messages: its number and its name in the `.proto` file.
pub(crate) type Field = (u32, &'static str);

/// Why a message could not be decoded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WireError {
    #[error("invalid protobuf: {0}")]
    Protobuf(#[from] prost::DecodeError),
    #[error("invalid protobuf: a field is truncated or has the wrong type")]
    Field,
    #[error("invalid OTLP JSON: {}", .0.to_string().chars().take(200).collect::<String>())]
    Json(#[from] serde_json::Error),
    #[error("it has {0} bytes, limit {LEAF_BYTES_MAX}")]
    Large(usize),
}

/// An encoded message.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Encoded<'a> {
    Protobuf(&'a [u8]),
    Json(&'a RawValue),
}

type Visit<'v, 'a> = &'v mut dyn FnMut(u32, Encoded<'a>);

impl<'a> Encoded<'a> {
    pub(crate) fn request(body: &'a [u8], encoding: Encoding) -> Result<Encoded<'a>, WireError> {
        Ok(match encoding {
            Encoding::Protobuf => Encoded::Protobuf(body),
            Encoding::Json => {
                Encoded::Json(serde_json::from_slice(body.strip_prefix(b"\xef\xbb\xbf").unwrap_or(body))?)
            }
        })
    }

    /// Visits each message in the given fields, with the field's number.
    pub(crate) fn each(self, fields: &[Field], visit: Visit<'_, 'a>) -> Result<(), WireError> {
        let mut rest = match self {
            Encoded::Protobuf(bytes) => bytes,
            Encoded::Json(json) => return Ok(json.deserialize_map(Object { fields, visit })?),
        };
        while !rest.is_empty() {
            let (number, wire_type) = decode_key(&mut rest)?;
            if !fields.iter().any(|field| field.0 == number) {
                skip_field(wire_type, number, &mut rest, DecodeContext::default())?;
                continue;
            }
            let length = usize::try_from(decode_varint(&mut rest)?).ok();
            let length = if wire_type == WireType::LengthDelimited { length } else { None };
            let (message, after) = length.and_then(|it| rest.split_at_checked(it)).ok_or(WireError::Field)?;
            visit(number, Encoded::Protobuf(message));
            rest = after;
        }
        Ok(())
    }

    /// Decodes the scalar fields of a message of any size.
    pub(crate) fn header<T: Message + Default + DeserializeOwned>(self) -> Result<T, WireError> {
        match self {
            Encoded::Protobuf(bytes) => Ok(T::decode(bytes)?),
            Encoded::Json(json) => Ok(serde_json::from_str(json.get())?),
        }
    }

    /// Decodes a message with repeated fields, unless it is too large.
    pub(crate) fn leaf<T: Message + Default + DeserializeOwned>(self) -> Result<T, WireError> {
        let bytes = match self {
            Encoded::Protobuf(bytes) => bytes.len(),
            Encoded::Json(json) => json.get().len(),
        };
        if bytes > LEAF_BYTES_MAX { Err(WireError::Large(bytes)) } else { self.header() }
    }
}

struct Object<'v, 'a> {
    fields: &'v [Field],
    visit: Visit<'v, 'a>,
}

impl<'a> Visitor<'a> for Object<'_, 'a> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some((key, value)) = map.next_entry::<String, &RawValue>()? {
            let Some(&(number, _)) = self.fields.iter().find(|(_, name)| is_same_name(&key, name)) else {
                continue;
            };
            match value.get().as_bytes().first() {
                Some(b'[') => {
                    let list = List { number, visit: &mut *self.visit };
                    value.deserialize_seq(list).map_err(serde::de::Error::custom)?;
                }
                Some(b'n') => {}
                _ => (self.visit)(number, Encoded::Json(value)),
            }
        }
        Ok(())
    }
}

struct List<'v, 'a> {
    number: u32,
    visit: Visit<'v, 'a>,
}

impl<'a> Visitor<'a> for List<'_, 'a> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'a>>(self, mut list: A) -> Result<(), A::Error> {
        while let Some(value) = list.next_element()? {
            (self.visit)(self.number, Encoded::Json(value));
        }
        Ok(())
    }
}

/// OTLP prescribes lowerCamelCase keys, but generic protobuf libraries may write the original names.
fn is_same_name(key: &str, name: &str) -> bool {
    let letters = |byte: &u8| *byte != b'_';
    key.bytes().filter(letters).map(|byte| byte.to_ascii_lowercase()).eq(name.bytes().filter(letters))
}
