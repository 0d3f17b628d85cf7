//! Stateful conversion of an agent's session messages, each of which depends on earlier ones.
//!
//! Each session has one [`SessionWriter`] and one [`SessionReader`], and both see every message in order. Messages to
//! the agent are stateless; see [`session`](super::session).

use super::head::HeaderPredictor;
use super::register::{ReaderTables, RegisterLimits, WriterTables};
use super::{ConvertError, word};
use crate::v1;
use crate::v1::session_request::Message as Up;
use prost::Message;
use quorate_common::model::session::{AgentMessage, ByeReason};

/// Encodes an agent's messages for the wire.
#[derive(Debug, Default)]
pub struct SessionWriter {
    foretold: HeaderPredictor,
    registered: WriterTables,
}

impl SessionWriter {
    /// Encodes the next message.
    pub fn write(&mut self, message: AgentMessage) -> v1::SessionRequest {
        let message = match message {
            AgentMessage::Hello(hello) => Up::Hello(hello.into()),
            AgentMessage::Register(register) => Up::Register(self.registered.write(&register)),
            AgentMessage::Frame(frame) => Up::Frame(self.foretold.write(frame)),
            AgentMessage::Bye(reason) => Up::Bye(v1::Bye { reason: v1::ByeReason::from(reason).into() }),
        };
        v1::SessionRequest { message: Some(message) }
    }

    /// Encodes the next message with a length prefix, so that messages can be concatenated.
    pub fn bytes(&mut self, message: AgentMessage) -> Vec<u8> {
        self.write(message).encode_length_delimited_to_vec()
    }
}

/// Decodes an agent's messages from the wire.
#[derive(Debug)]
pub struct SessionReader {
    foretold: HeaderPredictor,
    registered: ReaderTables,
}

impl SessionReader {
    /// Creates a reader for a new session.
    pub fn new(limits: RegisterLimits) -> SessionReader {
        SessionReader { foretold: HeaderPredictor::default(), registered: ReaderTables::new(limits) }
    }

    /// Decodes the next message.
    ///
    /// # Errors
    /// The message is invalid. Later messages cannot be decoded either, so the session must end.
    pub fn read(&mut self, message: v1::SessionRequest) -> Result<AgentMessage, ConvertError> {
        Ok(match message.message.ok_or(ConvertError::Missing("message"))? {
            Up::Hello(hello) => AgentMessage::Hello(hello.try_into()?),
            Up::Register(register) => AgentMessage::Register(self.registered.read(register)?),
            Up::Frame(frame) => AgentMessage::Frame(self.foretold.read(frame)?),
            Up::Records(_) => return Err(ConvertError::invalid("records", "not announced in the hello")),
            // A newer agent may send an unknown reason; it is still a clean shutdown.
            Up::Bye(bye) => AgentMessage::Bye(
                word::<v1::ByeReason, _>(bye.reason, "bye.reason").unwrap_or(ByeReason::Stop),
            ),
        })
    }

    /// Decodes concatenated messages; see [`SessionWriter::bytes`].
    ///
    /// # Errors
    /// As for [`SessionReader::read`], or the bytes are not valid protobuf.
    pub fn all(&mut self, mut bytes: &[u8]) -> Result<Vec<AgentMessage>, ConvertError> {
        let mut messages = Vec::new();
        while !bytes.is_empty() {
            let message = v1::SessionRequest::decode_length_delimited(&mut bytes);
            let message = message.map_err(|error| ConvertError::invalid("piece.packed", error))?;
            messages.push(self.read(message)?);
        }
        Ok(messages)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::node::HostFacts;
    use quorate_common::model::series::Window;
    use quorate_common::model::session::{Epoch, Frame, Held, Hello, Register};

    fn hello() -> Hello {
        let epoch = Epoch { order: 3, nonce: u64::MAX };
        Hello {
            protocol: 1,
            epoch,
            boot_id: [7; 16],
            boot_ns: 4,
            wall_ns: -5,
            interval_ms: 1000,
            held: vec![Held { epoch, first: 1, last: 9 }],
            facts: HostFacts { hostname: "h".into(), ..HostFacts::default() },
        }
    }

    fn reader() -> SessionReader {
        SessionReader::new(RegisterLimits { series_max: 10 })
    }

    #[test]
    fn a_session_reads_back() {
        let frame = Frame {
            seq: 4,
            predecessor: 3,
            window: Some(Window::Medium),
            boot_ns: 1_000,
            wall_ns: -1_000,
            next_due_ms: 1000,
            collected_total: 99,
            echo: 2,
            groups: vec![1].into(),
            cells: vec![2, 3].into(),
        };
        let (mut writer, mut reader) = (SessionWriter::default(), reader());
        let messages = [
            AgentMessage::Hello(hello()),
            AgentMessage::Register(Register { groups: Vec::new(), retire: vec![3] }),
            AgentMessage::Frame(frame.clone()),
            AgentMessage::Frame(Frame { seq: 5, ..frame }),
            AgentMessage::Bye(ByeReason::Drain),
        ];
        for message in messages.clone() {
            let bytes = writer.write(message.clone()).encode_to_vec();
            assert_eq!(reader.read(v1::SessionRequest::decode(bytes.as_slice()).unwrap()).unwrap(), message);
        }
        let mut writer = SessionWriter::default();
        let bytes = messages.iter().flat_map(|message| writer.bytes(message.clone())).collect::<Vec<_>>();
        assert_eq!(self::reader().all(&bytes).unwrap(), messages);
        let error = self::reader().all(&bytes[..bytes.len() - 1]).unwrap_err();
        assert!(error.to_string().starts_with("field `piece.packed`: "), "{error}");
    }

    #[test]
    fn wrong_messages_name_their_field() {
        let check = |message: Option<Up>, expect: &str| {
            let error = reader().read(v1::SessionRequest { message }).unwrap_err();
            assert_eq!(error.to_string(), expect);
        };
        let wire = v1::Hello::from(hello());
        check(None, "field `message` is missing");
        check(Some(Up::Hello(v1::Hello { epoch: None, ..wire.clone() })), "field `hello.epoch` is missing");
        check(
            Some(Up::Hello(v1::Hello { boot_id: vec![1], ..wire.clone() })),
            "field `hello.boot_id`: 1 bytes, must be 16",
        );
        let mut empty = wire.clone();
        empty.held[0].first = 10;
        check(Some(Up::Hello(empty)), "field `hello.held`: frames 10 to 9 are not a valid range");
        let later = v1::SessionRequest { message: Some(Up::Bye(v1::Bye { reason: 99 })) };
        assert_eq!(
            reader().read(later).unwrap(),
            AgentMessage::Bye(ByeReason::Stop),
            "a farewell all the same"
        );
    }
}
