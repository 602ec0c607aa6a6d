//! `driftkv damage`: the keys whose record is damaged on some member.
//! Invariant: "no key is damaged" is said only of members that have answered.
//! Not here: asking the members (`driftkv_admin::damage`), and giving keys up (`damage/give_up.rs`).

mod give_up;

use driftkv_admin::RecordKind;
use driftkv_admin::damage::{Damage, DamagedKey};
use serde_json::{Value, json};

use crate::args::{DamageArgs, DamageCommand, Output};
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::program;
use crate::style::{self, Paint, count, one_line};

const HEADINGS: [&str; 5] = ["POSITION", "BUCKET", "KEY", "DAMAGED AT", "STATE"];

/// Runs the command.
pub async fn run<C: clap::Args>(args: &DamageArgs<C>, endpoints: &Endpoints) -> Result<(), Failure> {
    let view = endpoints.view().await?;
    if let Some(DamageCommand::GiveUp { args: order, .. }) = &args.command {
        return give_up::run(order, args.output, &view).await;
    }
    let damage = Damage::find(&view).await?;
    match args.output {
        Output::Text => style::print(text(Paint::stdout(), &damage)),
        output => style::print_value(output, &json(&damage)),
    }
}

fn text(paint: Paint, damage: &Damage) -> String {
    let lost = damage.keys.iter().filter(|key| key.is_lost).count() as u64;
    let waiting = damage.keys.len() as u64 - lost;
    let is_everyone = damage.silent.is_empty() && damage.old.is_empty();
    let lines = [
        damage.keys.is_empty().then(|| format!("no key is damaged{}", if is_everyone { "" } else { " at the others" })),
        (waiting > 0).then(|| format!("{} may still heal", count(waiting, "key"))),
        (damage.unlisted_count > 0).then(|| format!("damaged copies that are not listed: {}", damage.unlisted_count)),
        (lost > 0).then(|| {
            let command = program::command("damage give-up --all");
            format!("{} cannot heal. To accept that loss, run `{command}`", count(lost, "key"))
        }),
    ];
    let silent = damage.silent.iter().map(|node| format!("{node} does not answer, so its damage is unknown"));
    let old = damage.old.iter().map(|node| format!("{node} runs an older release, which does not list damage"));
    let lines = silent.chain(old).chain(lines.into_iter().flatten()).map(|line| one_line(&line) + "\n");
    table(paint, &damage.keys) + &lines.collect::<String>()
}

/// Empty if there are no keys.
fn table(paint: Paint, keys: &[DamagedKey]) -> String {
    if keys.is_empty() {
        return String::new();
    }
    style::table(paint, &HEADINGS, &keys.iter().map(row).collect::<Vec<_>>())
}

fn row(key: &DamagedKey) -> Vec<String> {
    name(key).into_iter().chain([holders(key).join(", "), state(key)]).collect()
}

/// The position, the bucket and the key.
fn name(key: &DamagedKey) -> [String; 3] {
    let (bucket, name) = match &key.name {
        Some(name) => {
            let mark = match RecordKind::of(name.is_map, name.is_redis) {
                RecordKind::Value => "",
                RecordKind::Map => " (map)",
                RecordKind::Redis => " (redis)",
            };
            (style::word(name.bucket.as_bytes()), style::word(&name.key) + mark)
        }
        None => (String::new(), "(name is gone)".to_owned()),
    };
    [position(key.position), bucket, name]
}

fn position(position: u64) -> String {
    format!("{position:016x}")
}

fn holders(key: &DamagedKey) -> Vec<&str> {
    let mut names: Vec<&str> = key.holders.iter().map(|node| node.name.as_str()).collect();
    names.sort_unstable();
    names
}

fn state(key: &DamagedKey) -> String {
    match (key.is_lost, Vec::from_iter(key.waits_for.iter().map(String::as_str)).join(", ")) {
        (true, _) => "lost".to_owned(),
        (false, names) if names.is_empty() => "healing".to_owned(),
        (false, names) => format!("waits for {names}"),
    }
}

fn json(damage: &Damage) -> Value {
    json!({
        "keys": damage.keys.iter().map(key_json).collect::<Value>(), "copiesNotListed": damage.unlisted_count,
        "silentNodes": damage.silent, "olderNodes": damage.old,
    })
}

/// A key whose name is gone has neither `bucket`, `key`, `isMap` nor `isRedis`.
fn key_json(key: &DamagedKey) -> Value {
    let mut fields = driftkv_json::fields(&json!({
        "position": position(key.position), "nodes": holders(key), "isLost": key.is_lost, "waitsFor": key.waits_for,
    }));
    if let Some(name) = &key.name {
        fields.extend(driftkv_json::fields(&driftkv_json::Key::new(&name.bucket, &name.key)));
        fields.insert("isMap".to_owned(), name.is_map.into());
        fields.insert("isRedis".to_owned(), name.is_redis.into());
    }
    fields.into()
}

#[cfg(test)]
mod tests {
    use driftkv_proto::v1::KeyName;

    use super::{Damage, DamagedKey, Paint, json, text};

    #[test]
    fn a_redis_key_is_marked() {
        let name = Some(KeyName { key: "k".into(), is_redis: true, ..KeyName::default() });
        let damage = Damage { keys: vec![DamagedKey { name, ..DamagedKey::default() }], ..Damage::default() };
        assert!(text(Paint::off(), &damage).contains("k (redis)"));
        assert_eq!(json(&damage).pointer("/keys/0/isRedis"), Some(&true.into()));
    }

    #[test]
    fn a_key_is_shown_by_its_name_as_text_or_else_by_its_position() {
        let name =
            KeyName { bucket: "b".to_owned(), key: b"\xff\x1b[2J".to_vec().into(), is_map: true, is_redis: false };
        let named = DamagedKey { position: 1, name: Some(name), is_lost: true, ..DamagedKey::default() };
        let nameless = DamagedKey { position: 0xab, waits_for: ["n1".to_owned()].into(), ..DamagedKey::default() };
        let damage = Damage { keys: vec![named, nameless], ..Damage::default() };
        let text = text(Paint::off(), &damage);
        assert!(text.contains("(map)") && !text.contains('\x1b'), "{text}");
        let is_row =
            |line: &str| ["00000000000000ab", "(name is gone)", "waits for n1"].iter().all(|it| line.contains(it));
        assert!(text.lines().any(is_row), "{text}");
        assert_eq!(json(&damage).pointer("/keys/0/keyBase64"), Some(&"/xtbMko=".into()));
        assert_eq!(json(&damage).pointer("/keys/1/bucket"), None);
    }
}
