//! gRPC calls with encoded messages, so that one code path can pass on any method.

use super::MESSAGE_BYTES_MAX;
use bytes::{Buf, BufMut, Bytes};
use http::uri::PathAndQuery;
use prost::Message;
use tonic::client::GrpcService;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::{Request, Status, Streaming};

/// A codec that leaves messages as they are.
pub(super) struct Raw;

impl Codec for Raw {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Raw;
    type Decoder = Raw;

    fn encoder(&mut self) -> Raw {
        Raw
    }

    fn decoder(&mut self) -> Raw {
        Raw
    }
}

impl Encoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put_slice(&message);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}

pub(super) fn decode<M: Message + Default>(bytes: &[u8]) -> Result<M, Status> {
    M::decode(bytes).map_err(|error| Status::internal(error.to_string()))
}

pub(super) fn encode(message: &impl Message) -> Bytes {
    message.encode_to_vec().into()
}

/// Starts a call.
pub(super) async fn open<S>(
    service: S,
    path: PathAndQuery,
    request: Request<Bytes>,
) -> Result<Streaming<Bytes>, Status>
where
    S: GrpcService<tonic::body::Body, ResponseBody = tonic::body::Body>,
{
    let mut client = tonic::client::Grpc::new(service).max_decoding_message_size(MESSAGE_BYTES_MAX);
    client.ready().await.map_err(|error| Status::unavailable(error.into().to_string()))?;
    Ok(client.server_streaming(request, path, Raw).await?.into_inner())
}

/// The response of a unary call. Reads to the end, because a listener limits how often streams are reset.
pub(super) async fn only(mut stream: Streaming<Bytes>) -> Result<Bytes, Status> {
    let message = stream.message().await?;
    stream.message().await?;
    message.ok_or_else(|| Status::internal("the response has no message"))
}
