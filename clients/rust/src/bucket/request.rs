//! Turns the calls of a handle into requests, and sends their attempts.
//!
//! Invariant: a write gets its request id before its first attempt, and all attempts carry it.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::{Bucket, Ttl};
use crate::nodes::{Attempt, RequestInfo, Turn};
use crate::v1::{GetReply, Intent, ListReply, ListRequest, MapReply, ReadMode};
use crate::{
    Bytes, Client, Destination, GetOptions, KvError, MapUpdate, NameRange, PutOptions, REQUEST_ID_BYTES, Session,
};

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
    pub(super) async fn read(&self, key: &Bytes) -> Result<GetReply, KvError> {
        let call = |attempt: Attempt| async move {
            let (bucket, key, options) = (&*self.name, key.clone(), self.get_options(&attempt));
            match self.session(&attempt).await? {
                Some(session) => session.get(bucket, key, options).await,
                None => self.client(&attempt)?.get(bucket, key, options).await,
            }
        };
        let reply = self.send(self.reading(Destination::of_value(&self.name, key)), call).await?;
        self.nodes.learn(reply.layout_version, reply.by.as_ref());
        Ok(reply)
    }

    pub(super) async fn write(&self, write: Write) -> Result<(), KvError> {
        let Write { key, value, intent, context } = write;
        if value.is_some() {
            self.check_ttl()?;
        }
        let (key, value, options) = (&key, &value, &PutOptions { intent, context, ..self.put_options() });
        let call = |attempt: Attempt| async move {
            let (bucket, key, options) = (&*self.name, key.clone(), of_attempt(options, &attempt));
            match (self.session(&attempt).await?, value.clone()) {
                (Some(session), Some(value)) => session.put(bucket, key, value, options).await,
                (Some(session), None) => session.delete(bucket, key, options).await,
                (None, Some(value)) => self.client(&attempt)?.put(bucket, key, value, options).await,
                (None, None) => self.client(&attempt)?.delete(bucket, key, options).await,
            }
        };
        let info = self.writing(Destination::of_value(&self.name, key), value.as_ref().map_or(0, Bytes::len));
        let reply = self.send(info, call).await?;
        self.nodes.learn(reply.layout_version, reply.by.as_ref());
        Ok(())
    }

    pub(super) async fn read_map(&self, key: &Bytes) -> Result<MapReply, KvError> {
        self.read_range(key, &NameRange::new()).await
    }

    pub(super) async fn read_range(&self, key: &Bytes, range: &NameRange) -> Result<MapReply, KvError> {
        let call = |attempt: Attempt| async move {
            self.client(&attempt)?.get_map_range(&self.name, key.clone(), range, self.get_options(&attempt)).await
        };
        let reply = self.send(self.reading(Destination::of_map(&self.name, key)), call).await?;
        self.nodes.learn(reply.layout_version, reply.by.as_ref());
        Ok(reply)
    }

    pub(super) async fn write_map(&self, key: &Bytes, update: &MapUpdate) -> Result<MapReply, KvError> {
        self.check_ttl()?;
        let options = &self.put_options();
        let call = |attempt: Attempt| async move {
            let (bucket, key, options) = (&*self.name, key.clone(), of_attempt(options, &attempt));
            match self.session(&attempt).await? {
                Some(session) => session.update_map(bucket, key, update.clone(), options).await,
                None => self.client(&attempt)?.update_map(bucket, key, update.clone(), options).await,
            }
        };
        let reply = self.send(self.writing(Destination::of_map(&self.name, key), update.size_bytes()), call).await?;
        self.nodes.learn(reply.layout_version, reply.by.as_ref());
        Ok(reply)
    }

    pub(super) async fn page(&self, request: &ListRequest) -> Result<ListReply, KvError> {
        let call = |attempt: Attempt| async move { self.client(&attempt)?.list(request.clone()).await };
        self.send(RequestInfo::of_any_node(self.timeout), call).await
    }

    async fn send<T, Call>(&self, info: RequestInfo, call: impl Fn(Attempt) -> Call) -> Result<T, KvError>
    where
        Call: Future<Output = Result<T, KvError>>,
    {
        self.check_name()?;
        self.nodes.send(info, call).await
    }

    pub(super) fn check_name(&self) -> Result<(), KvError> {
        // A node would take it for `default`, and an unset variable must not write there.
        if self.name.is_empty() {
            return Err(KvError::invalid_argument("the name of the bucket is empty; the usual one is `default`"));
        }
        Ok(())
    }

    /// The same handle, with the time that is left of a call that has begun at `began`.
    pub(super) fn since(&self, began: Instant) -> Self {
        self.with_timeout(self.timeout.saturating_sub(began.elapsed()))
    }

    /// The same handle for the next key of a batch. Its time has begun with the last result of that batch.
    pub(super) fn in_batch(&self, turn: Arc<Turn>) -> Self {
        let handle = self.since(turn.progress());
        Self { batch: Some(turn), ..handle }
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

    pub(super) fn reading(&self, destination: Destination) -> RequestInfo {
        let destination = Some(destination.as_eventual_read(self.mode == ReadMode::Eventual));
        RequestInfo { destination, batch: self.batch.clone(), ..RequestInfo::of_any_node(self.timeout) }
    }

    fn writing(&self, destination: Destination, payload_bytes: usize) -> RequestInfo {
        let (destination, batch) = (Some(destination), self.batch.clone());
        let waits_for_regions = !self.wait_for.is_empty();
        RequestInfo { destination, is_write: true, waits_for_regions, payload_bytes, timeout: self.timeout, batch }
    }

    fn get_options(&self, attempt: &Attempt) -> GetOptions {
        GetOptions { mode: self.mode, r: self.r, timeout: Some(attempt.timeout) }
    }

    fn put_options(&self) -> PutOptions {
        let request_id = Some(Bytes::copy_from_slice(&rand::random::<[u8; REQUEST_ID_BYTES]>()));
        PutOptions { r: self.r, w: self.w, request_id, ..PutOptions::default() }
    }

    fn client(&self, attempt: &Attempt) -> Result<Client, KvError> {
        let client = attempt.connection.client();
        let client = self.plain_ttl().map_or_else(|| client.clone(), |ttl| client.with_ttl(ttl));
        let client = if self.wait_for.is_empty() { client } else { client.waiting_for(self.wait_for.iter()) };
        match &self.traceparent {
            Some(traceparent) => client.traced(traceparent),
            None => Ok(client),
        }
    }

    /// The Session that carries the attempt, if it belongs to a batch. A `Session` cannot wait for regions.
    async fn session(&self, attempt: &Attempt) -> Result<Option<Session>, KvError> {
        if self.batch.is_none() || !self.wait_for.is_empty() {
            return Ok(None);
        }
        let mut session = attempt.connection.session().await?;
        if let Some(ttl) = self.plain_ttl() {
            session = session.with_ttl(ttl);
        }
        if let Some(traceparent) = &self.traceparent {
            session = session.traced(traceparent);
        }
        Ok(Some(session))
    }
}

fn of_attempt(options: &PutOptions, attempt: &Attempt) -> PutOptions {
    PutOptions { timeout: Some(attempt.timeout), is_retry: attempt.is_retry, ..options.clone() }
}
