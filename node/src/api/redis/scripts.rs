//! The scripts that clients have loaded at this node, by their SHA-1.
//!
//! A node asks its peers before it answers `NOSCRIPT`. A client behind one address loads a script and retries only
//! once, each time on any of its connections.
//! Invariant: memory is limited. The scripts that only `EVAL` has brought go first, because their clients have the text
//! at hand. Among equals the oldest goes.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use driftkv_core::redis::Frame;
use driftkv_proto::client::Connector;
use driftkv_proto::{peer, v1};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::sync::Semaphore;

use super::lua;
use crate::peers::Identity;
use crate::security::Security;

/// How many scripts a node keeps. Each has at most [`lua::TEXT_BYTES_MAX`].
const SCRIPTS_MAX: usize = 1_024;
/// How long the peers have to answer, and how many questions are under way.
const PEERS_TIMEOUT: Duration = Duration::from_secs(1);
const QUESTIONS_MAX: usize = 8;
/// How many scripts one `SCRIPT EXISTS` may name.
const EXISTS_MAX: usize = 64;

type Sha1 = [u8; 20];

/// The scripts of a node. Clones share them.
#[derive(Clone, Debug)]
pub struct Scripts {
    known: Arc<Mutex<Known>>,
    questions: Arc<Semaphore>,
    /// One script is compiled at a time.
    compiler: Arc<Semaphore>,
}

#[derive(Debug, Default)]
struct Known {
    /// Each text, with whether `SCRIPT LOAD` or a peer has brought it.
    texts: HashMap<Sha1, (Bytes, bool)>,
    oldest_first: VecDeque<Sha1>,
}

impl Default for Scripts {
    fn default() -> Scripts {
        let [questions, compiler] = [QUESTIONS_MAX, 1].map(|permits| Arc::new(Semaphore::new(permits)));
        Scripts { known: Arc::default(), questions, compiler }
    }
}

impl Scripts {
    /// Answers a peer.
    pub fn answer(&self, request: &v1::ScriptRequest) -> v1::ScriptReply {
        if request.sha1.is_empty() {
            *self.known() = Known::default();
        }
        v1::ScriptReply { text: Sha1::try_from(&request.sha1[..]).ok().and_then(|sha1| self.get(sha1)) }
    }

    /// The text that an `EVAL` or `EVALSHA` with these words would run, if it is loaded here.
    pub(super) fn known_text(&self, command: &[u8], words: &[Bytes]) -> Option<Bytes> {
        let [first, _, ..] = words else { return None };
        let is = |name: &[u8]| command.eq_ignore_ascii_case(name);
        self.get(if is(b"EVAL") { sha1(first) } else { from_hex(first).filter(|_| is(b"EVALSHA"))? })
    }

    /// The same for a script that may have to be loaded, or fetched from a peer.
    pub(super) async fn text(&self, identity: &Identity, command: &str, words: &[Bytes]) -> Result<Bytes, Frame> {
        let first = words.first().ok_or_else(Frame::syntax_error)?;
        if command == "EVAL" {
            self.check(first).await?;
            self.keep(first.clone(), false);
            return Ok(first.clone());
        }
        self.find(identity, first).await.ok_or(Frame::Error("NOSCRIPT No matching script.".into()))
    }

    /// `SCRIPT LOAD`.
    pub(super) async fn load(&self, text: &Bytes) -> Result<Frame, Frame> {
        self.check(text).await?;
        Ok(Frame::Bulk(hex(self.keep(text.clone(), true)).into()))
    }

    /// Some texts take long to compile, so that is done beside the thread of the sockets.
    async fn check(&self, text: &Bytes) -> Result<(), Frame> {
        if self.get(sha1(text)).is_none() {
            let (turn, text) = (Arc::clone(&self.compiler).acquire_owned().await, text.clone());
            let check = move || lua::check(&text).map(|()| drop(turn));
            tokio::task::spawn_blocking(check).await.map_err(Frame::error)??;
        }
        Ok(())
    }

    /// `SCRIPT EXISTS`.
    pub(super) async fn exist(&self, identity: &Identity, names: &[Bytes]) -> Result<Frame, Frame> {
        if names.len() > EXISTS_MAX {
            return Err(Frame::error(format_args!("more than {EXISTS_MAX} scripts are beyond the limit of driftkv")));
        }
        let found = futures_util::future::join_all(names.iter().map(|name| self.find(identity, name))).await;
        Ok(Frame::Array(found.iter().map(|text| text.is_some().into()).collect()))
    }

    /// `SCRIPT FLUSH`. A peer that is away keeps its scripts, which does no harm.
    pub(super) async fn forget_everywhere(&self, identity: &Identity) {
        self.ask_peers(identity, Bytes::new()).await;
        *self.known() = Known::default();
    }

    async fn find(&self, identity: &Identity, name: &[u8]) -> Option<Bytes> {
        let wanted = from_hex(name)?;
        if let Some(text) = self.get(wanted) {
            return Some(text);
        }
        let text = self.ask_peers(identity, Bytes::copy_from_slice(&wanted)).await?;
        (text.len() <= lua::TEXT_BYTES_MAX && self.keep(text.clone(), true) == wanted).then_some(text)
    }

    /// The first text that a peer has.
    async fn ask_peers(&self, identity: &Identity, sha1: Bytes) -> Option<Bytes> {
        let ask = |address: String| {
            let (tls, sha1) = (identity.security.as_ref().map(Security::dialling), sha1.clone());
            async move {
                let mut peer = peer::dial(&Connector::default(), &address, tls).await.ok()?;
                peer.script(v1::ScriptRequest { sha1 }).await.ok()?.into_inner().text
            }
        };
        let first_text = async {
            let _turn = self.questions.acquire().await;
            let mut answers: FuturesUnordered<_> = identity.peer_addresses().into_iter().map(ask).collect();
            loop {
                if let Some(text) = answers.next().await? {
                    return Some(text);
                }
            }
        };
        tokio::time::timeout(PEERS_TIMEOUT, first_text).await.ok()?
    }

    fn get(&self, sha1: Sha1) -> Option<Bytes> {
        self.known().texts.get(&sha1).map(|(text, _)| text.clone())
    }

    fn keep(&self, text: Bytes, is_loaded: bool) -> Sha1 {
        let (name, mut known) = (sha1(&text), self.known());
        let Known { texts, oldest_first } = &mut *known;
        if let Some((_, was_loaded)) = texts.get_mut(&name) {
            *was_loaded |= is_loaded;
            return name;
        }
        if texts.len() >= SCRIPTS_MAX {
            let place = oldest_first.iter().position(|name| matches!(texts.get(name), Some((_, false))));
            oldest_first.remove(place.unwrap_or(0)).and_then(|evicted| texts.remove(&evicted));
        }
        texts.insert(name, (text, is_loaded));
        oldest_first.push_back(name);
        name
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) fn sha1(text: &[u8]) -> Sha1 {
    ring::digest::digest(&ring::digest::SHA1_FOR_LEGACY_USE_ONLY, text).as_ref().try_into().unwrap_or_default()
}

pub(super) fn hex(sha1: Sha1) -> String {
    sha1.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn from_hex(name: &[u8]) -> Option<Sha1> {
    let digit = |byte: u8| char::from(byte).to_digit(16);
    let (pairs, []) = name.as_chunks() else { return None };
    let bytes = pairs.iter().take(21).map(|[high, low]| Some((digit(*high)? * 16 + digit(*low)?) as u8));
    bytes.collect::<Option<Vec<u8>>>()?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_that_were_only_evaluated_make_room_before_loaded_ones() {
        let scripts = Scripts::default();
        let keep = |number: usize, is_loaded| scripts.keep(format!("return {number}").into(), is_loaded);
        let [loaded, evaluated] = [keep(0, false), keep(1, false)];
        keep(0, true);
        (2..=SCRIPTS_MAX).for_each(|number| _ = keep(number, false));
        assert!(scripts.get(loaded).is_some() && scripts.get(evaluated).is_none());
        (2..=SCRIPTS_MAX + 1).for_each(|number| _ = keep(number, true));
        assert_eq!((scripts.get(loaded), scripts.known().texts.len()), (None, SCRIPTS_MAX));
    }
}
