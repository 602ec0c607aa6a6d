//! `driftkv keys`.
//! Invariant: no two keys are printed alike. As text, a key is exactly its line, unless that begins with `$'`.
//! The line of a map ends with a tab and `(map)`. No key does, because one with a tab is quoted.

use driftkv_proto::v1::ListedKey;

use super::pages::{self, Choice, Pages};
use crate::args::Output;
use crate::args::transfer::{KeysArgs, Kind};
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::key::Key;
use crate::style::{self, is_plain, name, word};

/// Runs the command.
pub async fn run(args: &KeysArgs, endpoints: &Endpoints) -> Result<(), Failure> {
    let choice = Choice { bucket: (!args.all_buckets).then_some(&args.bucket), prefix: args.prefix.as_deref() };
    let mut pages = Pages::open(&args.list, choice, false, endpoints).await?;
    let (mut left, mut has_quoted) = (args.limit.unwrap_or(usize::MAX), false);
    // -0 has no way to mark a map, and a script would take it for a value.
    let (kind, mut has_skipped) = (args.kind.or(args.null.then_some(Kind::Value)), false);
    while let Some(mut page) = pages.next().await.map_err(|error| pages::failure(&args.list, endpoints, &error))? {
        has_skipped |= args.null && args.kind.is_none() && page.iter().any(|listed| listed.is_map);
        page.retain(|listed| kind.is_none_or(|kind| listed.is_map == (kind == Kind::Map)));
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
    if has_skipped {
        style::note("Counters, sets and maps were left out. -0 lists them with --kind map.");
    }
    if has_quoted && args.output == Output::Text && !args.null {
        style::note("Keys that cannot be printed are quoted as $'…'. For scripts, -0 and -o json are exact.");
    }
    Ok(())
}

/// A key as one line of a list.
pub fn line(listed: &ListedKey, output: Output, with_bucket: bool) -> Result<String, Failure> {
    let ListedKey { bucket, key, is_map, .. } = listed;
    let end = if *is_map { "\t(map)\n" } else { "\n" };
    match output {
        Output::Text if with_bucket => Ok(format!("{}\t{}{end}", word(bucket.as_bytes()), word(key))),
        Output::Text => Ok(word(key) + end),
        _ => {
            let mut fields = Key { bucket: bucket.clone(), bytes: key.clone() }.json();
            fields.extend(is_map.then(|| ("isMap".to_owned(), true.into())));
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
