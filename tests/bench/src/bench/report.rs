//! The results as a table for people, and as `target/bench.json` for programs. The names in the
//! file end with their units. Where a ratio makes sense, a target is a ratio to the calibration of
//! the same run, so that it means the same on every machine.

use serde::Serialize;

use super::echo::Calibration;
use super::rest::{Full, Idle};
use super::runs::{Kind, Run};

/// Everything that one `make bench` measured.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// A partition that moves to another node.
    pub moved: super::moving::Moved,
    /// What the machine can do.
    pub calibration: Machine,
    /// Nodes without any data.
    pub idle: Idle,
    /// The loops, one after the other.
    pub runs: Vec<Run>,
    /// What a leader costs and buys.
    pub led: super::leader::LeaderCosts,
    /// What TLS and a token cost.
    pub closed: super::secured::Costs,
    /// What a get over HTTP costs.
    pub http: super::http::HttpCosts,
    /// What counters and maps cost.
    pub maps: super::maps::MapCosts,
    /// Each client beside its bare stub.
    pub clients: super::clients::Rates,
    /// Idle nodes after the loops, with the data of those.
    pub idle_with_data: Idle,
    /// Nodes that hold many small records.
    pub full: Full,
}

/// What the machine can do. The echo is measured before and after the loops, and these are the
/// means. The disk is measured before them.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Machine {
    /// Calls in flight.
    pub in_flight: usize,
    /// Length of the value, which goes there and back.
    pub value_bytes: usize,
    /// Processor time of the server for a bare unary gRPC call.
    pub unary_echo_server_cpu_us_per_call: f64,
    /// Processor time of the client for the same call.
    pub unary_echo_client_cpu_us_per_call: f64,
    /// How many such calls a second the machine can do.
    pub unary_echo_calls_per_s: f64,
    /// Processor time of the server for a message on one bidirectional stream.
    pub stream_echo_server_cpu_us_per_call: f64,
    /// Processor time of the client for the same message.
    pub stream_echo_client_cpu_us_per_call: f64,
    /// How many such messages a second the machine can do.
    pub stream_echo_calls_per_s: f64,
    /// How many appends of 4 KiB a second it makes durable, one after the other.
    pub fdatasyncs_per_s: f64,
}

impl Machine {
    /// The means of two calibrations, together with the rate of syncs.
    pub fn new(echoes: [Calibration; 2], fdatasyncs_per_s: f64, in_flight: usize, value_bytes: usize) -> Machine {
        let mean = |of: fn(&Calibration) -> f64| echoes.iter().map(of).sum::<f64>() / echoes.len() as f64;
        Machine {
            in_flight,
            value_bytes,
            unary_echo_server_cpu_us_per_call: mean(|echo| echo.unary.server_cpu_us),
            unary_echo_client_cpu_us_per_call: mean(|echo| echo.unary.client_cpu_us),
            unary_echo_calls_per_s: mean(|echo| echo.unary.per_second),
            stream_echo_server_cpu_us_per_call: mean(|echo| echo.stream.server_cpu_us),
            stream_echo_client_cpu_us_per_call: mean(|echo| echo.stream.client_cpu_us),
            stream_echo_calls_per_s: mean(|echo| echo.stream.per_second),
            fdatasyncs_per_s,
        }
    }

    /// The calibration as text.
    pub fn lines(&self) -> String {
        format!(
            "calibration ({} in flight, {} bytes there and back)\n\
             \x20 unary echo    server {:6.1} us CPU a call, client {:6.1} us, {:7.0} calls/s\n\
             \x20 stream echo   server {:6.1} us CPU a call, client {:6.1} us, {:7.0} calls/s\n\
             \x20 fdatasync     {:.0} a second (4 KiB appended)\n",
            self.in_flight,
            self.value_bytes,
            self.unary_echo_server_cpu_us_per_call,
            self.unary_echo_client_cpu_us_per_call,
            self.unary_echo_calls_per_s,
            self.stream_echo_server_cpu_us_per_call,
            self.stream_echo_client_cpu_us_per_call,
            self.stream_echo_calls_per_s,
            self.fdatasyncs_per_s,
        )
    }
}

/// The legend and the column heads for the lines of `row`.
pub const HEADER: &str = "`nodes us` and `client us` are CPU time per operation, of all nodes together and of the client.\n\
`written B` is what the nodes wrote to disk per operation. Latencies are service times.\n\
kind  in flight    ops/s   p50 ms   p99 ms  p99.9 ms   max ms  nodes us  client us  written B  records/sync  MiB/node  errors";

/// One loop as a line of the table.
pub fn row(run: &Run) -> String {
    let ms = |us: u64| us as f64 / 1e3;
    let kind = match run.kind {
        Kind::Puts => "puts",
        Kind::Gets => "gets",
        Kind::Half => "half",
    };
    format!(
        "{kind}  {:>9}  {:>7.0}  {:>7.2}  {:>7.2}  {:>8.2}  {:>7.2}  {:>8.1}  {:>9.1}  {:>9.0}  {:>12.1}  {:>8.1}  {:>6}",
        run.in_flight,
        run.ops_per_s,
        ms(run.p50_us),
        ms(run.p99_us),
        ms(run.p999_us),
        ms(run.max_us),
        run.nodes_cpu_us_per_op,
        run.client_cpu_us_per_op,
        run.written_bytes_per_op,
        run.records_per_sync,
        mib(run.resident_bytes_per_node),
        run.errors,
    )
}

fn mib(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}

/// Idle nodes as a line. `when` says when they were measured.
pub fn idle_line(idle: &Idle, when: &str) -> String {
    let Idle { resident_bytes_per_node, cpu_percent_of_a_core_per_node } = idle;
    format!(
        "idle, {when}: {:.1} MiB and {cpu_percent_of_a_core_per_node:.2} % of a core per node",
        mib(*resident_bytes_per_node)
    )
}

/// The full nodes as text.
pub fn full_lines(full: &Full) -> String {
    let memory = full.resident_bytes_per_node.map(|bytes| format!("{:.0}", mib(bytes))).join(", ");
    format!(
        "{} keys with {}-byte values\n\
         \x20 written in {:.0} s; MiB/node after 10, 25, 50, 75 and 100 % of them: {memory}\n\
         \x20 all nodes serve {:.2} s after a stop and {:.2} s after kill -9, then with {:.0} MiB/node",
        full.keys,
        full.value_bytes,
        full.load_s,
        full.serves_after_stop_s,
        full.serves_after_kill_s,
        mib(full.resident_after_start_bytes_per_node),
    )
}

impl Report {
    /// Each target with what was measured, and whether it is met.
    pub fn targets(&self) -> String {
        let echo = self.calibration.unary_echo_server_cpu_us_per_call;
        let loops = |kind| self.runs.iter().find(|run| run.kind == kind && run.in_flight == 64);
        let mut lines = String::from("targets\n");
        let mut judge = |what: &str, measured: f64, bound: f64, is_most: bool| {
            let is_met = if is_most { measured <= bound } else { measured >= bound };
            let (side, met) = (if is_most { "at most" } else { "at least" }, if is_met { "met" } else { "NOT met" });
            lines.push_str(&format!("  {what}: {measured:.2} ({side} {bound}, {met})\n"));
        };
        if let Some(puts) = loops(Kind::Puts) {
            judge(
                "CPU of all nodes for a put, in unary echoes, 64 in flight",
                puts.nodes_cpu_us_per_op / echo,
                6.0,
                true,
            );
            judge("records per sync, 64 puts in flight", puts.records_per_sync, 10.0, false);
        }
        if let Some(gets) = loops(Kind::Gets) {
            judge(
                "CPU of all nodes for a get, in unary echoes, 64 in flight",
                gets.nodes_cpu_us_per_op / echo,
                4.0,
                true,
            );
        }
        judge("memory of an idle node in MiB", mib(self.idle.resident_bytes_per_node), 40.0, true);
        judge("CPU of an idle node in percent of a core", self.idle.cpu_percent_of_a_core_per_node, 1.0, true);
        let restart = self.full.serves_after_stop_s.max(self.full.serves_after_kill_s);
        judge(&format!("seconds until all nodes serve {} keys again", self.full.keys), restart, 10.0, true);
        lines
    }
}
