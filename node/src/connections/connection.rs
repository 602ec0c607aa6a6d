//! A connection as the server gets it, with or without TLS. The node can cut it from outside.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio_rustls::server::TlsStream;
use tonic::transport::server::Connected;

use super::coalescer::{Coalescer, Writer};
use super::probation::Probation;
use super::wake_filter::WakeFilter;
use super::write_buffer::WriteBuffer;
use crate::fairness::{Client, Clients};
use crate::security::{AuthContext, Remote};

/// Each waiting call may hold a long address. So many take less than the bytes that a connection may buffer anyway.
const UNADMITTED_MAX: usize = 16;

/// What every request knows about its connection.
#[derive(Clone, Debug)]
pub struct ConnectInfo {
    /// What it holds of the port.
    pub client: Client,
    /// Who is at its other end.
    pub remote: Arc<Remote>,
    /// The places of its calls that have no pass, and wait for the rest of their requests.
    pub unadmitted: Arc<Semaphore>,
}

impl ConnectInfo {
    /// Lets the connection keep its place, because a call with `pass` was accepted.
    /// Errors: a sentence that says why there is no capacity.
    pub fn seat(&self, pass: &AuthContext) -> Result<(), String> {
        pass.tenant().map_or(Ok(()), |tenant| self.client.seat(&tenant.user))?;
        self.remote.accepted.notify_one();
        Ok(())
    }
}

/// An accepted connection. Dropping it frees its place.
#[derive(Debug)]
pub struct Connection {
    stream: Stream,
    info: ConnectInfo,
    _permit: OwnedSemaphorePermit,
    /// Order: it is dropped after the permit, so the place is free when the sender sees that.
    cut: mpsc::Receiver<()>,
    cut_filter: WakeFilter,
    is_cut: bool,
    pub(super) is_http1: bool,
    /// Only HTTP/2 has one.
    pub(super) write_buffer: Option<WriteBuffer>,
    /// Only HTTP/2 on the client port has one.
    pub(super) coalescer: Option<Coalescer>,
    /// Only HTTP/2 under `Required` has one, until it has a user.
    pub(super) probation: Option<Probation>,
}

#[derive(Debug)]
pub(super) enum Stream {
    Clear(TcpStream),
    /// `unread`: what we have read of it, and the server has not.
    Tls {
        stream: Box<TlsStream<TcpStream>>,
        unread: Vec<u8>,
    },
}

impl Stream {
    pub(super) fn has_tls(&self) -> bool {
        matches!(self, Stream::Tls { .. })
    }

    fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self {
            Stream::Clear(stream) => Pin::new(stream).poll_read(cx, buf),
            Stream::Tls { stream, unread } if unread.is_empty() => Pin::new(stream).poll_read(cx, buf),
            Stream::Tls { unread, .. } => {
                buf.put_slice(unread.drain(..unread.len().min(buf.remaining())).as_slice());
                Poll::Ready(Ok(()))
            }
        }
    }

    /// The certificates that the caller has shown.
    pub(super) fn chain(&self) -> Option<Vec<CertificateDer<'static>>> {
        let Stream::Tls { stream, .. } = self else { return None };
        Some(stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec())
    }
}

impl Connection {
    /// A message to the sender cuts the connection, and dropping the sender does not.
    pub(super) fn new(
        stream: Stream,
        remote: Arc<Remote>,
        permit: OwnedSemaphorePermit,
        port: &Clients,
    ) -> (Self, mpsc::Sender<()>) {
        let (sender, cut) = mpsc::channel(1);
        let unadmitted = Arc::new(Semaphore::new(UNADMITTED_MAX));
        let info = ConnectInfo { client: port.open(Arc::clone(&remote), sender.clone()), remote, unadmitted };
        (
            Connection {
                stream,
                info,
                _permit: permit,
                cut,
                cut_filter: WakeFilter::new(),
                is_cut: false,
                is_http1: false,
                write_buffer: None,
                coalescer: None,
                probation: None,
            },
            sender,
        )
    }

    /// Whether it came to the client port, and did not send the preface of HTTP/2.
    pub fn is_http1(&self) -> bool {
        self.is_http1
    }

    fn check_cut(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        self.is_cut |= self.cut_filter.poll(cx, |cx| self.cut.poll_recv(cx)).is_ready();
        if self.is_cut { Err(io::ErrorKind::ConnectionAborted.into()) } else { Ok(()) }
    }

    fn writer(&mut self, cx: &mut Context<'_>) -> io::Result<(Writer<'_>, Option<&mut Coalescer>)> {
        self.check_cut(cx)?;
        let writer: Writer = match &mut self.stream {
            Stream::Clear(stream) => Pin::new(stream),
            Stream::Tls { stream, .. } => Pin::new(stream),
        };
        Ok((writer, self.coalescer.as_mut()))
    }

    fn poll_send_held(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let (writer, coalescer) = self.writer(cx)?;
        coalescer.map_or(Poll::Ready(Ok(())), |coalescer| coalescer.poll_send(cx, writer))
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.info.client.close();
    }
}

impl Connected for Connection {
    type ConnectInfo = ConnectInfo;

    fn connect_info(&self) -> ConnectInfo {
        self.info.clone()
    }
}

impl AsyncRead for Connection {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        // A full socket must not keep us from reading.
        let _ = self.poll_send_held(cx)?;
        let Connection { stream, info, probation, .. } = self.get_mut();
        probation.take_if(|_| info.client.has_user());
        let before = buf.filled().len();
        if let Some(probation) = probation {
            let bytes = ready!(probation.poll_step(cx, &info.client))?.min(buf.remaining());
            let mut step = ReadBuf::new(buf.initialize_unfilled_to(bytes));
            ready!(stream.poll_read(cx, &mut step))?;
            let read = step.filled().len();
            probation.on_read(read);
            buf.advance(read);
        } else {
            ready!(stream.poll_read(cx, buf))?;
        }
        info.client.received(buf.filled().len() - before);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        match self.writer(cx)? {
            (writer, Some(coalescer)) => coalescer.poll_write(cx, writer, &[io::IoSlice::new(buf)]),
            (writer, None) => writer.poll_write(cx, buf),
        }
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = match self.writer(cx)? {
            (writer, Some(coalescer)) => coalescer.poll_write(cx, writer, bufs),
            (writer, None) => writer.poll_write_vectored(cx, bufs),
        };
        let Connection { write_buffer, info, .. } = self.get_mut();
        if let Some(buffer) = write_buffer {
            buffer.on_write(&info.client, bufs, if let Poll::Ready(Ok(written)) = polled { written } else { 0 })?;
        }
        polled
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.write_buffer.iter_mut().for_each(WriteBuffer::on_flush);
        match self.writer(cx)? {
            (writer, Some(coalescer)) => coalescer.poll_flush(cx, writer),
            (writer, None) => writer.poll_flush(cx),
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send_held(cx))?;
        self.writer(cx)?.0.poll_shutdown(cx)
    }
}
