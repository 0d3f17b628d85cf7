//! Keeps a connection's read buffer small.
//!
//! hyper doubles the buffer whenever a read fills it, and an idle connection keeps that size. Its own limit also bounds
//! the response headers, so it cannot be lowered. This applies to every client, also on the aggregator, and costs one
//! read for each 32 KiB of a body instead of each 128 KiB.

use quorate_common::net::Stream;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf, Take};

/// Never fills a buffer of 32 KiB.
pub(crate) const READ_BYTES_MAX: u64 = (32 << 10) - 1;

/// A stream that returns at most [`READ_BYTES_MAX`] from each read.
pub(crate) struct ShortReads(Take<Box<dyn Stream>>);

impl ShortReads {
    pub(crate) fn new(stream: Box<dyn Stream>) -> ShortReads {
        ShortReads(stream.take(READ_BYTES_MAX))
    }

    fn stream(self: Pin<&mut Self>) -> Pin<&mut Box<dyn Stream>> {
        Pin::new(self.get_mut().0.get_mut())
    }
}

impl AsyncRead for ShortReads {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.0.set_limit(READ_BYTES_MAX);
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl AsyncWrite for ShortReads {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.stream().poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.stream().poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.get_ref().is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream().poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream().poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt;

    #[tokio::test]
    async fn returns_every_byte_in_short_reads() {
        let (near, mut far) = tokio::io::duplex(1 << 20);
        far.write_all(&vec![7; 70_000]).await.unwrap();
        drop(far);
        let (mut stream, mut buffer, mut reads) =
            (ShortReads::new(Box::new(near)), vec![0; 1 << 20], Vec::new());
        while let count @ 1.. = stream.read(&mut buffer).await.unwrap() {
            reads.push(count);
        }
        assert_eq!(reads, [32_767, 32_767, 4_466]);
    }
}
