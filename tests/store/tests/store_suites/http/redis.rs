//! The keys of the Redis API, which HTTP only reads.

use driftkv_harness::cluster::Shape;
use driftkv_harness::resp::{Connection, Reply};
use serde_json::json;

use super::{JSON, User};

driftkv_harness::in_both_modes! { a_redis_key_is_read_and_listed_apart_from_the_value_and_the_map(3) }

async fn a_redis_key_is_read_and_listed_apart_from_the_value_and_the_map(shape: Shape) {
    let mut user = User::of(shape.with_redis(&["0,bucket=b,allow=none"])).await;
    let mut redis = Connection::open(&user.cluster.redis_address(0)).await;
    for command in ["SET a/text hello PXAT 4102444800000", "HSET hash name Ada", "SADD set b a"] {
        let reply = redis.call(&Vec::from_iter(command.split(' '))).await;
        assert!(!matches!(reply, Reply::Error(_)), "{command}: {reply:?}");
    }
    for (key, value) in [
        ("a/text", json!({"type": "string", "value": "hello", "expiresAtMs": 4_102_444_800_000_u64})),
        ("hash", json!({"type": "hash", "entries": [{"name": "name", "value": "Ada"}]})),
        ("set", json!({"type": "set", "entries": [{"name": "a"}, {"name": "b"}]})),
    ] {
        assert_eq!(user.read(&format!("redis/{key}"), &[]).await.is(200).json()["redis"], value);
        let mut listed = json!({"bucket": "b", "key": key, "isRedis": true});
        assert_eq!(user.send(&format!("GET keys?prefix={key}"), &[], "").await.is(200).json()["keys"], json!([listed]));
        listed["redis"] = value;
        let page = user.send(&format!("GET keys?prefix={key}&values=true"), &[], "").await.is(200).json();
        assert_eq!(page["keys"], json!([listed]));
    }
    user.read("keys/hash", &[]).await.problem(404, "NOT_FOUND");
    assert_eq!(user.read("maps/hash", &[]).await.is(200).json()["entries"], json!([]));

    user.send("PATCH maps/map", &[], r#"{"changes": [{"name": "n", "add": 1}]}"#).await.is(200);
    user.read("redis/map", &[]).await.problem(404, "NOT_FOUND");
    let missing = user.read("redis/map", &[JSON]).await.is(404).json();
    assert_eq!((&missing["key"], missing.get("redis")), (&json!("map"), Some(&json!(null))));
    user.send("DELETE redis/hash", &[], "").await.problem(405, "METHOD_NOT_ALLOWED");
    for line in ["GET redis/", "GET redis/hash?wait=1s"] {
        user.send(line, &[], "").await.problem(400, "INVALID_ARGUMENT");
    }
}
