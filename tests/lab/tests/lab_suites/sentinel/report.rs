//! The page of the experiment. For each fault it has a table of all stores, and their service over time.
//! Every sentence about a result is made from the tallies, so none can favour a store.

use driftkv_judge::Verdict;
use driftkv_lab::report::model::{Expectation, Lane, SideBySide, Span, Table};
use driftkv_lab::report::{Axis, Band, Figure, Kind, Report, Scale};

use super::client::TIMEOUT;
use super::network::Side;
use super::stores::Setup;
use super::tally::{Second, Tally};
use super::visits::{LIMIT, PER_SECOND};
use super::{END, FAULT_FROM, FAULT_TO, Fault};

/// The tallies of one fault, in the order of `Setup::ALL`.
type Run = (Fault, Vec<Tally>);

const CAVEATS: [&str; 6] = [
    "Every session that is logged out is used again on the other side, which is the worst case for a cut.",
    "If the Sentinels split their votes, a failover takes 10 s longer. That happens in some runs.",
    "Each fault ran once, and all stores shared one computer. The nodes of driftkv are those of the test's build, \
     which is not optimised like a release.",
    "A killed process leaves its pages in the system's cache, and its replicas are less than a millisecond behind. \
     A real machine that fails can lose more.",
    "Clients ask a Sentinel only when they connect. Those that subscribe to its events leave an old primary \
     sooner after the cut.",
    "No client repeats a command. An increment of unknown outcome can hide a lost one.",
];

pub fn of(runs: &[Run]) -> Report {
    let expectations: Vec<Expectation> = runs.iter().flat_map(expectations).collect();
    let load = format!(
        "For {END} s, each side sends {PER_SECOND} of each a second: logins (SET), logouts (DEL), hits of a limit of \
         {LIMIT} a second (INCR), and requests with a session that the other side logged out 2 s earlier (GET, and SET \
         if it is there). A command fails after {TIMEOUT:?}."
    );
    let machines = "Each store has two in the west and three in the east. Valkey's first primary is in the west.";
    let facts = [("Machines", machines), ("Load", &load)].into_iter();
    let facts = facts.chain(Setup::ALL.map(|setup| (setup.name(), setup.about())));
    Report {
        title: "Sessions beside Valkey with Sentinel".to_owned(),
        question: "What do a kill and a cut do to logins, logouts and a rate limit?".to_owned(),
        answers: runs.iter().flat_map(answers).collect(),
        side_by_side: runs.iter().map(|run| SideBySide { table: table(run), bars: None, leaders: None }).collect(),
        outcome: expectations.iter().map(|expectation| expectation.outcome).max().unwrap_or_default(),
        harm: runs.iter().flat_map(harm).collect(),
        worded: expectations.clone(),
        expectations,
        reproduce: "make test T=sentinel".to_owned(),
        caveats: CAVEATS.map(str::to_owned).into(),
        facts: facts.map(|(name, text)| (name.to_owned(), text.to_owned())).collect(),
        figures: runs.iter().map(service).collect(),
        ..Report::default()
    }
}

fn name(fault: Fault) -> &'static str {
    if fault == Fault::Kill { "kill" } else { "cut" }
}

fn harm((fault, tallies): &Run) -> Vec<String> {
    let mut harm = Vec::new();
    for (setup, tally) in Setup::ALL.iter().zip(tallies) {
        let counts = [(tally.lost_writes, "writes lost"), (tally.undone_logouts, "logouts undone")];
        let done = counts.into_iter().filter(|(count, _)| *count > 0);
        harm.extend(done.map(|(count, what)| format!("{}: {count} {what} in the {}", setup.name(), name(*fault))));
    }
    harm
}

/// Names the stores that did best by each of four measures.
fn answers((fault, tallies): &Run) -> [String; 2] {
    let best = |measure: &dyn Fn(&Tally) -> u64| {
        let least = tallies.iter().map(measure).min().unwrap();
        let winners = Setup::ALL.iter().zip(tallies).filter(|(_, tally)| measure(tally) == least);
        let names: Vec<String> = winners.map(|(setup, _)| format!("“{}”", setup.name())).collect();
        format!(
            "{least} for {}",
            if names.len() == tallies.len() { "all stores".to_owned() } else { names.join(" and ") }
        )
    };
    let (lost, undone) = (best(&|tally| tally.lost_writes as u64), best(&|tally| tally.undone_logouts as u64));
    let down = best(&|tally| tally.seconds_without_service().iter().sum::<usize>() as u64);
    let (fault, failed) = (name(*fault), best(&|tally| tally.failures().iter().sum()));
    [
        format!("In the {fault}, the fewest lost writes were {lost}. The fewest undone logouts were {undone}."),
        format!(
            "In the {fault}, the fewest seconds without service were {down}. The fewest failed requests were {failed}."
        ),
    ]
}

fn table((fault, tallies): &Run) -> Table {
    let row = |what: &str, cell: &dyn Fn(&Tally) -> String| {
        std::iter::once(what.to_owned()).chain(tallies.iter().map(cell)).collect()
    };
    let millis = |tally: &Tally| tally.login_time.map(|time| format!("{:.1} ms", time.as_secs_f64() * 1e3));
    let what = match fault {
        Fault::Kill => "One machine in the west is killed, and starts again from its disk",
        Fault::Cut => "No packet passes between west and east, and the cut heals",
    };
    Table {
        title: format!("The {}", name(*fault)),
        says: format!(
            "{what} after {} s. Writes are logins and hits. A logout is undone if its session exists at the end. \
             A second is without service if no write of that side was acknowledged. driftkv can serve some keys and \
             refuse others, so compare the failed requests too.",
            FAULT_TO - FAULT_FROM
        ),
        head: std::iter::once("").chain(Setup::ALL.map(Setup::name)).map(str::to_owned).collect(),
        rows: vec![
            row("Acknowledged writes that were lost", &|it| format!("{} of {}", it.lost_writes, it.writes)),
            row("Logouts that were undone", &|it| format!("{} of {}", it.undone_logouts, it.logouts)),
            row("Logouts that the other side missed", &|it| it.hidden_logouts.to_string()),
            row("Seconds without service, west", &|it| it.seconds_without_service()[0].to_string()),
            row("Seconds without service, east", &|it| it.seconds_without_service()[1].to_string()),
            row("Failed requests, west", &|it| it.failures()[0].to_string()),
            row("Failed requests, east", &|it| it.failures()[1].to_string()),
            row("Hits admitted beyond the limit", &|it| it.excess_hits.to_string()),
            row("Median login before the fault", &|it| millis(it).unwrap_or_default()),
        ],
    }
}

/// What driftkv promises. A store that acknowledged nothing has kept no promise.
fn expectations((fault, tallies): &Run) -> Vec<Expectation> {
    let expect = |setup: Setup, sentence: &str, measure: &dyn Fn(&Tally) -> (usize, usize)| {
        let (harmed, of) = measure(&tallies[setup as usize]);
        Expectation {
            expression: sentence.to_owned(),
            cell: format!("{}: {}", name(*fault), setup.name()),
            measured: format!("{harmed} of {of}"),
            interval: String::new(),
            outcome: match (harmed, of) {
                (_, 0) => Verdict::Unknown,
                (0, _) => Verdict::Holds,
                _ => Verdict::Violated,
            },
            why: String::new(),
        }
    };
    let kept = |setup| expect(setup, "No acknowledged write is lost.", &|it| (it.lost_writes, it.writes));
    let stays_out = expect(Setup::DriftkvStrict, "No logout is undone.", &|it| (it.undone_logouts, it.logouts));
    vec![kept(Setup::Driftkv), kept(Setup::DriftkvStrict), stays_out]
}

fn service((fault, tallies): &Run) -> Figure {
    let span = |(from, second): (u32, &Second)| {
        let (from, share) = (f64::from(from), second.answered as f64 / second.requests as f64);
        Span { from, to: from + 1.0, share, of: second.requests }
    };
    let mut lanes = Vec::new();
    for (setup, tally) in Setup::ALL.iter().zip(tallies) {
        for (side, seconds) in Side::BOTH.iter().zip(&tally.sides) {
            let (name, spans) = (format!("{}: {}", setup.name(), side.name()), (0..).zip(seconds).map(span).collect());
            lanes.push(Lane { name, spans, unknown: Vec::new() });
        }
    }
    let axis = |label: &str, scale| Axis { label: label.to_owned(), scale };
    let (label, is_verified) = (name(*fault).to_owned(), tallies.iter().any(|tally| tally.failures() != [0, 0]));
    Figure {
        id: format!("service-{label}"),
        title: format!("Service through the {label}"),
        says: "The share of the requests of each side that were answered, by the second in which they were due."
            .to_owned(),
        x: axis("time (s)", Scale::Linear),
        y: axis("", Scale::Share),
        bands: vec![Band { label, from: FAULT_FROM as f64, to: FAULT_TO as f64, is_verified }],
        kind: Kind::Strip { lanes, means: String::new() },
    }
}
