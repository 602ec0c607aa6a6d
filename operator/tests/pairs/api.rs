//! The API server of the model, with selectors, dry runs, preconditions and the status subresource.
//! Only the operator calls it, so `rules` judges every deletion.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::http::StatusCode;
use axum::http::request::Parts;
use bytes::Bytes;
use kube::Client;
use serde_json::{Value, json};

use crate::world::{BACKUPS, NAMESPACE, World, name, uid};

type Query = BTreeMap<String, String>;

pub fn client(world: Arc<Mutex<World>>) -> Client {
    let serve = move |request: Parts, body: Bytes| {
        let answer = answer(&mut world.lock().unwrap(), &request, serde_json::from_slice(&body).unwrap_or_default());
        std::future::ready(answer.map_err(|code| {
            let message = if request.method == "POST" { "already exists" } else { code.canonical_reason().unwrap() };
            let reason = message.replace(' ', "");
            (
                code,
                json!({"status": "Failure", "code": code.as_u16(), "reason": reason, "message": message}).to_string(),
            )
        }))
    };
    Client::new(Router::new().fallback(serve), NAMESPACE)
}

fn answer(world: &mut World, request: &Parts, body: Value) -> Result<String, StatusCode> {
    let path = request.uri.path().replace(&format!("/namespaces/{NAMESPACE}/"), "/");
    let parts: Vec<&str> = path.split('/').skip(if path.starts_with("/apis/") { 4 } else { 3 }).collect();
    let query: Query =
        form_urlencoded::parse(request.uri.query().unwrap_or_default().as_bytes()).into_owned().collect();
    let mut scratch = (query.contains_key("dryRun") || !body["dryRun"].is_null()).then(|| world.clone());
    let (world, kind) = (scratch.as_mut().unwrap_or(world), parts[0]);
    world.writes += u64::from(request.method != "GET");
    let found = world.get(kind, parts.get(1).copied().unwrap_or(name(&body)));
    let is_apply = request.headers.get("content-type").is_some_and(|kind| kind == "application/apply-patch+yaml");
    let object = match (request.method.as_str(), parts.len(), found) {
        _ if kind == "servicemonitors" => return Err(StatusCode::NOT_FOUND),
        ("GET", 1, _) => return Ok(listing(world, kind, &query)),
        _ if kind == "events" => Arc::new(body),
        ("POST", _, Some(_)) => return Err(StatusCode::CONFLICT),
        (verb, 1 | 2, None) if verb == "POST" || is_apply => {
            world.memory.scheduled.extend((kind == BACKUPS).then(|| name(&body).to_owned()));
            world.create(kind, body)
        }
        (_, _, None) => return Err(StatusCode::NOT_FOUND),
        ("GET", _, Some(found)) => found,
        (_, _, Some(found)) if !meets_preconditions(&found, &body) => return Err(StatusCode::CONFLICT),
        ("DELETE", _, Some(found)) => {
            world.judge_deletion(kind, &found);
            if body["propagationPolicy"] == "Orphan" {
                world.orphan_pods(uid(&found));
            }
            world.delete(kind, name(&found));
            found
        }
        ("PUT", ..) => world.put(kind, body),
        (_, length, Some(found)) => {
            let mut object = Arc::unwrap_or_clone(found);
            if is_apply {
                object.as_object_mut().unwrap().remove(if length == 3 { "status" } else { "spec" });
            }
            json_patch::merge(&mut object, &body);
            world.put(kind, object)
        }
    };
    Ok(object.to_string())
}

fn meets_preconditions(found: &Value, body: &Value) -> bool {
    let asked = body.get("preconditions").unwrap_or(&body["metadata"]);
    ["uid", "resourceVersion"].iter().all(|field| asked[field].is_null() || asked[field] == found["metadata"][field])
}

fn listing(world: &World, kind: &str, query: &Query) -> String {
    let terms =
        |selector| query.get(selector).into_iter().flat_map(|all| all.split(',')).filter_map(|it| it.split_once('='));
    let is_chosen = |object: &Arc<Value>| {
        terms("labelSelector").all(|(key, value)| object["metadata"]["labels"][key] == value)
            && terms("fieldSelector").all(|(path, value)| path.split('.').fold(&**object, |it, key| &it[key]) == value)
    };
    let items: Vec<String> = world.all(kind).into_iter().filter(is_chosen).map(|object| object.to_string()).collect();
    format!(r#"{{"metadata": {{}}, "items": [{}]}}"#, items.join(","))
}
