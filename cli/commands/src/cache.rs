//! `driftkv cache`: sets the target of a bucket that evicts, or takes it away.
//! Invariant: a command that is repeated changes nothing more.
//! Not here: refusing a target that would delete too much, which the nodes do.

use driftkv_admin::ask;
use driftkv_admin::view::View;
use driftkv_operator::spec::TARGET_REFUSED;
use driftkv_proto::v1::{Cache, CacheEdit, CacheTarget, EditLayoutRequest};

use crate::args::cache::CacheCommand;
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::layout::order::propose;
use crate::program;
use crate::style::{self, bytes, count};

/// Runs the command.
pub async fn run(command: &CacheCommand) -> Result<(), Failure> {
    let (CacheCommand::Set { bucket, connection, .. } | CacheCommand::Stop { bucket, connection }) = command;
    let view = Endpoints::find(connection)?.view().await?;
    let mut edit = CacheEdit { bucket: bucket.clone(), ..CacheEdit::default() };
    if let CacheCommand::Set { keys, bytes, include_existing, .. } = *command {
        edit.target = Some(CacheTarget { keys: keys.unwrap_or(0), bytes: bytes.unwrap_or(0) });
        edit.include_existing = include_existing;
    } else if view.layout.caches.iter().all(|cache| cache.bucket != *bucket) {
        return Err(Failure::usage(format!("the bucket {} has never had a target", style::word(bucket.as_bytes())))
            .hint("`driftkv status` lists the caches. Nothing was changed."));
    }
    let is_idle = edit.target.is_some() && !has_database(&view, bucket);
    style::print_text(&order(&view, edit).await?)?;
    if is_idle {
        let bucket = style::shell(bucket);
        let undo = program::command(&format!("cache stop {bucket}"));
        style::note(&style::one_line(&format!(
            "warning: no Redis database uses {bucket}, which now takes only Redis keys. If that is a slip, run `{undo}`"
        )));
    }
    Ok(())
}

fn has_database(view: &View, bucket: &str) -> bool {
    let mut declared = view.members().filter_map(|(_, status)| status.settings.get("--redis-database"));
    declared.any(|databases| databases.contains(&format!(",bucket={bucket},")))
}

/// Has the members agree on `edit`. Returns a line that says what holds now.
pub async fn order(view: &View, edit: CacheEdit) -> Result<String, Failure> {
    let request = EditLayoutRequest { caches: vec![edit.clone()], ..EditLayoutRequest::default() };
    let dry_run = EditLayoutRequest { dry_run: true, ..request.clone() };
    // An earlier release would ignore the edit.
    let preview = propose(view, dry_run.clone()).await?.preview;
    if preview.is_none_or(|layout| layout.caches.is_empty()) {
        return Err(Failure::failed("a node runs an older release, which cannot evict")
            .hint("Upgrade all nodes, and repeat this. Nothing was changed."));
    }
    check_at_all_members(view, &dry_run).await?;
    propose(view, request).await?;
    Ok(describe(&edit.bucket, edit.target) + "\n")
}

/// Each member knows only its own partitions, so any of them may find that a target is a slip.
async fn check_at_all_members(view: &View, dry_run: &EditLayoutRequest) -> Result<(), Failure> {
    for (node, _) in view.serving().filter(|(_, status)| status.layout_version >= view.layout.decided) {
        let preview = ask(node, |mut client| async move { client.edit_layout(dry_run.clone()).await }).await;
        if let Some(refusal) = preview.err().map(Failure::from).filter(|it| it.message.contains(TARGET_REFUSED)) {
            return Err(refusal);
        }
    }
    Ok(())
}

/// A warning for each target that has changed since `before`, because a region was given up.
pub async fn inherited_targets(before: &View) -> String {
    if before.layout.caches.is_empty() {
        return String::new();
    }
    let after = View::look(&before.asked).await.map(|view| view.layout.caches).unwrap_or_default();
    let has_changed =
        |now: &&Cache| before.layout.caches.iter().any(|old| old.bucket == now.bucket && old.target != now.target);
    let line = |cache: &Cache| {
        format!(
            "warning: {}, because the regions had different targets. Set a new one as docs/cache.md shows\n",
            describe(&cache.bucket, cache.target)
        )
    };
    after.iter().filter(has_changed).map(line).collect()
}

/// Says what a bucket with this target does.
pub fn describe(bucket: &str, target: Option<CacheTarget>) -> String {
    let bucket = style::word(bucket.as_bytes());
    let Some(target) = target else { return format!("the bucket {bucket} no longer evicts") };
    let limits =
        [(target.keys > 0).then(|| count(target.keys, "key")), (target.bytes > 0).then(|| bytes(target.bytes))];
    format!("the bucket {bucket} evicts above {}", Vec::from_iter(limits.into_iter().flatten()).join(" or "))
}
