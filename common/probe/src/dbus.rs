//! Reads and restarts systemd's units over D-Bus. zbus encodes and decodes the messages. Its connection is not used,
//! because it logs in with the process' UID, which the bus rejects from a user namespace.
//!
//! Reading needs no privileges. No call has a timeout of its own, so callers must set one.

mod wire;

pub use wire::{HEADER_BYTES, Reply, message_bytes};

use std::convert::Infallible;
use std::io::ErrorKind;
use std::path::Path;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use wire::Call;

/// The socket of the system bus, relative to the host's root.
pub const SYSTEM_BUS: &str = "run/dbus/system_bus_socket";
/// The object of systemd itself.
pub const MANAGER_PATH: &str = "/org/freedesktop/systemd1";
const SYSTEMD: &str = "org.freedesktop.systemd1";
const MANAGER: &str = "org.freedesktop.systemd1.Manager";
const BUS: &str = "org.freedesktop.DBus";
const BUS_PATH: &str = "/org/freedesktop/DBus";
const UNIT_CHANGES: &str = "type='signal',sender='org.freedesktop.systemd1',member='PropertiesChanged',arg0='org.freedesktop.systemd1.Unit'";
/// Calls sent before their replies are read. The system bus allows 128 by default.
const PENDING_MAX: usize = 64;

/// A connection to the system bus.
#[derive(Debug)]
pub struct Bus {
    stream: BufReader<UnixStream>,
    serial: u32,
}

/// A unit that systemd has in memory.
#[derive(Debug)]
pub struct Unit {
    /// Its name, such as `ssh.service`.
    pub name: String,
    /// Such as `loaded` or `not-found`.
    pub load_state: String,
    /// Such as `active` or `failed`.
    pub active_state: String,
    /// Its object.
    pub path: String,
}

/// The value of a property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Property {
    /// A string.
    Text(String),
    /// An unsigned number.
    Number(u64),
}

/// Why systemd could not be queried.
#[derive(Debug, thiserror::Error)]
pub enum BusError {
    /// The socket could not be opened.
    #[error("failed to connect to the system bus")]
    Connect(#[source] std::io::Error),
    /// The bus does not accept this user.
    #[error("the system bus rejected this user, which must exist on the host")]
    Rejected,
    /// The connection broke or timed out.
    #[error("no reply from the system bus")]
    Io(#[from] std::io::Error),
    /// A message could not be decoded.
    #[error("malformed D-Bus message: {0}")]
    Malformed(&'static str),
    /// The bus or systemd answered with an error.
    #[error("{name}: {message}")]
    Failed {
        /// The name of the error.
        name: String,
        /// Its description.
        message: String,
    },
}

impl BusError {
    /// Whether the host has no bus or no systemd, or does not let this program use them.
    pub fn is_unavailable(&self) -> bool {
        use ErrorKind::{ConnectionRefused, NotADirectory, NotFound, PermissionDenied};
        match self {
            BusError::Connect(error) => {
                matches!(error.kind(), NotFound | NotADirectory | ConnectionRefused | PermissionDenied)
            }
            BusError::Rejected => true,
            BusError::Failed { name, .. } => {
                [".ServiceUnknown", ".NameHasNoOwner", ".AccessDenied"].iter().any(|end| name.ends_with(end))
            }
            BusError::Io(_) | BusError::Malformed(_) => false,
        }
    }
}

impl Property {
    /// The value, if it is a string.
    pub fn text(&self) -> Option<&str> {
        if let Property::Text(text) = self { Some(text) } else { None }
    }

    /// The value, if it is a number.
    pub fn number(&self) -> Option<u64> {
        if let Property::Number(number) = self { Some(*number) } else { None }
    }
}

/// The object of a unit. systemd loads the unit when the object is read, and resolves aliases.
pub fn unit_path(name: &str) -> String {
    let escape = |(at, byte): (usize, u8)| match byte.is_ascii_alphabetic() || at > 0 && byte.is_ascii_digit()
    {
        true => char::from(byte).to_string(),
        false => format!("_{byte:02x}"),
    };
    format!("{MANAGER_PATH}/unit/{}", name.bytes().enumerate().map(escape).collect::<String>())
}

impl Bus {
    /// Connects as the user of this process.
    ///
    /// # Errors
    /// There is no bus, or it rejects the user.
    pub async fn connect(socket: &Path) -> Result<Bus, BusError> {
        let stream = UnixStream::connect(socket).await.map_err(BusError::Connect)?;
        let mut bus = Bus { stream: BufReader::new(stream), serial: 0 };
        match bus.greet().await {
            Ok(()) => Ok(bus),
            // dbus-daemon closes the connection of a user that its policy does not admit.
            Err(BusError::Io(_)) => Err(BusError::Rejected),
            Err(error) => Err(error),
        }
    }

    /// All units that systemd has in memory.
    ///
    /// # Errors
    /// systemd is not on the bus, or the connection failed.
    pub async fn list_units(&mut self) -> Result<Vec<Unit>, BusError> {
        let path = MANAGER_PATH;
        let interface = MANAGER;
        let call = Call { destination: SYSTEMD, path, interface, member: "ListUnits", arguments: &[] };
        self.call(&call, |reply| reply.units()).await
    }

    /// Queues a restart. It replaces no queued job, such as the stop of a host that is shutting down.
    ///
    /// # Errors
    /// systemd refuses it, or the connection failed.
    pub async fn restart_unit(&mut self, unit: &str) -> Result<(), BusError> {
        let path = MANAGER_PATH;
        let interface = MANAGER;
        let arguments = &[unit, "fail"];
        let call = Call { destination: SYSTEMD, path, interface, member: "RestartUnit", arguments };
        self.call(&call, |reply| reply.body().map(drop)).await
    }

    /// Reads properties, each given by object, interface (such as `Service`) and name. A value is `None` if the object
    /// or this version of systemd lacks it.
    ///
    /// # Errors
    /// systemd is not on the bus, or the connection failed.
    pub async fn properties(
        &mut self,
        wanted: &[(&str, &str, &str)],
    ) -> Result<Vec<Option<Property>>, BusError> {
        self.get(wanted, |reply| optional(reply.property())).await
    }

    /// As [`Bus::properties`], for strings and lists of strings. A missing property is an empty list.
    ///
    /// # Errors
    /// systemd is not on the bus, or the connection failed.
    pub async fn texts(&mut self, wanted: &[(&str, &str, &str)]) -> Result<Vec<Vec<String>>, BusError> {
        self.get(wanted, |reply| optional(reply.texts()).map(Option::unwrap_or_default)).await
    }

    async fn get<T>(&mut self, wanted: &[(&str, &str, &str)], decode: Decode<T>) -> Result<Vec<T>, BusError> {
        let mut values = Vec::with_capacity(wanted.len());
        for batch in wanted.chunks(PENDING_MAX) {
            let first = self.serial + 1;
            let mut calls = Vec::new();
            for (path, interface, name) in batch {
                let owner = format!("{SYSTEMD}.{interface}");
                let arguments = &[&*owner, *name];
                let interface = "org.freedesktop.DBus.Properties";
                self.serial += 1;
                calls.extend(
                    Call { destination: SYSTEMD, path, interface, member: "Get", arguments }
                        .encode(self.serial)?,
                );
            }

            self.stream.write_all(&calls).await?;
            values.extend(self.replies(first, decode).await?);
        }
        Ok(values)
    }

    /// After each change of a service, passes on its object and when it last ceased to be active, in microseconds.
    ///
    /// # Errors
    /// systemd is not on the bus, or the connection failed.
    pub async fn watch_exits(mut self, mut found: impl FnMut(&str, u64)) -> Result<Infallible, BusError> {
        for call in [
            Call {
                destination: BUS,
                path: BUS_PATH,
                interface: BUS,
                member: "AddMatch",
                arguments: &[UNIT_CHANGES],
            },
            Call {
                destination: SYSTEMD,
                path: MANAGER_PATH,
                interface: MANAGER,
                member: "Subscribe",
                arguments: &[],
            },
        ] {
            self.call(&call, |reply| reply.body().map(drop)).await?;
        }
        loop {
            if let Some((path, us)) = wire::service_exit(self.read_message().await?) {
                found(&path, us);
            }
        }
    }

    async fn read_message(&mut self) -> Result<Vec<u8>, BusError> {
        let mut message = vec![0; HEADER_BYTES];
        self.stream.read_exact(&mut message).await?;
        message.resize(message_bytes(&message)?, 0);
        self.stream.read_exact(&mut message[HEADER_BYTES..]).await?;
        Ok(message)
    }

    async fn greet(&mut self) -> Result<(), BusError> {
        // Without a UID the bus uses the socket's credentials, which is also right in a user namespace.
        for (request, expected) in [("\0AUTH EXTERNAL\r\n", "DATA"), ("DATA\r\n", "OK ")] {
            self.stream.write_all(request.as_bytes()).await?;
            let mut line = Vec::new();
            (&mut self.stream).take(256).read_until(b'\n', &mut line).await?;
            if !line.starts_with(expected.as_bytes()) {
                return Err(BusError::Rejected);
            }
        }

        self.stream.write_all(b"BEGIN\r\n").await?;
        let hello =
            Call { destination: BUS, path: BUS_PATH, interface: BUS, member: "Hello", arguments: &[] };
        self.call(&hello, |reply| reply.body().map(drop)).await
    }

    async fn call<T>(&mut self, call: &Call<'_>, decode: Decode<T>) -> Result<T, BusError> {
        self.serial += 1;
        self.stream.write_all(&call.encode(self.serial)?).await?;
        self.replies(self.serial, decode).await?.pop().ok_or(BusError::Malformed("no reply"))
    }

    /// The replies to the calls from serial `first` on, in that order. Other messages are skipped.
    async fn replies<T>(&mut self, first: u32, decode: Decode<T>) -> Result<Vec<T>, BusError> {
        let mut results: Vec<Option<T>> = (first..=self.serial).map(|_| None).collect();
        while results.iter().any(Option::is_none) {
            let message = self.read_message().await?;
            if let Some(reply) = Reply::decode(&message)?
                && let Some(result) = results.get_mut(reply.serial.wrapping_sub(first) as usize)
            {
                *result = Some(decode(reply)?);
            }
        }
        Ok(results.into_iter().flatten().collect())
    }
}

type Decode<T> = fn(Reply<'_>) -> Result<T, BusError>;

fn optional<T>(value: Result<T, BusError>) -> Result<Option<T>, BusError> {
    let is_missing = |name: &str| {
        let ends = [".UnknownProperty", ".UnknownInterface", ".UnknownObject", ".NoSuchUnit", ".InvalidArgs"];
        ends.iter().any(|end| name.ends_with(end))
    };
    match value {
        Err(BusError::Failed { name, .. }) if is_missing(&name) => Ok(None),
        other => other.map(Some),
    }
}
