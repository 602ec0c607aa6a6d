//! Requests that are wrong. Each gets a problem that says why, and changes nothing.

use super::{User, one_node};

#[tokio::test]
async fn a_wrong_request_is_told_what_is_wrong_and_changes_nothing() {
    let mut user = User::of(one_node()).await;
    user.send("PUT keys/k", &[], "kept").await.is(204);
    for (line, words) in [
        ("PUT keys/k?tll=1h", "`tll` is not known here; this request takes r, w, ttl"),
        ("GET keys/k?w=1", "`w` is not known"),
        ("GET keys/k?token=secret", "`token` is not known"),
        ("DELETE keys/k?ttl=1h", "`ttl` is not known"),
        ("GET /v1/openapi.json?a", "takes none"),
        ("PUT keys/k?w=1&%77=1", "w is given twice"),
        ("PUT keys/k?w=0", "w: it is `0`"),
        ("PUT keys/k?w=", "w: it is ``"),
        ("PUT keys/k?w=4294967297", "w: it is"),
        ("PUT keys/k?w=2", "more than the replication factor"),
        ("PUT keys/k?ttl=60", "such as 1h30m, or never"),
        ("PUT keys/k?ttl=0s", "or never"),
        ("PUT keys/k?ttl=-1s", "or never"),
        ("PUT keys/k?timeout=0", "timeout: it is"),
        ("GET keys/k?mode=strong", "eventual, monotonic or linearizable"),
        ("GET keys/k?mode=linearizable", "leader"),
        ("GET keys?limit=10001", "at most 10000"),
        ("GET keys?pageToken=AAAA", "pageToken: it is not from a listing"),
        ("GET keys?values=yes", "true or false"),
        ("DELETE keys/", "the key is empty"),
        ("DELETE keys/=?base64=key", "the key is empty"),
        ("DELETE keys/100%", "write %25"),
        ("DELETE keys/k?base64=key", "the key is not base64"),
        ("DELETE /v1/buckets/%FF/keys/k", "UTF-8"),
        ("DELETE /v1/buckets/=/keys/k?base64=bucket", "the name of the bucket is empty"),
    ] {
        let refusal = user.send(line, &[], "").await;
        assert!(refusal.problem(400, "INVALID_ARGUMENT").contains(words), "{line}: {refusal:?}");
        assert_eq!((refusal.header("retry-after"), &refusal.json()["maybeApplied"]), (None, &false.into()));
    }
    let (context, long) = (("driftkv-context", "empty"), "x".repeat(256));
    for (headers, status, code) in [
        (&[("driftkv-context", "")][..], 400, "INVALID_ARGUMENT"),
        (&[("driftkv-context", "=")], 400, "BAD_CONTEXT"),
        (&[("driftkv-context", "null")], 400, "BAD_CONTEXT"),
        (&[("driftkv-contxt", "empty")], 400, "INVALID_ARGUMENT"),
        (&[context, context], 400, "INVALID_ARGUMENT"),
        (&[context, ("if-none-match", "*")], 400, "INVALID_ARGUMENT"),
        (&[("if-none-match", "\"a\"")], 400, "INVALID_ARGUMENT"),
        (&[("idempotency-key", &long)], 400, "INVALID_ARGUMENT"),
        (&[("idempotency-key", "a"), ("driftkv-retry", "yes")], 400, "INVALID_ARGUMENT"),
        (&[("content-range", "bytes 0-3/8")], 400, "INVALID_ARGUMENT"),
        (&[("content-encoding", "gzip")], 415, "INVALID_ARGUMENT"),
    ] {
        user.send("PUT keys/k", headers, "lost").await.problem(status, code);
    }
    for line in ["GET /", "GET /metrics", "DELETE /v1/buckets/b", "GET /v2/buckets/b/keys/k", "PUT key/k"] {
        assert!(user.send(line, &[], "").await.problem(404, "NO_ROUTE").contains("/v1/buckets/{bucket}/keys/{key}"));
    }
    for (line, allowed) in
        [("POST keys/k", "GET,HEAD,PUT,DELETE"), ("PUT maps/k", "GET,HEAD,PATCH,DELETE"), ("DELETE keys", "GET,HEAD")]
    {
        let refusal = user.send(line, &[], "").await;
        refusal.problem(405, "METHOD_NOT_ALLOWED");
        assert_eq!(refusal.header("allow"), Some(allowed));
    }
    assert_eq!(user.value("keys/k").await, "kept");
}

#[tokio::test]
async fn the_largest_key_and_value_pass_and_larger_ones_are_told_the_limit() {
    let mut user = User::of(one_node().with("--key-bytes-max", "16KiB")).await;
    let longest = format!("keys/{}", "%FF".repeat(16 << 10));
    for _ in 0..2 {
        user.send(&format!("PUT {longest}"), &[], vec![1; 1 << 20]).await.is(204);
        assert_eq!(user.read(&longest, &[super::JSON]).await.json()["siblings"][0]["value"], "\u{1}".repeat(1 << 20));
        assert!(user.send(&format!("GET {longest}k"), &[], "").await.problem(414, "TOO_LARGE").contains("16384"));
        for bytes in [(1 << 20) + 1, 7 << 20] {
            assert!(user.send("PUT keys/k", &[], vec![1; bytes]).await.problem(413, "TOO_LARGE").contains("1048576"));
        }
    }
}
