//! Tests how `up` gives its nodes the Redis API, and tells people and applications where it is.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};

use driftkv_harness::command::{SOON, Up, driftkv, free_base_port, manifest, wait_for};

use crate::single::Single;

const REDIS: &str = "  redis: {databases: [{number: 0, bucket: hits, allow: [Counters]}]}\n";

/// The first line of the reply to an inline command.
pub fn ask(address: &str, command: &str) -> Result<String, String> {
    let mut stream = TcpStream::connect(address).map_err(|error| format!("{address}: {error}"))?;
    stream.set_read_timeout(Some(SOON)).unwrap();
    stream.write_all(format!("{command}\r\n").as_bytes()).unwrap();
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line).unwrap();
    Ok(line.trim_end().to_owned())
}

/// Waits until the node with this index finds the key `greeting`.
fn finds_greeting(up: &Up, node: u16) {
    let address = format!("127.0.0.1:{}", up.base_port + 10 * node + 5);
    wait_for("the key", || {
        ask(&address, "STRLEN greeting").and_then(|reply| (reply == ":5").then_some(()).ok_or(reply))
    });
}

#[test]
fn the_printed_port_serves_and_so_does_that_of_a_node_that_joins_later() {
    let up = Up::start(&manifest(3, REDIS));
    let port = up.base_port + 5;
    assert_eq!(up.wait_for_line("redis-cli"), format!("  redis-cli -p {port} set greeting hello"));
    assert_eq!(wait_for("the port", || ask(&format!("127.0.0.1:{port}"), "SET greeting hello")), "+OK");
    let up = up.restart(|directory| fs::write(directory.join("cluster.yaml"), manifest(4, REDIS)).unwrap());
    finds_greeting(&up, 0);
    finds_greeting(&up, 3);
}

#[test]
fn a_user_has_a_url_while_the_manifest_has_a_database_for_it() {
    let security = "  security: {users: [{name: shop, write: [hits]}, {name: other, write: [carts]}]}\n";
    let up = Up::start(&manifest(1, &format!("{security}{REDIS}")));
    let (port, users) = (up.base_port + 5, up.directory.path().join(".driftkv/users"));
    let read = |file: &str| fs::read_to_string(users.join(file)).ok();
    let token = read("shop/token").unwrap();
    assert_eq!(read("shop/redis-url"), Some(format!("rediss://shop:{token}@127.0.0.1:{port}/0")));
    assert_eq!(read("other/redis-url"), None);
    let options = "REDISCLI_AUTH=$(cat .driftkv/admin/token) redis-cli --tls --cacert .driftkv/admin/ca.crt";
    assert_eq!(up.wait_for_line("redis-cli"), format!("  {options} -p {port} set greeting hello"));
    let _up = up.restart(|directory| fs::write(directory.join("cluster.yaml"), manifest(1, security)).unwrap());
    assert_eq!((read("shop/redis-url"), read("shop/token")), (None, Some(token)));
}

#[test]
fn a_single_node_serves_redis_clients_once_it_has_printed_its_address() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, manifest(1, REDIS)).unwrap();
    let file = file.path().to_str().unwrap();
    let node = Single::start(&["-f", file]);
    assert_eq!(ask(&node.redis_address(), "INCR visits").as_deref(), Ok(":1"));

    let port = free_base_port();
    let (listen, redis) = (format!("127.0.0.1:{port}"), format!("127.0.0.1:{}", port + 5));
    let taken = TcpListener::bind(&redis).unwrap();
    driftkv(&["up", "--single", "-f", file, "--listen", &listen]).ended(1).reports(&["Redis clients", "--listen"]);
    drop(taken);
    let node = Single::start(&["-f", file, "--listen", &listen]);
    assert_eq!((node.redis_address(), node.address.clone()), (redis.clone(), listen));
    assert_eq!(ask(&redis, "INCR visits").as_deref(), Ok(":1"));
}

#[test]
fn the_status_names_refusals_and_large_maps_and_its_advice_gives_errors_their_codes() {
    let up = Up::start(&manifest(1, &format!("{REDIS}  limits: {{namesMax: 4}}\n")));
    let address = format!("127.0.0.1:{}", up.base_port + 5);
    assert!(wait_for("the port", || ask(&address, "XADD jobs 1")).starts_with("-ERR "));
    up.driftkv(&["set", "add", "tags", "a", "b", "c", "d"]).ended(0);
    let large = "the map tags in the bucket default has 4 of at most 4 names";
    up.driftkv(&["status"]).ended(0).shows(&["XADD (1)", large, "spec.redis.errorCodes"]);
    let coded = manifest(1, &REDIS.replace("{databases", "{errorCodes: true, databases"));
    let up = up.restart(|directory| fs::write(directory.join("cluster.yaml"), &coded).unwrap());
    assert!(wait_for("the port", || ask(&address, "XADD jobs 1")).starts_with("-UNSUPPORTED "));
    assert!(!up.driftkv(&["status"]).ended(0).text().contains("errorCodes"));
}
