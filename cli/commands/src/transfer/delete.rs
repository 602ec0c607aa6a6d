//! `driftkv delete --prefix` and `--all-keys`: lists keys, and deletes each as `driftkv delete KEY` does,
//! or `driftkv map delete KEY`, or the `DEL` of Redis.
//! Invariant: nothing is deleted without `--yes`. The command can be repeated, and then finds what is left.

use std::time::Duration;

use driftkv_admin::RecordKind;
use driftkv_client::{Client, KvError, MapUpdate, PutOptions};
use driftkv_proto::v1::{Achieved, Intent, ListedKey};
use serde_json::json;
use tokio::task::JoinSet;

use super::pages::{self, Choice, Pages};
use super::progress::Progress;
use super::{KEYS_IN_FLIGHT, keys};
use crate::args::transfer::ListArgs;
use crate::args::{DeleteArgs, Output};
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::program;
use crate::style::{self, count};

/// The time for one delete with its retries, unless `--timeout` names another.
const TIMEOUT: Duration = Duration::from_secs(15);
const REPEAT: &str = "Other keys may be gone too. The same command deletes the rest.";

#[derive(Default)]
struct Totals {
    deleted: u64,
    /// Of these, the keys that fallbacks answered for.
    sloppy: u64,
    /// The keys that have a value although they were deleted.
    kept: u64,
}

/// Runs the command.
pub async fn run(args: &DeleteArgs, endpoints: &Endpoints) -> Result<(), Failure> {
    // An empty word comes from a script that has lost its variable.
    let bucket = args.key.bucket.to_str().filter(|bucket| !bucket.is_empty());
    let bucket = bucket.ok_or_else(|| Failure::usage("--bucket needs a name in UTF-8. Nothing was deleted."))?;
    if args.prefix.as_ref().is_some_and(|prefix| prefix.is_empty()) {
        return Err(Failure::usage("the prefix is empty").hint("Nothing was deleted. --all-keys empties the bucket."));
    }
    // A repeated command would not list the keys that are deleted here and still on their way.
    if let Some(region) = args.write.regions.wait_for.first() {
        let wait = program::command(&format!("region wait {region}"));
        return Err(Failure::usage("--wait-for works with one key only")
            .hint(format!("Nothing was deleted. Leave it out, and run `{wait}` afterwards.")));
    }
    let choice = Choice { bucket: Some(bucket), prefix: args.prefix.as_deref() };
    let pages = Pages::open(&ListArgs { r: args.write.r, node: None }, choice, false, endpoints).await?;
    if args.dry_run || !args.yes {
        return preview(pages, choice, args).await;
    }
    let mut totals = Totals::default();
    let client = endpoints.connect()?;
    if let Err(failure) = delete_all(pages, &client, args, &mut totals).await {
        return Err(failure.and_hint(&format!("{}. {REPEAT}", totals.describe())));
    }
    match args.key.output {
        Output::Text => style::print(format!("deleted {}{}\n", count(totals.deleted, "key"), choice.describe()))?,
        output => style::print_value(output, &json!({ "bucket": bucket, "deletedCount": totals.deleted }))?,
    }
    if totals.sloppy > 0 {
        let keys = count(totals.sloppy, "key");
        style::note(&format!("fallbacks stood in for {keys}; run the command again when all nodes are back"));
    }
    match totals.kept {
        0 => Ok(()),
        kept => Err(Failure::conflict(format!("{} got a new value meanwhile", count(kept, "key")))
            .hint("Stop the writers, and run the command again.")),
    }
}

/// Says what the command would delete.
async fn preview(mut pages: Pages, choice: Choice<'_>, args: &DeleteArgs) -> Result<(), Failure> {
    let mut found = 0;
    while let Some(page) = pages.next().await.map_err(|error| Failure::kv(&error))? {
        found += page.len() as u64;
        let lines = page.iter().filter(|_| args.dry_run).map(|listed| keys::line(listed, args.key.output, false));
        style::print(lines.collect::<Result<String, _>>()?)?;
    }
    let message = format!("this would delete {}{}; nothing was deleted", count(found, "key"), choice.describe());
    if !args.dry_run {
        return Err(Failure::usage(message).hint("Add --yes to delete them, or --dry-run to list them."));
    }
    style::note(&format!("dry run: {message}"));
    Ok(())
}

async fn delete_all(mut pages: Pages, client: &Client, args: &DeleteArgs, totals: &mut Totals) -> Result<(), Failure> {
    let (r, w, timeout) = (args.write.r.unwrap_or(0), args.write.w.unwrap_or(0), args.key.timeout.or(Some(TIMEOUT)));
    let options = PutOptions { intent: Intent::OverwriteAll, r, w, timeout, ..PutOptions::default() };
    let progress = Progress::start(true, None)?;
    progress.leaves(REPEAT);
    progress.set(0.0, totals.describe());
    let (mut tasks, mut share) = (JoinSet::new(), 0.0);
    while let Some(page) = pages.next().await.map_err(|error| Failure::kv(&error))? {
        let step = (pages.share() - share) / page.len().max(1) as f64;
        let mut page = page.into_iter();
        loop {
            for listed in page.by_ref().take(KEYS_IN_FLIGHT - tasks.len()) {
                tasks.spawn(delete(client.clone(), listed, options.clone()));
            }
            let Some(ended) = tasks.join_next().await else { break };
            let reply = ended.map_err(|error| Failure::failed(error.to_string()))?;
            let (achieved, is_kept) = reply.map_err(|error| Failure::kv(&error))?;
            totals.add(achieved, is_kept);
            share += step;
            progress.set(share, totals.describe());
        }
    }
    Ok(())
}

/// Returns who took part, and whether the key is known to have a value still.
async fn delete(client: Client, listed: ListedKey, options: PutOptions) -> Result<(Option<Achieved>, bool), KvError> {
    let (kind, ListedKey { bucket, key, .. }) = (pages::kind(&listed), listed);
    let plain = PutOptions { intent: Intent::default(), ..options.clone() };
    match kind {
        RecordKind::Map => Ok((client.update_map(&bucket, key, MapUpdate::clear(), plain).await?.achieved, false)),
        RecordKind::Redis => Ok((client.delete_redis(&bucket, key, plain).await?.achieved, false)),
        RecordKind::Value => {
            let reply = client.delete(&bucket, key, options).await?;
            Ok((reply.achieved, crate::show::values_left(&reply) > 0))
        }
    }
}

impl Totals {
    fn add(&mut self, achieved: Option<Achieved>, is_kept: bool) {
        if is_kept {
            self.kept += 1;
        } else {
            self.deleted += 1;
            self.sloppy += u64::from(achieved.is_some_and(|achieved| !achieved.strict));
        }
    }

    fn describe(&self) -> String {
        format!("{} deleted", count(self.deleted, "key"))
    }
}
