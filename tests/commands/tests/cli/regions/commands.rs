//! Tests `driftkv region`, and writes that wait for another region.

use std::time::Duration;

use driftkv_client::Error;
use driftkv_harness::command::{SOON, free_base_port, manifest, signal};
use rustix::process::Signal;

use super::{address, at, cluster, cluster_id, cut, get, linked, put, restart_with, say, wait_for_region, wait_until};

#[test]
fn a_cluster_without_regions_says_so_and_wrong_commands_change_nothing() {
    let up = cluster(1, "");
    say(&up, "region status").ended(0).shows(&["is no region", "no other regions"]);
    assert!(say(&up, "status -o json").ended(0).json().get("regions").is_none());
    for (line, why) in [
        ("region add us 127.0.0.1:1 -b carts", "--as NAME"),
        ("region add us 127.0.0.1:1 --as eu", "--bucket"),
        ("region add us 127.0.0.1:1 --as us -b carts", "the name of this region"),
        ("region add US 127.0.0.1:1 --as eu -b carts", "small letters"),
        ("region add us 127.0.0.1:x --as eu -b carts", "the port"),
        (&format!("region add us {} --as eu -b carts", address(&up)), "a node of this cluster"),
        ("region wait us", "no other region us"),
        ("region remove us", "no other region us"),
        ("region remove us --cluster-id us", "32 hexadecimal digits"),
        ("up --region-delay 80ms --dry-run -f cluster.yaml", "spec.region"),
    ] {
        say(&up, line).ended(2).reports(&[why]);
    }
    assert_eq!(say(&up, "layout show -o json").json()["version"], 1);
}

#[test]
fn two_regions_are_linked_shown_and_waited_for() {
    let (eu, us) = linked(1);
    let id = cluster_id(&us);
    say(&eu, &format!("region add us {} -b carts", address(&us))).ended(0).shows(&["declared already"]);
    say(&eu, "region status").ended(0).shows(&["region eu, cluster", "current", &address(&us), &id, "carts"]);
    say(&eu, "status").ended(0).shows(&["region us is current"]);
    let history =
        ["this region is eu", "region us: declared at", &format!("accepted as cluster {id}"), "carts is linked"];
    say(&eu, "layout history").ended(0).shows(&history);

    put(&eu, "ada", "tea", Some("us"));
    assert_eq!(get(&us, "ada").as_deref(), Some("tea"));
    say(&us, "counter add -b carts hits 2 --wait-for eu --timeout 50s").ended(0);
    assert_eq!(say(&eu, "counter add -b carts hits 3 --wait-for us --timeout 50s").ended(0).text(), "5\n");
    say(&us, "delete -b carts ada --wait-for eu --timeout 50s").ended(0);
    assert_eq!(get(&eu, "ada"), None);
    say(&eu, "put local value --wait-for us").ended(2).reports(&["us"]);
    say(&eu, "get local").ended(3);

    cut(&eu, "us");
    let late = say(&eu, "put -b carts bob milk --wait-for us --timeout 3s");
    late.ended(4).reports(&["--request-id", "reaches us when the link works"]);
    say(&eu, "counter add -b carts hits --wait-for us --timeout 1s").ended(4);
    say(&eu, "delete -b carts eve --wait-for us --timeout 1s").ended(4);
    wait_for_region(&eu, "a backlog", |us| us["sending"]["keysPending"].as_u64() >= Some(1));
    say(&eu, "region wait us --timeout 1s").ended(4).reports(&["us is unreachable"]);
    say(&eu, "chaos clear").ended(0);
    say(&eu, "region wait us").ended(0);
    assert_eq!(get(&us, "bob").as_deref(), Some("milk"));
}

#[test]
fn a_bucket_is_taken_back_only_before_its_sharing_has_begun() {
    let (eu, us) = linked(1);
    say(&eu, &format!("region add us {} -b crats", address(&us))).ended(0).shows(&["--bucket=crats"]);
    say(&eu, "region status").shows(&["crats (not linked)"]);
    say(&eu, "region wait us --timeout 1s").ended(4).reports(&["crats is not linked"]);
    say(&eu, "region remove us -b crats").ended(0);
    say(&eu, "region remove us -b carts").ended(5).reports(&["has begun"]);
    say(&eu, "region wait us").ended(0);
}

#[test]
fn a_bucket_that_is_shared_at_the_last_moment_arrives_before_its_region_is_given_up() {
    let (eu, us) = linked(1);
    let remove = format!("region remove us --cluster-id {}", cluster_id(&us));
    say(&us, "put -b late ada tea").ended(0);
    say(&us, &format!("region add eu {} -b late", address(&eu))).ended(0);
    say(&eu, &format!("{remove} --timeout 4s")).ended(4).reports(&["Nothing was changed"]);
    say(&eu, &format!("region add us {} -b late", address(&us))).ended(0);
    say(&eu, &remove).ended(0).shows(&["both backlogs had drained"]);
    assert_eq!(say(&eu, "get -b late ada").ended(0).text(), "tea");
}

#[test]
fn a_region_that_has_not_linked_its_first_bucket_yet_has_not_drained() {
    let (old, new) = (cluster(1, ""), cluster(1, ""));
    put(&old, "ada", "tea", None);
    say(&old, &format!("region add new {} --as old -b carts", address(&new))).ended(0);
    say(&new, &format!("region add old 127.0.0.1:{} --as new -b carts", free_base_port())).ended(0);
    wait_for_region(&old, "a cluster id", |new| new["clusterId"].is_string());
    // Under a hold, it links nothing.
    say(&old, "backup hold").ended(0);
    say(&new, &format!("region add old {}", address(&old))).ended(0);
    wait_until(&new, "filling");
    let remove = format!("region remove old --cluster-id {}", cluster_id(&old));
    say(&new, &format!("{remove} --timeout 4s")).ended(4).reports(&["Nothing was changed"]);
    say(&old, "backup release").ended(0);
    say(&new, &remove).ended(0).shows(&["both backlogs had drained"]);
    assert_eq!(get(&new, "ada").as_deref(), Some("tea"));
}

#[test]
fn many_keys_are_deleted_without_waiting_and_then_waited_for() {
    let (eu, us) = linked(1);
    put(&eu, "ada", "tea", Some("us"));
    say(&eu, "delete -b carts --prefix a --yes --wait-for us").ended(2).reports(&["region wait us"]);
    say(&eu, "delete -b carts --prefix a --yes").ended(0).shows(&["deleted 1 key"]);
    say(&eu, "region wait us").ended(0);
    assert_eq!(get(&us, "ada"), None);
}

#[test]
fn a_region_is_given_up_only_by_its_id_and_not_while_a_member_could_hold_writes_for_it() {
    let (eu, us) = linked(3);
    let (own, id) = (cluster_id(&eu), cluster_id(&us));
    say(&eu, "region remove us").ended(2).reports(&["cannot be undone", &format!("--cluster-id {id}")]);
    say(&eu, &format!("region remove us --cluster-id {own}")).ended(5).reports(&["that of this region"]);

    let remove = format!("region remove us --cluster-id {id}");
    signal(eu.pid("t-2"), Signal::STOP);
    let (status, waited) = (say(&eu, "region status"), say(&eu, &format!("{remove} --timeout 1s")));
    signal(eu.pid("t-2"), Signal::CONT);
    status.ended(0).shows(&["lack t-2"]);
    waited.ended(4).reports(&["t-2", "Nothing was changed"]);

    wait_until(&eu, "current");
    put(&us, "last", "word", None);
    say(&eu, &remove).ended(0).shows(&["both backlogs had drained"]);
    assert_eq!(get(&eu, "last").as_deref(), Some("word"));
    say(&eu, &remove).ended(0).shows(&["given up already"]);
    say(&eu, "region status").shows(&[&format!("given up: us, cluster {id}")]);
    say(&eu, "layout history").shows(&[&format!("cluster {id} is given up")]);

    let last_month = manifest(3, &format!("  region: eu\n  regions: [{{name: us, {}}}]\n", at(&us)));
    let eu = restart_with(eu, &last_month);
    eu.wait_for_line(&format!("add `gone: {id}` to its entry"));
    say(&eu, "region status").shows(&["no other regions"]);
}

#[tokio::test]
async fn the_rust_client_waits_for_a_region_with_every_kind_of_write() {
    let (eu, us) = linked(1);
    let carts = |up| driftkv_client::connect(&address(up)).unwrap().bucket("carts").with_timeout(SOON);
    let (here, there) = (carts(&eu).with_wait_for(["us"]), carts(&us));
    here.put("ada", "tea").await.unwrap();
    assert_eq!(there.get("ada").await.unwrap().unwrap(), "tea");

    cut(&eu, "us");
    let hasty = here.with_timeout(Duration::from_secs(2));
    let mut batch = hasty.put_many([("bob", "milk")]).await;
    let outcomes = [
        hasty.put("eve", "rum").await,
        hasty.delete("ada").await,
        hasty.counter("n").add(1).await.map(drop),
        batch.remove(0),
    ];
    for outcome in outcomes {
        assert!(matches!(&outcome, Err(Error::Request(error)) if error.maybe_applied), "{outcome:?}");
    }
    carts(&eu).put("kim", "water").await.unwrap();
}
