//! `region status`, and what `driftkv status` says about regions.
//! Invariant: as in `driftkv status`, the command fails only if no node answers.

use driftkv_admin::clocks;
use driftkv_admin::regions::{self, Backlog, State, Summary};
use driftkv_admin::view::View;
use driftkv_proto::v1::{Layout, StatusReply};
use serde_json::{Value, json};

use super::summaries;
use crate::args::Output;
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::status::survey;
use crate::style::{self, Paint, count, duration, hex, one_line};

const HEADINGS: [&str; 10] =
    ["REGION", "STATE", "LAG OUT", "KEYS OUT", "LAG IN", "KEYS IN", "ROUND TRIP", "ADDRESS", "CLUSTER", "BUCKETS"];
/// The table names so many buckets of a region. `-o json` has all.
const BUCKETS_SHOWN: usize = 4;

/// Runs the command.
pub async fn run(output: Output, endpoints: &Endpoints) -> Result<(), Failure> {
    let view = endpoints.view().await?;
    match output {
        Output::Text => style::print(text(Paint::stdout(), &view)),
        Output::Json | Output::Yaml => style::print_value(output, &json(&view)),
    }
}

/// The lines about the other regions, for `driftkv status`.
pub fn lines(layout: &Layout, known: &[&StatusReply]) -> Vec<String> {
    let summaries = regions::summarize(known, layout.replication_factor);
    summaries.iter().map(sentence).chain(summaries.iter().filter_map(|it| older_release(it, known))).collect()
}

/// Each other region, for programs.
pub fn regions_json(layout: &Layout, known: &[&StatusReply]) -> Value {
    regions::summarize(known, layout.replication_factor).iter().map(|summary| region_json(layout, summary)).collect()
}

/// How a region stands, in one sentence. It may quote that region.
pub fn sentence(summary: &Summary) -> String {
    let Summary { name, state, sending, .. } = summary;
    let backlog =
        format!(", with {} pending for it and a lag of {}", count(sending.keys, "key"), short(sending.lag_ms));
    let problem = summary.problem.as_ref().map(|problem| format!(": {problem}")).unwrap_or_default();
    format!("region {name} is {state}{}{problem}", if summary.is_linked { backlog.as_str() } else { "" })
}

fn text(paint: Paint, view: &View) -> String {
    let (layout, summaries) = (&view.layout, summaries(view));
    let mut out = match &layout.regions {
        Some(own) => format!("region {}, cluster {}\n", one_line(&own.name), hex(&layout.cluster_id)),
        None => format!("cluster {} is no region\n", hex(&layout.cluster_id)),
    };
    if summaries.is_empty() {
        out += "it has no other regions\n";
    } else {
        out += &style::table(paint, &HEADINGS, &summaries.iter().map(|it| row(layout, it)).collect::<Vec<_>>());
    }
    let silent = silent_members(view);
    let silent =
        (!silent.is_empty()).then(|| format!("these figures lack {}, which did not answer", silent.join(", ")));
    let members = super::members(view);
    let older = summaries.iter().filter_map(|summary| older_release(summary, &members));
    let clocks = clocks::of_regions(&members).into_iter().map(|skew| survey::clock_line(&skew));
    for line in summaries.iter().flat_map(remarks).chain(older).chain(clocks).chain(silent) {
        out += &format!("{}\n", paint.yellow(&one_line(&line)));
    }
    let gone = layout.regions_gone.iter();
    out.extend(gone.map(|gone| format!("given up: {}, cluster {}\n", one_line(&gone.name), hex(&gone.cluster_id))));
    out
}

fn row(layout: &Layout, summary: &Summary) -> Vec<String> {
    let figures = |backlog: Option<Backlog>| {
        backlog.map_or(["-", "-"].map(str::to_owned), |it| [short(it.lag_ms), it.keys.to_string()])
    };
    let [lag_out, keys_out] = figures(summary.is_linked.then_some(summary.sending));
    let [lag_in, keys_in] = figures(summary.receiving.filter(|_| summary.is_linked));
    let buckets = regions::buckets_with(layout, &summary.name);
    let name = |(name, is_linked): &(&str, bool)| one_line(name) + if *is_linked { "" } else { " (not linked)" };
    let mut names: Vec<String> = buckets.iter().take(BUCKETS_SHOWN).map(name).collect();
    names.extend((buckets.len() > BUCKETS_SHOWN).then(|| format!("and {} more", buckets.len() - BUCKETS_SHOWN)));
    let round_trip = summary.round_trip_ms.map_or_else(|| "-".to_owned(), short);
    let id = if summary.cluster_id.is_empty() { "-".to_owned() } else { hex(&summary.cluster_id) };
    let (region, state, address) = (one_line(&summary.name), summary.state.to_string(), one_line(&summary.address));
    vec![region, state, lag_out, keys_out, lag_in, keys_in, round_trip, address, id, names.join(", ")]
}

/// What the table does not show about a region.
fn remarks(summary: &Summary) -> Vec<String> {
    let Summary { name, state, unreached_by, .. } = summary;
    let named = |problem: &String| match problem.starts_with(&format!("{name} ")) {
        true => problem.clone(),
        false => format!("{name}: {problem}"),
    };
    let mut lines: Vec<String> = summary.problem.iter().map(named).collect();
    match state {
        State::Unreachable => lines.push(format!("{name} has not answered for {}", duration(summary.silent_ms))),
        State::Refused | State::Linking => {}
        _ if unreached_by.is_empty() => {}
        _ => lines.push(format!("{name} is not reached by {}", unreached_by.join(", "))),
    }
    for (way, backlog) in [("to", Some(summary.sending)), ("from", summary.receiving)] {
        let Backlog { partitions_syncing, hints, .. } = backlog.filter(|_| summary.is_linked).unwrap_or_default();
        if partitions_syncing > 0 {
            lines.push(format!("a full sync {way} {name} has {} left", count(partitions_syncing, "partition")));
        }
        if hints > 0 {
            lines.push(format!("the backlog {way} {name} lacks {}, whose owners are away", count(hints, "hint")));
        }
    }
    if matches!(state, State::Filling | State::Behind | State::Current) {
        match summary.receiving {
            Some(Backlog { nodes, members, .. }) if nodes >= members => {}
            Some(it) => lines.push(format!("only {} of the {} nodes of {name} report here", it.nodes, it.members)),
            None => lines.push(format!("no node of {name} has reported here lately; see `region status` there")),
        }
    }
    lines
}

fn older_release(summary: &Summary, members: &[&StatusReply]) -> Option<String> {
    let own = members.iter().map(|member| member.survey.as_ref().map_or(0, |survey| survey.level)).min()?;
    (summary.is_linked && summary.level? < own).then(|| {
        format!("{} runs an older release, so newer features stay off in the buckets that it shares", summary.name)
    })
}

fn silent_members(view: &View) -> Vec<&str> {
    let silent = view.layout.members.iter().filter(|member| view.node(member.incarnation).is_none());
    silent.map(|member| member.name.as_str()).collect()
}

/// A time that is usually below a second.
fn short(ms: u64) -> String {
    if ms < 1000 { format!("{ms}ms") } else { duration(ms) }
}

fn json(view: &View) -> Value {
    let layout = &view.layout;
    json!({
        "region": layout.regions.as_ref().map(|own| &own.name), "clusterId": hex(&layout.cluster_id),
        "regions": regions_json(layout, &super::members(view)), "gone": super::history::gone_json(layout),
        "silentMembers": silent_members(view),
    })
}

fn region_json(layout: &Layout, summary: &Summary) -> Value {
    let backlog = |it: Backlog| {
        json!({
            "lagMs": it.lag_ms, "keysPending": it.keys, "partitionsSyncing": it.partitions_syncing, "hints": it.hints,
            "isFilling": it.is_filling, "nodes": it.nodes, "members": it.members,
        })
    };
    json!({
        "name": summary.name, "address": summary.address, "state": summary.state.as_str(),
        "clusterId": (!summary.cluster_id.is_empty()).then(|| hex(&summary.cluster_id)),
        "buckets": super::history::buckets_json(layout, &summary.name), "problem": summary.problem,
        "sending": backlog(summary.sending), "receiving": summary.receiving.map(backlog),
        "silentMs": summary.silent_ms, "roundTripMs": summary.round_trip_ms, "unreachedBy": summary.unreached_by,
        "level": summary.level,
    })
}
