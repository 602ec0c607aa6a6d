//! A valid request for every route of the HTTP API, with the right that it takes.

use std::collections::BTreeSet;

use driftkv_node::api::http_api::OPERATIONS;

use super::calls::Needs;

pub struct Route {
    /// The method, and the path as OpenAPI writes it.
    pub pattern: &'static str,
    pub line: String,
    pub body: &'static str,
    pub needs: Needs,
    /// The status for a caller who may.
    pub served: u16,
}

/// The reads come while the key has a value.
pub fn routes() -> Vec<Route> {
    let route = |pattern: &'static str, bucket: &str, query: &str, needs, served| Route {
        pattern,
        line: pattern.replace("{bucket}", bucket).replace("{key}", "secret-key") + query,
        body: match pattern.split(' ').next() {
            Some("PUT") => "secret-value",
            Some("PATCH") => r#"{"changes": [{"name": "secret-name", "add": 1}]}"#,
            _ => "",
        },
        needs,
        served,
    };
    let mut routes = Vec::new();
    for (said, query, meant) in
        [("orders%2D1", "", "orders-1"), ("b3JkZXJzLTE", "?base64=bucket", "orders-1"), ("default", "", "default")]
    {
        let (read, write) = (Needs::Read(meant), Needs::Write(meant));
        let rows = [
            ("DELETE /v1/buckets/{bucket}/keys/{key}", write, 204),
            ("PUT /v1/buckets/{bucket}/keys/{key}", write, 204),
            ("GET /v1/buckets/{bucket}/keys/{key}", read, 200),
            ("HEAD /v1/buckets/{bucket}/keys/{key}", read, 200),
            ("GET /v1/buckets/{bucket}/keys", read, 200),
            ("HEAD /v1/buckets/{bucket}/keys", read, 200),
            ("DELETE /v1/buckets/{bucket}/maps/{key}", write, 204),
            ("PATCH /v1/buckets/{bucket}/maps/{key}", write, 200),
            ("GET /v1/buckets/{bucket}/maps/{key}", read, 200),
            ("HEAD /v1/buckets/{bucket}/maps/{key}", read, 200),
            ("GET /v1/buckets/{bucket}/redis/{key}", read, 404),
            ("HEAD /v1/buckets/{bucket}/redis/{key}", read, 404),
        ];
        routes.extend(rows.map(|(pattern, needs, served)| route(pattern, said, query, needs, served)));
        let wait = if query.is_empty() { "?wait=1s".to_owned() } else { format!("{query}&wait=1s") };
        routes.push(route("GET /v1/buckets/{bucket}/maps/{key}", said, &wait, read, 200));
    }
    let others =
        [("GET /v1/openapi.json", 200), ("HEAD /v1/openapi.json", 200), ("POST /v1/openapi.json", 405), ("GET /", 404)];
    routes.extend(others.map(|(pattern, served)| route(pattern, "", "", Needs::Identity, served)));
    routes
}

#[test]
fn every_route_has_a_row() {
    // The rows of buckets all have a route, even if they find no key.
    let is_offered = |route: &Route| route.served < 400 || route.needs != Needs::Identity;
    let rows = routes().into_iter().filter(is_offered).map(|route| route.pattern.to_owned());
    let lines = OPERATIONS.iter().map(|operation| format!("{} {}", operation.method, operation.path));
    let offered = lines.flat_map(|line| [line.replace("GET ", "HEAD "), line]);
    assert_eq!(rows.collect::<BTreeSet<_>>(), offered.collect());
}
