//! An API server in memory, for tests. It keeps objects by their paths, and obeys label selectors
//! and the UIDs that deletions name.
//! Not here: controllers. A test plays them with [`Fake::after_read`].
#![allow(clippy::indexing_slicing)]

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use kube::Client;
use kube::client::Body;
use serde_json::{Value, json};
use tonic::codegen::http::{Method, Request, Response, Uri};
use tonic::codegen::{Service, StdError};

use super::site::Site;

/// The namespace of the site that [`Fake::site`] returns.
pub const NAMESPACE: &str = "shop";

/// The objects by their paths.
pub type Objects = BTreeMap<String, Value>;

type Change = Box<dyn FnOnce(&mut Objects) + Send>;

/// The API server. Clones share the objects.
#[derive(Clone, Default)]
pub struct Fake(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    objects: Objects,
    /// What happens after a path was read for the next time.
    changes: BTreeMap<String, Change>,
    forbidden: BTreeSet<&'static str>,
    writes: Vec<String>,
    made: u32,
}

/// The path of an object in [`NAMESPACE`], such as `path("api/v1", "pods", "demo-0")`.
pub fn path(api: &str, plural: &str, name: &str) -> String {
    format!("{}/{name}", collection(api, NAMESPACE, plural))
}

fn collection(api: &str, namespace: &str, plural: &str) -> String {
    format!("/{api}/namespaces/{namespace}/{plural}")
}

impl Fake {
    /// A site whose client asks this server.
    pub fn site(&self) -> Site {
        Site { client: Client::new(self.clone(), NAMESPACE), namespace: NAMESPACE.to_owned() }
    }

    /// Adds an object, or replaces it.
    pub fn put(&self, path: &str, object: Value) {
        self.state().objects.insert(path.to_owned(), object);
    }

    /// The names of the objects with this plural, in all namespaces.
    pub fn names(&self, plural: &str) -> Vec<String> {
        let state = self.state();
        let of = |path: &String| path.split_once(&format!("/{plural}/")).map(|(_, name)| name.to_owned());
        state.objects.keys().filter_map(of).collect()
    }

    /// Calls `change` after the object or the list at `path` was read for the next time, whether or
    /// not it exists.
    pub fn after_read(&self, path: &str, change: impl FnOnce(&mut Objects) + Send + 'static) {
        self.state().changes.insert(path.to_owned(), Box::new(change));
    }

    /// Refuses every request for objects with this plural.
    pub fn forbid(&self, plural: &'static str) {
        self.state().forbidden.insert(plural);
    }

    /// All requests so far that were to change something, as `DELETE /api/v1/…`.
    pub fn writes(&self) -> Vec<String> {
        self.state().writes.clone()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn answer(&mut self, method: &Method, uri: &Uri, body: &[u8]) -> (u16, Value) {
        let path = uri.path().to_owned();
        if *method != Method::GET {
            self.writes.push(format!("{method} {path}"));
        }
        if self.forbidden.iter().any(|plural| path.contains(&format!("/{plural}"))) {
            return refusal(403, "Forbidden");
        }
        let body: Value = serde_json::from_slice(body).unwrap_or_default();
        match *method {
            Method::POST => self.create(&path, body),
            Method::DELETE => self.delete(&path, &body),
            _ => {
                let found = self.read(&path, uri.query().unwrap_or_default());
                if let Some(change) = self.changes.remove(&path) {
                    change(&mut self.objects);
                }
                found
            }
        }
    }

    fn read(&self, path: &str, query: &str) -> (u16, Value) {
        if is_collection(path) {
            return (200, self.list(path, query));
        }
        self.objects.get(path).map_or_else(|| refusal(404, "NotFound"), |found| (200, found.clone()))
    }

    fn create(&mut self, collection: &str, mut object: Value) -> (u16, Value) {
        let path = format!("{collection}/{}", object["metadata"]["name"].as_str().unwrap_or_default());
        if self.objects.contains_key(&path) {
            return refusal(409, "AlreadyExists");
        }
        self.made += 1;
        object["metadata"]["uid"] = json!(format!("made-{}", self.made));
        self.objects.insert(path, object.clone());
        (201, object)
    }

    fn delete(&mut self, path: &str, how: &Value) -> (u16, Value) {
        let Some(object) = self.objects.get(path) else { return refusal(404, "NotFound") };
        let wanted = &how["preconditions"]["uid"];
        if !wanted.is_null() && *wanted != object["metadata"]["uid"] {
            return refusal(409, "Conflict");
        }
        self.objects.remove(path);
        (200, json!({"kind": "Status", "apiVersion": "v1", "status": "Success"}))
    }

    fn list(&self, collection: &str, query: &str) -> Value {
        let selector = query.split('&').find_map(|pair| pair.strip_prefix("labelSelector=")).unwrap_or_default();
        let selector = selector.replace("%2F", "/").replace("%3D", "=").replace("%2C", ",");
        let pairs: Vec<(&str, &str)> = selector.split(',').filter_map(|pair| pair.split_once('=')).collect();
        let is_chosen =
            |object: &&Value| pairs.iter().all(|(label, value)| object["metadata"]["labels"][*label] == **value);
        let items: Vec<&Value> =
            self.objects.iter().filter(|(path, _)| is_in(path, collection)).map(|(_, object)| object).collect();
        let items: Vec<&Value> = items.into_iter().filter(is_chosen).collect();
        json!({"kind": "List", "apiVersion": "v1", "metadata": {}, "items": items})
    }
}

/// Whether `path` names a kind of objects, in one namespace or in all: `/api/v1/pods`.
fn is_collection(path: &str) -> bool {
    let words: Vec<&str> = path.trim_matches('/').split('/').collect();
    let at = if words.first() == Some(&"api") { 2 } else { 3 };
    let is_namespaced = words.get(at) == Some(&"namespaces");
    words.len() == if is_namespaced { at + 3 } else { at + 1 }
}

fn is_in(path: &str, collection: &str) -> bool {
    let Some((parent, _)) = path.rsplit_once('/') else { return false };
    // A list over all namespaces leaves out the two words that name one.
    let words: Vec<&str> = parent.split('/').collect();
    let at = words.iter().position(|word| *word == "namespaces").unwrap_or(words.len());
    let without: Vec<&str> = words.iter().take(at).chain(words.iter().skip(at + 2)).copied().collect();
    parent == collection || without.join("/") == collection
}

fn refusal(code: u16, reason: &str) -> (u16, Value) {
    let status = json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "message": reason, "reason": reason, "code": code});
    (code, status)
}

impl Service<Request<Body>> for Fake {
    type Response = Response<Body>;
    type Error = StdError;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, StdError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let fake = self.clone();
        Box::pin(async move {
            let (parts, body) = request.into_parts();
            let body = body.collect_bytes().await?;
            let (code, answer) = fake.state().answer(&parts.method, &parts.uri, &body);
            Ok(Response::builder().status(code).body(Body::from(answer.to_string().into_bytes()))?)
        })
    }
}
