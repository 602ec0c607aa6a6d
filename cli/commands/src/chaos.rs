//! `driftkv chaos`: sends an experiment to every node, shows what it does there, and ends it.
//! Invariants: nothing is sent before the text is understood. Where the members and N, R and W are
//! known, every name must be a member, and the quorum must survive unless the experiment says that
//! it need not. If one node refuses, or a signal comes, the experiment is cleared on the others.
//! Not here: the vocabulary (`driftkv_proto::faults`), injecting faults (`node`).

use std::path::Path;
use std::pin::pin;

use driftkv_admin::{self as admin, AdminEndpoint, Answer};
use driftkv_proto::faults::{EXPERIMENT_BYTES_MAX, Experiment, ParseError};
use driftkv_proto::v1::{self, FaultStatus};

use crate::args::{ChaosCommand, Output};
use crate::endpoints::Endpoints;
use crate::error::{Exit, Failure};
use crate::input;
use crate::program;
use crate::signals::Signals;
use crate::style::{self, Paint, count, duration, one_line, shell};

pub mod show;

/// Runs the command.
pub async fn run(command: &ChaosCommand) -> Result<(), Failure> {
    match command {
        ChaosCommand::Apply { file, id, connection } => {
            let (text, experiment) = load(file, id.as_deref())?;
            let endpoints = Endpoints::find(connection)?;
            let nodes = endpoints.all_nodes().await;
            check(&experiment, &endpoints, &nodes, file)?;
            if is_begun(&nodes, &experiment).await? {
                return style::print(format!("experiment {} is active already; nothing was begun\n", experiment.id));
            }
            apply_unless_interrupted(&nodes, &text, &experiment).await
        }
        ChaosCommand::Status { all, output, connection } => {
            let nodes = Endpoints::find(connection)?.all_nodes().await;
            let answers = admin::faults(&nodes).await;
            match output {
                Output::Json | Output::Yaml => style::print_value(*output, &show::json(&answers))?,
                Output::Text => style::print(show::text(Paint::stdout(), &answers, *all))?,
            }
            verdict(answers)
        }
        ChaosCommand::Clear { id, connection } => {
            let nodes = Endpoints::find(connection)?.all_nodes().await;
            let id = id.as_deref().unwrap_or_default();
            let answers = clear(&nodes, id).await;
            style::print(report(&answers, "cleared"))?;
            cleared(answers, id)
        }
    }
}

/// Checks the nodes' answers to clearing the experiment `id`. Fails if it may still run at some node.
pub fn cleared(mut answers: Vec<Answer<FaultStatus>>, id: &str) -> Result<(), Failure> {
    if answers.iter().any(|(_, answer)| answer.is_ok()) {
        // The id is right, so a node that does not know it was away or has restarted.
        answers.retain(|(_, answer)| !answer.as_ref().is_err_and(is_unknown));
    }
    let again = program::command(&clear_words(id));
    let left = silent(&answers).map(|names| {
        format!("Faults may go on at {names} until their time is up. To end them earlier, repeat:\n  {again}")
    });
    verdict(answers).map_err(|failure| failure.and_hint(&left.unwrap_or_default()))
}

async fn apply_unless_interrupted(nodes: &[AdminEndpoint], text: &str, experiment: &Experiment) -> Result<(), Failure> {
    let mut signals = Signals::new()?;
    let mut applying = pin!(apply(nodes, text, experiment));
    tokio::select! {
        (summary, verdict) = &mut applying => return style::print(summary).and(verdict),
        () = signals.next() => style::note(&format!("interrupted; clearing experiment {}", experiment.id)),
    }
    // Order: wait for the answers to `apply` first, which takes a few seconds at most. Otherwise a node could get
    // `clear` before `apply`, and would keep the experiment.
    let _ = applying.await;
    let left = left_after(&clear(nodes, &experiment.id).await, experiment);
    Err(Failure::failed("interrupted")
        .hint(left.unwrap_or_else(|| "The experiment is cleared at all nodes.".to_owned())))
}

/// A hint that names the nodes which did not answer `clear`, and says how the experiment ends there.
fn left_after(cleared: &[Answer<FaultStatus>], experiment: &Experiment) -> Option<String> {
    // A node that answers either has ended the experiment, or does not run it.
    silent(cleared).map(|names| format!("The experiment may go on at {names}. {}", end_hint(experiment)))
}

/// The names of the nodes that did not answer, if there are any.
fn silent(answers: &[Answer<FaultStatus>]) -> Option<String> {
    let silent = answers.iter().filter(|(_, answer)| answer.as_ref().is_err_and(is_silence));
    let names: Vec<String> = silent.map(|(node, _)| one_line(&node.name)).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

fn is_silence(error: &admin::Error) -> bool {
    Failure::from(error).exit == Exit::Unavailable
}

fn is_unknown(error: &admin::Error) -> bool {
    matches!(error, admin::Error::Call { status, .. } if status.code() == tonic::Code::NotFound)
}

fn end_hint(experiment: &Experiment) -> String {
    how_it_ends(&experiment.id, experiment.for_ms, program::command)
}

/// Says how an experiment ends that has at most `left_ms` to go. `command` makes a command line for its cluster.
pub fn how_it_ends(id: &str, left_ms: u64, command: impl Fn(&str) -> String) -> String {
    format!("It ends within {}, or with:\n  {}", duration(left_ms), command(&clear_words(id)))
}

/// The command that ends one experiment, or all if `id` is empty.
pub fn clear_words(id: &str) -> String {
    if id.is_empty() { "chaos clear".to_owned() } else { format!("chaos clear {}", shell(id.as_bytes())) }
}

/// Injects `text` at every node, or at none if one refuses. Returns in words what each node did.
pub async fn apply(nodes: &[AdminEndpoint], text: &str, experiment: &Experiment) -> (String, Result<(), Failure>) {
    let request = v1::ApplyFaultsRequest { experiment: text.to_owned(), ..Default::default() };
    let question = move |mut client: admin::AdminClient| {
        let request = request.clone();
        async move { client.apply_faults(request).await }
    };
    let answers = admin::ask_all(nodes, question).await;
    if answers.iter().any(|(_, answer)| answer.as_ref().is_err_and(|error| !is_silence(error))) {
        // A node that was silent may have begun it all the same.
        let begun = answers.iter().filter(|(_, answer)| answer.as_ref().err().is_none_or(is_silence));
        let cleared = clear(&begun.map(|(node, _)| node.clone()).collect::<Vec<_>>(), &experiment.id).await;
        let left = left_after(&cleared, experiment).unwrap_or_default();
        let summary = report(&answers, "applied, and cleared again because another node refused");
        return (summary, verdict(answers).map_err(|failure| failure.and_hint(&left)));
    }
    let left = match admin::awake(&answers).is_empty() {
        true => left_after(&answers, experiment).unwrap_or_default(),
        false => format!("The experiment runs at the others, and is not sent again. {}", end_hint(experiment)),
    };
    let mut out = format!("experiment {} for {}\n", experiment.id, duration(experiment.for_ms));
    for fault in &experiment.faults {
        out += &format!("  {}\n", one_line(&fault.describe()));
    }
    (out + &report(&answers, "applied"), verdict(answers).map_err(|failure| failure.and_hint(&left)))
}

/// Ends one experiment, or all if `id` is empty.
pub async fn clear(nodes: &[AdminEndpoint], id: &str) -> Vec<Answer<FaultStatus>> {
    let request = v1::ClearFaultsRequest { id: id.to_owned() };
    let question = move |mut client: admin::AdminClient| {
        let request = request.clone();
        async move { client.clear_faults(request).await }
    };
    admin::ask_all(nodes, question).await
}

/// Whether the experiment is active on every node.
///
/// Errors: a node already had an experiment with this id, and would not begin another. Then only
/// some nodes would take part, or other faults would run than those of `experiment`.
pub async fn is_begun(nodes: &[AdminEndpoint], experiment: &Experiment) -> Result<bool, Failure> {
    let mut known = Vec::new();
    let (mut active, mut left_ms, mut is_changed) = (0, 0, false);
    for (node, answer) in admin::faults(nodes).await {
        let experiments = answer.map(|status| status.experiments).unwrap_or_default();
        if let Some(one) = experiments.into_iter().find(|one| one.id == experiment.id) {
            active += usize::from(one.state == "active");
            left_ms = left_ms.max(one.remaining_ms);
            is_changed |= Experiment::parse(&one.text).is_ok_and(|begun| begun != *experiment);
            known.push(format!("{} ({})", one_line(&node.name), one_line(&one.state)));
        }
    }
    if known.is_empty() || (active == nodes.len() && !is_changed) {
        return Ok(active > 0);
    }
    let how = if is_changed { " with other content" } else { "" };
    let message = format!("experiment {} was begun before{how}: {}", experiment.id, known.join(", "));
    let failure = Failure::usage(message).hint(
        "A node starts an id only once until it restarts. Change the file's id, or use `chaos apply --id NEW`. Nothing was injected.",
    );
    if active == 0 {
        return Err(failure);
    }
    let ends = how_it_ends(&experiment.id, left_ms, program::command);
    Err(failure.and_hint(&format!("The earlier one still runs, and new faults would add to it. {ends}")))
}

/// The text and the experiment in `file`, under another id if one is given.
pub fn load(file: &Path, id: Option<&str>) -> Result<(String, Experiment), Failure> {
    let text = read(file)?;
    let experiment = parse(&text, file)?;
    let Some(id) = id else { return Ok((text, experiment)) };
    let renamed = Experiment { id: id.to_owned(), ..experiment };
    let text = renamed.to_flow();
    let wrong = |why: &str| Failure::usage(format!("--id {id}: {why}"));
    match Experiment::parse(&text) {
        Ok(read) if read.id == id => Ok((text, renamed)),
        Ok(_) => Err(wrong("this is no name")),
        Err(error) => Err(wrong(&error.message)),
    }
}

/// What to call a file in errors.
fn name(file: &Path) -> String {
    if file == Path::new("-") { "stdin".to_owned() } else { file.display().to_string() }
}

/// The experiment in `text`; `file` is its name in errors.
pub fn parse(text: &str, file: &Path) -> Result<Experiment, Failure> {
    let experiment = Experiment::parse(text).map_err(|error| {
        Failure::usage(format!("{}:{}:{}: {}", name(file), error.line, error.column, error.message))
    })?;
    match experiment.unsupported() {
        Some(ParseError { line, column, message }) => {
            Err(Failure::usage(format!("{}:{line}:{column}: {message}", name(file))))
        }
        None => Ok(experiment),
    }
}

/// Refuses an experiment that names unknown nodes or that the cluster would not survive, as far as
/// members and quorums are known.
pub fn check(experiment: &Experiment, from: &Endpoints, nodes: &[AdminEndpoint], file: &Path) -> Result<(), Failure> {
    let Some(cluster) = &from.file else {
        return Ok(());
    };
    let members: Vec<String> = nodes.iter().map(|node| node.name.clone()).collect();
    let quorums = [cluster.replication_factor, cluster.read_quorum, cluster.write_quorum].map(|count| count as usize);
    survives(experiment, &members, quorums, file)
}

/// Refuses an experiment that names nodes outside `members`, or that a cluster of these N, R and W
/// would not survive.
pub fn survives(
    experiment: &Experiment,
    members: &[String],
    [n, r, w]: [usize; 3],
    file: &Path,
) -> Result<(), Failure> {
    experiment.quorum_check(members, n, r, w).map_err(|refusal| {
        let place = refusal.place().map_or_else(String::new, |(line, column)| format!(":{line}:{column}"));
        Failure::usage(format!("{}{place}: {refusal}", name(file)))
    })
}

/// The text of `file`; `-` is stdin.
pub fn read(file: &Path) -> Result<String, Failure> {
    input::text(file, EXPERIMENT_BYTES_MAX)
}

/// Fails if a node did not do what it was asked.
pub fn verdict<T>(answers: Vec<Answer<T>>) -> Result<(), Failure> {
    let asked = answers.len() as u64;
    let failures: Vec<Failure> =
        answers.into_iter().filter_map(|(_, answer)| answer.err()).map(Failure::from).collect();
    let Some(exit) = failures.iter().map(|failure| failure.exit).find(|exit| *exit != Exit::Unavailable) else {
        let nodes = count(asked, "node");
        return match failures.len() {
            0 => Ok(()),
            silent => Err(Failure::unavailable(format!("{silent} of {nodes} did not answer")).hint(who_is_up())),
        };
    };
    let first = failures.iter().find(|failure| failure.exit == exit).map_or("", |failure| failure.message.as_str());
    let how_many = format!("{} of {} refused or failed", failures.len(), count(asked, "node"));
    let failure = Failure::new(exit, format!("{how_many}; {}", one_line(first)));
    let is_forbidden = failures.iter().any(|failure| failure.message.contains("--allow-faults"));
    let hint = "Nodes inject faults only with allowFaults: true in the manifest (flag --allow-faults of driftkv-node).";
    let refusal = failures.iter().find(|failure| failure.exit == Exit::Refused).map_or("", |failure| &failure.hint);
    Err(failure.hint(if is_forbidden { hint } else { refusal }))
}

/// The advice for nodes that do not answer.
pub fn who_is_up() -> String {
    format!("`{}` shows which nodes are up.", program::command("status"))
}

/// One line per node.
fn report<T>(answers: &[Answer<T>], done: &str) -> String {
    let width = answers.iter().map(|(node, _)| node.name.chars().count()).max().unwrap_or(0);
    let line = |(node, answer): &Answer<T>| match answer {
        Ok(_) => format!("  {:width$}  {done}\n", one_line(&node.name)),
        Err(error) => {
            let failure = Failure::from(error);
            // The message begins with the node's name, which the line has already.
            let why =
                failure.message.strip_prefix(&node.name).unwrap_or(&failure.message).trim_start_matches([':', ' ']);
            format!("  {:width$}  {}\n", one_line(&node.name), one_line(why))
        }
    };
    answers.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{load, parse, report, show, survives, verdict};
    use crate::error::Exit;
    use crate::style::Paint;
    use driftkv_admin::{AdminEndpoint, Error};
    use driftkv_proto::faults::Experiment;
    use driftkv_proto::v1::{ActiveExperiment, FaultCounters, FaultStatus};
    use std::path::Path;

    fn node(name: &str) -> AdminEndpoint {
        AdminEndpoint::new(&Default::default(), name, "a:1")
    }

    #[test]
    fn a_bad_experiment_names_file_line_and_column() {
        let failure = parse("for: 5s\nfaults:\n  - kind: explode\n", Path::new("x.yaml")).unwrap_err();
        assert_eq!(failure.exit, Exit::Usage);
        assert!(failure.message.starts_with("x.yaml:3:"), "{}", failure.message);
    }

    #[test]
    fn another_id_changes_nothing_else() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "for: 5s\nfaults:\n- {kind: drop, between: [a, b], rate: 0.0000001}\n";
        std::fs::write(file.path(), text).unwrap();
        let (_, first) = load(file.path(), None).unwrap();
        let (sent, renamed) = load(file.path(), Some("again")).unwrap();
        assert_eq!(renamed.faults, first.faults);
        assert_eq!((Experiment::parse(&sent).unwrap().faults, renamed.id.as_str()), (first.faults, "again"));
        let refused = survives(&renamed, &["a".to_owned()], [1, 1, 1], file.path()).unwrap_err().message;
        assert!(refused.starts_with(&format!("{}:3:", file.path().display())), "{refused}");
        for wrong in ["a b", "a, seed: 5", "a}", "a #", ""] {
            assert_eq!(load(file.path(), Some(wrong)).unwrap_err().exit, Exit::Usage, "{wrong}");
        }
    }

    #[test]
    fn the_examples_are_experiments_that_five_nodes_take() {
        let members: Vec<String> = (0..5).map(|index| format!("demo-{index}")).collect();
        let examples = [
            include_str!("../../../examples/cut.yaml"),
            include_str!("../../../examples/slow-links.yaml"),
            include_str!("../../../examples/rough-network.yaml"),
            include_str!("../../../examples/sleepy-node.yaml"),
            include_str!("../../../examples/crash.yaml"),
            include_str!("../../../examples/slow-disk.yaml"),
            include_str!("../../../examples/failing-disk.yaml"),
            include_str!("../../../examples/wrong-clocks.yaml"),
        ];
        for text in examples {
            let experiment = parse(text, Path::new("x.yaml")).unwrap();
            assert_eq!(experiment.quorum_check(&members, 3, 2, 2), Ok(()));
        }
    }

    #[test]
    fn one_silent_node_is_unavailable_and_one_refusal_is_the_refusal() {
        let silent = || (node("b"), Err(Error::Late { node: "b".to_owned(), address: "a:1".to_owned() }));
        assert_eq!(verdict(vec![(node("a"), Ok(()))]), Ok(()));
        assert_eq!(verdict(vec![(node("a"), Ok(())), silent()]).unwrap_err().exit, Exit::Unavailable);
        let refused =
            (node("c"), Err(Error::Call { node: "c".to_owned(), status: tonic::Status::failed_precondition("no") }));
        assert_eq!(verdict::<()>(vec![silent(), refused]).unwrap_err().exit, Exit::Failed);
    }

    #[test]
    fn counters_are_summed_and_each_fault_is_reported_once() {
        let fault = |dropped| FaultCounters { fault: "{kind: drop}".to_owned(), dropped, ..FaultCounters::default() };
        let experiment = |dropped| ActiveExperiment {
            id: "cut".to_owned(),
            state: "active".to_owned(),
            remaining_ms: 1500,
            faults: vec![fault(dropped), fault(1)],
            ..ActiveExperiment::default()
        };
        let status = |dropped| Ok(FaultStatus { is_allowed: true, experiments: vec![experiment(dropped)] });
        let text = show::text(Paint::off(), &[(node("a"), status(2)), (node("b"), status(4))], false);
        assert_eq!(text.matches("cut: {kind: drop}").count(), 1, "{text}");
        assert!(text.contains("a     cut         active  1.5s  0     3\n"), "{text}");
        assert!(report(&[(node("a"), Ok(()))], "applied").contains("a  applied"));
    }

    #[test]
    fn experiments_that_are_over_take_one_line() {
        let fault = FaultCounters { fault: "{kind: drop}".to_owned(), dropped: 3, ..FaultCounters::default() };
        let experiment = ActiveExperiment {
            id: "cut".to_owned(),
            state: "expired".to_owned(),
            faults: vec![fault],
            ..ActiveExperiment::default()
        };
        let status = || Ok(FaultStatus { is_allowed: true, experiments: vec![experiment.clone()] });
        let answers = [(node("a"), status()), (node("b"), status())];
        let short = show::text(Paint::off(), &answers, false);
        assert_eq!(short, "no active experiments\ncut expired on 2 nodes: 6 dropped\n");
        assert!(show::text(Paint::off(), &answers, true).contains("b     cut         expired"));
    }
}
