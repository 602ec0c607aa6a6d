//! `driftkv damage give-up`.
//! Invariants: without --force, no key is given up that may still heal. A refusal comes before the first change.
//! Each key is named before it is given up. The command can be repeated.

use std::collections::BTreeSet;

use driftkv_admin::damage::{Damage, DamagedKey, give_up};
use driftkv_admin::view::View;
use serde_json::{Value, json};

use super::{key_json, position, state};
use crate::args::{GiveUpArgs, Output};
use crate::error::{Exit, Failure};
use crate::program;
use crate::style::{self, Paint, count};

/// Runs the command.
pub async fn run(args: &GiveUpArgs, output: Output, view: &View) -> Result<(), Failure> {
    let damage = Damage::find(view).await?;
    check(args, &damage)?;
    for unknown in args.positions.iter().filter(|at| damage.keys.iter().all(|key| key.position != **at)) {
        style::note(&format!("no damaged key is listed at {}", position(*unknown)));
    }
    if args.dry_run {
        if args.all && damage.unlisted_count > 0 {
            style::note(&format!("{} --all goes on with those too.", unlisted(&damage)));
        }
        let keys: Vec<DamagedKey> = damage.keys.into_iter().filter(|key| is_chosen(args, key)).collect();
        return print(output, &keys, true);
    }
    let mut given_up = Vec::new();
    let outcome = carry_out(args, view, damage, &mut given_up).await;
    print(output, &given_up, false)?;
    if given_up.iter().any(|key| key.is_shared) {
        style::note(
            "What other regions have of these keys may return only with their weekly full sync. Reads here can miss it \
             until then, even after `region wait`.",
        );
    }
    let left =
        outcome.map_err(|failure| failure.and_hint("More keys may have been given up. Repeat this to finish."))?;
    if left.keys.iter().any(|key| args.positions.contains(&key.position) || is_chosen(args, key)) {
        return Err(Failure::unavailable("some of the keys are still damaged").hint(look_again()));
    }
    if args.all && !left.keys.is_empty() {
        style::note(&format!("{} may still heal, and stayed", count(left.keys.len() as u64, "other key")));
    }
    Ok(())
}

/// Refuses an order that could lose a good copy, or that names no damaged key.
fn check(args: &GiveUpArgs, damage: &Damage) -> Result<(), Failure> {
    if !args.force && !damage.silent.is_empty() {
        let why = format!("a good copy may be at {}, which does not answer", damage.silent.join(" or at "));
        return Err(Failure::unavailable(format!("{why}; nothing was changed"))
            .hint("Bring it back, or replace it if its data is lost. --force goes on without it."));
    }
    let named: Vec<&DamagedKey> = damage.keys.iter().filter(|key| args.positions.contains(&key.position)).collect();
    if let Some(key) = named.iter().find(|key| !is_chosen(args, key)) {
        let why = format!("the key at {} may still heal ({}); nothing was changed", position(key.position), state(key));
        return Err(Failure::conflict(why).hint("Wait until it has healed or is lost. --force gives it up now."));
    }
    if named.is_empty() && !args.all {
        let positions: Vec<String> = args.positions.iter().copied().map(position).collect();
        let why = format!("no damaged key is listed at {}; nothing was changed", positions.join(" or "));
        let cause = match damage.unlisted_count {
            0 => "It may have healed or been given up.".to_owned(),
            _ => format!("{} They move up as others heal or are given up.", unlisted(damage)),
        };
        return Err(Failure::new(Exit::NotFound, why).hint(format!("{cause} {}", look_again())));
    }
    Ok(())
}

fn is_chosen(args: &GiveUpArgs, key: &DamagedKey) -> bool {
    (args.all || args.positions.contains(&key.position)) && (key.is_lost || args.force)
}

/// Adds the keys to `given_up` as they go, and returns the damage that is left. It takes several rounds if the
/// nodes have more damaged keys than they list.
async fn carry_out(
    args: &GiveUpArgs,
    view: &View,
    mut damage: Damage,
    given_up: &mut Vec<DamagedKey>,
) -> Result<Damage, Failure> {
    loop {
        let chosen: Vec<&DamagedKey> = damage.keys.iter().filter(|key| is_chosen(args, key)).collect();
        if chosen.is_empty() {
            return Ok(damage);
        }
        // Order: the names are gone afterwards, and the command may be interrupted.
        for key in &chosen {
            style::note(&format!("giving up {}", super::name(key).join(" ")));
        }
        let copies = give_up(&chosen, args.force).await?;
        let before = std::mem::replace(&mut damage, Damage::find(view).await?);
        if copies == 0 {
            return Ok(damage);
        }
        let known: BTreeSet<u64> = given_up.iter().map(|key| key.position).collect();
        given_up.extend(before.keys.into_iter().filter(|key| is_chosen(args, key) && !known.contains(&key.position)));
    }
}

fn print(output: Output, keys: &[DamagedKey], is_dry_run: bool) -> Result<(), Failure> {
    if output != Output::Text {
        let keys: Value = keys.iter().map(key_json).collect();
        return style::print_value(output, &json!({ "givenUp": keys, "isDryRun": is_dry_run }));
    }
    let (table, keys) = (super::table(Paint::stdout(), keys), count(keys.len() as u64, "key"));
    style::print(match is_dry_run {
        true => format!("{table}would give up {keys}; nothing was changed\n"),
        false => format!("{table}gave up {keys}\n"),
    })
}

fn unlisted(damage: &Damage) -> String {
    format!("Damaged copies beyond those that the nodes list: {}.", damage.unlisted_count)
}

fn look_again() -> String {
    format!("`{}` lists the damaged keys.", program::command("damage"))
}
