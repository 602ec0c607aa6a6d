//! The plan that the flags mean, or the one of `--plan`.

use std::time::Duration;

use driftkv_commands::args::Mode;
use driftkv_commands::error::Failure;
use driftkv_commands::input;
use driftkv_load::plan::{Arrivals, Pace, Plan, PlanError, Reads, Request, Routing, Until, Workload, Writes};

use crate::args::{self, LoadArgs};

const DURATION_DEFAULT: Duration = Duration::from_secs(10);
const IN_FLIGHT_DEFAULT: u32 = 1_000;
/// A limit for files with a plan, far above the size of any plan.
const PLAN_BYTES_MAX: usize = 1 << 20;

/// The plan of `args`, checked.
pub fn read(args: &LoadArgs) -> Result<Plan, Failure> {
    let mut plan: Plan = match &args.plan {
        Some(file) => {
            let text = input::text(file, PLAN_BYTES_MAX)?;
            let wrong = |error| Failure::usage(format!("{}: not a plan: {error}", file.display()));
            serde_json::from_str(&text).map_err(wrong)?
        }
        None => from_flags(args)?,
    };
    request(args, &mut plan.request);
    plan.check().map_err(|error| failure(&error, args))?;
    if plan.request.redis && args.request.redis.is_empty() && !args.print_plan {
        return Err(
            Failure::usage("the plan is for the Redis API").hint("Name its addresses with --redis. Nothing was sent.")
        );
    }
    match plan.duration() {
        Some(length) if args.chaos.is_some() && args.chaos_at >= length => {
            let (at, end) = (args.chaos_at.as_secs_f64(), length.as_secs_f64());
            let why = format!("--chaos-at: the experiment would begin at {at} s, but the run is over at {end} s");
            Err(Failure::usage(why).hint("Nothing was sent."))
        }
        _ => Ok(plan),
    }
}

/// The error for a person who gave `args`: it names the flag, or the field in the file.
pub fn failure(error: &PlanError, args: &LoadArgs) -> Failure {
    let place = match (&args.plan, error.field) {
        (Some(file), field) => format!("{}: {field}", file.display()),
        (None, "until") => "--ops".to_owned(),
        (None, "arrivals") => "--rate, --arrivals and --duration".to_owned(),
        (None, field @ ("r" | "w")) => format!("-{field}"),
        (None, field) => format!("--{}", field.replace('_', "-")),
    };
    Failure::usage(format!("{place}: {}", error.why)).hint("Nothing was sent.")
}

fn from_flags(args: &LoadArgs) -> Result<Plan, Failure> {
    let ask = &args.ask;
    let usual = Workload::default();
    let workers = ask.workers.unwrap_or(usual.workers);
    let workload = Workload {
        bucket: ask.bucket.clone().unwrap_or(usual.bucket),
        keys: ask.keys.unwrap_or(usual.keys),
        distribution: ask.distribution.unwrap_or(usual.distribution),
        own_keys: ask.own_keys,
        mix: ask.mix.unwrap_or(usual.mix),
        writes: ask.writes.map_or(usual.writes, Writes::from),
        value_bytes: ask.value_bytes.map_or(usual.value_bytes, |bytes| bytes as usize),
        workers,
        sessions: ask.sessions.unwrap_or(workers),
        routing: ask.routing.map_or(usual.routing, Routing::from),
        key_prefix: usual.key_prefix,
    };
    Ok(Plan { seed: ask.seed.unwrap_or_else(rand::random), workload, pace: pace(args)?, request: Request::default() })
}

/// Applies the request flags that were given to `request`.
fn request(args: &LoadArgs, request: &mut Request) {
    let flags = &args.request;
    request.read_mode = flags.read_mode.map_or(request.read_mode, reads);
    request.r = flags.r.unwrap_or(request.r);
    request.w = flags.w.unwrap_or(request.w);
    request.timeout = flags.timeout.unwrap_or(request.timeout);
    request.retry = flags.retry.unwrap_or(request.retry);
    request.connections = flags.connections.map_or(request.connections, |count| count as usize);
    request.redis |= !flags.redis.is_empty();
}

fn pace(args: &LoadArgs) -> Result<Pace, Failure> {
    let pace = &args.pace;
    let duration = pace.duration.unwrap_or(DURATION_DEFAULT);
    let arrivals = match (pace.arrivals, pace.rate) {
        (None, None) => None,
        (None, Some(rate)) => Some(Arrivals::Constant { rate }),
        (Some(shape), rate) => {
            Some(shape.at(rate).map_err(|why| Failure::usage(format!("--arrivals: {why}")).hint("Nothing was sent."))?)
        }
    };
    match (arrivals, pace.ops) {
        (Some(arrivals), _) => {
            let in_flight = pace.in_flight.unwrap_or(IN_FLIGHT_DEFAULT) as usize;
            Ok(Pace::Open { arrivals, duration, in_flight })
        }
        (None, _) if pace.in_flight.is_some() => Err(Failure::usage("--in-flight limits an open loop")
            .hint("Add --rate. In a closed loop, --workers is the number of operations in flight. Nothing was sent.")),
        (None, Some(ops)) => Ok(Pace::Closed { until: Until::Ops(ops) }),
        (None, None) => Ok(Pace::Closed { until: Until::After(duration) }),
    }
}

fn reads(mode: Mode) -> Reads {
    match mode {
        Mode::Eventual => Reads::Eventual,
        Mode::Monotonic => Reads::Monotonic,
        Mode::Linearizable => Reads::Linearizable,
    }
}

impl From<args::Writes> for Writes {
    fn from(writes: args::Writes) -> Self {
        match writes {
            args::Writes::Context => Self::Context,
            args::Writes::Overwrite => Self::Overwrite,
            args::Writes::Blind => Self::Blind,
            args::Writes::Union => Self::Union,
        }
    }
}

impl From<args::Routing> for Routing {
    fn from(routing: args::Routing) -> Self {
        match routing {
            args::Routing::Sticky => Self::Sticky,
            args::Routing::Random => Self::Random,
            args::Routing::Ring => Self::Ring,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::panic)]
    use super::{Duration, Pace, Plan, Request, Until, read};
    use crate::args::LabCommand;
    use clap::Parser;
    use driftkv_commands::error::{Exit, Failure};

    fn plan(flags: &str) -> Result<Plan, Failure> {
        let words = ["lab", "load"].into_iter().chain(flags.split_whitespace());
        let LabCommand::Load(args) = LabCommand::try_parse_from(words).unwrap() else {
            panic!("another command");
        };
        read(&args)
    }

    #[test]
    fn a_rate_opens_the_loop_and_nothing_closes_it() {
        assert_eq!(plan("--ops 5").unwrap().pace, Pace::Closed { until: Until::Ops(5) });
        assert!(matches!(plan("").unwrap().pace, Pace::Closed { until: Until::After(_) }));
        assert!(matches!(plan("--rate 5 --in-flight 7").unwrap().pace, Pace::Open { in_flight: 7, .. }));
        assert!(plan("--ops 5 --chaos x.yaml").is_ok(), "nobody knows how long operations take");
        assert!(matches!(plan("--arrivals ramp:1:5").unwrap().pace, Pace::Open { .. }));
    }

    #[test]
    fn a_saved_plan_keeps_how_it_was_asked_and_flags_change_that() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let first = plan("--ops 5 --seed 1 -r 1 -w 3 --timeout 200ms --read-mode monotonic --connections 4").unwrap();
        std::fs::write(file.path(), serde_json::to_vec(&first).unwrap()).unwrap();
        let saved = format!("--plan {}", file.path().display());
        assert_eq!(plan(&saved).unwrap(), first);
        let changed = plan(&format!("{saved} -w 2 --timeout 1s")).unwrap().request;
        assert_eq!(changed, Request { w: 2, timeout: Duration::from_secs(1), ..first.request });
    }

    #[test]
    fn what_cannot_be_run_is_wrong_usage_and_names_the_flag() {
        for (flags, part) in [
            ("--keys 0", "--keys"),
            ("--ops 0", "--ops"),
            ("--rate=-1", "--rate"),
            ("--arrivals poisson", "--rate"),
            ("--in-flight 5", "--workers"),
            ("--arrivals ramp:0:0", "--arrivals"),
            ("--arrivals step:0:0:2", "--arrivals"),
            ("--value-bytes 55", "56 or more"),
            ("--distribution zipf:-1", "--distribution"),
            ("--redis a:1 --mix count=1", "--mix"),
            ("--redis a:1 --routing ring", "--routing"),
            ("--redis a:1 --read-mode monotonic", "--read-mode"),
            ("--redis a:1 -w 3", "-w"),
            ("--plan /no/such/file", "/no/such/file"),
            ("--duration 1s --chaos x.yaml", "--chaos-at"),
            ("--rate 5 --duration 5s --chaos x.yaml --chaos-at 5s", "--chaos-at"),
        ] {
            let failure = plan(flags).unwrap_err();
            assert_eq!(failure.exit, Exit::Usage, "{flags}");
            assert!((failure.message.clone() + &failure.hint).contains(part), "{flags}: {}", failure.message);
        }
    }

    #[test]
    fn flags_that_contradict_each_other_are_refused() {
        let is_refused = |flags: &str| {
            let words = ["lab", "load"].into_iter().chain(flags.split_whitespace());
            LabCommand::try_parse_from(words).is_err()
        };
        for flags in
            ["--plan p.json --keys 5", "--plan p.json --rate 5", "--ops 5 --rate 5", "--chaos-at 5s", "--mix x"]
        {
            assert!(is_refused(flags), "{flags}");
        }
    }
}
