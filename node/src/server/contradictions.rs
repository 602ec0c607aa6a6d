//! Compares the settings of a node with the layout in its data directory, before it serves.
//! Invariant: a node never serves with a setting that contradicts what the layout has fixed for life.
//! A zone and a capacity only earn a warning, because `driftkv layout set` changes them while the node runs.
//! Not here: the addresses, and the settings of a node that has no layout yet (`api/admin/expected`).

use driftkv_core::id::Incarnation;
use driftkv_core::layout::Layout;

use super::ServeError;
use crate::config::Config;

/// Refuses the settings that contradict `layout`, all at once.
pub(super) fn check(layout: Option<&Layout>, me: Incarnation, config: &Config) -> Result<(), ServeError> {
    let Some(layout) = layout else { return Ok(()) };
    let (cluster, member) = (&config.cluster, layout.member(me));
    let fixed = [
        difference("--name", Some(&config.name), member.map(|member| &member.name)),
        difference("--mode", Some(cluster.mode.name()), Some(layout.mode().name())),
        difference("--partitions", Some(cluster.partitions), Some(layout.partitions)),
        difference("--replication-factor", Some(cluster.replication_factor), Some(layout.replication_factor)),
    ];
    let sentences: Vec<String> = fixed.into_iter().flatten().collect();
    if !sentences.is_empty() {
        return Err(ServeError::Contradictions { data: config.data.clone(), sentences });
    }
    let changeable = [
        difference("--zone", config.zone.as_ref(), member.map(|member| &member.zone)),
        difference("--capacity", config.capacity, member.map(|member| member.capacity)),
    ];
    for sentence in changeable.into_iter().flatten() {
        tracing::warn!("{sentence}. The data counts, and `driftkv layout set` changes it");
    }
    Ok(())
}

/// Says how a flag differs from the data, if both have a value.
fn difference<T: PartialEq + ToString>(flag: &str, asked: Option<T>, stored: Option<T>) -> Option<String> {
    let (asked, stored) = asked.zip(stored).filter(|(asked, stored)| asked != stored)?;
    let stored = Some(stored.to_string()).filter(|text| !text.is_empty());
    Some(format!("{flag} is {}, but the data has {}", asked.to_string(), stored.as_deref().unwrap_or("none")))
}
