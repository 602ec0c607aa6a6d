//! The planted bugs that are wrong code, and not a guard that is switched off. They spoil what a node sends or stores,
//! so that the code of the real node needs no line for them.

use bytes::Bytes;
use driftkv_core::causality::State;
use driftkv_core::effect::Effect;
use driftkv_core::id::Incarnation;
use driftkv_core::message::{Message, Purpose};
use driftkv_core::planted::{Bug, planted};
use driftkv_core::record::Record;
use driftkv_core::store::{Space, Store};

use super::disk::{Disk, MARK, read_mark};

/// Gives messages that have waited for a sync the mark of the moment in which they leave.
pub(super) fn stamp_when_sent(effects: &mut [Effect], disk: &Disk) {
    if !planted(Bug::StampedWhenSent) {
        return;
    }
    let Some(mark) = disk.durable(Space::Meta, MARK).and_then(|bytes| read_mark(bytes)) else { return };
    for effect in effects {
        if let Effect::Send { envelope, .. } = effect
            && envelope.message.is_stamped()
        {
            envelope.stamp = mark;
        }
    }
}

/// Leaves only the newest value of its coordinator in the state that a put sends.
pub(super) fn send_lone_value(message: &mut Message, from: Incarnation) {
    if planted(Bug::LoneValue)
        && let Message::Replicate(copy) = message
        && copy.purpose == Purpose::Put
        && let Ok(state) = State::decode(copy.state.clone())
        && let Some((dot, payload)) = state.dots().filter(|(dot, _)| dot.actor.incarnation == from).last()
    {
        let mut lone = State::default();
        lone.add(dot, payload.clone());
        copy.state = lone.encode();
    }
}

/// Puts the version before a damaged record in its place, as a log would that skips what it cannot read.
pub(super) fn show_version_before(disk: &mut Disk, place: &Bytes, before: Option<&Bytes>) {
    if let Some(before) = before.filter(|_| planted(Bug::DamageShowsVersionBefore)) {
        disk.put(Space::Data, place.clone(), before.clone());
    }
}

/// Gives the records that the last commit has healed the epochs that they had before the damage.
pub(super) fn keep_epochs(disk: &mut Disk) {
    let healed = disk.last_writes().iter().filter(|write| planted(Bug::MergeKeepsEpoch) && write.was_damaged);
    for (place, old) in healed.filter_map(|write| Some((write.key.clone(), write.old.clone()?))).collect::<Vec<_>>() {
        let Some(new) = disk.written(Space::Data).get(&place).cloned() else { continue };
        let [old, new] = [old, new].map(|record| Record::decode(&place, record).expect("a whole record"));
        let record = Record { own_epoch: new.own_epoch.or(old.own_epoch), ..new }.encode(&place).record;
        disk.put(Space::Data, place, record);
    }
}
