//! Clients that race for two registers and a counter. Each stays with one node and repeats nothing.
//! Every value of a register is written once, and every write of it has a condition.

use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

use driftkv_load::resp::{Connection, Reply};
use tokio::time::{MissedTickBehavior, interval, timeout};

/// The clients begin their commands at the same moments, so that they race without filling the machine.
const PACE: Duration = Duration::from_millis(25);
const TIMEOUT: Duration = Duration::from_secs(2);
const REGISTERS: [&str; 2] = ["lock-a", "lock-b"];
const COUNTER: &str = "counter";

/// What a command did, or may have done. `None` stands for a missing key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    Read(Option<String>),
    /// A `SET NX` that won, or a transaction after `WATCH` and `GET`.
    Swap {
        from: Option<String>,
        to: Option<String>,
    },
    /// A `SET NX` that found a value.
    NotCreated,
    /// A transaction whose key had changed.
    Aborted,
    /// An `INCR`, with its reply if there was one.
    Increment(Option<i64>),
}

/// One command that was not refused.
#[derive(Clone, Debug)]
pub struct Note {
    pub client: u32,
    pub key: &'static str,
    pub start: Duration,
    /// `None` if the outcome is unknown.
    pub end: Option<Duration>,
    pub effect: Effect,
}

pub struct Clients {
    addresses: [String; 3],
    began: Instant,
    notes: RefCell<Vec<Note>>,
    is_stopped: Cell<bool>,
}

impl Clients {
    pub fn new(addresses: [String; 3]) -> Self {
        Self { addresses, began: Instant::now(), notes: RefCell::default(), is_stopped: Cell::new(false) }
    }

    /// Runs one client until `stop`.
    pub async fn work(&self, number: u32) {
        let (mut pace, mut kept) = (interval(PACE), None);
        pace.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut round = 0;
        while !self.is_stopped.get() {
            pace.tick().await;
            round += 1;
            let address = &self.addresses[number as usize % self.addresses.len()];
            let Some(connection) = kept.take() else {
                kept = timeout(TIMEOUT, Connection::open(address)).await.ok().and_then(Result::ok);
                continue;
            };
            let mut client = Client { all: self, number, connection };
            let (key, value) = (REGISTERS[rand::random_range(0..REGISTERS.len())], format!("{number}.{round}"));
            let served = match rand::random_range(0..8) {
                0 | 1 => client.create(key, value).await,
                2 | 3 => client.swap(key, Some(value)).await,
                4 => client.swap(key, None).await,
                5 => client.read([key, COUNTER][round % 2]).await.map(drop),
                _ => client.increment().await,
            };
            kept = served.map(|()| client.connection);
        }
    }

    /// How many commands have a known outcome.
    pub fn answered(&self) -> usize {
        self.notes.borrow().iter().filter(|note| note.end.is_some()).count()
    }

    pub fn stop(&self) {
        self.is_stopped.set(true);
    }

    pub fn into_notes(self) -> Vec<Note> {
        self.notes.into_inner()
    }
}

/// Its methods return `None` after a failure. The connection is then given up.
struct Client<'a> {
    all: &'a Clients,
    number: u32,
    connection: Connection,
}

impl Client<'_> {
    async fn create(&mut self, key: &'static str, value: String) -> Option<()> {
        let won = Effect::Swap { from: None, to: Some(value.clone()) };
        let effect = |reply: &Reply| match reply {
            Reply::Nil => Some(Effect::NotCreated),
            reply => (reply.text() == Some("OK")).then(|| won.clone()),
        };
        self.send(key, &[&["SET", key, &value, "NX"]], Some(won.clone()), effect).await.map(drop)
    }

    async fn swap(&mut self, key: &'static str, to: Option<String>) -> Option<()> {
        timeout(TIMEOUT, self.connection.call(&["WATCH", key])).await.ok()?.ok()?.text()?;
        let from = self.read(key).await?;
        if from.is_none() && to.is_none() {
            return timeout(TIMEOUT, self.connection.call(&["UNWATCH"])).await.ok()?.ok()?.text().map(drop);
        }
        let write = to.as_deref().map_or_else(|| vec!["DEL", key], |value| vec!["SET", key, value]);
        let won = Effect::Swap { from, to: to.clone() };
        let done = Reply::Array(vec![if to.is_some() { Reply::Text("OK".into()) } else { Reply::Integer(1) }]);
        let effect = |reply: &Reply| match reply {
            Reply::Nil => Some(Effect::Aborted),
            reply => (*reply == done).then(|| won.clone()),
        };
        self.send(key, &[&["MULTI"], &write, &["EXEC"]], Some(won.clone()), effect).await.map(drop)
    }

    async fn read(&mut self, key: &'static str) -> Option<Option<String>> {
        let value = |reply: &Reply| reply.text().map(str::to_owned);
        let effect = |reply: &Reply| matches!(reply, Reply::Nil | Reply::Text(_)).then(|| Effect::Read(value(reply)));
        self.send(key, &[&["GET", key]], None, effect).await.as_ref().map(value)
    }

    async fn increment(&mut self) -> Option<()> {
        let effect = |reply: &Reply| match reply {
            Reply::Integer(count) => Some(Effect::Increment(Some(*count))),
            _ => None,
        };
        self.send(COUNTER, &[&["INCR", COUNTER]], Some(Effect::Increment(None)), effect).await.map(drop)
    }

    /// Sends `commands`, and notes the `effect` of the last reply, or `perhaps` if the outcome is unknown.
    async fn send(
        &mut self,
        key: &'static str,
        commands: &[&[&str]],
        perhaps: Option<Effect>,
        effect: impl Fn(&Reply) -> Option<Effect>,
    ) -> Option<Reply> {
        let start = self.all.began.elapsed();
        let replies = timeout(TIMEOUT, self.connection.pipeline(commands)).await.ok().and_then(Result::ok);
        let end = Some(self.all.began.elapsed());
        let note = |end, effect| Note { client: self.number, key, start, end, effect };
        match replies.and_then(|mut replies| replies.pop()) {
            Some(reply) if reply.is_refusal() => None,
            None | Some(Reply::Error(_)) => {
                self.all.notes.borrow_mut().extend(perhaps.map(|effect| note(None, effect)));
                None
            }
            Some(reply) => {
                let effect = effect(&reply).unwrap_or_else(|| panic!("{commands:?} got the reply {reply:?}"));
                self.all.notes.borrow_mut().push(note(end, effect));
                Some(reply)
            }
        }
    }
}
