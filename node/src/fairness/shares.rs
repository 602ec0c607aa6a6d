//! Divides something that cannot be taken back, such as requests in flight.
//!
//! Each user is sure of an equal part of a reserve. Beyond that, anybody may take more until three quarters of the whole
//! are taken. Room alone does not help a user whose requests wait behind a long queue. So a user whose oldest request
//! is slow gets no more than the reserve, divided among those who are active.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use super::{Tenant, UserName, lock};

/// A request is slow after this time if other users are active, and otherwise after the second one.
const SLOW: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(1));
/// How long a user counts as active after its last request.
const ACTIVE_FOR: Duration = Duration::from_secs(60);

/// One resource. Clones share it.
#[derive(Clone, Debug)]
pub struct Shares(Arc<Mutex<Ledger>>);

#[derive(Debug)]
struct Ledger {
    capacity: usize,
    reserve: usize,
    /// Whether leases are meant to last, so that their age says nothing.
    is_lasting: bool,
    taken: usize,
    leases: u64,
    accounts: HashMap<UserName, Account>,
}

#[derive(Debug)]
struct Account {
    taken: usize,
    /// When each open lease began, by its number.
    open: BTreeMap<u64, Instant>,
    asked_at: Instant,
    estimate: usize,
}

/// What one request holds. Dropping it gives that back.
#[derive(Debug)]
pub struct Lease {
    shares: Shares,
    tenant: Tenant,
    number: u64,
    amount: usize,
}

impl Shares {
    /// For what requests hold. `reserve` is at most a quarter of `capacity`.
    pub fn new(capacity: usize, reserve: usize) -> Shares {
        let ledger = Ledger { capacity, reserve, is_lasting: false, taken: 0, leases: 0, accounts: HashMap::new() };
        Shares(Arc::new(Mutex::new(ledger)))
    }

    /// For what may be held for ever.
    pub fn lasting(capacity: usize) -> Shares {
        let shares = Shares::new(capacity, capacity / 4);
        lock(&shares.0).is_lasting = true;
        shares
    }

    /// Takes `amount`, unless the user has more than its share and there is no room for that.
    pub fn take(&self, tenant: &Tenant, amount: usize) -> Option<Lease> {
        let (mut ledger, now) = (lock(&self.0), Instant::now());
        if !ledger.accounts.contains_key(&tenant.user) {
            ledger.accounts.retain(|_, account| account.is_active(now));
            let account = Account { taken: 0, open: BTreeMap::new(), asked_at: now, estimate: 0 };
            ledger.accounts.insert(Arc::clone(&tenant.user), account);
        }
        ledger.leases += 1;
        let number = ledger.leases;
        let account = ledger.add(tenant, number, amount, now)?;
        account.open.insert(number, now);
        account.asked_at = now;
        Some(Lease { shares: self.clone(), tenant: tenant.clone(), number, amount })
    }
}

impl Lease {
    /// Whose it is.
    pub fn user(&self) -> &str {
        &self.tenant.user
    }

    /// Whether there are several users, and this one holds nothing else or at most half as much as the average one.
    pub fn has_priority(&self) -> bool {
        let ledger = lock(&self.shares.0);
        let taken = ledger.accounts.get(&self.tenant.user).map_or(0, |account| account.taken);
        let holders = || ledger.accounts.values().filter(|account| account.taken > 0).count();
        self.tenant.user_count > 1 && (taken == self.amount || 2 * taken * holders() <= ledger.taken)
    }

    /// Takes more by the same rules, and returns whether that was allowed. `None` is as much as the user lately needed.
    pub fn grow(&mut self, amount: Option<usize>) -> bool {
        let mut ledger = lock(&self.shares.0);
        let amount = amount.or_else(|| Some(ledger.accounts.get(&self.tenant.user)?.estimate)).unwrap_or(0);
        let is_allowed = ledger.add(&self.tenant, self.number, amount, Instant::now()).is_some();
        self.amount += if is_allowed { amount } else { 0 };
        is_allowed
    }

    /// Notes how much the request needed in the end.
    pub fn needed(&self, amount: usize) {
        if let Some(account) = lock(&self.shares.0).accounts.get_mut(&self.tenant.user) {
            account.estimate = amount.max(account.estimate - account.estimate / 8);
        }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let mut ledger = lock(&self.shares.0);
        ledger.taken -= self.amount;
        if let Some(account) = ledger.accounts.get_mut(&self.tenant.user) {
            account.taken -= self.amount;
            account.open.remove(&self.number);
        }
    }
}

impl Ledger {
    fn add(&mut self, tenant: &Tenant, lease: u64, amount: usize, now: Instant) -> Option<&mut Account> {
        let account = self.accounts.get(&tenant.user)?;
        let wanted = account.taken.saturating_add(amount);
        // The oldest lease of a user always fits, however large it is.
        if let Some((_, oldest)) = account.open.first_key_value().filter(|(number, _)| **number != lease)
            && wanted > self.reserve / (tenant.user_count + 1)
        {
            let active = self.accounts.values().filter(|account| account.is_active(now)).count().max(1);
            let is_slow = !self.is_lasting && now - *oldest > if active > 1 { SLOW.0 } else { SLOW.1 };
            let delays_others = tenant.user_count > 1 && is_slow && wanted > self.reserve / active;
            if delays_others || self.taken.saturating_add(amount) > self.capacity - self.capacity / 4 {
                return None;
            }
        }
        self.taken += amount;
        let account = self.accounts.get_mut(&tenant.user)?;
        account.taken = wanted;
        Some(account)
    }
}

impl Account {
    fn is_active(&self, now: Instant) -> bool {
        !self.open.is_empty() || now - self.asked_at < ACTIVE_FOR
    }
}
