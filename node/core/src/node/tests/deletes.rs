//! Deletes that come without a context.

use super::{five, put_of, value};
use crate::shared::effect::{Failure, Intent, Put, Write};

fn delete(request: u128) -> Put {
    Put { write: Write::value(None), ..put_of("", request) }
}

#[test]
fn a_delete_without_a_context_is_refused_by_every_node_while_the_key_has_a_value() {
    let mut net = five();
    let (owners, _) = net.owners();
    // This owner misses the value, so it must ask the others.
    net.cut.insert(owners[2]);
    net.put(owners[0], 1, put_of("v", 1));
    net.cut.clear();
    for (token, node) in (2..).zip([owners[2], 0, 1, 2, 3, 4]) {
        net.put(node, token, delete(token.into()));
        let reply = &net.replies[&token];
        assert!(matches!(reply, Err(Failure::InvalidArgument(why)) if why.contains("OVERWRITE_ALL")), "{reply:?}");
    }
    assert_eq!(net.get(0, 10, true).0, [value("v")]);

    net.put(0, 11, delete(11).with_intent(Intent::OverwriteAll));
    assert!(net.get(0, 12, true).0.is_empty());
    net.put(0, 13, delete(13));
    assert!(net.replies[&13].is_ok(), "nothing is left that it could miss");
}

#[test]
fn the_retry_of_such_a_delete_is_recognised_although_the_key_has_a_value_by_then() {
    let mut net = five();
    net.put(0, 1, delete(1));
    net.put(1, 2, put_of("v", 2));
    net.put(2, 3, Put { is_retry: true, ..delete(1) });
    assert!(net.replies[&1].is_ok() && net.replies[&3].is_ok(), "{:?}", net.replies);
    assert_eq!(net.get(0, 4, true).0, [value("v")]);
}
