//! Commands that are sent together take effect in their order, also for a client at another node.

use driftkv_harness::cluster::Shape;
use driftkv_harness::resp::{Connection, Reply};

use super::{ask, connect, expect, start};

const ROUNDS: usize = 40;

/// Sends the lines at once, as a pipeline or as a block, and returns their replies.
async fn ask_all(connection: &mut Connection, lines: &[&str], is_block: bool) -> Vec<Reply> {
    let lines = if is_block { [&["MULTI"], lines, &["EXEC"]].concat() } else { lines.to_vec() };
    connection.send((lines.join("\r\n") + "\r\n").as_bytes()).await.unwrap();
    let mut replies = Vec::new();
    for line in lines {
        match connection.receive().await.unwrap() {
            Reply::Array(all) if is_block => return all,
            error @ Reply::Error(_) => panic!("{line}: {error}"),
            reply => replies.push(reply),
        }
    }
    replies
}

/// A stall of the one disk of all nodes must not count as a fault.
fn patient_nodes() -> Shape {
    Shape::of(3).with("--replica-timeout", "5s").with("--request-timeout", "25s")
}

#[tokio::test]
async fn a_read_does_not_overtake_a_write_of_another_key() {
    let cluster = start(patient_nodes()).await;
    let (mut first, mut second) = (connect(&cluster, 0).await, connect(&cluster, 1).await);
    for round in 0..ROUNDS {
        let cross = async |connection: &mut Connection, own, other| {
            let (set, get) = (format!("SET {own}{round} 1"), format!("GET {other}{round}"));
            ask_all(connection, &[&set, &get], round % 2 == 0).await.remove(1)
        };
        let found = tokio::join!(cross(&mut first, "x", "y"), cross(&mut second, "y", "x"));
        assert_ne!(found, (Reply::Nil, Reply::Nil), "round {round}");
    }
}

#[tokio::test]
async fn a_lock_protects_the_commands_that_are_sent_with_it() {
    let cluster = start(patient_nodes()).await;
    let mut connection = connect(&cluster, 0).await;
    for is_block in [false, true] {
        expect(&mut connection, &[("SET n 0", "OK")]).await;
        let count = async |node| {
            let (mut connection, mut wins) = (connect(&cluster, node).await, 0);
            while wins < ROUNDS {
                let replies = ask_all(&mut connection, &["SET lock 1 NX", "GET n"], is_block).await;
                if replies[0] != Reply::Nil {
                    let set = format!("SET n {}", replies[1].to_string().parse::<usize>().unwrap() + 1);
                    ask_all(&mut connection, &[&set, "DEL lock"], is_block).await;
                    wins += 1;
                }
            }
        };
        tokio::join!(count(0), count(1), count(2));
        assert_eq!(ask(&mut connection, "GET n").await, (3 * ROUNDS).to_string());
    }
}

#[tokio::test]
async fn a_block_whose_write_is_refused_does_not_go_on_to_its_delete() {
    let cluster = start(patient_nodes()).await;
    let mut connection = connect(&cluster, 0).await;
    let copy = format!("SET target {}", "x".repeat((1 << 20) + 1));
    expect(&mut connection, &[("SET source 1", "OK"), ("MULTI", "OK"), (&copy, "QUEUED")]).await;
    expect(&mut connection, &[("DEL source", "QUEUED"), ("EXEC", "ERR not applied*"), ("GET source", "1")]).await;
}

#[tokio::test]
async fn a_block_whose_push_is_refused_removes_nothing_from_its_source() {
    let cluster = start(patient_nodes()).await;
    let mut connection = connect(&cluster, 0).await;
    let push = format!("RPUSH target {}", "x".repeat((1 << 20) + 1));
    expect(&mut connection, &[("RPUSH list job", "1"), ("ZADD sorted 1 job", "1")]).await;
    for removal in [
        "LTRIM list 1 -1",
        "LREM list 0 job",
        "LPOP list",
        "ZREM sorted job",
        "ZREMRANGEBYRANK sorted 0 0",
        "ZREMRANGEBYSCORE sorted -inf 5",
        "ZREMRANGEBYLEX sorted - +",
    ] {
        expect(&mut connection, &[("MULTI", "OK"), (&push, "QUEUED"), (removal, "QUEUED")]).await;
        expect(&mut connection, &[("EXEC", "ERR not applied*"), ("EXISTS list sorted", "2")]).await;
    }
}
