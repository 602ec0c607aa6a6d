//! The connections of one port: whose they are, and how much memory they make the node hold.
//!
//! A connection belongs to the user of its first accepted call. When room is short, the user who has most loses
//! connections, or is refused if it is the one who asks.
//! Invariant: a request takes no lock here unless it is the first of its connection, its reply is large, or a budget is
//! used up.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex, OnceLock, Weak};

use driftkv_proto::v1;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::{UserName, lock, named};
use crate::security::Remote;

/// How many bytes a client may send over HTTP/2 before the node has read them.
pub const WINDOW_BYTES: u32 = 8 << 20;
/// Reads are refused while the port has so many bytes of unread replies. What cannot be refused may take as much
/// again, and so may the unread requests.
pub(super) const BUDGET_BYTES: usize = 256 << 20;
/// The same for a port that counts only the replies that strangers can get.
const STRANGERS_BUDGET_BYTES: usize = 16 << 20;
/// The same for the unary calls of one connection.
pub(super) const CONNECTION_BYTES_MAX: usize = 32 << 20;
/// A connection with less than this is no cause of a shortage.
const FEW_BYTES: usize = 64 << 10;
/// A reader without progress is dropped after the first time, or after the second if its memory is needed.
const STALLED_MS: (u64, u64) = (60_000, 1_000);
/// A connection is also dropped for its memory if one large reply has not moved for so long, although others have.
const ABANDONED_MS: u64 = 10_000;
/// How long a connection stays whose tokens are all revoked. Its client may be about to show a new one.
const REVOKED_MS: u64 = 10_000;

/// Why a connection was refused or closed.
#[derive(Clone, Copy, Debug)]
enum Reason {
    NoRoom,
    Stalled,
    Memory,
    Revoked,
    Draining,
}

const REASONS: [&str; 5] = ["no_room", "stalled", "memory", "revoked", "draining"];

/// The connections of a port. Clones share them.
#[derive(Clone, Debug)]
pub struct Clients(Arc<Port>);

#[derive(Debug)]
struct Port {
    began: Instant,
    budget_bytes: usize,
    /// How many connections users may have together.
    seats_max: AtomicUsize,
    replies: AtomicUsize,
    requests: AtomicUsize,
    open: Mutex<Open>,
    dropped: [AtomicU64; REASONS.len()],
}

#[derive(Debug, Default)]
struct Open {
    clients: HashMap<u64, Client>,
    next: u64,
    /// How many of them have a user.
    seated: usize,
}

/// One connection. Clones share it.
#[derive(Clone)]
pub struct Client(Arc<Connection>);

struct Connection {
    port: Clients,
    number: u64,
    remote: Arc<Remote>,
    user: OnceLock<UserName>,
    cut: mpsc::Sender<()>,
    is_closed: AtomicBool,
    /// Whether it has called the HTTP API over HTTP/2.
    is_http2: AtomicBool,
    /// Whether it waits for the messages of Redis channels. It is not idle then, however long none comes.
    is_subscribed: AtomicBool,
    /// The same for the element of a blocking pop.
    is_popping: AtomicBool,
    /// The bytes of replies that it has not read.
    replies: AtomicUsize,
    /// How many of its calls read nothing now, and about how many bytes it has sent them since.
    blocked: AtomicUsize,
    requests: AtomicUsize,
    /// When it last took a part of a reply, or got one after it had taken all.
    progress_ms: AtomicU64,
    /// When it last took a part of each of its large replies.
    large_replies: Mutex<Vec<Weak<AtomicU64>>>,
    valid_ms: AtomicU64,
}

/// Bytes of a reply. They are given back when this is dropped.
#[derive(Debug)]
pub struct ReplyReservation {
    client: Client,
    bytes: usize,
    /// When a part last left, if the reply is large.
    progress_ms: Option<Arc<AtomicU64>>,
}

/// While this lives, what arrives on the connection counts as unread.
#[derive(Debug)]
pub struct Unread(Client);

impl Default for Clients {
    fn default() -> Clients {
        Clients::new(BUDGET_BYTES)
    }
}

impl Clients {
    /// The connections of the port for peers, or of that for administrators.
    pub fn without_users() -> Clients {
        Clients::new(STRANGERS_BUDGET_BYTES)
    }

    fn new(budget_bytes: usize) -> Clients {
        let (replies, requests, open, dropped) = Default::default();
        Clients(Arc::new(Port {
            began: Instant::now(),
            budget_bytes,
            seats_max: usize::MAX.into(),
            replies,
            requests,
            open,
            dropped,
        }))
    }

    /// Sets how many connections users may have together.
    pub fn limit(&self, seats_max: usize) {
        self.0.seats_max.store(seats_max, Relaxed);
    }

    /// Adds a connection, until [`Client::close`]. A message to `cut` must end it.
    pub fn open(&self, remote: Arc<Remote>, cut: mpsc::Sender<()>) -> Client {
        let mut open = lock(&self.0.open);
        open.next += 1;
        let (port, number, progress_ms, valid_ms) =
            (self.clone(), open.next, self.now_ms().into(), self.now_ms().into());
        let (user, is_closed, is_http2, is_subscribed, replies, blocked, requests, large_replies) = Default::default();
        let client = Client(Arc::new(Connection {
            port,
            number,
            remote,
            user,
            cut,
            is_closed,
            is_http2,
            is_subscribed,
            is_popping: AtomicBool::new(false),
            replies,
            blocked,
            requests,
            progress_ms,
            large_replies,
            valid_ms,
        }));
        open.clients.insert(number, client.clone());
        client
    }

    /// Drops the readers that make no progress, and the connections whose tokens are revoked.
    pub fn sweep(&self, is_revoked: impl Fn(&Remote) -> bool) {
        let (now_ms, mut open) = (self.now_ms(), lock(&self.0.open));
        for client in Vec::from_iter(open.clients.values().cloned()) {
            if !is_revoked(&client.0.remote) {
                client.0.valid_ms.store(now_ms, Relaxed);
            }
            if client.is_stalled(now_ms, STALLED_MS.0) {
                open.cut(&client, Reason::Stalled);
            } else if now_ms.saturating_sub(client.0.valid_ms.load(Relaxed)) > REVOKED_MS {
                open.cut(&client, Reason::Revoked);
            }
        }
    }

    /// Drops the HTTP/2 connections of the HTTP API. Their server has no way to end only some of them gently.
    pub fn close_http2(&self) {
        let mut open = lock(&self.0.open);
        for client in Vec::from_iter(open.clients.values().filter(|it| it.0.is_http2.load(Relaxed)).cloned()) {
            open.cut(&client, Reason::Draining);
        }
    }

    /// Counts a connection that found no room.
    pub fn refused(&self) {
        self.count(Reason::NoRoom);
    }

    /// How many connections were refused or closed, for each reason.
    pub fn dropped(&self) -> Vec<(&'static str, u64)> {
        REASONS.into_iter().zip(self.0.dropped.iter().map(|count| count.load(Relaxed))).collect()
    }

    /// What `Status` says.
    pub fn status(&self) -> v1::ClientStatus {
        let open = lock(&self.0.open);
        let unread = open.sums(Client::replies);
        let users = open.sums(|_| 1).into_iter().map(|(user, count)| v1::UserLoad {
            user: user.to_owned(),
            connections: count as u64,
            unread_bytes: unread.get(user).copied().unwrap_or(0) as u64,
        });
        v1::ClientStatus { connections_max: self.0.seats_max.load(Relaxed) as u64, users: users.collect() }
    }

    /// Closes connections until the others hold less than `bytes_max`, and returns whether they do. `may_close` also
    /// gets the sums of all users.
    fn shed(
        &self,
        held: fn(&Client) -> usize,
        bytes_max: usize,
        may_close: impl Fn(&Client, &Sums<'_>) -> bool,
    ) -> bool {
        let mut open = lock(&self.0.open);
        loop {
            let sums = open.sums(held);
            if sums.values().sum::<usize>() < bytes_max {
                return true;
            }
            let holders = open.clients.values().filter(|client| held(client) > 0 && may_close(client, &sums));
            let Some(largest) = holders.max_by_key(|client| (sums.get(client.user()), held(client))).cloned() else {
                return false;
            };
            open.cut(&largest, Reason::Memory);
        }
    }

    fn count(&self, reason: Reason) {
        self.0.dropped.get(reason as usize).map(|count| count.fetch_add(1, Relaxed));
    }

    fn now_ms(&self) -> u64 {
        self.0.began.elapsed().as_millis() as u64
    }
}

/// How much each user has.
type Sums<'a> = BTreeMap<&'a str, usize>;

impl Open {
    fn sums(&self, held: fn(&Client) -> usize) -> Sums<'_> {
        let mut sums = Sums::new();
        for client in self.clients.values().filter(|client| held(client) > 0) {
            *sums.entry(client.user()).or_default() += held(client);
        }
        sums
    }

    fn cut(&mut self, client: &Client, reason: Reason) {
        tracing::debug!(address = %client.0.remote.address, user = client.user(), ?reason, "a connection is closed");
        let _ = client.0.cut.try_send(());
        client.0.port.count(reason);
        self.remove(client);
    }

    fn remove(&mut self, client: &Client) {
        client.0.is_closed.store(true, Relaxed);
        self.seated -= self.clients.remove(&client.0.number).map_or(0, |client| client.seats());
    }
}

impl Client {
    /// Gives the connection to `user`, unless it has one. Errors: a sentence that says why there is no room.
    pub fn seat(&self, user: &UserName) -> Result<(), String> {
        if self.seats() > 0 {
            return Ok(());
        }
        let (mut open, seats_max) = (lock(&self.0.port.0.open), self.0.port.0.seats_max.load(Relaxed));
        if open.seated >= seats_max && self.seats() == 0 {
            let sums = open.sums(Client::seats);
            let count = |user: &str| sums.get(user).copied().unwrap_or(0);
            let others =
                open.clients.values().filter(|other| other.seats() > 0 && count(other.user()) > count(user) + 1);
            let idleness = |other: &Client| (!other.waits(), u64::MAX - other.0.progress_ms.load(Relaxed));
            let idlest = others.max_by_key(|other| (count(other.user()), idleness(other)));
            let Some(idlest) = idlest.cloned() else {
                self.0.port.refused();
                let (who, own) = (named(user), count(user));
                return Err(format!(
                    "no room: {seats_max} connections are open, and {who} has {own} of them; use those, or try again in a second"
                ));
            };
            open.cut(&idlest, Reason::NoRoom);
        }
        open.seated += usize::from(!self.0.is_closed.load(Relaxed) && self.0.user.set(Arc::clone(user)).is_ok());
        Ok(())
    }

    /// Ends the connection, because it alone holds too much. Its socket must fail with the returned error.
    pub fn cut_for_memory(&self) -> io::Error {
        lock(&self.0.port.0.open).cut(self, Reason::Memory);
        io::ErrorKind::ConnectionAborted.into()
    }

    /// It calls the HTTP API over HTTP/2.
    pub fn note_http2(&self) {
        self.0.is_http2.store(true, Relaxed);
    }

    /// A subscriber is the last of its user's connections that must make room for another user.
    pub fn set_subscribed(&self, is_subscribed: bool) {
        self.0.is_subscribed.store(is_subscribed, Relaxed);
    }

    /// The same holds for a connection in a blocking pop.
    pub fn set_popping(&self, is_popping: bool) {
        self.0.is_popping.store(is_popping, Relaxed);
    }

    fn waits(&self) -> bool {
        self.0.is_subscribed.load(Relaxed) || self.0.is_popping.load(Relaxed)
    }

    /// The connection has ended.
    pub fn close(&self) {
        lock(&self.0.port.0.open).remove(self);
    }

    /// Makes room for the reply to a unary read. One that is alone fits, however large it is.
    /// Errors: a sentence that says why there is no room.
    pub fn reserve_unary(&self, bytes: usize) -> Result<ReplyReservation, String> {
        if self.replies() > FEW_BYTES && self.replies().saturating_add(bytes) > CONNECTION_BYTES_MAX {
            return Err(format!("this connection has left {} MiB of replies unread", CONNECTION_BYTES_MAX >> 20));
        }
        self.reserve(bytes)
    }

    /// The same without the limit of the connection, because a session reads fewer requests instead.
    pub fn reserve(&self, bytes: usize) -> Result<ReplyReservation, String> {
        let (port, budget_bytes) = (&self.0.port, self.budget_bytes());
        if port.0.replies.load(Relaxed) >= budget_bytes && self.replies() + bytes > FEW_BYTES {
            let now_ms = port.now_ms();
            let may_close = |other: &Client, sums: &Sums<'_>| {
                let [ours, theirs] = [self, other].map(|client| sums.get(client.user()).copied().unwrap_or(0));
                let is_stranger = self.has_user() && !other.has_user();
                is_stranger || theirs > 2 * ours || (theirs >= ours && other.wastes_memory(now_ms))
            };
            if self.0.is_closed.load(Relaxed) || !port.shed(Client::replies, budget_bytes, may_close) {
                let mebibytes = budget_bytes >> 20;
                return Err(format!("this node holds {mebibytes} MiB of unread replies; try again in a second"));
            }
        }
        Ok(self.hold(bytes))
    }

    /// Counts a reply that cannot be refused.
    pub fn hold(&self, bytes: usize) -> ReplyReservation {
        let budget_bytes = self.budget_bytes();
        if self.0.port.0.replies.load(Relaxed) >= 2 * budget_bytes {
            // A single reply may be larger than the budget, and is left alone while it is being read.
            let now_ms = self.0.port.now_ms();
            let may_close = |other: &Client, sums: &Sums<'_>| {
                let rest = sums.values().sum::<usize>().saturating_sub(other.replies());
                other.wastes_memory(now_ms) || (rest >= budget_bytes && other.replies() > FEW_BYTES)
            };
            self.0.port.shed(Client::replies, 2 * budget_bytes, may_close);
        }
        self.0.port.0.replies.fetch_add(bytes, Relaxed);
        // Order: the time comes first, or a connection that was idle would look stalled for a moment.
        if self.replies() == 0 {
            self.note_progress();
        }
        self.0.replies.fetch_add(bytes, Relaxed);
        ReplyReservation { client: self.clone(), bytes, progress_ms: (bytes > FEW_BYTES).then(|| self.watch_reply()) }
    }

    fn watch_reply(&self) -> Arc<AtomicU64> {
        let (progress_ms, mut watched) = (Arc::new(AtomicU64::new(self.0.port.now_ms())), lock(&self.0.large_replies));
        watched.retain(|reply| reply.strong_count() > 0);
        watched.push(Arc::downgrade(&progress_ms));
        progress_ms
    }

    /// One of its calls reads nothing for now.
    pub fn leave_unread(&self) -> Unread {
        self.0.blocked.fetch_add(1, Relaxed);
        Unread(self.clone())
    }

    /// So many bytes have arrived on the socket.
    pub fn received(&self, bytes: usize) {
        let (port, requests) = (&self.0.port, |client: &Client| client.0.requests.load(Relaxed));
        if self.0.blocked.load(Relaxed) == 0 {
            return;
        }
        let bytes = bytes.min((WINDOW_BYTES as usize).saturating_sub(requests(self)));
        // Order: the port's sum grows first and shrinks last, so that it never falls below 0.
        let is_over = port.0.requests.fetch_add(bytes, Relaxed) >= self.budget_bytes();
        self.0.requests.fetch_add(bytes, Relaxed);
        if self.0.blocked.load(Relaxed) == 0 {
            self.consumed(usize::MAX);
        } else if is_over {
            port.shed(requests, self.budget_bytes(), |_, _| true);
        }
    }

    /// A call has read so many bytes.
    pub fn consumed(&self, bytes: usize) {
        let less = |held: usize| (held > 0).then(|| held.saturating_sub(bytes));
        if let Ok(before) = self.0.requests.fetch_update(Relaxed, Relaxed, less) {
            self.0.port.0.requests.fetch_sub(before.min(bytes), Relaxed);
        }
    }

    fn note_progress(&self) {
        self.0.progress_ms.store(self.0.port.now_ms(), Relaxed);
    }

    fn is_stalled(&self, now_ms: u64, for_ms: u64) -> bool {
        self.replies() > 0 && now_ms.saturating_sub(self.0.progress_ms.load(Relaxed)) >= for_ms
    }

    /// Whether it has stalled, or has abandoned a reply. Over HTTP/2, a client can do that and go on with other requests.
    fn wastes_memory(&self, now_ms: u64) -> bool {
        let is_abandoned =
            |progress_ms: Arc<AtomicU64>| now_ms.saturating_sub(progress_ms.load(Relaxed)) >= ABANDONED_MS;
        self.is_stalled(now_ms, STALLED_MS.1)
            || lock(&self.0.large_replies).iter().filter_map(Weak::upgrade).any(is_abandoned)
    }

    fn budget_bytes(&self) -> usize {
        self.0.port.0.budget_bytes
    }

    fn user(&self) -> &str {
        self.0.user.get().map_or("", |user| user)
    }

    fn seats(&self) -> usize {
        self.0.user.get().iter().count()
    }

    /// Whether a call of it was accepted on a secured node.
    pub fn has_user(&self) -> bool {
        self.seats() > 0
    }

    /// How many bytes of replies it has not read.
    pub fn replies(&self) -> usize {
        self.0.replies.load(Relaxed)
    }
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Client").field(&self.0.remote.address).finish()
    }
}

impl ReplyReservation {
    /// A part of the reply has left.
    pub fn note_progress(&self) {
        self.client.note_progress();
        if let Some(progress_ms) = &self.progress_ms {
            progress_ms.store(self.client.0.port.now_ms(), Relaxed);
        }
    }
}

impl Drop for ReplyReservation {
    fn drop(&mut self) {
        self.client.0.replies.fetch_sub(self.bytes, Relaxed);
        self.client.0.port.0.replies.fetch_sub(self.bytes, Relaxed);
    }
}

impl Drop for Unread {
    fn drop(&mut self) {
        if self.0.0.blocked.fetch_sub(1, Relaxed) == 1 {
            self.0.consumed(usize::MAX);
        }
    }
}
