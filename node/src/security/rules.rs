//! The mode, the users and the administrator, arranged so that a token is found by its hash.
//! Invariant: no token is kept or compared, so the time of a lookup reveals nothing about one.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use driftkv_core::quota::{Quota, UserQuota};
use driftkv_proto::security::folder::ACCESS;
use driftkv_proto::security::{Access, Mode, User, token_hash};
use driftkv_proto::v1;
use ring::hmac;

/// A shorter key for page tokens could be guessed.
const PAGE_KEY_BYTES_MIN: usize = 32;
/// How many revoked tokens are remembered for peers that return.
const REVOKED_MAX: usize = 256;

pub(super) struct Rules {
    pub(super) mode: Mode,
    pub(super) user_count: usize,
    pub(super) has_admin: bool,
    pub(super) page_key: hmac::Key,
    holders: HashMap<String, Holder>,
    /// The hashes of the tokens that earlier rules had, the newest first.
    pub(super) revoked: Vec<String>,
    /// The tokens that are refused because peers have revoked them, with the nonces of those processes.
    /// A restarted peer has forgotten its revocations, so it must not count as the same.
    pub(super) suspended: HashMap<String, BTreeSet<u64>>,
}

/// Whose a token is.
#[derive(Clone)]
pub(super) enum Holder {
    Admin,
    User { user: Arc<User>, number: u32, usage: Arc<Usage> },
}

/// How one token is used. It outlasts changes of the rules.
#[derive(Default)]
pub(super) struct Usage {
    pub(super) last_ms: AtomicU64,
    pub(super) sessions: AtomicU32,
}

/// Reads `access.yaml`.
/// Errors: what is wrong. It never quotes the file, which has a secret.
pub(super) fn parse(text: &str) -> Result<Access, String> {
    let access: Access = serde_saphyr::from_str(text).map_err(|error| {
        let line = error.location().map(|place| format!(" (see line {})", place.line())).unwrap_or_default();
        format!("{ACCESS} is damaged, or of a later release{line}")
    })?;
    if access.page_key.len() < PAGE_KEY_BYTES_MIN {
        return Err(format!("{ACCESS} needs a pageKey of at least {PAGE_KEY_BYTES_MIN} characters"));
    }
    Ok(access)
}

/// The quotas of the users that have one.
pub(super) fn quotas(access: &Access) -> Vec<UserQuota> {
    let all = access.users.iter().map(|user| UserQuota {
        name: user.name.clone(),
        patterns: user.write.clone(),
        quota: Quota { keys_max: user.max_keys, bytes_max: user.max_bytes },
    });
    all.filter(|user| user.quota != Quota::default()).collect()
}

impl Rules {
    /// `admins`: the admin tokens. Tokens that `before` has too keep their usage.
    pub(super) fn new(access: &Access, admins: &[Vec<u8>], before: Option<&Rules>) -> Rules {
        let mut holders: HashMap<_, _> = admins.iter().map(|token| (token_hash(token), Holder::Admin)).collect();
        for user in access.users.iter().cloned().map(Arc::new) {
            for token in &user.tokens {
                let usage = match before.and_then(|before| before.holder(&token.sha256)) {
                    Some(Holder::User { usage, .. }) => usage,
                    _ => Arc::default(),
                };
                let holder = Holder::User { user: Arc::clone(&user), number: token.number, usage };
                holders.insert(token.sha256.clone(), holder);
            }
        }
        let known = before.iter().flat_map(|before| before.holders.keys().chain(&before.revoked));
        let mut suspended = before.map(|before| before.suspended.clone()).unwrap_or_default();
        suspended.retain(|hash, _| holders.contains_key(hash));
        Rules {
            revoked: known.filter(|hash| !holders.contains_key(*hash)).take(REVOKED_MAX).cloned().collect(),
            suspended,
            mode: access.mode,
            user_count: access.users.len(),
            has_admin: !admins.is_empty(),
            page_key: hmac::Key::new(hmac::HMAC_SHA256, access.page_key.as_bytes()),
            holders,
        }
    }

    pub(super) fn holder(&self, hash: &str) -> Option<Holder> {
        self.holders.get(hash).filter(|_| !self.suspended.contains_key(hash)).cloned()
    }

    /// Takes the revocations of `peer` in place of its earlier ones. Returns whether a token was valid until now.
    pub(super) fn suspend(&mut self, peer: u64, hashes: &[String], takes_new: bool) -> bool {
        self.suspended.retain(|hash, peers| {
            peers.retain(|it| *it != peer || hashes.contains(hash));
            !peers.is_empty()
        });
        let before = self.suspended.len();
        for hash in hashes.iter().filter(|hash| takes_new && self.holders.contains_key(*hash)) {
            self.suspended.entry(hash.clone()).or_default().insert(peer);
        }
        self.suspended.len() > before
    }

    pub(super) fn uses(&self) -> Vec<v1::TokenUse> {
        let used = |holder: &Holder| match holder {
            Holder::Admin => None,
            Holder::User { user, number, usage } => Some(v1::TokenUse {
                user: user.name.clone(),
                number: *number,
                last_used_ms: usage.last_ms.load(Ordering::Relaxed),
                sessions: usage.sessions.load(Ordering::Relaxed),
            }),
        };
        let mut uses: Vec<_> = self.holders.values().filter_map(used).collect();
        uses.sort_by(|a, b| (&a.user, a.number).cmp(&(&b.user, b.number)));
        uses
    }
}
