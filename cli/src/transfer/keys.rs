//! `driftkv keys`.
//! Invariant: no two keys are printed alike. As text, a key is exactly its line, unless that begins with `$'`.

use driftkv_proto::v1::ListedKey;

use super::pages::{self, Choice, Pages};
use crate::args::Output;
use crate::args::transfer::KeysArgs;
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::key::Key;
use crate::style::{self, name, shell};

/// How a quoted name begins.
const QUOTE: &str = "$'";

/// Runs the command.
pub async fn run(args: &KeysArgs, endpoints: &Endpoints) -> Result<(), Failure> {
    let choice = Choice { bucket: (!args.all_buckets).then_some(&args.bucket), prefix: args.prefix.as_deref() };
    let mut pages = Pages::open(&args.list, choice, false, endpoints).await?;
    let (mut left, mut has_quoted) = (args.limit.unwrap_or(usize::MAX), false);
    while let Some(mut page) = pages.next().await.map_err(|error| pages::failure(&args.list, endpoints, &error))? {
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
    if has_quoted && args.output == Output::Text && !args.null {
        style::note("Keys that cannot be printed are quoted as $'…'. For scripts, -0 and -o json are exact.");
    }
    Ok(())
}

/// A key as one line of a list.
pub fn line(ListedKey { bucket, key, .. }: &ListedKey, output: Output, with_bucket: bool) -> Result<String, Failure> {
    match output {
        Output::Text if with_bucket => Ok(format!("{}\t{}\n", word(bucket.as_bytes()), word(key))),
        Output::Text => Ok(word(key) + "\n"),
        _ => style::one_for_programs(output, &Key { bucket: bucket.clone(), bytes: key.clone() }.json().into()),
    }
}

fn exact(listed: &ListedKey) -> Result<Vec<u8>, Failure> {
    if listed.key.contains(&0) {
        let why = format!("the key \"{}\" has a zero byte, so -0 cannot print it", name(&listed.key));
        return Err(Failure::usage(why).hint("The list is incomplete. -o json prints every key."));
    }
    Ok([&listed.key[..], &[0]].concat())
}

fn is_plain(bytes: &[u8]) -> bool {
    name(bytes).as_bytes() == bytes && !bytes.starts_with(QUOTE.as_bytes())
}

/// A name as it is, or quoted so that a shell reads it back.
fn word(bytes: &[u8]) -> String {
    match name(bytes) {
        text if text.as_bytes() != bytes => shell(bytes),
        text if text.starts_with(QUOTE) => format!("{QUOTE}{}'", text.replace('\\', r"\\").replace('\'', r"\'")),
        text => text,
    }
}
