//! An experiment sends logins, logouts and a rate limit to driftkv and to Valkey with Sentinel,
//! through the same kill and the same cut. Each store has five machines, two in the west and three
//! in the east, and both sides have clients. All stores run at once, and meet a fault at the same moment.
//! `make test T=sentinel` runs it and writes `target/sentinel/report.html`. It needs `ip`, `unshare`
//! and `nsenter`. It fails only if driftkv breaks a promise.
//!
//! - `network`: the two sides, and the cut between them.
//! - `stores`: the settings and the processes.
//! - `client`: how an application reaches a store.
//! - `visits`: what it sends.
//! - `tally`: what came of that.
//! - `report`: the page.

mod client;
mod network;
mod report;
mod stores;
mod tally;
mod visits;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use tokio::runtime::Builder;

use self::client::Client;
use self::network::{Network, Side};
use self::stores::{Setup, Store};
use self::tally::Tally;
use self::visits::Request;

const NAME: &str = "sentinel::sessions_and_a_rate_limit_go_through_a_kill_and_a_cut";
/// Names the folder of Valkey's programs. It is set only within the experiment's network.
const VALKEY: &str = "DRIFTKV_TEST_VALKEY";

/// The schedule of a run, in seconds.
const FAULT_FROM: u64 = 5;
const FAULT_TO: u64 = 25;
const END: u64 = 40;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    /// The processes of the first machine are killed, and started again. It has Valkey's primary.
    Kill,
    /// No packet passes between the sides.
    Cut,
}

#[test]
#[ignore = "it takes two minutes and installs Valkey: make test T=sentinel"]
fn sessions_and_a_rate_limit_go_through_a_kill_and_a_cut() {
    let Some(valkey) = std::env::var_os(VALKEY) else { return run_in_own_network() };
    let network = Network::new();
    let runs = [Fault::Kill, Fault::Cut].map(|fault| (fault, run(&network, Path::new(&valkey), fault)));
    // A test is at TARGET/PROFILE/deps/TEST.
    let folder = std::env::current_exe().unwrap().ancestors().nth(3).unwrap().join("sentinel");
    let report = report::of(&runs);
    driftkv_lab::report::write(&folder, &report).unwrap();
    println!("{}\n{}", driftkv_lab::report::summary_md(&report), folder.join("report.html").display());
    assert_eq!(report.outcome, driftkv_judge::Verdict::Holds);
}

/// Runs this test again, in a network that reaches nothing else. So Valkey is installed first.
fn run_in_own_network() {
    if !network::is_possible() {
        return driftkv_harness::skip::because("this system allows no network namespaces (unshare -rn, ip, nsenter)");
    }
    let script = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../valkey");
    let installed = Command::new(script).stderr(Stdio::inherit()).output().unwrap();
    assert!(installed.status.success(), "tests/valkey could not install Valkey");
    let mut again = Command::new("unshare");
    again.arg("-rn").arg(std::env::current_exe().unwrap()).args(["--exact", NAME, "--ignored", "--nocapture"]);
    again.env(VALKEY, String::from_utf8(installed.stdout).unwrap().trim());
    let ended = again.stderr(Stdio::inherit()).output().unwrap();
    let said = String::from_utf8_lossy(&ended.stdout);
    print!("{said}");
    assert!(ended.status.success() && said.contains("running 1 test\n"), "the experiment failed, see above");
}

/// Sends new stores through one fault. The tallies are in the order of `Setup::ALL`.
fn run(network: &Network, valkey: &Path, fault: Fault) -> Vec<Tally> {
    let mut stores = Setup::ALL.map(|setup| Store::start(setup, network, valkey));
    block_on(join_all(stores.iter().map(async |store| {
        store.form().await;
        visits::prepare(&Client::new(store.setup, Side::East)).await;
    })));
    let began = Instant::now();
    let sleep_until = |second| thread::sleep(Duration::from_secs(second).saturating_sub(began.elapsed()));
    let [west, east] = thread::scope(|scope| {
        let sides = Side::BOTH.map(|side| scope.spawn(move || visit(network, side, began)));
        sleep_until(FAULT_FROM);
        match fault {
            Fault::Kill => stores.iter_mut().for_each(Store::kill_first),
            Fault::Cut => network.set_cut(true),
        }
        sleep_until(FAULT_TO);
        match fault {
            Fault::Kill => stores.iter_mut().for_each(Store::start_first),
            Fault::Cut => network.set_cut(false),
        }
        sides.map(|side| side.join().unwrap())
    });
    block_on(join_all(stores.iter().zip(west.into_iter().zip(east)).map(async |(store, (west, east))| {
        store.settle().await;
        let requests = [west, east].concat();
        let left = visits::read_all(&Client::new(store.setup, Side::East), &requests).await;
        Tally::new(&requests, &left)
    })))
}

/// Runs the clients of one side on this thread, and returns the requests to each store.
fn visit(network: &Network, side: Side, began: Instant) -> Vec<Vec<Request>> {
    network.enter(side);
    block_on(join_all(Setup::ALL.map(async |setup| visits::send_all(&Client::new(setup, side), side, began).await)))
}

/// A socket belongs to the network of the thread that opens it, so the work stays on this one.
fn block_on<T>(work: impl Future<Output = T>) -> T {
    Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
}
