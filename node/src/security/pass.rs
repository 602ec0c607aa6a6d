//! Who makes a call, and whether they may.
//!
//! Invariants: the engine takes a client's request only as [`Permitted`], which only a [`AuthContext`] makes. Each request
//! is judged by the rules of its moment, however long ago its call began. Each refusal is counted.

use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use driftkv_core::effect::{Request, Watch};
use driftkv_core::id::Key;
use driftkv_proto::BUCKET_DEFAULT;
use driftkv_proto::security::{Mode, Right, region_user, token_hash};
use driftkv_proto::v1::{self, ErrorCode};
use ring::hmac;
use tokio::sync::{Notify, watch};

use super::audit::{Line, Reason, short};
use super::rules::{Holder, Usage};
use super::{PortKind, Security, State, lock};
use crate::config::unix_ms;
use crate::fairness::{Tenant, UserName};

/// What a signature adds to a page token.
const SIGNATURE_BYTES: usize = 32;
const NEEDS_TLS: &str = "this cluster needs TLS; its CA is the file ca.crt among a user's credentials, which are the \
                         Secret CLUSTER-user-NAME or the folder users/NAME";
const NEEDS_TOKEN: &str = "this cluster needs a token; send the file `token` of a user's credentials as \
                           `authorization: Bearer TOKEN`";
const NEEDS_ADMIN: &str = "this admin port needs a token; send the file `token` of the Secret CLUSTER-admin or of the \
                           folder admin as `authorization: Bearer TOKEN`";
const NO_ADMIN: &str = "this node does not accept that token, or any other admin token; its --admin-token-file needs \
                        tokens of 16 or more characters, and its log says what is wrong";
const UNKNOWN: &str = "this node does not accept that token; it is revoked, of another cluster, or too new";

/// The other end of one connection.
#[derive(Debug)]
pub struct Remote {
    /// Where it calls from.
    pub address: SocketAddr,
    /// Whether it speaks TLS.
    pub has_tls: bool,
    /// Is told when a call other than health is accepted.
    pub accepted: Notify,
    /// The hashes of the tokens that were accepted on it. `None` stands for a call without one.
    shown: Mutex<Vec<Option<String>>>,
}

/// The leave to make one call. The default is that of an unsecured node, and allows everything.
#[derive(Clone, Default)]
pub struct AuthContext(Option<Checked>);

#[derive(Clone)]
struct Checked {
    security: Security,
    states: watch::Receiver<State>,
    remote: Arc<Remote>,
    port: PortKind,
    /// The hash of the token that was shown.
    hash: Option<String>,
    /// `None`: no token was shown, or it is no longer valid.
    holder: Option<Holder>,
    tenant: Tenant,
    /// Counts this call among the sessions of its token.
    seat: Option<Arc<Seat>>,
    is_session: bool,
    /// When the use of the token or the address was last noted.
    noted_ms: u64,
}

/// A request that its sender may make.
pub struct Permitted<T = Request>(T, Option<Tenant>);

struct Seat(Arc<Usage>);

impl Remote {
    /// One that has made no call yet.
    pub fn new(address: SocketAddr, has_tls: bool) -> Remote {
        let address = SocketAddr::new(address.ip().to_canonical(), address.port());
        Remote { address, has_tls, accepted: Notify::new(), shown: Mutex::default() }
    }

    /// Whether it has made calls, and all of them showed tokens that are no longer valid.
    pub fn is_revoked(&self, security: &Security) -> bool {
        let (shown, state) = (lock(&self.shown), security.0.state.borrow());
        !shown.is_empty()
            && shown.iter().all(|hash| hash.as_ref().is_some_and(|hash| state.rules.holder(hash).is_none()))
    }
}

impl Permitted {
    /// A request of a user. Tests use it in place of a call.
    #[cfg(test)]
    pub fn of_tenant(request: Request, tenant: Tenant) -> Permitted {
        Permitted(request, Some(tenant))
    }

    /// Whether it writes.
    pub fn is_put(&self) -> bool {
        matches!(self.0, Request::Put(_))
    }
}

impl<T> Permitted<T> {
    /// The request.
    pub fn request(&self) -> &T {
        &self.0
    }

    /// Who sends it to a secured node.
    pub fn tenant(&self) -> Option<&Tenant> {
        self.1.as_ref()
    }

    /// The request, and who sends it to a secured node.
    pub fn into_parts(self) -> (T, Option<Tenant>) {
        (self.0, self.1)
    }
}

impl AuthContext {
    /// Judges the beginning of `call`, whose sender shows `token`.
    pub fn new(
        security: &Security,
        remote: Arc<Remote>,
        port: PortKind,
        call: &str,
        token: Option<&[u8]>,
    ) -> Result<AuthContext, v1::Error> {
        let (security, states, hash) = (security.clone(), security.0.state.subscribe(), token.map(token_hash));
        let is_session = matches!(call, "Session" | "Exchange" | "Redis");
        let mut checked = Checked {
            security,
            states,
            remote,
            port,
            hash,
            holder: None,
            tenant: Tenant::default(),
            seat: None,
            is_session,
            noted_ms: 0,
        };
        checked.identify(call)?;
        Ok(AuthContext(Some(checked)))
    }

    /// Who calls. An unsecured node does not tell its callers apart.
    pub fn tenant(&self) -> Option<&Tenant> {
        self.0.as_ref().map(|checked| &checked.tenant)
    }

    /// Whose share the call uses.
    pub fn user(&self) -> UserName {
        self.tenant().map(|tenant| Arc::clone(&tenant.user)).unwrap_or_default()
    }

    /// Whether the caller may read `bucket`. Nothing is audited.
    pub fn may_read(&self, bucket: &str) -> bool {
        let holder = self.0.as_ref().and_then(|checked| checked.holder.as_ref());
        !matches!(holder, Some(Holder::User { user, .. }) if !user.may(Right::Read, bucket.as_bytes()))
    }

    /// Writes an allowed call to the audit log.
    pub fn audit(&self, call: &str) {
        self.0.iter().for_each(|checked| checked.line(call).allowed());
    }

    /// Judges the caller again if the rules have changed.
    pub fn renew(&mut self, call: &str) -> Result<(), v1::Error> {
        match &mut self.0 {
            Some(checked) if checked.states.has_changed().unwrap_or(false) => checked.identify(call),
            _ => Ok(()),
        }
    }

    /// Goes on with another token.
    pub fn show(&mut self, call: &str, token: &[u8]) -> Result<(), v1::Error> {
        let Some(checked) = &mut self.0 else { return Ok(()) };
        checked.hash = Some(token_hash(token));
        checked.identify(call)
    }

    /// Completes when the rules next change. An unsecured node has none.
    pub fn change(&self) -> Option<impl Future<Output = ()> + Send + use<>> {
        let mut states = self.0.as_ref()?.states.clone();
        Some(async move {
            if states.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        })
    }

    /// Judges a request for one key. The right to a bucket covers its values, maps and Redis keys.
    pub fn permit(&mut self, call: &str, mut request: Request) -> Result<Permitted, v1::Error> {
        // An earlier attempt may have had the right.
        let maybe_applied = request.is_retry();
        let refusal = |error| v1::Error { maybe_applied, ..error };
        self.renew(call).map_err(refusal)?;
        if let Some(checked) = &mut self.0 {
            match &request {
                Request::Get(get) => checked.demand(call, Right::Read, Some(&get.key.bucket_name()))?,
                Request::Put(put) => {
                    let right = if put.write.only_reads() { Right::Read } else { Right::Write };
                    checked.demand(call, right, Some(&put.key.bucket_name())).map_err(refusal)?
                }
            }
            if let (Request::Put(put), Some(Holder::User { user, .. })) = (&mut request, &checked.holder)
                && (user.max_keys.or(user.max_bytes).is_some() || put.key.is_redis())
            {
                put.user = user.name.clone().into();
            }
        }
        Ok(Permitted(request, self.tenant().cloned()))
    }

    /// Judges the beginning of a watch.
    pub fn permit_watch(&mut self, watch: Watch) -> Result<Permitted<Watch>, v1::Error> {
        self.may_watch(&watch.get.key)?;
        Ok(Permitted(watch, self.tenant().cloned()))
    }

    /// Judges a watch by the rules of this moment.
    pub fn may_watch(&mut self, key: &Key) -> Result<(), v1::Error> {
        self.renew("Watch")?;
        self.0.as_mut().map_or(Ok(()), |checked| checked.demand("Watch", Right::Read, Some(&key.bucket_name())))
    }

    /// Judges the use of the Redis channels that belong to `bucket`, by the rules of this moment.
    pub fn permit_channels(&mut self, right: Right, bucket: &str) -> Result<(), v1::Error> {
        self.renew("Redis")?;
        self.0.as_mut().map_or(Ok(()), |checked| checked.demand("Redis", right, Some(bucket.as_bytes())))
    }

    /// Judges a caller that speaks for another region. Without a token, one gets here only in the mode Optional.
    pub fn permit_region(&mut self, region: &str) -> Result<(), v1::Error> {
        self.renew("Exchange")?;
        let Some(checked) = self.0.as_ref().filter(|checked| checked.holder.is_some()) else { return Ok(()) };
        if matches!(&checked.holder, Some(Holder::User { user, .. }) if user.name == region_user(region)) {
            return Ok(());
        }
        Err(checked.refuse(
            Reason::NoRight,
            &checked.line("Exchange"),
            format!("this is no token of the region {region}"),
        ))
    }

    /// Judges a listing, and takes the signature off its page token.
    ///
    /// A token says where a page begins. With one of their own making, users could ask whether a key of another
    /// bucket lies there.
    pub fn permit_listing(&mut self, mut list: v1::ListRequest) -> Result<v1::ListRequest, v1::Error> {
        self.renew("List")?;
        let Some(checked) = &mut self.0 else { return Ok(list) };
        let bucket = if list.bucket.is_empty() { BUCKET_DEFAULT } else { &list.bucket };
        let is_wide = list.all_buckets || list.this_node_only;
        checked.demand("List", Right::Read, Some(bucket.as_bytes()).filter(|_| !is_wide))?;
        // Each page is audited, because a token does not prove that the first one was.
        if is_wide {
            Line { bucket: Some(b"*"), ..checked.line("List") }.allowed();
        }
        let Some(key) = checked.page_key() else { return Ok(list) };
        if !list.page_token.is_empty() {
            let signature = list.page_token.split_off(list.page_token.len().saturating_sub(SIGNATURE_BYTES));
            if hmac::verify(&key, &list.page_token, &signature).is_err() {
                let message = "page_token: it is not from a listing of this user; use that of the last page".to_owned();
                return Err(v1::Error { code: ErrorCode::InvalidArgument.into(), message, ..v1::Error::default() });
            }
        }
        if list.reply_bytes_max > 0 {
            list.reply_bytes_max = list.reply_bytes_max.saturating_sub(SIGNATURE_BYTES as u32).max(1);
        }
        Ok(list)
    }

    /// The page token as this caller gets it.
    pub fn sign(&self, token: Bytes) -> Bytes {
        match self.0.as_ref().and_then(Checked::page_key).filter(|_| !token.is_empty()) {
            Some(key) => [&token, hmac::sign(&key, &token).as_ref()].concat().into(),
            None => token,
        }
    }
}

impl Checked {
    fn identify(&mut self, call: &str) -> Result<(), v1::Error> {
        let (mode, holder) = {
            let rules = &self.states.borrow_and_update().rules;
            self.tenant = Tenant { user: UserName::default(), user_count: rules.user_count };
            (rules.mode, self.hash.as_ref().and_then(|hash| rules.holder(hash)))
        };
        (self.holder, self.seat) = (holder, None);
        if let Some((reason, why)) = self.objection(mode) {
            // The next request must not pass for want of a change.
            self.states.mark_changed();
            return Err(self.refuse(reason, &self.line(call), why.to_owned()));
        }
        let is_first = {
            let mut shown = lock(&self.remote.shown);
            let is_first = !shown.contains(&self.hash);
            shown.extend(is_first.then(|| self.hash.clone()));
            is_first
        };
        if let Some(Holder::User { user, usage, .. }) = &self.holder {
            self.tenant.user = user.name.as_str().into();
            self.seat = self.is_session.then(|| Arc::new(Seat::new(usage)));
            if is_first {
                self.line(call).authenticated();
            }
        }
        self.noted_ms = 0;
        self.note_use();
        Ok(())
    }

    fn objection(&self, mode: Mode) -> Option<(Reason, &'static str)> {
        let is_admin = matches!(self.holder, Some(Holder::Admin));
        let shows_users_token = self.hash.is_some() && !is_admin && self.port == PortKind::Client;
        if !self.remote.has_tls && (mode == Mode::Required || shows_users_token) {
            return Some((Reason::ClearText, NEEDS_TLS));
        }
        match (self.port, &self.hash, &self.holder) {
            // The handshake has checked a peer's certificate.
            (PortKind::Peer, ..) => None,
            (PortKind::Admin, Some(_), None) if !self.states.borrow().rules.has_admin => {
                Some((Reason::UnknownToken, NO_ADMIN))
            }
            (_, Some(_), None) => Some((Reason::UnknownToken, UNKNOWN)),
            (PortKind::Admin, None, _) => Some((Reason::NoToken, NEEDS_ADMIN)),
            (PortKind::Admin, ..) if !is_admin => Some((Reason::NoRight, "only the administrator may use this port")),
            (PortKind::Client, None, _) if mode == Mode::Required => Some((Reason::NoToken, NEEDS_TOKEN)),
            _ => None,
        }
    }

    /// `bucket`: `None` stands for all.
    fn demand(&mut self, call: &str, right: Right, bucket: Option<&[u8]>) -> Result<(), v1::Error> {
        self.note_use();
        let Some(Holder::User { user, .. }) = &self.holder else { return Ok(()) };
        let what = match bucket {
            Some(bucket) if !user.may(right, bucket) => format!("the bucket {:?}", short(bucket)),
            None if !user.may_read_all() => "all buckets, as all_buckets and this_node_only need".to_owned(),
            _ => return Ok(()),
        };
        let why = format!("the user {} may not {right} {what}; its rights are in spec.security.users", user.name);
        Err(self.refuse(Reason::NoRight, &Line { bucket: bucket.or(Some(b"*")), ..self.line(call) }, why))
    }

    fn note_use(&mut self) {
        let now_ms = unix_ms();
        if std::mem::replace(&mut self.noted_ms, now_ms) / 1_000 == now_ms / 1_000 {
            return;
        }
        match &self.holder {
            Some(Holder::User { usage, .. }) => usage.last_ms.store(now_ms, Ordering::Relaxed),
            None if self.port == PortKind::Client => self.security.saw_anonymous(self.remote.address.ip()),
            _ => {}
        }
    }

    /// The key for this caller's page tokens. Anyone who may read everything learns nothing from a made-up one.
    fn page_key(&self) -> Option<hmac::Key> {
        let is_limited = matches!(&self.holder, Some(Holder::User { user, .. }) if !user.may_read_all());
        is_limited.then(|| self.states.borrow().rules.page_key.clone())
    }

    fn line<'a>(&'a self, call: &'a str) -> Line<'a> {
        let mut line = Line::of(self.remote.address, call);
        line.holder = self.holder.as_ref();
        line
    }

    fn refuse(&self, reason: Reason, line: &Line<'_>, message: String) -> v1::Error {
        self.security.0.audit.refused(reason, line, &message);
        let code = if reason == Reason::NoRight { ErrorCode::PermissionDenied } else { ErrorCode::Unauthenticated };
        v1::Error { code: code.into(), message, ..v1::Error::default() }
    }
}

impl Seat {
    fn new(usage: &Arc<Usage>) -> Seat {
        usage.sessions.fetch_add(1, Ordering::Relaxed);
        Seat(Arc::clone(usage))
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.0.sessions.fetch_sub(1, Ordering::Relaxed);
    }
}
