//! Libraries do not look for errors that Redis never gives. Going on after one of these must do no harm.

use driftkv_harness::cluster::Shape;

use super::{connect, expect, start};

const ABORTED: &str = "EXECABORT Transaction discarded because its WATCH has failed: WATCH *";

#[tokio::test]
async fn a_block_does_not_run_unguarded_after_its_watch_was_refused() {
    let cluster = start(Shape::of(3)).await;
    let mut connection = connect(&cluster, 0).await;
    expect(&mut connection, &[("WATCH n", "ERR*"), ("MULTI", "OK"), ("INCR n", "QUEUED"), ("EXEC", ABORTED)]).await;
    expect(&mut connection, &[("MULTI", "OK"), ("INCR n", "QUEUED"), ("EXEC", "[1]")]).await;
    expect(&mut connection, &[("WATCH n", "ERR*"), ("UNWATCH", "OK"), ("MULTI", "OK"), ("EXEC", "[]")]).await;
}

#[tokio::test]
async fn a_refused_second_key_aborts_the_block_and_a_new_watch_begins_anew() {
    let cluster = start(Shape::led(3)).await;
    let mut connection = connect(&cluster, 0).await;
    expect(&mut connection, &[("WATCH n", "OK"), ("WATCH m", "ERR*"), ("WATCH n", "OK")]).await;
    expect(&mut connection, &[("MULTI", "OK"), ("INCR n", "QUEUED"), ("EXEC", ABORTED)]).await;
    expect(&mut connection, &[("WATCH m o", "ERR*"), ("WATCH n", "OK")]).await;
    expect(&mut connection, &[("MULTI", "OK"), ("INCR n", "QUEUED"), ("EXEC", ABORTED)]).await;
    expect(&mut connection, &[("WATCH n m", "ERR*"), ("WATCH n", "OK")]).await;
    expect(&mut connection, &[("MULTI", "OK"), ("INCR n", "QUEUED"), ("EXEC", "[1]")]).await;
}

#[tokio::test]
async fn commands_for_an_undeclared_database_do_not_reach_another() {
    let cluster = start(Shape::of(3)).await;
    let mut connection = connect(&cluster, 0).await;
    expect(&mut connection, &[("SET k v", "OK")]).await;
    let lines = ["SELECT 2", "GET k", "DEL k", "SCAN 0", "RENAME k l", "EVAL return(1) 1 k", "FLUSHDB", "FLUSHALL"];
    expect(&mut connection, &lines.map(|line| (line, "ERR DB index is out of range*"))).await;
    expect(
        &mut connection,
        &[("PING", "PONG"), ("SELECT 0", "OK"), ("SELECT -1", "ERR DB index is out of range; spec*"), ("GET k", "v")],
    )
    .await;
    expect(&mut connection, &[("SELECT 300", "ERR*"), ("FLUSHDB", "ERR*"), ("SELECT 0", "OK"), ("GET k", "v")]).await;
}

#[tokio::test]
async fn a_client_that_turns_replies_off_gets_none_that_it_could_mistake() {
    let cluster = start(Shape::of(3)).await;
    for mode in ["OFF", "skip"] {
        let mut connection = connect(&cluster, 0).await;
        connection.send(format!("CLIENT REPLY {mode}\r\nSET k v\r\nGET k\r\n").as_bytes()).await.unwrap();
        assert!(connection.receive().await.unwrap().to_string().starts_with("ERR unknown subcommand 'REPLY'"));
        assert!(connection.receive().await.is_err(), "{mode}");
    }
    expect(&mut connect(&cluster, 0).await, &[("CLIENT REPLY ON", "ERR*"), ("GET k", "nil")]).await;
}

#[tokio::test]
async fn a_connection_ends_before_it_can_go_on_without_a_refused_change() {
    let cluster = start(Shape::of(3)).await;
    expect(&mut connect(&cluster, 0).await, &[("SET k v", "OK")]).await;
    for change in ["SELECT 1", "hello 3", "AUTH default secret"] {
        let mut connection = connect(&cluster, 0).await;
        expect(&mut connection, &[("MULTI", "OK"), (change, "ERR*"), ("DEL k", "QUEUED")]).await;
        connection.send(b"EXEC\r\nFLUSHDB\r\n").await.unwrap();
        assert!(connection.receive().await.unwrap().to_string().starts_with("EXECABORT"));
        assert!(connection.receive().await.is_err(), "{change}");
    }
    let mut connection = connect(&cluster, 0).await;
    expect(&mut connection, &[("SELECT 1", "OK"), ("MULTI", "OK"), ("SELECT 1", "ERR*"), ("RESET", "RESET")]).await;
    expect(&mut connection, &[("GET k", "v")]).await;
}

#[tokio::test]
async fn a_request_that_is_too_large_aborts_its_block_and_keeps_the_connection() {
    let cluster = start(Shape::of(3)).await;
    let mut connection = connect(&cluster, 0).await;
    for line in [format!("SET k {} EX 9", "x".repeat(7 << 20)), format!("SADD k{}", " m".repeat(1 << 17))] {
        expect(&mut connection, &[("MULTI", "OK"), ("INCR n", "QUEUED")]).await;
        let reply = super::ask(&mut connection, &line).await;
        assert!(reply.starts_with("ERR the request is beyond the limit"), "{reply}");
        expect(&mut connection, &[("INCR n", "QUEUED"), ("EXEC", "EXECABORT*"), ("EXISTS k n", "0")]).await;
    }
}
