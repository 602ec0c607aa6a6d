//! Tests that listed keys can be deleted, and that a delete says what it has done.

use driftkv_harness::command::Up;

use super::{import, record, shell, single, sorted};

#[test]
fn deletes_remove_what_was_chosen_and_nothing_else_and_say_what_stays() {
    let up = single("");
    listed_keys_are_told_apart(&up);
    a_delete_that_deletes_nothing_says_so(&up);

    let keys = (0..70).map(|number| format!("cart/{number}")).chain(["cart".to_owned(), "x/cart/1".to_owned()]);
    import(&up, keys.map(|key| record(&key, "v")).collect::<String>(), &[]).ended(0);
    up.driftkv(&["put", "cart/1", "of another bucket"]).ended(0);
    let delete = |flags: &[&str]| up.driftkv(&[&["delete", "-b", "b"], flags].concat());
    let chosen = sorted(up.driftkv(&["keys", "-b", "b", "--prefix", "cart/"]));
    assert_eq!(sorted(delete(&["--prefix", "cart/", "--dry-run", "--yes"])), chosen);
    delete(&["--prefix", "cart/"]).ended(2).reports(&["would delete 70 keys of bucket \"b\"", "--yes"]);
    let slips: [&[&str]; 6] = [
        &[],
        &["--yes"],
        &["cart", "--dry-run"],
        &["--prefix", "", "--yes"],
        &["cart", "--all-keys", "--yes"],
        &["--prefix", "cart/", "--all-keys", "--yes"],
    ];
    for flags in slips {
        delete(flags).ended(2);
    }
    up.driftkv(&["delete", "-b", "", "--all-keys", "--yes"]).ended(2);
    delete(&["--prefix", "cart/", "--yes"]).ended(0).shows(&["deleted 70 keys"]);
    delete(&["--prefix", "cart/", "--yes"]).ended(0).shows(&["deleted 0 keys"]);
    assert_eq!(delete(&["--all-keys", "--yes", "-o", "json"]).ended(0).json()["deletedCount"], 2);
    assert_eq!(sorted(up.driftkv(&["keys", "-A"])), "default\tcart/1\n");
}

fn listed_keys_are_told_apart(up: &Up) {
    for key in ["a\nb", r"a\nb", r"$'a\012b'", "-x y"] {
        up.driftkv(&["put", "--", key, "v"]).ended(0);
    }
    let listed = sorted(up.driftkv(&["keys"]).reports(&["-0"]));
    assert_eq!(Vec::from_iter(listed.lines()), [r"$'$\'a\\012b\''", r"$'a\012b'", "-x y", r"a\nb"]);
    for quoted in listed.lines().take(2) {
        shell(up, &format!("driftkv get {quoted}")).ended(0);
    }
    shell(up, "driftkv keys -0 | xargs -0 -n 1 driftkv delete --").ended(0);
    assert_eq!(sorted(up.driftkv(&["keys"])), "");
}

fn a_delete_that_deletes_nothing_says_so(up: &Up) {
    // The command looks at the key for a tenth of its time.
    up.driftkv(&["delete", "k", "--timeout", "50s"]).ended(0).reports(&["key \"k\" had no value"]);
    let context = up.driftkv(&["put", "k", "seen"]).ended(0).text().trim().to_owned();
    up.driftkv(&["put", "k", "unseen"]).ended(0);
    up.driftkv(&["delete", "k", "--context", "empty"]).ended(2).reports(&["OVERWRITE_ALL", "Without --context"]);
    let partly = up.driftkv(&["delete", "k", "--context", &context]).ended(0).reports(&["still has 1 value"]);
    shell(up, partly.stderr.split("to delete all: ").nth(1).unwrap()).ended(0).reports(&["deleted"]);
    up.driftkv(&["get", "k"]).ended(3);
}
