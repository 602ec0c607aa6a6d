//! `kubectl driftkv chaos`: writes the annotation that asks for an experiment, and follows what the
//! operator does with it.
//! Invariants: nothing is written before the text is understood, every name is a node, and the
//! quorums survive as far as the spec shows. After a refusal was reported, the annotation is taken
//! back, so that the experiment cannot begin unnoticed later.
//! Not here: injecting faults (the operator and the nodes), the meaning of one look
//! (`chaos/follow.rs`), the text of the status (`status/chaos.rs`).

use std::collections::BTreeMap;
use std::time::Instant;

use driftkv_commands::args::Output;
use driftkv_commands::chaos::{load, survives};
use driftkv_commands::error::{Exit, Failure};
use driftkv_commands::program;
use driftkv_commands::signals::Signals;
use driftkv_commands::status::watch::time_of_day;
use driftkv_commands::style::{self, Paint, duration, one_line};
use driftkv_proto::faults::Experiment;
use k8s_openapi::jiff::Timestamp;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::args::{ApplyArgs, ChaosCommand, Which};
use super::cluster::{self, Cluster};
use super::site::{Site, call};
use super::status::chaos as picture;

mod follow;
pub mod steer;

use follow::{Follower, LOOK_EVERY, Outcome, SILENT_MAX};

/// The name of this writer in `metadata.managedFields`.
const MANAGER: &str = "kubectl-driftkv";

/// Runs the command.
pub async fn run(which: &Which, command: &ChaosCommand) -> Result<(), Failure> {
    match command {
        ChaosCommand::Apply(args) => apply(which, args).await,
        ChaosCommand::Status { output } => {
            let site = Site::open(which).await?;
            let cluster = Cluster::find(&site, which.cluster.as_deref()).await?;
            style::print(match output {
                Output::Text => describe(Paint::stdout(), &cluster),
                output => style::for_programs(*output, &value(&cluster))?,
            })
        }
        ChaosCommand::Clear => clear(which).await,
    }
}

/// The status of experiments, for people.
fn describe(paint: Paint, cluster: &Cluster) -> String {
    let mut out = picture::text(paint, cluster, Timestamp::now(), style::columns());
    if let Some(refusal) = follow::refusal(cluster) {
        out += &format!("{}\n", paint.red(style::wrap(&refusal, style::columns(), 2).trim_end()));
    }
    if out.is_empty() { "there was no experiment yet\n".to_owned() } else { out }
}

/// The status of experiments, for programs.
fn value(cluster: &Cluster) -> Value {
    let condition = follow::condition(cluster).and_then(|condition| serde_json::to_value(condition).ok());
    let asked = Some(cluster.text(picture::ANNOTATION_POINTER)).filter(|text| !text.is_empty());
    json!({
        "name": cluster.name, "annotation": asked, "chaos": cluster.object.pointer("/status/chaos"), "condition": condition,
    })
}

async fn apply(which: &Which, args: &ApplyArgs) -> Result<(), Failure> {
    let (text, experiment) = load(&args.file, args.id.as_deref())?;
    let site = Site::open(which).await?;
    let cluster = Cluster::find(&site, which.cluster.as_deref()).await?;
    survives(&experiment, &cluster.members(), quorums(&cluster), &args.file)?;
    let is_there = is_under_way(&cluster, &experiment)?;
    say(args.output, &heading(&site, &cluster, &experiment))?;
    // Order: catch signals before the annotation is written. Then Ctrl-C always prints that the
    // experiment goes on.
    let mut signals = Signals::new()?;
    if is_there {
        say(args.output, "it is already running; nothing was written\n")?;
    } else {
        write(&site, &cluster, Some(&text)).await?;
    }
    if args.no_follow {
        return say(args.output, &format!("asked for; `{} chaos status` shows it\n", program::name()));
    }
    let followed = tokio::select! {
        followed = follow(&site, &cluster, &text, &experiment, args.output) => followed,
        () = signals.next() => return stopped(args.output, &experiment),
    };
    let (outcome, last) = followed?;
    if args.output != Output::Text {
        style::print(style::for_programs(args.output, &value(&last))?)?;
    } else if matches!(outcome, Outcome::Ended | Outcome::Cleared(_)) {
        style::print(picture::table(Paint::stdout(), &last))?;
    }
    conclude(&site, &cluster, &text, &experiment, outcome).await
}

/// N, R and W.
pub fn quorums(cluster: &Cluster) -> [usize; 3] {
    let number =
        |field: &str| cluster.number(&format!("/spec/{field}")).and_then(|number| usize::try_from(number).ok());
    ["replicationFactor", "readQuorum", "writeQuorum"].map(|field| number(field).unwrap_or_default())
}

/// Whether exactly this experiment is already running.
///
/// Errors: another one is running, which this one would end, or the id was used before.
fn is_under_way(cluster: &Cluster, experiment: &Experiment) -> Result<bool, Failure> {
    let (id, running) = (&experiment.id, cluster.text("/status/chaos/id"));
    let is_settled = follow::is_settled(cluster);
    let asked = Experiment::parse(cluster.text(picture::ANNOTATION_POINTER));
    if running == id && !is_settled && asked.as_ref().is_ok_and(|asked| asked == experiment) {
        return Ok(true);
    }
    if !running.is_empty() && !is_settled {
        return Err(Failure::conflict(format!(
            "experiment {} is running, and this one would end it",
            one_line(running)
        ))
        .hint(format!("`{} chaos clear` ends it now; `chaos status` shows when it ends by itself.", program::name())));
    }
    let past = cluster.object.pointer("/status/chaos/pastIds").and_then(Value::as_array);
    if running == id || past.into_iter().flatten().any(|past| past == id.as_str()) {
        return Err(Failure::conflict(format!(
            "an experiment with the id {id} was begun before, and an id can be used only once"
        ))
        .hint("`chaos apply --id NEW` runs the same experiment again."));
    }
    Ok(false)
}

fn heading(site: &Site, cluster: &Cluster, experiment: &Experiment) -> String {
    let (name, namespace) = (&cluster.name, &site.namespace);
    let mut out = format!(
        "experiment {} for {} on {name} in namespace {namespace}\n",
        experiment.id,
        duration(experiment.for_ms)
    );
    for fault in &experiment.faults {
        out += &format!("  {}\n", one_line(&fault.describe()));
    }
    out
}

/// Prints for people on stdout, or on stderr if stdout gets a value for programs.
fn say(output: Output, text: &str) -> Result<(), Failure> {
    match output {
        Output::Text => style::print(text),
        Output::Json | Output::Yaml => {
            style::note(text.trim_end());
            Ok(())
        }
    }
}

/// Writes the annotation of exactly this KVCluster, or removes it. The short annotations go in either case.
async fn write(site: &Site, cluster: &Cluster, text: Option<&str>) -> Result<(), Failure> {
    let removed = picture::annotations(cluster).into_iter().map(|name| (name, None));
    let annotations: BTreeMap<_, _> = removed.chain([(picture::ANNOTATION, text)]).collect();
    let metadata = json!({"uid": cluster.text("/metadata/uid"), "annotations": annotations});
    patch(site, cluster, Patch::Merge(json!({"metadata": metadata}))).await
}

async fn patch(site: &Site, cluster: &Cluster, patch: Patch<Value>) -> Result<(), Failure> {
    let what = format!("annotate the KVCluster {} of namespace {}", cluster.name, site.namespace);
    let params = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
    call(&what, cluster::api(site).patch(&cluster.name, &params, &patch)).await.map(drop)
}

/// Removes the annotation if it still is `text`, and returns whether it was.
async fn take_back(site: &Site, cluster: &Cluster, text: &str) -> Result<bool, Failure> {
    // The version of the object is no condition to use, because a cut makes its status change all the time.
    let path = picture::ANNOTATION_POINTER;
    let steps = json!([{"op": "test", "path": path, "value": text}, {"op": "remove", "path": path}]);
    let steps = serde_json::from_value(steps).map_err(|error| Failure::failed(error.to_string()))?;
    let Err(failure) = patch(site, cluster, Patch::Json(steps)).await else { return Ok(true) };
    if Cluster::find(site, Some(&cluster.name)).await?.text(path) == text { Err(failure) } else { Ok(false) }
}

/// Looks again and again until the experiment is over, and prints each step. Returns the outcome
/// and the last look.
async fn follow(
    site: &Site,
    cluster: &Cluster,
    text: &str,
    experiment: &Experiment,
    output: Output,
) -> Result<(Outcome, Cluster), Failure> {
    let mut follower = Follower::new(cluster, text, &experiment.id);
    let paint = if output == Output::Text { Paint::stdout() } else { Paint::stderr() };
    let (asked, mut answered) = (Instant::now(), Instant::now());
    loop {
        match Cluster::find(site, Some(&cluster.name)).await {
            Ok(now) => {
                answered = Instant::now();
                let (line, outcome) = follower.look(&now, asked.elapsed(), Timestamp::now());
                if let Some(line) = line {
                    say(output, &format!("{}  {line}\n", paint.dim(&time_of_day())))?;
                }
                if let Some(outcome) = outcome {
                    return Ok((outcome, now));
                }
            }
            // The API server may be unavailable for a while. The experiment goes on.
            Err(failure) if failure.exit == Exit::Unavailable && answered.elapsed() < SILENT_MAX => {}
            Err(failure) => return Err(failure.hint("If the experiment began, it ends by itself.")),
        }
        sleep(LOOK_EVERY).await;
    }
}

/// Turns the outcome into the result of the command.
async fn conclude(
    site: &Site,
    cluster: &Cluster,
    text: &str,
    experiment: &Experiment,
    outcome: Outcome,
) -> Result<(), Failure> {
    let id = &experiment.id;
    match outcome {
        Outcome::Ended => Ok(()),
        Outcome::Cleared(why) => Err(Failure::failed(format!("experiment {id} was ended before its time: {why}"))),
        Outcome::Refused(why) => {
            let taken = match take_back(site, cluster, text).await {
                Ok(true) => "The annotation was removed again.".to_owned(),
                Ok(false) => "Somebody else has changed the annotation in the meantime.".to_owned(),
                Err(failure) => format!("The annotation is still there ({failure}), so it may begin later."),
            };
            let advice = "docs/operator.md, Experiments, explains what is needed. Then try again.";
            Err(Failure::failed(format!("experiment {id} was refused: {why}")).hint(format!("{taken} {advice}")))
        }
        Outcome::Silent => Err(Failure::unavailable(format!(
            "experiment {id} was asked for, but the operator has not reacted in {} s",
            SILENT_MAX.as_secs()
        ))
        .hint(format!(
            "Is the operator running? The experiment begins when it comes back. `{} chaos clear` prevents that.",
            program::name()
        ))),
    }
}

/// Leaving does not end the experiment.
fn stopped(output: Output, experiment: &Experiment) -> Result<(), Failure> {
    let (id, name) = (&experiment.id, program::name());
    say(output, &format!("\nexperiment {id} goes on, and ends by itself; `{name} chaos clear` ends it now\n"))
}

async fn clear(which: &Which) -> Result<(), Failure> {
    let site = Site::open(which).await?;
    let cluster = Cluster::find(&site, which.cluster.as_deref()).await?;
    if picture::annotations(&cluster).is_empty() && follow::is_settled(&cluster) {
        return style::print("no experiment is asked for, and none is under way\n");
    }
    write(&site, &cluster, None).await?;
    style::print("the annotation was removed\n")?;
    let began = Instant::now();
    loop {
        let now = Cluster::find(&site, Some(&cluster.name)).await?;
        if follow::is_settled(&now) {
            return style::print(format!("{}no node injects anything\n", picture::table(Paint::stdout(), &now)));
        }
        if began.elapsed() > SILENT_MAX {
            let open = follow::open(&now).join(", ");
            return Err(Failure::unavailable(format!(
                "these nodes have not confirmed the end after {} s: {open}",
                SILENT_MAX.as_secs()
            ))
            .hint("Is the operator running? Each node ends it by itself when its time is over."));
        }
        sleep(LOOK_EVERY).await;
    }
}
