//! Maps, and updates that are repeated or wrong.

use driftkv_harness::cluster::Shape;
use serde_json::{Value, json};

use super::User;

driftkv_harness::in_both_modes! {
    a_range_of_names_is_read_page_by_page(3),
    a_map_is_changed_read_and_cleared_and_a_retry_counts_once(3),
}

async fn a_range_of_names_is_read_page_by_page(shape: Shape) {
    let mut user = User::of(shape).await;
    let changes = json!([{"name": "a1", "add": 1}, {"name": "a2", "add": 2}, {"name": "b", "add": 3}, {"nameBase64": "/w==", "add": 4}]);
    user.send("PATCH maps/room", &[], json!({"changes": changes}).to_string()).await.is(200);
    for (query, expected) in [
        ("limit=3", json!([[1, 2, 3], [4]])),
        ("reverse=true&limit=1", json!([[4], [3], [2], [1]])),
        ("from=a2&to=%FF", json!([[2, 3]])),
        ("prefix=a&limit=1&reverse=false", json!([[1], [2]])),
        ("prefix=c", json!([[]])),
    ] {
        let (mut pages, mut token) = (Vec::<Value>::new(), String::new());
        loop {
            let page = user.read(&format!("maps/room?{query}&pageToken={token}"), &[]).await.is(200).json();
            pages.push(page["entries"].as_array().unwrap().iter().map(|entry| entry["count"].clone()).collect());
            let Some(next) = page["nextPageToken"].as_str() else { break };
            token = next.to_owned();
        }
        assert_eq!(Value::Array(pages), expected, "{query}");
    }
    for (path, words) in [
        ("maps/room?limit=0", "from 1 on"),
        ("maps/room?reverse=1", "true or false"),
        ("maps/room?pageToken=*", "nextPageToken"),
        ("maps/room?limit=1&wait=1s", "takes no range"),
        ("keys/room?from=a", "not known here"),
        ("redis/room?from=a", "not known here"),
    ] {
        let detail = user.read(path, &[]).await.problem(400, "INVALID_ARGUMENT");
        assert!(detail.contains(words), "{detail}");
    }
}

async fn entries(user: &mut User) -> Value {
    user.read("maps/ada", &[]).await.is(200).json()["entries"].take()
}

async fn a_map_is_changed_read_and_cleared_and_a_retry_counts_once(shape: Shape) {
    let mut user = User::of(shape).await;
    assert_eq!(entries(&mut user).await, json!([]));
    let changes = json!([{"name": "apples", "add": 2}, {"name": "note", "put": "ring"}, {"nameBase64": "/w==", "putBase64": "/g=="}]);
    let (update, id) = (json!({"changes": changes}).to_string(), ("idempotency-key", "order-1"));
    let first = user.send("PATCH maps/ada", &[id], update.clone()).await.is(200).json();
    assert_eq!((&first["entries"], &first["wasApplied"]), (&json!([{"name": "apples", "count": 2}]), &json!(false)));
    for _ in 0..3 {
        let again = user.send("PATCH maps/ada", &[id, ("driftkv-retry", "true")], update.clone()).await.is(200);
        assert_eq!(again.json()["wasApplied"], true);
    }
    let (apples, binary) =
        (json!({"name": "apples", "count": 2}), json!({"nameBase64": "/w==", "valueBase64": "/g=="}));
    assert_eq!(entries(&mut user).await, json!([apples, {"name": "note", "value": "ring"}, binary]));
    user.read("keys/ada", &[]).await.problem(404, "NOT_FOUND");
    user.send("PATCH maps/ada", &[], r#"{"changes": [{"name": "note", "remove": true}]}"#).await.is(200);

    let many = json!({"changes": vec![json!({}); 100_000]}).to_string();
    for (body, words) in [
        ("", "must be JSON such as"),
        (r#"[[{"name": "a", "add": 1}]]"#, "expected an object"),
        (r#"{"apples": 2}"#, "unknown field `apples`"),
        (r#"{"changes": []}"#, "there are 0"),
        (r#"{"changes": [{"add": 1}]}"#, "changes[0]: it needs `name`"),
        (r#"{"changes": [{"name": "a", "add": 1.5}]}"#, "1.5"),
        (r#"{"changes": [{"name": "a", "add": 9007199254740993}]}"#, "the amount must be"),
        (r#"{"changes": [{"name": "a", "add": 1, "put": "x"}]}"#, "exactly one of"),
        (r#"{"changes": [{"name": "a", "remove": false}]}"#, "exactly one of"),
        (r#"{"changes": [{"name": "a", "putBase64": "?"}]}"#, "not base64"),
        (r#"{"changes": [{"name": "a", "add": 1}, {"name": "a", "add": 1}]}"#, "same name"),
        (&many, "more than 1000 changes"),
    ] {
        let detail = user.send("PATCH maps/ada", &[], body.to_owned()).await.problem(400, "INVALID_ARGUMENT");
        assert!(detail.contains(words), "{detail}");
    }
    for header in
        [("driftkv-retry", "true"), ("if-match", "\"a\""), ("if-none-match", "*"), ("driftkv-context", "empty")]
    {
        user.send("PATCH maps/ada", &[header], update.clone()).await.problem(400, "INVALID_ARGUMENT");
        user.send("DELETE maps/ada", &[header], "").await.problem(400, "INVALID_ARGUMENT");
    }
    user.send("DELETE maps/ada", &[], r#"["apples"]"#).await.problem(400, "INVALID_ARGUMENT");
    assert_eq!(entries(&mut user).await, json!([apples, binary]));

    let clear = [("idempotency-key", "checkout-1")];
    user.send("DELETE maps/ada", &clear, "").await.is(204);
    assert_eq!(entries(&mut user).await, json!([]));
    user.send("PATCH maps/ada?ttl=1h", &[], r#"{"changes": [{"name": "", "add": -1}]}"#).await.is(200);
    user.send("DELETE maps/ada", &clear, "").await.is(204);
    let left = entries(&mut user).await;
    assert!(left[0]["count"] == -1 && left[0]["expiresAtMs"].is_u64(), "{left}");
}
