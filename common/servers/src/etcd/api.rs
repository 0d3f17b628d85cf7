//! The part of etcd's gRPC API that the reader and the switchover call.

use crate::adapter::access::{Access, unreadable};
use crate::client::grpc::{call, frame, message_of};
use crate::client::{decode, header_map};
use crate::reason;
use bytes::Bytes;
use h2::client::SendRequest;
use http::header::{AUTHORIZATION, CONTENT_TYPE, TE};
use http::{HeaderMap, HeaderValue, Request};
use prost::Message;
use quorate_fetch::{FetchError, Trace};
use tokio::task::JoinHandle;

const LOGIN: &str = "it needs an etcd user, who needs no role, except root in etcd 3.5.28 to \
    3.5.31 and 3.6.0 to 3.6.11";
// Some versions give these two refusals the same code. etcd's own client also tells errors apart by their text.
const AUTH_DISABLED: &str = "etcdserver: authentication is not enabled";
const NOT_FOR_LEARNER: &str = "etcdserver: rpc not supported for learner";

#[derive(Message)]
pub(super) struct Header {
    #[prost(uint64, tag = "1")]
    pub cluster_id: u64,
    #[prost(uint64, tag = "2")]
    pub member_id: u64,
}

#[derive(Message)]
pub(super) struct Status {
    #[prost(message, required, tag = "1")]
    pub header: Header,
    #[prost(string, tag = "2")]
    pub version: String,
    #[prost(uint64, tag = "3")]
    pub database_bytes: u64,
    #[prost(uint64, tag = "4")]
    pub leader: u64,
    #[prost(uint64, tag = "6")]
    pub term: u64,
    #[prost(uint64, tag = "7")]
    pub applied_index: u64,
    #[prost(string, repeated, tag = "8")]
    pub errors: Vec<String>,
    #[prost(uint64, tag = "9")]
    pub used_bytes: u64,
    #[prost(bool, tag = "10")]
    pub is_learner: bool,
}

#[derive(Message)]
pub(super) struct Member {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(string, tag = "2")]
    pub name: String,
    #[prost(string, repeated, tag = "3")]
    pub peer_urls: Vec<String>,
    #[prost(string, repeated, tag = "4")]
    pub client_urls: Vec<String>,
    #[prost(bool, tag = "5")]
    pub is_learner: bool,
}

#[derive(Message)]
struct MemberList {
    #[prost(message, repeated, tag = "2")]
    members: Vec<Member>,
}

#[derive(Message)]
struct Range {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(bool, tag = "9")]
    count_only: bool,
}

#[derive(Message)]
struct Login {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    password: String,
}

#[derive(Message)]
struct Token {
    #[prost(string, tag = "2")]
    token: String,
}

#[derive(Message)]
struct MoveLeader {
    #[prost(uint64, tag = "1")]
    target_id: u64,
}

/// How a login has ended, unless it has failed.
#[derive(PartialEq, Eq)]
pub(super) enum Admission {
    /// Also if authentication is off.
    Admitted,
    /// A learner refuses every login.
    Learner,
}

/// A gRPC status other than `OK`.
struct Refusal {
    code: u8,
    message: String,
}

/// An open connection.
pub(super) struct Client {
    sender: SendRequest<Bytes>,
    connection: JoinHandle<()>,
    base_url: String,
    headers: HeaderMap,
}

impl Drop for Client {
    fn drop(&mut self) {
        self.connection.abort();
    }
}

impl Client {
    pub(super) async fn connect(access: &Access, trace: &mut Trace) -> Result<Client, FetchError> {
        let mut headers =
            header_map(&access.options.headers).map_err(|cause| FetchError::new(reason::CONFIG, cause))?;
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        headers.insert(TE, HeaderValue::from_static("trailers"));
        if access.username().is_none() {
            headers
                .extend(access.endpoint.auth(&access.options).value()?.map(|value| (AUTHORIZATION, value)));
        }
        let stream = access.connect(Some("h2"), trace).await?;
        let opening = h2::client::Builder::new().enable_push(false).handshake(stream);
        let (sender, connection) = opening.await.map_err(failure)?;
        let connection = tokio::spawn(async { drop(connection.await) });
        Ok(Client { sender, connection, base_url: access.http_url("/etcdserverpb."), headers })
    }

    /// Logs in, if there is a user. That takes a quorum.
    pub(super) async fn log_in(&mut self, access: &Access) -> Result<Admission, FetchError> {
        let Some(name) = access.username() else { return Ok(Admission::Admitted) };
        let login = Login { name, password: access.password()?.unwrap_or_default().expose().to_owned() };
        match self.call::<Token>("Auth/Authenticate", &login).await? {
            Ok(Token { token }) => {
                self.headers.insert("token", token.parse().map_err(|error| unreadable("the login", error))?);
                Ok(Admission::Admitted)
            }
            Err(refusal) if refusal.message == AUTH_DISABLED => Ok(Admission::Admitted),
            Err(refusal) if refusal.message == NOT_FOR_LEARNER => Ok(Admission::Learner),
            Err(refusal) => Err(refusal.into()),
        }
    }

    pub(super) async fn status(&self) -> Result<Status, FetchError> {
        Ok(self.call("Maintenance/Status", &()).await??)
    }

    pub(super) async fn members(&self) -> Result<Vec<Member>, FetchError> {
        Ok(self.call::<MemberList>("Cluster/MemberList", &()).await??.members)
    }

    /// Whether a linearizable read completes. etcd checks the permission afterwards, so a denial counts.
    pub(super) async fn reads(&self) -> Result<bool, FetchError> {
        let range = Range { key: "health".into(), count_only: true };
        Ok(self.call::<()>("KV/Range", &range).await?.err().is_none_or(|refusal| refusal.is_denial()))
    }

    pub(super) async fn move_leader(&self, target_id: u64) -> Result<(), FetchError> {
        match self.call::<()>("Maintenance/MoveLeader", &MoveLeader { target_id }).await? {
            Err(refusal) if refusal.is_denial() => {
                let message = format!("{}: a switchover needs a user with the role root", refusal.message);
                Err(FetchError::new(reason::AUTH, message))
            }
            outcome => Ok(outcome?),
        }
    }

    async fn call<T: Message + Default>(
        &self,
        method: &str,
        message: &impl Message,
    ) -> Result<Result<T, Refusal>, FetchError> {
        let request = Request::post(format!("{}{method}", self.base_url)).body(());
        let mut request = request.map_err(|error| FetchError::new(reason::CONFIG, error.to_string()))?;
        request.headers_mut().clone_from(&self.headers);

        let (trailers, body) = call(self.sender.clone(), request, frame(message), failure, &mut None).await?;
        let text = |name| trailers.get(name).and_then(|value| value.to_str().ok());
        match text("grpc-status").and_then(|code| code.parse().ok()) {
            Some(0) => {
                message_of(&body).map(Ok).ok_or_else(|| unreadable(method, "it is not etcd's message"))
            }
            Some(code) => {
                Ok(Err(Refusal { code, message: decode(text("grpc-message").unwrap_or_default()) }))
            }
            None => Err(unreadable(method, "it has no gRPC status")),
        }
    }
}

impl Refusal {
    /// etcd reports a missing user and a wrong password as `INVALID_ARGUMENT`, and some versions as `UNKNOWN`.
    fn is_denial(&self) -> bool {
        matches!(self.code, 3 | 7 | 16) || self.message.starts_with("auth:")
    }
}

impl From<Refusal> for FetchError {
    fn from(refusal: Refusal) -> FetchError {
        match refusal.code {
            _ if refusal.is_denial() => {
                FetchError::new(reason::AUTH, format!("{}: {LOGIN}", refusal.message))
            }
            12 => FetchError::new(reason::PROTOCOL, "the gRPC server is not etcd"),
            _ => FetchError::new(reason::SERVER_ERROR, refusal.message),
        }
    }
}

fn failure(error: h2::Error) -> FetchError {
    match error.get_io() {
        Some(cause) => FetchError::io("call etcd", cause),
        None if error.is_remote() => {
            FetchError::new(reason::NOT_READY, format!("etcd ended the call: {error}"))
        }
        None => FetchError::new(reason::PROTOCOL, "the server does not answer with gRPC"),
    }
}
