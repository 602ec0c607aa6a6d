//! `driftkv keys`.
//! Invariant: no two keys are printed alike. As text, a key is exactly its line, unless that begins with `$'`.
//! The line of a map ends with a tab and `(map)`, and that of a Redis key with `(redis)`. No key does, because one
//! with a tab is quoted.

use driftkv_admin::RecordKind;
use driftkv_proto::v1::ListedKey;

use super::pages::{self, Choice, Pages};
use crate::args::Output;
use crate::args::transfer::KeysArgs;
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::key::Key;
use crate::style::{self, is_plain, name, word};

/// Runs the command.
pub async fn run(args: &KeysArgs, endpoints: &Endpoints) -> Result<(), Failure> {
    let choice = Choice { bucket: (!args.all_buckets).then_some(&args.bucket), prefix: args.prefix.as_deref() };
    let mut pages = Pages::open(&args.list, choice, false, endpoints).await?;
    let (mut left, mut has_quoted) = (args.limit.unwrap_or(usize::MAX), false);
    // -0 has no way to mark a map or a Redis key, and a script would take it for a value.
    let skips = args.null && args.kind.is_none();
    let kind = args.kind.map(RecordKind::from).or(skips.then_some(RecordKind::Value));
    let (mut has_maps, mut has_redis) = (false, false);
    while let Some(mut page) = pages.next().await.map_err(|error| pages::failure(&args.list, endpoints, &error))? {
        has_maps |= page.iter().any(|listed| listed.is_map);
        has_redis |= page.iter().any(|listed| listed.is_redis);
        page.retain(|listed| kind.is_none_or(|kind| pages::kind(listed) == kind));
        page.truncate(left);
        left -= page.len();
        let mut text = Vec::new();
        for listed in &page {
            text.extend(if args.null { exact(listed)? } else { line(listed, args.output, args.all_buckets)?.into() });
            has_quoted |= !is_plain(&listed.key);
        }
        if !style::print_to_reader(text)? || left == 0 {
            break;
        }
    }
    if skips && has_redis {
        style::note("Redis keys were left out. -0 lists them with --kind redis.");
    }
    if skips && has_maps {
        style::note("Counters, sets and maps were left out. -0 lists them with --kind map.");
    }
    if has_quoted && args.output == Output::Text && !args.null {
        style::note("Keys that cannot be printed are quoted as $'…'. For scripts, -0 and -o json are exact.");
    }
    Ok(())
}

/// A key as one line of a list.
pub fn line(listed: &ListedKey, output: Output, with_bucket: bool) -> Result<String, Failure> {
    let ListedKey { bucket, key, is_map, is_redis, .. } = listed;
    let end = match pages::kind(listed) {
        RecordKind::Value => "\n",
        RecordKind::Map => "\t(map)\n",
        RecordKind::Redis => "\t(redis)\n",
    };
    match output {
        Output::Text if with_bucket => Ok(format!("{}\t{}{end}", word(bucket.as_bytes()), word(key))),
        Output::Text => Ok(word(key) + end),
        _ => {
            let mut fields = Key { bucket: bucket.clone(), bytes: key.clone() }.json();
            fields.extend(is_map.then(|| ("isMap".to_owned(), true.into())));
            fields.extend(is_redis.then(|| ("isRedis".to_owned(), true.into())));
            style::one_for_programs(output, &fields.into())
        }
    }
}

fn exact(listed: &ListedKey) -> Result<Vec<u8>, Failure> {
    if listed.key.contains(&0) {
        let why = format!("the key \"{}\" has a zero byte, so -0 cannot print it", name(&listed.key));
        return Err(Failure::usage(why).hint("The list is incomplete. -o json prints every key."));
    }
    Ok([&listed.key[..], &[0]].concat())
}
