//! Serves one connection: reads what has arrived, runs it in batches, and writes the replies in their order.
//!
//! Nothing is read while a batch runs, so overload slows a client down. The messages for a subscriber are written
//! between two commands, and one that has missed a message is closed as by a stop.
//! Invariant: a connection that is closed by a stop has answered every command that it has begun, except a pop that
//! waits and has taken nothing.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use driftkv_core::redis::{Call, Frame};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::watch;
use tonic::transport::server::Connected;

use super::batch::Batch;
use super::block::Block;
use super::keyspace::SPRING_ADVICE;
use super::parser::{Parser, ProtocolError};
use super::pubsub::{Pipeline, is_unsubscription};
use super::session::Session;
use super::{RedisApi, is_set, pops, writer};
use crate::connections::{Connection, WakeFilter};
use crate::fairness::{Client, ReplyReservation};

const READ_BYTES: usize = 16 << 10;
/// Replies leave in pieces of this size, and do not wait for later ones once they fill one.
const PIECE_BYTES: usize = 64 << 10;
/// The requests that wait behind unread replies may be as large as so many of the largest. Their memory is reserved
/// in steps.
const BACKLOG_REQUESTS: usize = 10;
const BACKLOG_STEP_BYTES: usize = 256 << 10;
const OVERRUN: &str = "this pipeline is beyond the limit of driftkv; the rest of it has not run, so send smaller ones";
/// How long a stop waits for the `EXEC` of an open transaction. Some clients would send the rest of it on a new
/// connection, where it runs without its beginning.
const TRANSACTION_GRACE: Duration = Duration::from_secs(3);
/// For how long the requests of one read may run before a stop leaves the rest of them out. Otherwise the stop would
/// cut the connection with replies unsent, and some clients repeat those commands.
const PIPELINE_GRACE: Duration = Duration::from_secs(2);
/// How long a closed connection is still read. With unread bytes it would be reset, and could lose its last replies.
const LINGER: Duration = Duration::from_millis(300);

/// Whether the node stops, and whether the connection has missed a message.
type Ends = [watch::Receiver<bool>; 2];

struct Served {
    reader: ReadHalf<Connection>,
    writer: WriteHalf<Connection>,
    client: Client,
    session: Session,
    batch: Batch,
    /// It is empty unless the batch is.
    pipeline: Pipeline,
    input: BytesMut,
    output: Vec<u8>,
    /// The memory for the input that has arrived while replies could not leave.
    backlog: Vec<ReplyReservation>,
    /// Whether that input was too much, and is being dropped.
    is_overrun: bool,
}

pub(super) async fn serve(api: Arc<RedisApi>, stream: Connection, stop: watch::Receiver<bool>) {
    let (info, (reader, writer)) = (stream.connect_info(), tokio::io::split(stream));
    let (client, session) = (info.client.clone(), Session::new(api, info));
    let (batch, pipeline, input, output, backlog, is_overrun) = Default::default();
    let mut served = Served { reader, writer, client, session, batch, pipeline, input, output, backlog, is_overrun };
    served.session.api.statistics.connections.inc();
    let ended = served.run(stop).await;
    served.session.subscriber.clear();
    served.session.api.statistics.connections.dec();
    if ended.is_ok() {
        drop(tokio::time::timeout(LINGER, served.close()).await);
    }
}

impl Served {
    async fn run(&mut self, stop: watch::Receiver<bool>) -> io::Result<()> {
        let (mut parser, mut unread, mut held) = (Parser::default(), None, 0);
        let ends = [stop, self.session.subscriber.closing()];
        let (mut ended, mut filter) = (std::pin::pin!(any_is_set(ends.clone())), WakeFilter::new());
        let mut stopped = std::future::poll_fn(|cx| filter.poll(cx, |cx| ended.as_mut().poll(cx)));
        let mut overdue = std::pin::pin!(async {
            any_is_set(ends.clone()).await;
            tokio::time::sleep(TRANSACTION_GRACE).await;
        });
        loop {
            if self.input.is_empty() && self.input.capacity() > PIECE_BYTES {
                self.input = BytesMut::new();
            }
            self.input.reserve(READ_BYTES);
            let is_in_transaction = self.session.is_in_transaction();
            let received = tokio::select! {
                biased;
                () = &mut stopped, if !is_in_transaction => return self.deliver().await.and(self.flush().await),
                () = &mut overdue, if is_in_transaction => return Ok(()),
                count = self.reader.read_buf(&mut self.input) => match count? {
                    0 => return Ok(()),
                    count => count,
                },
                () = self.session.await_messages(), if self.session.subscriber.has_ever_subscribed() => 0,
            };
            self.session.api.statistics.input_bytes.inc_by(received as u64);
            self.deliver().await?;
            if self.session.has_quit || !self.answer_all(&mut parser, &ends).await? {
                return Ok(());
            }
            self.backlog.clear();
            // Half-sent requests and open blocks count towards the memory of the port.
            let before =
                std::mem::replace(&mut held, self.input.len() + parser.held_bytes() + self.session.held_bytes());
            self.client.consumed((before + received).saturating_sub(held));
            unread = (held > 0).then(|| unread.take().unwrap_or_else(|| self.client.leave_unread()));
        }
    }

    /// Answers all whole requests unless a stop comes between, and returns whether the connection stays.
    async fn answer_all(&mut self, parser: &mut Parser, ends: &Ends) -> io::Result<bool> {
        let (began, was_in_transaction) = (Instant::now(), self.session.is_in_transaction());
        let why = loop {
            match parser.next(&mut self.input, self.session.limits()) {
                _ if self.is_overrun => break OVERRUN.to_owned(),
                Ok(Some(words)) if is_from_browser(&words) => return Err(io::ErrorKind::InvalidData.into()),
                Ok(Some(words)) => self.take(words, ends).await?,
                Ok(None) if self.batch.is_empty() && self.pipeline.is_empty() && self.output.is_empty() => {
                    return Ok(true);
                }
                // More requests may arrive while the replies leave.
                Ok(None) => {
                    self.run_batch().await?;
                    self.flush().await?;
                }
                // Closing would send the rest of the transaction to a new connection, as after a stop.
                Err(ProtocolError::TooLarge(..)) if self.session.is_in_transaction() => parser.skip_request(),
                // Lettuce would send it again on each new connection, and never show the advice.
                Err(ProtocolError::TooLarge(..)) if parser.is_delete() && !self.session.is_stranger() => {
                    parser.skip_request()
                }
                // Lettuce expects no reply before it has written the whole request.
                Err(error @ ProtocolError::Skipped(..)) => {
                    self.run_batch().await?;
                    self.session.block.iter_mut().for_each(Block::spoil);
                    let advice = if parser.is_delete() { format!(". {SPRING_ADVICE}") } else { String::new() };
                    self.reply(Frame::error(format!("{error}{advice}"))).await?;
                }
                Err(error) => break error.to_string(),
            }
            // Each read of a busy client may end inside a transaction, so a stop lets only one of them span two reads.
            let is_stopping = ends.iter().any(|end| *end.borrow());
            let is_stopped = is_stopping
                && !self.session.is_in_transaction()
                && (was_in_transaction || began.elapsed() > PIPELINE_GRACE);
            if self.session.has_quit || is_stopped {
                return self.flush().await.map(|()| false);
            }
            // A pipeline under a `WATCH` goes on until the stop cuts it, and would lose the replies that wait here.
            if is_stopping && !self.output.is_empty() {
                self.flush().await?;
            }
        };
        self.run_batch().await?;
        let refusal = Frame::error(format_args!("Protocol error: {why}"));
        self.reply(refusal).await?;
        self.flush().await.map(|()| false)
    }

    async fn take(&mut self, words: Vec<Bytes>, ends: &Ends) -> io::Result<()> {
        self.session.api.statistics.commands.inc();
        let planned = match self.session.plan_message(&words) {
            Some(Ok(message)) => {
                if !self.batch.is_empty() || self.pipeline.is_full() {
                    self.run_batch().await?;
                }
                self.pipeline.add(message);
                return Ok(());
            }
            Some(Err(refusal)) => Ok(Call::fixed(refusal)),
            None => self.session.plan(words),
        };
        match planned {
            Ok(call) if pops::runs_alone(&call) => Box::pin(self.pop(call, ends)).await,
            Ok(call) => {
                if !self.pipeline.is_empty() || !self.batch.takes(&call, self.session.overlaps_keys()) {
                    self.run_batch().await?;
                }
                self.batch.add(call);
                Ok(())
            }
            Err(words) => {
                self.run_batch().await?;
                self.answer(words).await
            }
        }
    }

    /// A stop closes the connection of a pop that waits, as Valkey does. An early nil would pass for its timeout.
    async fn pop(&mut self, call: Call, ends: &Ends) -> io::Result<()> {
        let began = Instant::now();
        self.run_batch().await?;
        while !self.session.has_quit {
            self.flush().await?;
            let Served { reader, writer, client, input, output, backlog, is_overrun, session, .. } = self;
            let mut is_over = true;
            let interrupted = async {
                tokio::select! {
                    biased;
                    () = read_ahead(reader, (input, backlog, is_overrun), client, session) => {}
                    () = any_is_set(ends.clone()) => {}
                    written = deliver_beside_pop(writer, output, client, session) => is_over = written.is_err(),
                }
            };
            client.set_popping(true);
            let popped = session.pop(&call, began, interrupted).await;
            client.set_popping(false);
            match popped {
                Some(reply) => return self.reply(reply).await,
                None => self.session.has_quit = is_over,
            }
            self.deliver().await?;
        }
        Ok(())
    }

    async fn answer(&mut self, words: Vec<Bytes>) -> io::Result<()> {
        let ends_messages = is_unsubscription(&words);
        let reply = self.session.answer(words).await;
        if ends_messages {
            self.deliver().await?;
        }
        for reply in std::iter::once(reply).chain(std::mem::take(&mut self.session.further_replies)) {
            self.reply(reply).await?;
        }
        self.deliver().await
    }

    /// Writes the messages that wait. Those that arrive meanwhile are left, so a flood cannot keep commands unread.
    async fn deliver(&mut self) -> io::Result<()> {
        for message in self.session.take_messages() {
            self.reply(message.into()).await?;
        }
        Ok(())
    }

    async fn run_batch(&mut self) -> io::Result<()> {
        let (replies, _reserved) = match (self.batch.is_empty(), self.pipeline.is_empty()) {
            (true, true) => return Ok(()),
            (true, false) => (self.pipeline.run(&self.session).await, Vec::new()),
            (false, _) => self.batch.run(self.session.store().ok()).await,
        };
        for reply in replies {
            self.reply(reply).await?;
        }
        self.deliver().await
    }

    async fn reply(&mut self, mut reply: Frame) -> io::Result<()> {
        self.session.report_errors(&mut reply);
        writer::write(&mut self.output, &reply, self.session.protocol);
        if self.output.len() < PIECE_BYTES { Ok(()) } else { self.flush().await }
    }

    /// Many clients send a whole pipeline before they read a reply, so reading must go on while writing waits.
    async fn flush(&mut self) -> io::Result<()> {
        let Served { reader, writer, client, input, output, backlog, is_overrun, session, .. } = self;
        let held = client.hold(output.len());
        let write = async {
            for piece in output.chunks(PIECE_BYTES) {
                writer.write_all(piece).await?;
                held.note_progress();
            }
            writer.flush().await
        };
        let read = async {
            read_ahead(reader, (input, backlog, is_overrun), client, session).await;
            std::future::pending().await
        };
        tokio::select! {
            biased;
            written = write => written?,
            () = read => {}
        }
        session.api.statistics.output_bytes.inc_by(output.len() as u64);
        output.clear();
        output.shrink_to(PIECE_BYTES);
        Ok(())
    }

    async fn close(&mut self) -> io::Result<()> {
        self.writer.shutdown().await?;
        tokio::io::copy(&mut self.reader, &mut tokio::io::sink()).await.map(drop)
    }
}

/// Reads requests that cannot be answered yet, until the client has closed the connection.
async fn read_ahead(
    reader: &mut ReadHalf<Connection>,
    (input, backlog, is_overrun): (&mut BytesMut, &mut Vec<ReplyReservation>, &mut bool),
    client: &Client,
    session: &Session,
) {
    loop {
        if input.len() / BACKLOG_STEP_BYTES > backlog.len() {
            let more = client.reserve(BACKLOG_STEP_BYTES);
            *is_overrun |= more.map(|more| backlog.push(more)).is_err();
        }
        *is_overrun |= input.len() > session.limits().bytes * BACKLOG_REQUESTS;
        input.truncate(if *is_overrun { 0 } else { usize::MAX });
        input.reserve(READ_BYTES);
        let Ok(received @ 1..) = reader.read_buf(input).await else { return };
        session.api.statistics.input_bytes.inc_by(received as u64);
    }
}

/// Writes the messages of a subscriber that waits in a pop, which thus keeps its place in the line. It returns when the
/// rights of its user must be checked anew. It is cancel safe, because `output` keeps what has not left.
async fn deliver_beside_pop(
    socket: &mut WriteHalf<Connection>,
    output: &mut Vec<u8>,
    client: &Client,
    session: &Session,
) -> io::Result<()> {
    loop {
        session.await_messages().await;
        let Some(messages) = session.take_permitted_messages() else { return Ok(()) };
        messages.into_iter().for_each(|message| writer::write(output, &message.into(), session.protocol));
        let held = client.hold(output.len());
        while !output.is_empty() {
            let count @ 1.. = socket.write(output).await? else { return Err(io::ErrorKind::WriteZero.into()) };
            output.drain(..count);
            held.note_progress();
            session.api.statistics.output_bytes.inc_by(count as u64);
        }
        socket.flush().await?;
    }
}

async fn any_is_set([mut first, mut second]: Ends) {
    tokio::select! {
        () = is_set(&mut first) => {}
        () = is_set(&mut second) => {}
    }
}

/// A web page can make a browser send HTTP to this port, with commands in its body.
fn is_from_browser(words: &[Bytes]) -> bool {
    words.first().is_some_and(|name| name.eq_ignore_ascii_case(b"POST") || name.eq_ignore_ascii_case(b"Host:"))
}
