//! Every route of the HTTP API. The router, the checks of requests and the OpenAPI document are made from this table.

use axum::http::Method;

use super::Header::{self, Context, IdempotencyKey, IfMatch, IfNoneMatch, Retry, Since};
use super::Parameter::{
    self, Base64, Format, Limit, MaxAge, Mode, PageToken, Prefix, R, Reverse, Timeout, To, Ttl, Values, W, Wait,
    WaitFor,
};

const KEYS: &str = "/v1/buckets/{bucket}/keys";
const KEY: &str = "/v1/buckets/{bucket}/keys/{key}";
const MAP: &str = "/v1/buckets/{bucket}/maps/{key}";
const REDIS: &str = "/v1/buckets/{bucket}/redis/{key}";

const READS: &[Parameter] = &[R, Mode, MaxAge, Timeout, Base64, Format, Wait];
const MAP_READS: &[Parameter] =
    &[R, Mode, MaxAge, Timeout, Base64, Format, Wait, Parameter::From, To, Prefix, Reverse, Limit, PageToken];
const WRITES: &[Parameter] = &[R, W, Ttl, Timeout, WaitFor, Base64, Format];
const DELETES: &[Parameter] = &[R, W, Timeout, WaitFor, Base64, Format];

/// All routes, with those of one path together. Each `GET` also answers `HEAD`.
pub static OPERATIONS: [Operation; 9] = [
    operation(Call::Get, Method::GET, KEY, READS, &[IfMatch, IfNoneMatch, Since]),
    operation(Call::Put, Method::PUT, KEY, WRITES, &[Context, IfMatch, IfNoneMatch, IdempotencyKey, Retry]),
    operation(Call::Delete, Method::DELETE, KEY, DELETES, &[Context, IfMatch, IdempotencyKey, Retry]),
    operation(Call::List, Method::GET, KEYS, &[Prefix, Limit, PageToken, Values, R, Base64, Format], &[]),
    operation(Call::GetMap, Method::GET, MAP, MAP_READS, &[Since]),
    operation(Call::Update, Method::PATCH, MAP, WRITES, &[IdempotencyKey, Retry]),
    operation(Call::Clear, Method::DELETE, MAP, DELETES, &[IdempotencyKey, Retry]),
    operation(Call::GetRedis, Method::GET, REDIS, &[R, Mode, MaxAge, Timeout, Base64, Format], &[]),
    operation(Call::Describe, Method::GET, "/v1/openapi.json", &[], &[]),
];

/// One method on one path.
#[derive(Debug)]
pub struct Operation {
    /// What it does.
    pub call: Call,
    /// Its method.
    pub method: Method,
    /// Its path as OpenAPI writes it.
    pub path: &'static str,
    /// The parameters that its query may have.
    pub parameters: &'static [Parameter],
    /// The headers that it obeys.
    pub headers: &'static [Header],
}

/// What a route does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Call {
    Get,
    Put,
    Delete,
    List,
    GetMap,
    Update,
    Clear,
    GetRedis,
    Describe,
}

impl Call {
    /// Its name in the audit log, which is that of gRPC for the same call.
    pub fn name(self) -> &'static str {
        match self {
            Call::Get => "Get",
            Call::Put => "Put",
            Call::Delete => "Delete",
            Call::List => "List",
            Call::GetMap | Call::GetRedis => "GetMap",
            Call::Update | Call::Clear => "Update",
            Call::Describe => "OpenApi",
        }
    }
}

const fn operation(
    call: Call,
    method: Method,
    path: &'static str,
    parameters: &'static [Parameter],
    headers: &'static [Header],
) -> Operation {
    Operation { call, method, path, parameters, headers }
}
