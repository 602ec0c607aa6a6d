//! What sharing costs the region that writes, how soon a write is readable in the other one, and what crosses after a
//! cut and when a region fills. Each region has three nodes, and they are 80 ms apart.

use std::time::{Duration, Instant};

use driftkv_harness::cluster::{Cluster, SOON, Shape};
use driftkv_harness::regions::trials::{self, CatchUp, SHARED};
use driftkv_harness::regions::{Link, delivered, start};
use driftkv_harness::usage::Usage;
use driftkv_proto::client::{Client, GetOptions, PutOptions};
use tokio::task::JoinSet;

use super::runs::{Bench, Kind, Run};
use super::turns::Turns;

const DELAY_MS: u64 = 80;
/// The bucket that the closed loops write.
const LOADED: &str = "lab";
const ROUNDS: u32 = 9;
const IN_FLIGHT: u32 = 64;
const PUTS_PER_SECOND: u32 = 1_000;
/// One in so many of these puts is looked for in the other region, with so many milliseconds between the gets.
const SAMPLE: usize = 20;
const LOOK_MS: u64 = 10;
const CUT_KEYS: usize = 2_000;
const REAP_AFTER_SECONDS: u64 = 10;

/// How much is measured.
pub struct Sizes {
    /// The keys of the closed loops.
    pub keys: u64,
    /// How long each side of a comparison runs.
    pub time: Duration,
    /// The length of each cut.
    pub cut: Duration,
    /// The keys with which a region fills.
    pub full_keys: usize,
}

/// A cluster under load, and the region with which it is linked, if any.
struct Sender {
    bench: Bench,
    other: Option<(Cluster, Link)>,
}

fn apart(delay_ms: u64) -> Shape {
    if delay_ms == 0 { Shape::of(3) } else { Shape::of(3).with("--region-delay", &format!("{delay_ms}ms")) }
}

fn met(is_met: bool) -> &'static str {
    if is_met { "met" } else { "NOT met" }
}

/// Prints each figure as soon as it is known, because all of them take half an hour.
pub async fn print_figures(Sizes { keys, time, cut, full_keys }: Sizes) {
    print_costs(keys, time).await;
    print_lag(time).await;
    for (what, shape) in
        [("", apart(DELAY_MS)), (" with room for 100 pending keys", apart(DELAY_MS).with("--pending-keys-max", "100"))]
    {
        let CatchUp { states_per_key, took, .. } = trials::cut(&shape, CUT_KEYS, cut).await;
        println!("after a cut of at least {cut:.0?}{what}, in which no request has failed and nothing was lost");
        println!("  {states_per_key:.2} states for each of {} changed keys, in {took:.1?}", 2 * CUT_KEYS);
    }
    let CatchUp { states_per_key, bytes_per_byte, took } = trials::fill(&apart(DELAY_MS), full_keys).await;
    println!("a new region fills with {full_keys} keys under load in {took:.0?}, while a sender is killed");
    println!(
        "  {states_per_key:.2} states for each key, {bytes_per_byte:.2} times their bytes (at most 1.1, {})",
        met(bytes_per_byte <= 1.1)
    );
    let (clusters, _link) =
        start(&apart(DELAY_MS).with("--reap-after", &format!("{REAP_AFTER_SECONDS}s")), SHARED.bucket).await;
    let ratio = trials::reap(&clusters, 1_000, 4 * SOON).await.as_secs_f64() / REAP_AFTER_SECONDS as f64;
    println!(
        "deleted keys leave all disks after {ratio:.2} times a reapAfter of {REAP_AFTER_SECONDS} s (at most 2, {})",
        met(ratio <= 2.0)
    );
}

impl Sender {
    /// `link` has the delay and the shared bucket.
    async fn new(keys: u64, link: Option<(u64, &str)>) -> Sender {
        let (cluster, other) = match link {
            Some((delay_ms, bucket)) => {
                let ([eu, us], link) = start(&apart(delay_ms), bucket).await;
                (eu, Some((us, link)))
            }
            None => (Cluster::start(Shape::of(3)).await, None),
        };
        cluster.all_reach_each_other().await;
        let mut sender = Sender { bench: Bench::new(cluster, keys, SHARED.value_bytes), other };
        sender.bench.fill(256, |_| ()).await;
        sender.drain().await;
        sender
    }

    async fn drain(&mut self) {
        if let Some((other, _)) = &self.other {
            delivered([&*self.bench.cluster(), other]).await;
        }
    }

    /// The processor time includes what this region does until the other one has the puts.
    async fn run(&mut self, kind: Kind, in_flight: u32, time: Duration) -> Run {
        let pids = self.bench.cluster().pids();
        let (before, run) = (Usage::read_all(&pids), self.bench.run(kind, in_flight, time).await);
        self.drain().await;
        Run { nodes_cpu_us_per_op: (Usage::read_all(&pids) - before).cpu_us as f64 / run.ops as f64, ..run }
    }
}

async fn print_costs(keys: u64, time: Duration) {
    let mut sides = [Sender::new(keys, None).await, Sender::new(keys, Some((DELAY_MS, SHARED.bucket))).await];
    println!("us of the sending region's CPU for a put, without and with a link; medians of {ROUNDS} rounds");
    let compare = async |sides: &mut [Sender; 2]| {
        let turns =
            Turns::take(ROUNDS, async |side| sides[side].run(Kind::Puts, IN_FLIGHT, time * 3 / ROUNDS).await).await;
        turns.compare(|run| run.nodes_cpu_us_per_op)
    };
    println!("  in a bucket that is not shared: {}", compare(&mut sides).await);
    sides[1] = Sender::new(keys, None).await;
    let beside = Turns::take(ROUNDS, async |side| {
        let [measured, neighbour] = &mut sides;
        let run = async |sender: &mut Sender| sender.run(Kind::Puts, IN_FLIGHT, time * 3 / ROUNDS).await;
        if side == 0 { run(measured).await } else { tokio::join!(run(measured), run(neighbour)).0 }
    });
    let beside = beside.await.compare(|run| run.nodes_cpu_us_per_op);
    println!("  without a link, but beside another busy cluster, as the receiving region is one: {beside}");
    sides[1] = Sender::new(keys, Some((DELAY_MS, LOADED))).await;
    let shared = compare(&mut sides).await;
    println!("  in a shared bucket: {shared} (at most 1.25, {})", met(shared.ratio <= 1.25));
    sides[0] = Sender::new(keys, Some((0, LOADED))).await;
    for kind in [Kind::Puts, Kind::Gets] {
        let turns = Turns::take(ROUNDS, async |side| sides[side].run(kind, 1, time / ROUNDS).await).await;
        let p99 = turns.compare(|run| run.p99_us as f64);
        println!("p99 of {kind:?} in us, 0 and {DELAY_MS} ms apart: {p99:.0} (at most 1.1, {})", met(p99.ratio <= 1.1));
    }
}

/// Puts a key. Returns how many milliseconds after its acknowledgement `other` has shown it, if that is asked.
async fn put_and_look(own: Client, other: Option<Client>, number: usize) -> Option<f64> {
    let options = PutOptions { timeout: Some(SOON), ..Default::default() };
    own.put(SHARED.bucket, SHARED.key(number), SHARED.value(number, 1), options).await.expect("a put");
    let (other, began, every) = (other?, Instant::now(), Duration::from_millis(LOOK_MS));
    let mut looks = tokio::time::interval_at((began + Duration::from_millis(DELAY_MS)).into(), every);
    while began.elapsed() < SOON {
        looks.tick().await;
        if SHARED.get(&other, number, GetOptions::default()).await.is_ok_and(|values| !values.is_empty()) {
            break;
        }
    }
    Some(began.elapsed().as_secs_f64() * 1e3)
}

async fn print_lag(time: Duration) {
    let (clusters, link) = start(&apart(DELAY_MS), SHARED.bucket).await;
    let [own, other] = clusters.each_ref().map(|cluster| [0, 1, 2].map(|node| cluster.client_of(node)));
    let (puts, before) = ((3 * time.as_secs() * u64::from(PUTS_PER_SECOND)) as usize, link.bytes());
    let (mut ticks, mut running) = (tokio::time::interval(Duration::from_secs(1) / PUTS_PER_SECOND), JoinSet::new());
    for number in 0..puts {
        ticks.tick().await;
        running.spawn(put_and_look(
            own[number % 3].clone(),
            (number % SAMPLE == 0).then(|| other[number % 3].clone()),
            number,
        ));
    }
    let mut lags: Vec<f64> = running.join_all().await.into_iter().flatten().collect();
    lags.sort_by(f64::total_cmp);
    delivered(&clusters).await;
    let ([p50, p99], kib) =
        ([50, 99].map(|share| lags[lags.len() * share / 100]), (link.bytes() - before) as f64 / puts as f64 / 1_024.0);
    let ratio = p99 / DELAY_MS as f64;
    println!(
        "{PUTS_PER_SECOND} puts of 1 KiB a second are readable in the other region after {p50:.0} ms (p50) and {p99:.0} ms (p99)"
    );
    println!("  p99 / one-way delay: {ratio:.2} (at most 3, {})", met(ratio <= 3.0));
    println!("  KiB across for a put, in both directions: {kib:.2} (at most 1.3, {})", met(kib <= 1.3));
}
