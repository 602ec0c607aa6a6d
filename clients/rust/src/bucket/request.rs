//! Turns the calls of a handle into requests, and sends their attempts.
//!
//! Invariant: a write gets its request id before its first attempt, and all attempts carry it.

use std::time::Duration;

use tokio::time::Instant;

use super::{Bucket, Ttl};
use crate::nodes::{Attempt, RequestInfo};
use crate::v1::{GetReply, Intent, ListReply, ListRequest, MapReply, ReadMode};
use crate::{Bytes, Client, Destination, GetOptions, KvError, MapUpdate, PutOptions, REQUEST_ID_BYTES, Session};

/// What carries a request.
#[derive(Clone, Copy, Debug)]
pub(super) enum Via {
    Unary,
    Session,
}

/// A put, or a delete if it has no value.
#[derive(Debug)]
pub(super) struct Write {
    key: Bytes,
    value: Option<Bytes>,
    intent: Intent,
    context: Bytes,
}

impl Write {
    pub(super) fn new(key: Bytes, value: Option<Bytes>, intent: Intent) -> Self {
        Self { key, value, intent, context: Bytes::new() }
    }

    pub(super) fn covering(key: Bytes, value: Option<Bytes>, context: Bytes) -> Self {
        Self { key, value, intent: Intent::WithContext, context }
    }
}

impl Bucket {
    pub(super) async fn read(&self, key: &Bytes, via: Via) -> Result<GetReply, KvError> {
        let call = |mut attempt: Attempt| async move {
            match via {
                Via::Unary => self.client(&attempt)?.get(&self.name, key.clone(), self.get_options(&attempt)).await,
                Via::Session => {
                    let session = self.session(&mut attempt).await?;
                    session.get(&self.name, key.clone(), self.get_options(&attempt)).await
                }
            }
        };
        let reply = self.send(self.reading(Destination::of_value(&self.name, key)), call).await?;
        self.nodes.learn(reply.layout_version, reply.by.as_ref());
        Ok(reply)
    }

    pub(super) async fn write(&self, write: Write, via: Via) -> Result<(), KvError> {
        let Write { key, value, intent, context } = write;
        if value.is_some() {
            self.check_ttl()?;
        }
        let (key, value, options) = (&key, &value, &PutOptions { intent, context, ..self.put_options() });
        let call = |mut attempt: Attempt| async move {
            let (bucket, key) = (&*self.name, key.clone());
            match (via, value.clone()) {
                (_, None) => self.client(&attempt)?.delete(bucket, key, of_attempt(options, &attempt)).await,
                (Via::Unary, Some(value)) => {
                    self.client(&attempt)?.put(bucket, key, value, of_attempt(options, &attempt)).await
                }
                (Via::Session, Some(value)) => {
                    let session = self.session(&mut attempt).await?;
                    session.put(bucket, key, value, of_attempt(options, &attempt)).await
                }
            }
        };
        let reply = self.send(self.writing(Destination::of_value(&self.name, key)), call).await?;
        self.nodes.learn(reply.layout_version, reply.by.as_ref());
        Ok(())
    }

    pub(super) async fn read_map(&self, key: &Bytes) -> Result<MapReply, KvError> {
        let call = |attempt: Attempt| async move {
            self.client(&attempt)?.get_map(&self.name, key.clone(), self.get_options(&attempt)).await
        };
        let reply = self.send(self.reading(Destination::of_map(&self.name, key)), call).await?;
        self.nodes.learn(reply.layout_version, reply.by.as_ref());
        Ok(reply)
    }

    pub(super) async fn write_map(&self, key: &Bytes, update: &MapUpdate) -> Result<MapReply, KvError> {
        self.check_ttl()?;
        let options = &self.put_options();
        let call = |attempt: Attempt| async move {
            let options = of_attempt(options, &attempt);
            self.client(&attempt)?.update_map(&self.name, key.clone(), update.clone(), options).await
        };
        let reply = self.send(self.writing(Destination::of_map(&self.name, key)), call).await?;
        self.nodes.learn(reply.layout_version, reply.by.as_ref());
        Ok(reply)
    }

    pub(super) async fn page(&self, request: &ListRequest) -> Result<ListReply, KvError> {
        let call = |attempt: Attempt| async move { self.client(&attempt)?.list(request.clone()).await };
        self.send(RequestInfo { destination: None, is_write: false, timeout: self.timeout }, call).await
    }

    async fn send<T, Call>(&self, info: RequestInfo, call: impl Fn(Attempt) -> Call) -> Result<T, KvError>
    where
        Call: Future<Output = Result<T, KvError>>,
    {
        // A node would take it for `default`, and an unset variable must not write there.
        if self.name.is_empty() {
            return Err(KvError::invalid_argument("the name of the bucket is empty; the usual one is `default`"));
        }
        self.nodes.send(info, call).await
    }

    /// The same handle, with the time that is left of a call that has begun at `began`.
    pub(super) fn since(&self, began: Instant) -> Self {
        self.with_timeout(self.timeout.saturating_sub(began.elapsed()))
    }

    pub(super) fn check_ttl(&self) -> Result<(), KvError> {
        if self.ttl == Some(Ttl::For(Duration::ZERO)) {
            return Err(KvError::invalid_argument("a time to live must be above zero; for ever is `Ttl::Forever`"));
        }
        Ok(())
    }

    /// The time to live as a `Client` takes it, for which zero is for ever.
    fn plain_ttl(&self) -> Option<Duration> {
        self.ttl.map(|ttl| match ttl {
            Ttl::For(time) => time,
            Ttl::Forever => Duration::ZERO,
        })
    }

    fn reading(&self, destination: Destination) -> RequestInfo {
        let destination = Some(destination.as_eventual_read(self.mode == ReadMode::Eventual));
        RequestInfo { destination, is_write: false, timeout: self.timeout }
    }

    fn writing(&self, destination: Destination) -> RequestInfo {
        RequestInfo { destination: Some(destination), is_write: true, timeout: self.timeout }
    }

    fn get_options(&self, attempt: &Attempt) -> GetOptions {
        GetOptions { mode: self.mode, r: self.r, timeout: Some(attempt.timeout) }
    }

    fn put_options(&self) -> PutOptions {
        let request_id = Some(Bytes::copy_from_slice(&rand::random::<[u8; REQUEST_ID_BYTES]>()));
        PutOptions { r: self.r, w: self.w, request_id, ..PutOptions::default() }
    }

    fn client(&self, attempt: &Attempt) -> Result<Client, KvError> {
        let client = &attempt.node.client;
        let client = self.plain_ttl().map_or_else(|| client.clone(), |ttl| client.with_ttl(ttl));
        match &self.traceparent {
            Some(traceparent) => client.traced(traceparent),
            None => Ok(client),
        }
    }

    /// The Session of the attempt's node. The time that it takes to open it is taken from the attempt.
    async fn session(&self, attempt: &mut Attempt) -> Result<Session, KvError> {
        let began = Instant::now();
        let mut session = attempt.node.session(attempt.timeout).await?;
        attempt.timeout = attempt.timeout.saturating_sub(began.elapsed());
        if let Some(ttl) = self.plain_ttl() {
            session = session.with_ttl(ttl);
        }
        if let Some(traceparent) = &self.traceparent {
            session = session.traced(traceparent);
        }
        Ok(session)
    }
}

fn of_attempt(options: &PutOptions, attempt: &Attempt) -> PutOptions {
    PutOptions { timeout: Some(attempt.timeout), is_retry: attempt.is_retry, ..options.clone() }
}
