//! Holds `driftkv_proto::client` to what the releases 0.1.0 and 0.2.0 offered. A change that would
//! break a program of theirs does not compile here.
//!
//! Invariant: this file compiles against 0.2.0 as it is. So never adapt it to a change.
//! Not here: generated types, which may gain fields and variants.

#![allow(clippy::disallowed_methods, clippy::type_complexity, clippy::unwrap_used)]

use std::fmt::Debug;
use std::time::Duration;

use bytes::Bytes;
use driftkv_proto::client::{
    AdminAs, Caller, Client, GetOptions, PutOptions, Session, TERM_METADATA, TIMEOUT_DEFAULT, admin, admin_as,
};
use driftkv_proto::error::KvError;
use driftkv_proto::v1::admin_client::AdminClient;
use driftkv_proto::v1::{ErrorCode, GetReply, Intent, ListReply, ListRequest, PutReply, ReadMode};
use tonic::Code;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;

/// A key or a value of which no more is known than the signatures ask for.
struct Any;

impl From<Any> for Bytes {
    fn from(_: Any) -> Bytes {
        Bytes::new()
    }
}

/// A call that may be spawned, and that ends with a `T` or a `KvError`.
fn returns<T>(_: impl Future<Output = Result<T, KvError>> + Send) {}

fn is_shared<T: Clone + Debug + Send + Sync + Unpin + 'static>() {}

#[test]
fn functions_keep_their_signatures() {
    let _: fn(Vec<String>) -> Result<Client, KvError> = Client::connect;
    let _: fn(&Client, &str) -> Result<Client, KvError> = Client::traced;
    let _: fn(&Client, u32) -> Client = Client::limited;
    let _: fn(&Client, Duration) -> Client = Client::no_older_than;
    let _: fn(&Client, Duration) -> Client = Client::with_ttl;
    let _: fn(&Session, &str) -> Session = Session::traced;
    let _: fn(&Session, u32) -> Session = Session::limited;
    let _: fn(&Session, Duration) -> Session = Session::with_ttl;
    let _: fn(&Session) -> bool = Session::is_closed;
    let _: fn(&str) -> Result<Caller, KvError> = Caller::with_token;
    let _: fn(Caller, Option<u64>) -> Caller = Caller::in_term;
    let _: fn(&str) -> Result<AdminClient<Channel>, KvError> = admin;
    let _: fn(&str, Caller) -> Result<AdminAs, KvError> = admin_as;
    let _: fn(AdminAs) -> AdminClient<InterceptedService<Channel, Caller>> = |client| client;
    let _: fn(&Client, &str, GetOptions, PutOptions, ListRequest) = |client, bucket, get, put, list| {
        returns::<GetReply>(client.get(bucket, Any, get));
        returns::<PutReply>(client.put(bucket, Any, "another type", put.clone()));
        returns::<PutReply>(client.put(bucket, "another type", Any, put.clone()));
        returns::<PutReply>(client.delete(bucket, Any, put));
        returns::<ListReply>(client.list(list));
    };
    let _: fn(&Session, &str, usize, GetOptions, PutOptions) = |session, text, in_flight, get, put| {
        returns::<Session>(Session::connect(text, in_flight));
        returns::<GetReply>(session.get(text, Any, get));
        returns::<PutReply>(session.put(text, Any, "another type", put.clone()));
        returns::<PutReply>(session.put(text, "another type", Any, put.clone()));
        returns::<PutReply>(session.delete(text, Any, put));
    };
    // An empty list leaves its type to the signature.
    assert_eq!(Client::connect(vec![]).unwrap_err().code, ErrorCode::InvalidArgument);
}

#[test]
fn types_keep_their_traits_and_constants_their_values() {
    is_shared::<(Client, Session, Caller, AdminAs, GetOptions, PutOptions, KvError)>();
    let request = Interceptor::call(&mut Caller::default(), tonic::Request::new(())).unwrap();
    assert!(request.metadata().is_empty());
    let constants: (&'static str, Duration) = (TERM_METADATA, TIMEOUT_DEFAULT);
    assert_eq!(constants, ("driftkv-operator-term", Duration::from_secs(5)));
}

#[test]
fn options_keep_their_fields_and_defaults() {
    let GetOptions { mode, r, timeout } = GetOptions::default();
    let fields: (ReadMode, u32, Option<Duration>) = (mode, r, timeout);
    assert_eq!(fields, (ReadMode::Eventual, 0, None));
    let _ = GetOptions { mode, r, timeout };

    let PutOptions { context, intent, r, w, timeout, request_id, is_retry } = PutOptions::default();
    let fields: (&Bytes, Intent, u32, u32, Option<Duration>, &Option<Bytes>, bool) =
        (&context, intent, r, w, timeout, &request_id, is_retry);
    assert_eq!(fields, (&Bytes::new(), Intent::WithContext, 0, 0, None, &None, false));
    let _ = PutOptions { context, intent, r, w, timeout, request_id, is_retry };
}

#[test]
fn the_error_keeps_its_fields() {
    let error = KvError::no_answer(Code::Unavailable, "gone", true);
    let KvError { code, grpc, message, needed, got, maybe_applied, primaries, fallbacks } = error.clone();
    let fields: (ErrorCode, Code, &String, [u32; 4], bool) =
        (code, grpc, &message, [needed, got, primaries, fallbacks], maybe_applied);
    assert_eq!(fields, (ErrorCode::Unspecified, Code::Unavailable, &"gone".to_owned(), [0; 4], true));
    assert_eq!(KvError { code, grpc, message, needed, got, maybe_applied, primaries, fallbacks }, error);
    assert!(error.is_retriable() && !KvError::invalid_argument("no").is_retriable());
    let _: Box<dyn std::error::Error + Send + Sync> = error.into();
}
