//! Every reason that a condition or an event of a KVCluster can give. The set is closed, so alerts
//! can rely on it.
//! Invariant: docs/troubleshooting.md says for each reason what to do. A test compares the two.

use std::fmt;

macro_rules! reasons {
    ($($(#[doc = $doc:literal])+ $name:ident,)+) => {
        /// Why a condition holds, or why an event happened.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Reason {
            $($(#[doc = $doc])+ $name,)+
        }

        impl Reason {
            /// All reasons.
            pub const ALL: &[Reason] = &[$(Reason::$name,)+];
        }
    };
}

reasons! {
    /// Everything matches the spec.
    AsSpecified,
    /// Enough nodes serve to reach the quorums of the spec.
    QuorumServing,
    /// Everything serves, but the spec asks for a leader without votes, which loses writes.
    UnsafeLeadership,
    /// Too few nodes serve to reach the quorums of the spec.
    QuorumLost,
    /// The cluster has no layout yet.
    NotBootstrapped,
    /// Objects or pods are being created.
    Creating,
    /// The nodes are empty, and get their first layout.
    Bootstrapping,
    /// Pods are being replaced, one by one.
    RollingUpdate,
    /// The next pod must not be replaced yet. The message says what is missing.
    WaitingForNodes,
    /// Nodes join or leave, because `spec.replicas` has changed.
    Scaling,
    /// An empty node takes the place of a member whose volume is lost.
    ReplacingNode,
    /// Partitions move between nodes.
    MovingData,
    /// The storage driver enlarges volumes.
    GrowingVolumes,
    /// One node after the other gets a volume of the new StorageClass.
    ReplacingVolumes,
    /// The cluster has no pods, or is losing them, because `spec.asleep` is set.
    Asleep,
    /// The loss of one machine would leave some keys without a quorum.
    QuorumAtRisk,
    /// Every key keeps its quorum if any one machine is lost.
    CopiesSpread,
    /// Nodes run on the copies of a backup, and become a cluster.
    Restoring,
    /// The backup in `spec.restoreFrom` cannot be used. Nothing was created.
    RestoreRefused,
    /// A backup has been asked for, and its snapshots are not all taken yet.
    BackupRunning,
    /// The content of all snapshots is fixed, but the storage driver has not finished them.
    BackupTaken,
    /// The backup can be restored.
    BackupDone,
    /// The backup was given up.
    BackupFailed,
    /// Snapshots with the name of the backup exist already. Nothing was changed.
    BackupNameUsed,
    /// Backups are made as `spec.backups` says.
    BackupScheduled,
    /// A person has asked for this backup or has kept it, so no schedule deletes it.
    BackupKept,
    /// The schedule cannot be followed. The message says why.
    ScheduleRefused,
    /// Some nodes were away, and are coming back.
    Recovering,
    /// The annotation `driftkv.io/paused` stops all changes.
    Paused,
    /// Objects of an earlier KVCluster of the same name still exist.
    WaitingForDeletion,
    /// Some nodes have not been ready for longer than a start takes.
    NodesNotReady,
    /// Nodes are ready, but none of them answers the operator.
    NodesSilent,
    /// A pod cannot start, or keeps crashing. The message says why.
    NodeStuck,
    /// The disk of a node is almost full, so it refuses puts. The message names its volume.
    DiskFull,
    /// The index of a node has nearly reached its limit of memory, so it refuses new keys.
    IndexFull,
    /// All nodes run, but one reaches too few others for a quorum.
    NodeCutOff,
    /// The disk of a node ends no sync in time.
    DiskStalled,
    /// A node lacks the disk or the memory to convert the data of an earlier release. Nothing was changed.
    CannotConvert,
    /// Deleted or expired keys wait for their turn to be removed.
    KeysWaiting,
    /// Deleted or expired keys cannot be removed. The message names the member or region that they wait for.
    MemberBlocks,
    /// The nodes hold data of different clusters. Nothing was changed.
    MixedClusters,
    /// The volume of a node is empty, or not the one that the layout knows. Nothing was changed.
    UnknownNodes,
    /// The volumes are copies of those of a cluster in another namespace. The nodes talk to nobody.
    CopiedVolumes,
    /// The cluster was declared as moved, and its nodes learn their new addresses.
    Relocating,
    /// The data belongs to a cluster that cannot take the size or the mode of the spec. Nothing was changed.
    OtherSize,
    /// Volumes are smaller than the spec says, or of another StorageClass. Or claims from an earlier
    /// spec are in the way.
    OtherVolumes,
    /// A claim was deleted, but a finalizer keeps it, so its node gets no new volume.
    ClaimTerminating,
    /// The cluster had data, but now all its nodes are empty. Nothing was changed.
    DataGone,
    /// A node did not take its first layout.
    BootstrapRefused,
    /// An object that the cluster needs exists already, and belongs to somebody else.
    NameTaken,
    /// The API server refuses an object.
    ApplyRejected,
    /// The API server takes an object, but does not keep one of its fields.
    FieldDropped,
    /// The API server does not answer in time, or somebody else changes the same object.
    ApiUnavailable,
    /// The operator lacks a right that it needs.
    Forbidden,
    /// The operator cannot read the KVCluster, or refuses one of its templates.
    InvalidSpec,
    /// All nodes demand TLS and a token.
    Closed,
    /// The cluster has no TLS and no users.
    Open,
    /// Some pods speak no TLS yet.
    Closing,
    /// The spec has turned off security for the cluster, but pods still speak TLS.
    Opening,
    /// All nodes speak TLS, but callers need no token.
    TokensOptional,
    /// Some nodes have not confirmed the newest certificates and rights.
    AwaitingNodes,
    /// A node does not use all of its certificates and rights. The message says why.
    FolderProblem,
    /// There is a new CA, and the old one is still trusted.
    ReplacingCa,
    /// The cluster is secured, but nodes still accept the admin token from before.
    RotatingAdminToken,
    /// The Secret with the credentials is lost or damaged. Nothing was changed.
    KeysGone,
    /// The cluster is secured, but its spec has no `security`. It stays secured.
    SecurityDropped,
    /// `spec.security` is older than the credentials of the cluster.
    SecurityOutdated,
    /// Users or their newest tokens were revoked, because the spec no longer has them.
    Revoked,
    /// The nodes are told of regions, or backlogs drain before one is given up.
    ChangingRegions,
/// The nodes are told the targets of caches, or have refused one.
ChangingCaches,
    /// The Secret that another region has given to this one is missing or incomplete.
    RegionSecretUnusable,
    /// Another region answers, but nothing is exchanged with it. The message says why.
    RegionRefused,
    /// Another region answers no node.
    RegionUnreachable,
    /// A region is given up for good.
    RegionGivenUp,
    /// A bucket is not exchanged with one of its regions yet.
    RegionLinking,
    /// A region is in a full sync, or its lag is high.
    RegionBehind,
    /// No node reports on another region.
    RegionUnknown,
    /// All regions are current, but this one still trusts a CA that another has replaced.
    RegionCaOutdated,
    /// All regions have all but the latest writes of each other.
    RegionsCurrent,
    /// An object was created.
    Created,
    /// An object was updated, because it differed from what the spec asks for.
    Applied,
    /// An object that the cluster no longer needs was deleted.
    Swept,
    /// The nodes received their first layout.
    Bootstrapped,
    /// Pods run in other zones than before, and the layout says so now.
    ZonesChanged,
    /// Pods run in other zones than the layout says, and the nodes have not agreed to change that yet.
    ZonesOutdated,
    /// Another node was asked to lead, because the pod of the leader is replaced next.
    LeaderMoved,
    /// A pod was deleted, so that Kubernetes makes it again as the spec says.
    PodReplaced,
    /// The rollout waits until an experiment is over.
    WaitingForChaos,
    /// The nodes are asked to inject an experiment, but none has confirmed it yet.
    ChaosRequested,
    /// Nodes inject faults.
    ChaosInjected,
    /// The experiment is over, but not all nodes have confirmed that yet.
    ChaosEnding,
    /// The experiment ended because its time was over.
    ChaosEnded,
    /// The experiment ended early, because the annotation changed or an opt-in was withdrawn.
    ChaosCleared,
    /// The annotation cannot be read, or names a node that does not exist. Nothing was injected.
    ChaosInvalid,
    /// An opt-in is missing, and the message names all that are. Nothing was injected.
    ChaosNotPermitted,
    /// The experiment would cost a quorum, and does not allow that. Nothing was injected.
    ChaosBlastRadius,
    /// A node refused the experiment, so it was ended at all others.
    ChaosRefused,
    /// An experiment with this id was started before. Nothing was injected.
    ChaosIdUsed,
    /// A pod was killed, as the experiment asks.
    ChaosKill,
    /// An operator with a newer lease has acted, so this one has lost its lease.
    LeaseLost,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::Reason;

    #[test]
    fn the_page_on_troubles_has_a_heading_and_advice_for_exactly_these_reasons() {
        let text = include_str!("../../../docs/troubleshooting.md");
        let sections = text.split("\n### `").skip(1).filter_map(|section| section.split_once("`\n"));
        let advice: Vec<(&str, &str)> = sections.collect();
        let documented: BTreeSet<String> = advice.iter().map(|(name, _)| (*name).to_owned()).collect();
        assert_eq!(documented.len(), advice.len(), "a reason has two headings");
        let short: Vec<_> =
            advice.iter().filter(|(_, words)| words.split("\n#").next().unwrap_or("").len() < 15).collect();
        assert!(short.is_empty(), "{short:?}");
        assert_eq!(documented, Reason::ALL.iter().map(Reason::to_string).collect());
    }
}
