//! Turns each admitted request into a call of `Kv`, and its reply into a response.

use axum::body::Body;
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use driftkv_json::{self as json, words};
use driftkv_proto::v1::{self, kv_server::Kv};
use tonic::Code;
use tonic::metadata::MetadataMap;

use super::headers::{self, Write};
use super::target::Target;
use super::{Call, Operation, Problem, Shared, reply};
use crate::api::kv::{KvApi, too_large};
use crate::api::replies::Unsent;
use crate::connections::ConnectInfo;

/// `make fix` generates it from `operations` and the types of `driftkv_json`, so the node needs no generator.
const OPENAPI: &str = include_str!("../../../../docs/reference/openapi.json");
const EXAMPLE: &str = r#"{"changes": [{"name": "apples", "add": 2}]}"#;

/// A request whose path, query and caller are in order.
struct Asked<'a> {
    shared: &'a Shared,
    kv: KvApi,
    call: Call,
    head: Parts,
    target: Target,
    wants_json: bool,
    unsent: Unsent,
}

pub async fn answer(shared: &Shared, operation: &Operation, head: Parts, body: Body) -> Result<Response, Problem> {
    let target = Target::read(operation, &head.uri)?;
    headers::check(operation, &head.headers)?;
    let asked = async || {
        let (kv, wants_json) = (shared.kv.service().await?.into_api(), headers::wants_json(&head.headers));
        let unsent = head.extensions.get::<ConnectInfo>().map(|info| info.unsent.clone()).unwrap_or_default();
        Ok::<_, Problem>(Asked { shared, kv, call: operation.call, head, target, wants_json, unsent })
    };
    match operation.call {
        Call::Get => asked().await?.get().await,
        Call::Put | Call::Delete => asked().await?.write(body).await,
        Call::List => asked().await?.list().await,
        Call::GetMap => asked().await?.get_map().await,
        Call::Update | Call::Clear => asked().await?.update(body).await,
        Call::Describe => Ok(reply::with_body(StatusCode::OK, reply::JSON, OPENAPI.into())),
    }
}

impl Asked<'_> {
    async fn get(self) -> Result<Response, Problem> {
        let request = call(self.head, reading(&self.target));
        let mut read = self.kv.get(request).await?;
        let context = words::of_read_context(&read.get_ref().context);
        let status = match read.get_ref().siblings.len() {
            0 => StatusCode::NOT_FOUND,
            1 => StatusCode::OK,
            _ => StatusCode::MULTIPLE_CHOICES,
        };
        let response = match read.get_ref().siblings.as_slice() {
            [] if !self.wants_json => Problem::new(status, "NOT_FOUND", "the key has no value").into_response(),
            [only] if !self.wants_json => reply::value(only.value.clone(), read.extensions_mut().remove()),
            _ => {
                let key = key(&self.target);
                reply::json(status, read, &self.unsent, |read| json::Read::new(key, read)).await?
            }
        };
        Ok(reply::with_context(response, context, self.shared.has_leader() && status == StatusCode::OK))
    }

    async fn write(self, body: Body) -> Result<Response, Problem> {
        let Write { intent, context, is_match, request_id, is_retry } = self.writing()?;
        let (target, value) = (&self.target, upload(self.shared, self.call, body).await?);
        let (bucket, key, options) = (target.bucket.clone(), target.key.clone(), Some(target.options));
        let (intent, ttl_ms) = (intent.into(), target.ttl_ms);
        let written = if self.call == Call::Put {
            let put = v1::PutRequest { bucket, key, value, context, intent, request_id, is_retry, options, ttl_ms };
            self.kv.put(call(self.head, put)).await
        } else {
            let delete = v1::DeleteRequest { bucket, key, context, intent, request_id, is_retry, options };
            self.kv.delete(call(self.head, delete)).await
        };
        let refused = |status| if is_match { Problem::from(status).of_match() } else { Problem::from(status) };
        let written = written.map_err(refused)?.into_inner();
        let response = match self.wants_json {
            true => reply::written(&json::Written::new(self::key(target), &written)),
            false => StatusCode::NO_CONTENT.into_response(),
        };
        let is_tag = self.shared.has_leader() && self.call == Call::Put;
        Ok(reply::with_context(response, words::of_context(&written.context), is_tag))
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
            ..Default::default()
        };
        let page = self.kv.list(call(self.head, list)).await?;
        reply::json(StatusCode::OK, page, &self.unsent, json::Page::new).await
    }

    async fn get_map(self) -> Result<Response, Problem> {
        let (read, key) = (self.kv.get_map(call(self.head, reading(&self.target))).await?, key(&self.target));
        reply::json(StatusCode::OK, read, &self.unsent, |read| json::MapRead::new(key, read)).await
    }

    async fn update(self, body: Body) -> Result<Response, Problem> {
        let Write { request_id, is_retry, .. } = self.writing()?;
        let (clear, text) = (self.call == Call::Clear, upload(self.shared, self.call, body).await?);
        let wrong = |why| Problem::invalid(format!("the body must be JSON such as {EXAMPLE}: {why:.300}"));
        let changes = if clear { Vec::new() } else { json::Update::parse(&text).map_err(wrong)? };
        drop(text);
        let name = key(&self.target);
        let Target { bucket, key, options, ttl_ms, .. } = self.target;
        let options = Some(options);
        let update = v1::UpdateRequest { bucket, key, changes, clear, request_id, is_retry, options, ttl_ms };
        let written = self.kv.update(call(self.head, update)).await?.into_inner();
        Ok(match clear && !self.wants_json {
            true => StatusCode::NO_CONTENT.into_response(),
            false => reply::written(&json::MapWritten::new(name, &written)),
        })
    }

    fn writing(&self) -> Result<Write, Problem> {
        Write::read(self.call, &self.target, &self.head.headers, self.shared.has_leader())
    }
}

/// The whole body of a write.
async fn upload(shared: &Shared, call: Call, body: Body) -> Result<Bytes, Problem> {
    let bytes = shared.uploads.collect(tonic::body::Body::new(body)).await.map_err(|status| match status.code() {
        Code::OutOfRange => Problem::from(too_large(shared.cluster.limits)),
        Code::ResourceExhausted => Problem::from(status),
        _ => Problem::invalid("the body broke off or is malformed"),
    })?;
    if matches!(call, Call::Delete | Call::Clear) && !bytes.is_empty() {
        return Err(Problem::invalid("a DELETE takes no body; a PATCH removes single names from a map"));
    }
    Ok(bytes)
}

/// The call with the pass, the connection and the trace of the request.
fn call<T>(head: Parts, message: T) -> tonic::Request<T> {
    tonic::Request::from_parts(MetadataMap::from_headers(head.headers), head.extensions, message)
}

fn reading(target: &Target) -> v1::GetRequest {
    v1::GetRequest {
        bucket: target.bucket.clone(),
        key: target.key.clone(),
        mode: target.mode.into(),
        options: Some(target.options),
        reply_bytes_max: 0,
        max_age_ms: target.max_age_ms,
    }
}

fn key(target: &Target) -> json::Key {
    json::Key::new(&target.bucket, &target.key)
}
