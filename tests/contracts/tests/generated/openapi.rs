//! The OpenAPI document of the HTTP API, from the node's table of routes and the types of its JSON.
//! The node serves the written file, so that building it needs no generator.

use driftkv_json as types;
use driftkv_node::api::http_api::{Call, Header, OPERATIONS, Operation, Parameter};
use schemars::SchemaGenerator;
use schemars::generate::SchemaSettings;
use serde_json::{Value, json};

const SPAN: &str = r"([0-9]+(\.[0-9]*)?(ms|s|m|h|d))+";
const PROBLEM: &str = "application/problem+json";
const BYTES: &str = "application/octet-stream";

pub fn document() -> String {
    let settings =
        SchemaSettings::draft2020_12().with(|settings| settings.definitions_path = "/components/schemas".into());
    let mut replies = settings.clone().for_serialize().into_generator();
    let mut requests = settings.for_deserialize().into_generator();
    let mut paths = json!({});
    for route in &OPERATIONS {
        let described = operation(route, &mut requests, &mut replies);
        paths[route.path][route.method.as_str().to_lowercase()] = described;
    }
    let problem = json!({
        "description": "The request failed.",
        "headers": {"Retry-After": {
            "description": "Seconds to wait. It is there only if the same request may succeed later or at another node.",
            "schema": {"type": "integer"},
        }},
        "content": {PROBLEM: {"schema": replies.subschema_for::<types::Problem>()}},
    });
    let mut schemas = replies.take_definitions(true);
    schemas.extend(requests.take_definitions(true));
    types::text(&json!({
        "openapi": "3.1.0",
        "info": {
            "title": "driftkv",
            "version": "1",
            "description": "Values, maps and Redis keys over HTTP, on the client port of any node. Each GET also answers HEAD. \
                            Unknown and repeated query parameters are refused. Only secured clusters need a token.",
        },
        "security": [{}, {"token": []}],
        "paths": paths,
        "components": {
            "schemas": schemas,
            "responses": {"Problem": problem},
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
        },
    }))
}

fn operation(route: &Operation, requests: &mut SchemaGenerator, replies: &mut SchemaGenerator) -> Value {
    let (id, summary) = match route.call {
        Call::Get => ("get", "Reads a key."),
        Call::Put => ("put", "Writes a value. Without a condition, it replaces whatever is there."),
        Call::Delete => ("delete", "Deletes a key. Without a condition, it deletes whatever is there."),
        Call::List => {
            ("list", "Returns one page of the values, maps and Redis keys of a bucket, in the order of the ring.")
        }
        Call::GetMap => ("getMap", "Reads a map, or a range of its names. One that does not exist has no entries."),
        Call::Update => ("updateMap", "Changes fields and counters of a map, all together."),
        Call::Clear => ("clearMap", "Removes all names of a map."),
        Call::GetRedis => ("getRedis", "Reads a key of the Redis API. The bucket is that of its database."),
        Call::Describe => ("describe", "Returns this document."),
    };
    let in_path = [
        ("bucket", "Any text. It needs no declaration.", "default"),
        ("key", "Any bytes, percent-encoded.", "greeting"),
    ];
    let in_path = in_path.into_iter().filter(|(name, ..)| route.path.contains(&format!("{{{name}}}")));
    let in_path = in_path.map(|(name, description, example)| {
        let schema = json!({"type": "string", "minLength": 1});
        json!({"name": name, "in": "path", "required": true, "description": description, "schema": schema, "example": example})
    });
    let in_query = route.parameters.iter().map(|it| parameter(route.call, *it));
    let others = in_query.chain(route.headers.iter().copied().map(header));
    let parameters: Value = in_path.chain(others).collect();
    let mut operation = json!({"operationId": id, "summary": summary, "parameters": parameters, "responses": responses(route, replies)});
    if route.call == Call::Put {
        let content = json!({BYTES: {"schema": {"type": "string", "format": "binary"}}});
        operation["requestBody"] = json!({"description": "The value. It may be empty.", "content": content});
    } else if route.call == Call::Update {
        let example = json!({"changes": [{"name": "apples", "add": 2}, {"name": "note", "put": "ring twice"}]});
        let content = json!({"schema": requests.subschema_for::<types::Update>(), "example": example});
        operation["requestBody"] = json!({"required": true, "content": {"application/json": content}});
    }
    operation
}

fn parameter(call: Call, parameter: Parameter) -> Value {
    let quorum = json!({"type": "integer", "minimum": 1, "maximum": 7});
    let span = json!({"type": "string", "pattern": format!("^{SPAN}$")});
    let (description, schema) = match parameter {
        Parameter::R => ("How many replicas are read, at most N. The default is that of the bucket.", quorum),
        Parameter::W => {
            ("How many replicas must have the write, at most N. The default is that of the bucket.", quorum)
        }
        Parameter::Mode => (
            "What the read promises. Only a cluster with a leader takes `linearizable`.",
            json!({"type": "string", "enum": ["eventual", "monotonic", "linearizable"], "default": "eventual"}),
        ),
        Parameter::MaxAge => ("How old an eventual read may be in a cluster with a leader, such as `2s`.", span),
        Parameter::Ttl => (
            "How long what is written lives, such as `1h30m`, or `never` to expire. The default is that of the bucket.",
            json!({"type": "string", "pattern": format!("^(never|{SPAN})$")}),
        ),
        Parameter::Timeout => ("The time limit, such as `500ms`. The default is that of the node.", span),
        Parameter::WaitFor => (
            "Other regions, separated by commas, that must have the write before it is answered.",
            json!({"type": "string"}),
        ),
        Parameter::From => ("Reads only the names from these bytes on.", json!({"type": "string"})),
        Parameter::To => ("Reads only the names below these bytes. Empty: no bound.", json!({"type": "string"})),
        Parameter::Reverse => ("Whether the highest names come first.", json!({"type": "boolean", "default": false})),
        Parameter::Prefix if call == Call::GetMap => {
            ("Reads only the names that begin with these bytes.", json!({"type": "string"}))
        }
        Parameter::Limit if call == Call::GetMap => (
            "The most names of a page. The default is all.",
            json!({"type": "integer", "minimum": 1, "maximum": u32::MAX}),
        ),
        Parameter::Prefix => ("Lists only keys that begin with these bytes.", json!({"type": "string"})),
        Parameter::Limit => {
            ("The most keys of a page.", json!({"type": "integer", "minimum": 1, "maximum": 10_000, "default": 1_000}))
        }
        Parameter::PageToken => ("The `nextPageToken` of the last page.", json!({"type": "string"})),
        Parameter::Values => {
            ("Whether values and entries are listed too.", json!({"type": "boolean", "default": false}))
        }
        Parameter::Format => (
            "The form of the answer, whatever `Accept` says. Only a single value is ever raw.",
            json!({"type": "string", "enum": ["json", "raw"]}),
        ),
        Parameter::Wait => ("How long a watch waits for a change, such as `30s`. More than `5m` is cut.", span),
        Parameter::Base64 => (
            "Which parts of the path are in base64url. This is for names such as `..`, which clients would remove.",
            json!({"type": "string", "enum": ["key", "bucket", "both"]}),
        ),
    };
    json!({"name": parameter.name(), "in": "query", "description": description, "schema": schema})
}

fn header(header: Header) -> Value {
    let text = json!({"type": "string", "minLength": 1});
    let (description, schema) = match header {
        Header::Context => ("The context of a read. The write replaces only what that read has seen.", text),
        Header::IfMatch => ("ETags or *. The request succeeds only if the value matches. It needs a leader.", text),
        Header::IfNoneMatch => {
            ("* or, with a leader, ETags. If the value matches, a read gives 304 and a write 412.", text)
        }
        Header::Since => {
            ("The last Driftkv-Bookmark, or a context. The read then waits until the key shows something else.", text)
        }
        Header::IdempotencyKey => (
            "A random word that all attempts of one write share, so that it is applied once.",
            json!({"type": "string", "minLength": 1, "maxLength": 255}),
        ),
        Header::Retry => (
            "Whether this write was sent before. A repeated PATCH must say so. Other writes with an Idempotency-Key \
             count as repeated unless this is false.",
            json!({"type": "string", "enum": ["true", "false"]}),
        ),
    };
    json!({"name": header.name(), "in": "header", "description": description, "schema": schema})
}

/// The 404 of a read, which has the usual `schema` if JSON was asked for.
fn missing(what: &str, schema: Value, types: &mut SchemaGenerator) -> Value {
    json!({
        "description": format!("{what} This is a problem unless `Accept` asks for JSON."),
        "content": {"application/json": {"schema": schema}, PROBLEM: {"schema": types.subschema_for::<types::Problem>()}},
    })
}

fn responses(route: &Operation, types: &mut SchemaGenerator) -> Value {
    let json = |description: &str, schema: Value| json!({"description": description, "content": {"application/json": {"schema": schema}}});
    let stored = json!({"description": "The write is stored."});
    let asked = "The write is stored, and JSON was asked for.";
    let mut responses = match route.call {
        Call::Get => {
            let read = types.subschema_for::<types::Read>().to_value();
            let mut one = json("The value, as bytes unless `Accept` asks for JSON.", read.clone());
            one["content"][BYTES] = json!({"schema": {"type": "string", "format": "binary"}});
            let none = missing("The key has no value.", read.clone(), types);
            let same = json!({"description": "The value matches If-None-Match, or a watch has found no change."});
            json!({"200": one, "300": json("The key has siblings.", read), "304": same, "404": none})
        }
        Call::Put | Call::Delete => {
            json!({"200": json(asked, types.subschema_for::<types::Written>().into()), "204": stored})
        }
        Call::List => json!({"200": json("One page.", types.subschema_for::<types::Page>().into())}),
        Call::GetMap => json!({
            "200": json("The map, or one page of it.", types.subschema_for::<types::MapRead>().into()),
            "304": {"description": "A watch has found no change."},
        }),
        Call::Update => {
            json!({"200": json("The update is stored.", types.subschema_for::<types::MapWritten>().into())})
        }
        Call::Clear => json!({"200": json(asked, types.subschema_for::<types::MapWritten>().into()), "204": stored}),
        Call::GetRedis => {
            let read = types.subschema_for::<types::RedisRead>().to_value();
            json!({"200": json("The key.", read.clone()), "404": missing("The key is missing.", read, types)})
        }
        Call::Describe => json!({"200": json("This document.", json!({"type": "object"}))}),
    };
    if matches!(route.call, Call::Get | Call::Put | Call::Delete) {
        let header = |description: &str| json!({"description": description, "schema": {"type": "string"}});
        for response in responses.as_object_mut().unwrap().values_mut() {
            response["headers"] = json!({
                "Driftkv-Context": header("For the next write. It is missing after a write beside unseen siblings."),
                "ETag": header("For If-Match. Only values in a cluster with a leader have one."),
            });
        }
    }
    if matches!(route.call, Call::Get | Call::GetMap) {
        for response in responses.as_object_mut().unwrap().values_mut() {
            let description = "The next Driftkv-Since. Only the answers of watches have it.";
            response["headers"]["Driftkv-Bookmark"] = json!({"description": description, "schema": {"type": "string"}});
        }
    }
    let failures: &[u16] = match route.call {
        Call::Describe => &[400, 401, 403, 503],
        Call::Get => &[400, 401, 403, 404, 412, 413, 414, 503, 504],
        Call::List | Call::GetMap | Call::GetRedis => &[400, 401, 403, 404, 413, 414, 503, 504],
        Call::Put | Call::Delete => &[400, 401, 403, 404, 409, 412, 413, 414, 415, 417, 422, 501, 503, 504, 507],
        Call::Update | Call::Clear => &[400, 401, 403, 404, 413, 414, 415, 417, 422, 501, 503, 504, 507],
    };
    for status in failures {
        let problem = json!({"$ref": "#/components/responses/Problem"});
        responses.as_object_mut().unwrap().entry(status.to_string()).or_insert(problem);
    }
    responses
}
