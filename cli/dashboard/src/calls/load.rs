//! A light load of gets and puts through all members, which ends by itself.
//! Invariants: at most one runs. It writes only to its own bucket, and its values expire.
//! Not here: which reads are stale (`load/ledger`).

mod ledger;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use driftkv_client::{Client, GetOptions, KvError, PutOptions};
use driftkv_proto::v1::Intent;
use tokio::task::JoinSet;
use tokio::time::{Instant, interval};

use super::check_faults_are_allowed;
use crate::Line;
use crate::api::{Level, Load, LoadOrder, LoadPreview, Nothing, Problem};
use crate::picture::ClusterView;
use crate::watch::Watcher;
use ledger::{KEYS, Ledger};

const BUCKET: &str = "dashboard-load";
const SECONDS_MAX: u32 = 600;
const RATE_DEFAULT: u32 = 50;
const RATE_MAX: u32 = 200;
/// The time limit of a request.
const TIMEOUT: Duration = Duration::from_secs(2);
/// As many as begin within that limit at the highest rate.
const IN_FLIGHT_MAX: usize = 400;
/// Values outlive the load by this much, so that no read finds one expired.
const AFTERLIFE: Duration = Duration::from_secs(60);

/// The load that runs, or the last one. Dropping this ends it.
#[derive(Default)]
pub struct Loads(Mutex<Option<(Arc<Run>, JoinSet<()>)>>);

struct Run {
    /// It begins each value, so that those of other loads are told apart.
    mark: String,
    rate: u32,
    quorums: [u32; 2],
    ttl: Duration,
    command: String,
    ends: Mutex<Instant>,
    ledger: Mutex<Ledger>,
}

pub fn preview(watcher: &Watcher, order: &LoadOrder) -> Result<LoadPreview, Problem> {
    let (seconds, rate) = (order.seconds, order.rate.unwrap_or(RATE_DEFAULT));
    if !(1..=SECONDS_MAX).contains(&seconds) || !(1..=RATE_MAX).contains(&rate) {
        let text = format!("A load lasts from 1 to {SECONDS_MAX} seconds, with 1 to {RATE_MAX} requests a second.");
        return Err(Problem::invalid(text));
    }
    let quorum =
        |flag, count: Option<u32>| count.filter(|it| *it > 0).map(|it| format!(" -{flag} {it}")).unwrap_or_default();
    let flags = format!(
        "--rate {rate} --duration {seconds}s{}{} --bucket {BUCKET} --keys {KEYS} --workers {KEYS} --own-keys \
         --writes overwrite --routing random --value-bytes 56 --timeout {}s",
        quorum('r', order.r),
        quorum('w', order.w),
        TIMEOUT.as_secs()
    );
    Ok(LoadPreview { command: watcher.cluster.command(Line::Load(&flags)) })
}

impl Loads {
    pub fn start(&self, watcher: &Arc<Watcher>, picture: &ClusterView, order: &LoadOrder) -> Result<Load, Problem> {
        check_faults_are_allowed(picture)?;
        let LoadPreview { command } = preview(watcher, order)?;
        let quorums = [order.r, order.w].map(|count| count.unwrap_or(0));
        let n = picture.layout.as_ref().map_or(0, |layout| layout.replication_factor);
        if quorums.iter().any(|count| *count > n) {
            return Err(Problem::invalid(format!("R and W can be at most N, which is {n}.")));
        }
        let mut last = lock(&self.0);
        if last.as_ref().is_some_and(|(run, _)| run.shown().is_running) {
            return Err(Problem::new("BUSY", "A load is running.").advise("Stop it first."));
        }
        let lasts = Duration::from_secs(order.seconds.into());
        let run = Arc::new(Run {
            mark: format!("{:08x}-", rand::random::<u32>()),
            rate: order.rate.unwrap_or(RATE_DEFAULT),
            quorums,
            ttl: lasts + AFTERLIFE,
            command,
            ends: Mutex::new(Instant::now() + lasts),
            ledger: Mutex::default(),
        });
        let mut task = JoinSet::new();
        task.spawn(Arc::clone(&run).send(Arc::clone(watcher)));
        *last = Some((Arc::clone(&run), task));
        Ok(run.shown())
    }

    pub fn stop(&self) -> Nothing {
        lock(&self.0).iter().for_each(|(run, _)| *lock(&run.ends) = Instant::now());
        Nothing {}
    }

    pub fn shown(&self) -> Option<Load> {
        lock(&self.0).as_ref().map(|(run, _)| run.shown())
    }
}

impl Run {
    async fn send(self: Arc<Self>, watcher: Arc<Watcher>) {
        watcher.add_event(Level::Busy, format!("A load of {} requests a second began.", self.rate));
        let (mut ticks, mut requests) = (interval(Duration::from_secs(1) / self.rate), JoinSet::new());
        loop {
            ticks.tick().await;
            if self.left().is_zero() {
                break;
            }
            while requests.try_join_next().is_some() {}
            // Ticks that a busy machine has missed are made up for, but never all at once.
            if requests.len() < IN_FLIGHT_MAX {
                requests.spawn(Arc::clone(&self).request(watcher.any_client()));
            }
        }
        let Load { reads, stale_reads, .. } = self.shown();
        watcher.add_event(Level::Ok, format!("The load ended, with {stale_reads} of {reads} reads stale."));
    }

    /// A put, or a get if the coin says so or a put of the key is under way.
    async fn request(self: Arc<Self>, client: Option<Client>) {
        let (index, is_put) = (rand::random_range(0..KEYS), rand::random());
        let write = if is_put { lock(&self.ledger).begin_write(index) } else { None };
        let outcome = match (client, write) {
            (Some(client), Some(number)) => self.put(&client, index, number).await,
            (Some(client), None) => self.get(&client, index).await,
            (None, _) => Err(KvError::invalid_argument("no client port of a member can be reached")),
        };
        let mut ledger = lock(&self.ledger);
        if write.is_some() {
            ledger.end_write(index, outcome.is_ok());
        }
        if let Err(error) = outcome {
            ledger.errors += 1;
            ledger.last_error = Some(error.to_string());
        }
    }

    async fn put(&self, client: &Client, index: usize, number: u64) -> Result<(), KvError> {
        let [r, w] = self.quorums;
        let options =
            PutOptions { intent: Intent::OverwriteAll, r, w, timeout: Some(TIMEOUT), ..PutOptions::default() };
        client.with_ttl(self.ttl).put(BUCKET, key(index), format!("{}{number}", self.mark), options).await.map(drop)
    }

    async fn get(&self, client: &Client, index: usize) -> Result<(), KvError> {
        // Order: a write that is acknowledged after the read has begun cannot make it stale.
        let newest = lock(&self.ledger).newest(index);
        let options = GetOptions { r: self.quorums[0], timeout: Some(TIMEOUT), ..GetOptions::default() };
        let reply = client.get(BUCKET, key(index), options).await?;
        let number = |value: &[u8]| str::from_utf8(value).ok()?.strip_prefix(&self.mark)?.parse().ok();
        let numbers: Vec<u64> = reply.siblings.iter().filter_map(|sibling| number(&sibling.value)).collect();
        lock(&self.ledger).judge(index, newest, &numbers);
        Ok(())
    }

    fn left(&self) -> Duration {
        lock(&self.ends).saturating_duration_since(Instant::now())
    }

    fn shown(&self) -> Load {
        let (left, ledger) = (self.left(), lock(&self.ledger));
        Load {
            is_running: !left.is_zero(),
            remaining_ms: left.as_millis() as u64,
            rate: self.rate,
            bucket: BUCKET,
            writes: ledger.writes,
            reads: ledger.reads,
            stale_reads: ledger.stale_reads,
            errors: ledger.errors,
            last_error: ledger.last_error.clone(),
            command: self.command.clone(),
        }
    }
}

fn key(index: usize) -> String {
    format!("key-{index}")
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
