//! `driftkv demo`: shows on five real processes, in under a minute, what a leaderless store does.
//! Each step says what it does, waits for a condition with a deadline, and shows the result. The
//! demo fails if the result is not what it announced. The commands that it prints would do the
//! same.
//! At the end the processes are stopped and their directory is deleted. After a failure the
//! directory stays, for the logs in it. If this process is killed, `guard` cleans up.
//! Reading order: this file, then `cut`, then `kill`.

mod cut;
mod kill;
mod stage;
mod talk;

use std::time::Duration;

use bytes::Bytes;
use driftkv_admin::ring::Place;
use driftkv_admin::{self as admin, settle};
use driftkv_proto::v1::{Layout, StatusReply};

use crate::error::Failure;
use crate::ring;
use crate::show;
use crate::signals::Signals;
use crate::style::{self, Paint};
use stage::Stage;

const BUCKET: &str = driftkv_proto::BUCKET_DEFAULT;
/// How long nodes may take to notice that others came or went.
const NOTICE_MAX: Duration = Duration::from_secs(25);
/// How long replicas may take to become equal.
const CONVERGE_MAX: Duration = Duration::from_secs(20);

/// Runs the command.
pub async fn run() -> Result<(), Failure> {
    let mut signals = Signals::new()?;
    let mut stage = Stage::open()?;
    let outcome = tokio::select! {
        outcome = story(&mut stage) => outcome,
        () = signals.next() => Err(Failure::failed("interrupted")),
    };
    stage.close(outcome).await
}

async fn story(stage: &mut Stage) -> Result<(), Failure> {
    begin(stage).await?;
    let layout = admin::layout(&stage.plan.admin_endpoints()).await?;
    let (key, place) = cut::divided_key(&layout, &stage.plan.nodes)?;
    let context = put_and_get(stage, &key).await?;
    who_owns_it(stage, &layout, &key, &place).await?;
    cut::cut(stage).await?;
    cut::diverge(stage, &key, &context).await?;
    let context = cut::heal(stage, &key, &place).await?;
    cut::resolve(stage, &key, context).await?;
    let orders = kill::kill_and_write(stage, &layout).await?;
    kill::bring_back(stage, &orders).await
}

async fn begin(stage: &mut Stage) -> Result<(), Failure> {
    stage.step("Five nodes from one manifest")?;
    stage.say("No node is special. Each of them takes reads and writes for any key.")?;
    stage.command("driftkv up")?;
    stage.start().await?;
    let table = stage.plan.table(Paint::stdout(), &stage.pids());
    stage.see(&table)?;
    let others = stage.plan.nodes.len() - 1;
    let knows_all = |status: &StatusReply| status.peers.iter().filter(|peer| peer.rumour == "alive").count() == others;
    settle::wait_for(&stage.plan.nodes, NOTICE_MAX, "hears of all others", knows_all).await?;
    stage.see("each node has heard of every other by gossip")
}

async fn put_and_get(stage: &mut Stage, key: &str) -> Result<Bytes, Failure> {
    stage.step("Put through one node, get through another")?;
    let [first, last] = [stage.node(0)?, stage.last_node()?];
    stage.command(&format!("driftkv put {key} bread --endpoint {}", first.client()))?;
    let put = talk::put(&first, key, "bread", Bytes::new()).await?;
    stage.see(&show::achieved(put.achieved.unwrap_or_default(), "written: on disk at"))?;
    stage.command(&format!("driftkv get {key} --endpoint {}", last.client()))?;
    let get = talk::get(&last, key, 0).await?;
    stage.see(&talk::values(&get).join("\n"))?;
    stage.see(&show::achieved(get.achieved.unwrap_or_default(), "answered by"))?;
    talk::expect(&get, &["bread"])?;
    Ok(get.context)
}

async fn who_owns_it(stage: &mut Stage, layout: &Layout, key: &str, place: &Place) -> Result<(), Failure> {
    stage.step("Which nodes own the key")?;
    stage.say(
        "The ring has 256 partitions, and the MD5 of a key chooses one of them. Its primaries\n\
         store the key. While a primary is away, the other nodes stand in, in this order.",
    )?;
    stage.command(&format!("driftkv ring {key}"))?;
    let paint = Paint::stdout();
    stage.see(&ring::picture(paint, layout, Some(place)))?;
    stage.see(&ring::describe(paint, layout, place, &format!("key \"{key}\" of bucket \"{BUCKET}\"")))?;
    let owners = talk::owners(&stage.plan.nodes, place);
    let partition = place.partition;
    talk::until(CONVERGE_MAX, "an owner does not have the key", async || talk::agree(&owners, partition).await).await?;
    let keys: u64 = talk::digests(&owners, partition).await?.iter().map(|(_, digest)| digest.keys).sum();
    if keys != owners.len() as u64 {
        return Err(Failure::failed(format!("{} owners store {keys} keys, not one each", owners.len())));
    }
    let names: Vec<&str> = owners.iter().map(|node| node.name.as_str()).collect();
    stage.see(&format!("the key is now on {}: their digests are equal", names.join(", ")))
}

/// Shortens a token that is too long for a printed command.
fn short(token: &str) -> String {
    const SHOWN: usize = 12;
    if token.chars().count() <= SHOWN {
        style::shell(token)
    } else {
        token.chars().take(SHOWN).collect::<String>() + "…"
    }
}
