//! Whether the owners of each partition hold the same data, found by comparing their digests.
//! A write that has reached one owner and not yet another is a difference too, at that moment.

use driftkv_admin::health::Divergence;
use driftkv_admin::{self as admin, AdminEndpoint, Answer};
use driftkv_proto::v1::{DigestsReply, DigestsRequest};
use serde_json::{Value, json};

use crate::style::{Paint, count};

/// Asks all nodes for their digests and compares them. Each of the `partitions` has `replicas`
/// owners.
pub async fn find(nodes: &[AdminEndpoint], partitions: u32, replicas: u32) -> Divergence {
    let ask = |mut client: admin::AdminClient| async move { client.digests(DigestsRequest {}).await };
    compare(&admin::ask_all(nodes, ask).await, partitions, replicas)
}

fn compare(answers: &[Answer<DigestsReply>], partitions: u32, replicas: u32) -> Divergence {
    Divergence::of(answers.iter().filter_map(|(_, answer)| answer.as_ref().ok()), partitions, replicas)
}

/// One line for a person.
pub fn line(found: &Divergence, paint: Paint) -> String {
    let unknown = found.not_compared.len() as u64;
    let all = found.alike + unknown + found.differing.len() as u64;
    let mut out = match (found.differing.len() as u64, found.alike) {
        (0, 0) => paint.yellow("replicas were not compared: no partition had an answer from all its owners"),
        (0, alike) if alike == all => paint.green(&format!("replicas agree in all {}", count(all, "partition"))),
        (0, alike) => paint.yellow(&format!("replicas agree in {alike} of {}", count(all, "partition"))),
        (differing, _) => paint.yellow(&format!("replicas differ in {differing} of {}", count(all, "partition"))),
    };
    if found.keys_missing > 0 {
        out += &paint.yellow(&format!(", at least {} missing at an owner", count(found.keys_missing, "key")));
    }
    if unknown > 0 && (found.alike > 0 || !found.differing.is_empty()) {
        out += &paint.yellow(&format!(", {unknown} not compared"));
    }
    out + "\n"
}

/// The result for programs.
pub fn json(found: &Divergence) -> Value {
    json!({
        "partitionsAlike": found.alike, "partitionsDiffering": found.differing, "keysMissing": found.keys_missing,
        "partitionsNotCompared": found.not_compared.len(),
    })
}

#[cfg(test)]
mod tests {
    use driftkv_proto::v1::{DigestsReply, PartitionDigest};

    use super::{Answer, Divergence, Paint, compare, line};
    use driftkv_admin::{AdminEndpoint, Error};

    /// A node that owns these partitions, each given as partition, root and keys. Root 0 means that
    /// the tree is not built.
    fn node(owned: &[(u32, u64, u64)]) -> Answer<DigestsReply> {
        let digest = |(partition, root, keys): &(u32, u64, u64)| PartitionDigest {
            partition: *partition,
            root: *root,
            keys: *keys,
            is_built: *root != 0,
        };
        let reply = DigestsReply { partitions: owned.iter().map(digest).collect() };
        (AdminEndpoint::new(&Default::default(), "n", "a:1"), Ok(reply))
    }

    fn silent() -> Answer<DigestsReply> {
        (AdminEndpoint::new(&Default::default(), "n", "a:1"), Err(Error::BrokenOff { node: "n".to_owned() }))
    }

    #[test]
    fn equal_digests_of_all_owners_agree() {
        let found = compare(&[node(&[(0, 5, 1), (1, 7, 9)]), node(&[(0, 5, 1)]), node(&[(1, 7, 9)])], 2, 2);
        assert_eq!(found, Divergence { alike: 2, ..Divergence::default() });
        assert_eq!(line(&found, Paint::off()), "replicas agree in all 2 partitions\n");
    }

    #[test]
    fn what_differs_is_reported_with_the_keys_that_are_certainly_missing() {
        let found = compare(&[node(&[(0, 5, 12), (1, 7, 9)]), node(&[(0, 6, 10), (1, 8, 9)])], 2, 2);
        assert_eq!((found.differing.as_slice(), found.keys_missing), ([0, 1].as_slice(), 2));
        let text = "replicas differ in 2 of 2 partitions, at least 2 keys missing at an owner\n";
        assert_eq!(line(&found, Paint::off()), text);
    }

    #[test]
    fn what_a_silent_node_or_an_unbuilt_tree_leaves_open_is_no_agreement() {
        let found = compare(&[node(&[(0, 5, 1), (1, 7, 1), (2, 0, 0)]), node(&[(0, 5, 1)]), silent()], 3, 2);
        assert_eq!(found, Divergence { alike: 1, not_compared: vec![1, 2], ..Divergence::default() });
        assert_eq!(line(&found, Paint::off()), "replicas agree in 1 of 3 partitions, 2 not compared\n");
        let nobody = compare(&[silent()], 3, 2);
        assert_eq!(
            line(&nobody, Paint::off()),
            "replicas were not compared: no partition had an answer from all its owners\n"
        );
        let known = compare(&[node(&[(0, 5, 1)]), node(&[(0, 6, 1)])], 1, 3);
        assert_eq!(known.differing, [0], "two that differ are enough to know");
    }
}
