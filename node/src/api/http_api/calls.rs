//! Turns each admitted request into a call of `KvApi`, and its reply into a response.

use axum::body::Body;
use axum::http::header::VARY;
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use driftkv_json::{self as json, encoding};
use driftkv_proto::v1;
use driftkv_proto::v1::watch_reply::Read;
use tonic::Code;

use super::body::with_body;
use super::conditions::{self, Tags};
use super::headers::{self, Condition, Write};
use super::target::Target;
use super::{Call, Header, Operation, Problem, Shared, reply, watch};
use crate::api::entry::{CallInfo, KvApi, Reserved};
use crate::api::metadata::call_info;
use crate::api::refusal::Refusal;
use crate::connections::ConnectInfo;
use crate::security::AuthContext;

/// `make fix` generates it from `operations` and the types of `driftkv_json`, so the node needs no generator.
const OPENAPI: &str = include_str!("../../../../docs/reference/openapi.json");
const EXAMPLE: &str = r#"{"changes": [{"name": "apples", "add": 2}]}"#;
const NO_CONTINUE: &str =
    "Expect: this node cannot send 100 Continue over HTTP/2; send the request without this header";
/// How often a write reads its key for a condition, while other writes come in between.
const READS_MAX: usize = 32;

/// A request whose path, query and caller are in order.
struct Asked<'a> {
    shared: &'a Shared,
    kv: KvApi,
    call: Call,
    head: Parts,
    target: Target,
    wants_json: bool,
    reader: reply::Reader,
}

pub async fn answer(shared: &Shared, operation: &Operation, head: Parts, body: Body) -> Result<Response, Problem> {
    let target = Target::read(operation, &head.uri)?;
    headers::check(operation, &head.headers, shared.has_leader())?;
    let asked = async || {
        let kv = shared.kv.service().await?.into_api();
        let wants_json = target.wants_json.unwrap_or_else(|| headers::wants_json(&head.headers));
        let reader = reply::Reader {
            client: head.extensions.get::<ConnectInfo>().map(|connection| connection.client.clone()),
            user: head.extensions.get().map(AuthContext::user).unwrap_or_default(),
            encodings: shared.encodings.clone(),
        };
        Ok::<_, Problem>(Asked { shared, kv, call: operation.call, head, target, wants_json, reader })
    };
    match operation.call {
        Call::Get | Call::GetMap => asked().await?.read().await,
        Call::GetRedis => asked().await?.read_redis().await,
        Call::Put | Call::Delete => asked().await?.write(body).await,
        Call::List => asked().await?.list().await,
        Call::Update | Call::Clear => asked().await?.update(body).await,
        Call::Describe => Ok(with_body(StatusCode::OK, reply::JSON, OPENAPI.into())),
    }
}

impl Asked<'_> {
    async fn read(mut self) -> Result<Response, Problem> {
        let (get, watch) = (reading(&self.target), watch::asked(&self.target, &self.head.headers)?);
        let wanted = Tags::read(Header::IfMatch, &self.head.headers)?;
        let call = call_info(&self.head.headers, std::mem::take(&mut self.head.extensions));
        match (watch, self.call == Call::GetMap) {
            (Some(watch), is_map) => self.watch(call, v1::WatchRequest { get: Some(get), is_map, ..watch }).await,
            (None, true) => self.show_map(self.kv.get_map(call, get).await?).await,
            (None, false) => self.show_value(self.kv.get(call, get).await?, wanted).await,
        }
    }

    async fn read_redis(self) -> Result<Response, Problem> {
        let get = v1::GetRequest { is_redis: true, ..reading(&self.target) };
        let (read, key) = (self.kv.get_map(info(self.head), get).await?, key(&self.target));
        let status = if read.reply.entries.is_empty() { StatusCode::NOT_FOUND } else { StatusCode::OK };
        if status == StatusCode::NOT_FOUND && !self.wants_json {
            return Err(Problem::new(status, "NOT_FOUND", "the Redis API has no such key in this bucket"));
        }
        reply::json(status, read, &self.reader, |read| json::RedisRead::new(key, read)).await
    }

    async fn watch(&self, call: CallInfo, watch: v1::WatchRequest) -> Result<Response, Problem> {
        let Reserved { reply: v1::WatchReply { read, is_changed, bookmark }, held } =
            self.kv.watch(call, watch).await?;
        let response = match read.filter(|_| is_changed) {
            Some(Read::Get(reply)) => self.show_value(Reserved { reply, held }, None).await?,
            Some(Read::Map(reply)) => self.show_map(Reserved { reply, held }).await?,
            None => reply::not_modified(),
        };
        Ok(watch::with_bookmark(response, &bookmark))
    }

    /// `wanted`: the tags of `If-Match`.
    async fn show_value(&self, read: Reserved<v1::GetReply>, wanted: Option<Tags>) -> Result<Response, Problem> {
        // The whole value is never a wrong answer, so a malformed list matches nothing.
        let unwanted = Tags::read(Header::IfNoneMatch, &self.head.headers).unwrap_or_default();
        let context = encoding::of_read_context(&read.reply.context);
        let status = match read.reply.siblings.len() {
            0 => StatusCode::NOT_FOUND,
            1 => StatusCode::OK,
            _ => StatusCode::MULTIPLE_CHOICES,
        };
        let tag = Some(context.as_str()).filter(|_| self.shared.has_leader());
        // Conditions count only if the answer would be a success (RFC 9110, 13.2.1).
        let mut response = match read.reply.siblings.as_slice() {
            [_] if wanted.as_ref().is_some_and(|tags| !tags.matches(tag)) => {
                return Err(conditions::failed(Header::IfMatch));
            }
            [_] if unwanted.as_ref().is_some_and(|tags| tags.matches(tag)) => reply::not_modified(),
            [] if !self.wants_json => Problem::new(status, "NOT_FOUND", "the key has no value").into_response(),
            [only] if !self.wants_json => reply::value(only.value.clone(), read.held),
            _ => {
                let key = key(&self.target);
                reply::json(status, read, &self.reader, |read| json::Read::new(key, read)).await?
            }
        };
        response.headers_mut().insert(VARY, HeaderValue::from_static("Accept"));
        Ok(reply::with_context(response, context, self.shared.has_leader() && status == StatusCode::OK))
    }

    async fn write(self, body: Body) -> Result<Response, Problem> {
        let (write, target) = (self.writing()?, &self.target);
        let value = self.upload(body).await?;
        let written = match &write.condition {
            Condition::Plain(intent, context) => self.send(&write, value, *intent, context.clone()).await?,
            Condition::OneOf(tags) => self.write_over_any(&write, value, tags).await?,
            Condition::AsRead(header, tags) => self.write_as_read(&write, value, *header, tags).await?,
        };
        let response = match self.wants_json {
            true => reply::written(&json::Written::new(self::key(target), &written)),
            false => StatusCode::NO_CONTENT.into_response(),
        };
        let is_tag = self.shared.has_leader() && self.call == Call::Put;
        Ok(reply::with_context(response, encoding::of_context(&written.context), is_tag))
    }

    /// Tries one tag after the other. A value never returns, so at most one of them can succeed.
    async fn write_over_any(&self, write: &Write, value: Bytes, tags: &[String]) -> Result<v1::PutReply, Problem> {
        let why = "If-Match: this is no strong ETag of the key; read the key again and use the ETag of that answer";
        let mut refusal = Problem::new(StatusCode::PRECONDITION_FAILED, "BAD_CONTEXT", why);
        for context in tags.iter().filter_map(|tag| conditions::context_of(tag)) {
            match self.send(write, value.clone(), v1::Intent::WithContext, context).await {
                Err(problem) if problem.is_mismatch() => refusal = problem.of_match(refusal.maybe_applied),
                outcome => return outcome,
            }
        }
        Err(refusal)
    }

    /// Replaces what a linearizable read finds, if `header` holds for that.
    async fn write_as_read(
        &self,
        write: &Write,
        value: Bytes,
        header: Header,
        tags: &Tags,
    ) -> Result<v1::PutReply, Problem> {
        let refused = |refusal: Refusal| Problem::from(refusal).of_match(write.is_retry);
        for _ in 0..READS_MAX {
            let get = v1::GetRequest { mode: v1::ReadMode::Linearizable.into(), ..reading(&self.target) };
            let read = self.kv.get(info(self.head.clone()), get).await.map_err(refused)?.reply;
            let matches = !read.siblings.is_empty() && tags.matches(Some(&encoding::of_read_context(&read.context)));
            if matches != (header == Header::IfMatch) {
                return Err(conditions::failed(header).of_match(write.is_retry));
            }
            match self.send(write, value.clone(), v1::Intent::WithContext, read.context).await {
                Err(problem) if problem.is_mismatch() && (write.is_retry || !problem.maybe_applied) => {}
                outcome => return outcome,
            }
        }
        let why = format!("other writes have changed the key {READS_MAX} times in between; try again");
        Err(refused(Refusal::overloaded(why)))
    }

    async fn send(
        &self,
        write: &Write,
        value: Bytes,
        intent: v1::Intent,
        context: Bytes,
    ) -> Result<v1::PutReply, Problem> {
        let (target, request_id, is_retry) = (&self.target, write.request_id.clone(), write.is_retry);
        let (bucket, key, options) = (target.bucket.clone(), target.key.clone(), Some(target.options));
        let (intent, ttl_ms, head) = (intent.into(), target.ttl_ms, self.head.clone());
        let wait_for = target.wait_for.clone();
        let written = if self.call == Call::Put {
            let put = v1::PutRequest {
                bucket,
                key,
                value,
                context,
                intent,
                request_id,
                is_retry,
                options,
                ttl_ms,
                is_import: false,
                wait_for,
            };
            self.kv.put(info(head), put).await
        } else {
            let delete = v1::DeleteRequest { bucket, key, context, intent, request_id, is_retry, options, wait_for };
            self.kv.delete(info(head), delete).await
        };
        written.map_err(Problem::from)
    }

    /// The whole body of a write.
    async fn upload(&self, body: Body) -> Result<Bytes, Problem> {
        let bytes = self.shared.uploads.collect(&self.head, tonic::body::Body::new(body)).await;
        let bytes = bytes.map_err(|status| match status.code() {
            Code::OutOfRange => Problem::from(Refusal::too_large(self.shared.cluster.limits)),
            Code::ResourceExhausted => Problem::from(status),
            Code::FailedPrecondition => Problem::new(StatusCode::EXPECTATION_FAILED, "INVALID_ARGUMENT", NO_CONTINUE),
            _ => Problem::invalid("the body broke off or is malformed"),
        })?;
        if matches!(self.call, Call::Delete | Call::Clear) && !bytes.is_empty() {
            return Err(Problem::invalid("a DELETE takes no body; a PATCH removes single names from a map"));
        }
        Ok(bytes)
    }

    async fn list(self) -> Result<Response, Problem> {
        let Target { bucket, prefix, limit, page_token, with_values, options: v1::Options { r, .. }, .. } = self.target;
        let list = v1::ListRequest {
            bucket,
            prefix,
            limit,
            page_token,
            with_values,
            r,
            with_maps: true,
            with_redis: true,
            with_redis_collections: true,
            ..Default::default()
        };
        let page = self.kv.list(info(self.head), list).await?;
        reply::json(StatusCode::OK, page, &self.reader, json::Page::new).await
    }

    async fn show_map(&self, read: Reserved<v1::MapReply>) -> Result<Response, Problem> {
        let key = key(&self.target);
        reply::json(StatusCode::OK, read, &self.reader, |read| json::MapRead::new(key, read)).await
    }

    async fn update(self, body: Body) -> Result<Response, Problem> {
        let Write { request_id, is_retry, .. } = self.writing()?;
        let (clear, text) = (self.call == Call::Clear, self.upload(body).await?);
        let wrong = |why| Problem::invalid(format!("the body must be JSON such as {EXAMPLE}: {why:.300}"));
        let changes = if clear { Vec::new() } else { json::Update::parse(&text).map_err(wrong)? };
        drop(text);
        let name = key(&self.target);
        let Target { bucket, key, options, ttl_ms, wait_for, .. } = self.target;
        let options = Some(options);
        let update = v1::UpdateRequest {
            bucket,
            key,
            changes,
            clear,
            request_id,
            is_retry,
            options,
            ttl_ms,
            redis: None,
            wait_for,
        };
        let written = self.kv.update(info(self.head), update).await?;
        Ok(match clear && !self.wants_json {
            true => StatusCode::NO_CONTENT.into_response(),
            false => reply::written(&json::MapWritten::new(name, &written)),
        })
    }

    fn writing(&self) -> Result<Write, Problem> {
        Write::read(self.call, &self.target, &self.head.headers, self.shared.has_leader())
    }
}

fn info(head: Parts) -> CallInfo {
    call_info(&head.headers, head.extensions)
}

fn reading(target: &Target) -> v1::GetRequest {
    target.range().request(v1::GetRequest {
        bucket: target.bucket.clone(),
        key: target.key.clone(),
        mode: target.mode.into(),
        options: Some(target.options),
        max_age_ms: target.max_age_ms,
        ..v1::GetRequest::default()
    })
}

fn key(target: &Target) -> json::Key {
    json::Key::new(&target.bucket, &target.key)
}
