//! Each version of the layout is one layout, which a majority of the members has accepted. Whatever a
//! member says about a version is on its disk by then. Nothing changes while a member runs a release that
//! could not read it.
//! Source: docs/design.md, Changing the layout.

use std::collections::{BTreeMap, BTreeSet};

use driftkv_core::chain::{Acceptor, Ballot};
use driftkv_core::effect::Event;
use driftkv_core::layout::Layout;
use driftkv_core::message::{Envelope, Message};
use driftkv_core::store::Space;

use crate::world::disk::Write;
use crate::world::index;

/// What a disk holds of the chain of layouts.
#[derive(Clone, Debug, Default)]
struct OnDisk {
    layout: u64,
    /// The version that the member votes on, and what it has promised and accepted for it.
    vote: Option<(u64, Acceptor)>,
    has_passed_fence: bool,
    is_old: bool,
}

/// The layouts that were seen, and what each disk holds.
#[derive(Debug, Default)]
pub struct Layouts {
    hashes: BTreeMap<u64, BTreeSet<u128>>,
    nodes: BTreeMap<usize, OnDisk>,
    /// The members of each version.
    members: BTreeMap<u64, Vec<usize>>,
    /// The version that a restore has made. Nobody votes on it.
    pub restored: Option<u64>,
}

impl Layouts {
    /// Records that a node starts, and whether its release is old. It must pass the fence again.
    pub fn booted(&mut self, node: usize, is_old: bool) {
        let disk = self.nodes.entry(node).or_default();
        (disk.has_passed_fence, disk.is_old) = (false, is_old);
    }

    /// Returns who cannot read a layout that was adopted, if anybody.
    pub fn unread(&self, event: Event) -> Option<String> {
        let Event::LayoutAdopted(version) = event else { return None };
        let (node, _) = self.nodes.iter().find(|(_, disk)| version > 1 && disk.is_old)?;
        Some(format!("version {version} is adopted, and n{node} runs an old release"))
    }

    /// Records what is durable now.
    pub fn synced(&mut self, node: usize, writes: &[Write]) {
        let disk = self.nodes.entry(node).or_default();
        for write in writes.iter().filter(|write| write.space == Space::Meta) {
            match (&write.key[..], &write.new) {
                (b"layout", Some(bytes)) => {
                    let layout = Layout::decode(bytes.clone()).expect("a node stores whole layouts");
                    disk.layout = disk.layout.max(layout.version);
                    self.members.insert(layout.version, layout.members.iter().map(|m| index(m.incarnation)).collect());
                    self.hashes.entry(layout.version).or_default().insert(layout.hash());
                }
                (b"chain", Some(bytes)) => {
                    disk.vote = Some(Acceptor::decode(bytes.clone()).expect("a node stores whole votes"));
                }
                _ => {}
            }
        }
    }

    /// How many versions after the first reached a disk.
    pub fn changes(&self) -> usize {
        self.hashes.len().saturating_sub(1)
    }

    /// The versions that name two layouts.
    pub fn doubles(&self) -> Option<String> {
        let double = self.hashes.iter().find(|(_, hashes)| hashes.len() > 1);
        double.map(|(version, hashes)| format!("version {version} names {} layouts", hashes.len()))
    }

    /// Records what a node observes. Returns what is wrong with that, if anything.
    pub fn observes(&mut self, node: usize, event: Event) -> Option<String> {
        match event {
            Event::FencePassed => {
                self.nodes.entry(node).or_default().has_passed_fence = true;
                None
            }
            Event::LayoutAdopted(version) if version > 1 && self.restored != Some(version) => {
                let has_accepted = |disk: &&OnDisk| {
                    let vote = disk.vote.as_ref().filter(|(of, acceptor)| *of == version && acceptor.has_accepted());
                    disk.layout >= version || vote.is_some()
                };
                let few = self.minority(version - 1, has_accepted)?;
                Some(format!("n{node} adopts version {version}, which {few} have accepted"))
            }
            _ => None,
        }
    }

    /// Returns what is wrong with a message, if anything.
    pub fn sends(&self, from: usize, envelope: &Envelope) -> Option<String> {
        let disk = self.nodes.get(&from).cloned().unwrap_or_default();
        if envelope.layout_version > disk.layout {
            let named = envelope.layout_version;
            return Some(format!("n{from} names version {named}, and its disk has {}", disk.layout));
        }
        let (version, ballot): (u64, Ballot) = match &envelope.message {
            Message::Promise { version, ballot, .. } | Message::Accepted { version, ballot } => (*version, *ballot),
            _ => return None,
        };
        if !disk.has_passed_fence {
            return Some(format!("n{from} votes on version {version} before it has passed the fence"));
        }
        // A vote is void once the version is decided.
        let is_decided = disk.layout >= version;
        let has_vote = disk.vote.as_ref().is_some_and(|(of, acceptor)| *of == version && acceptor.promised() >= ballot);
        (!is_decided && !has_vote).then(|| format!("n{from} votes on version {version}, and its disk does not know it"))
    }

    /// An operator hears that `version` is done. Returns what is wrong with that, if anything.
    pub fn done(&self, version: u64) -> Option<String> {
        let few = self.minority(version, |disk| disk.layout >= version).filter(|_| self.restored != Some(version))?;
        Some(format!("version {version} is reported as done, and {few} have it"))
    }

    /// How many of the members of `version` pass, if they are no majority.
    fn minority(&self, version: u64, passes: impl Fn(&&OnDisk) -> bool) -> Option<String> {
        let members = self.members.get(&version).map_or(&[][..], Vec::as_slice);
        let count = members.iter().filter_map(|member| self.nodes.get(member)).filter(passes).count();
        (count * 2 <= members.len()).then(|| format!("{count} of {}", members.len()))
    }
}
