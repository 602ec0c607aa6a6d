//! The table of the commands of the Redis API, from the tables by which a node serves them.

use driftkv_core::redis::{Allowance, COMMANDS};
use driftkv_node::api::redis::SERVER_COMMANDS;

const HEAD: &str = "\
<!-- `make fix` writes this page. To change it, change the tables in node/core/src/data/redis and node/src/api/redis. -->

# Redis commands

These are all commands of the [Redis API](../redis.md). Any other gets an error, and only `CLIENT REPLY` ends its connection.
A cluster with a leader needs neither Counters nor Conditions.

| Command | Needs | Note |
|---|---|---|
";

pub fn page() -> String {
    let row = |name: &str, needs: Option<Allowance>, note: &str| {
        format!("| `{name}` | {} | {note} |\n", needs.map_or("", Allowance::name))
    };
    let for_keys = COMMANDS.iter().map(|command| row(command.name, command.needs, command.note));
    let others = SERVER_COMMANDS.iter().map(|command| {
        let notes = [command.note, if command.is_allowed_in_block() { "" } else { "not inside MULTI" }];
        row(command.name, command.needs, &Vec::from_iter(notes.into_iter().filter(|note| !note.is_empty())).join("; "))
    });
    let mut rows: Vec<String> = for_keys.chain(others).collect();
    rows.sort_by_key(|row| row.replace('`', " "));
    HEAD.to_owned() + &rows.concat()
}
