//! The largest buckets. A page asks for them only while it shows them.

use driftkv_admin::AdminEndpoint;
use driftkv_admin::buckets::{Size, census};
use driftkv_admin::caches::summarize;
use driftkv_admin::view::{self, Node};
use driftkv_proto::v1::CacheStatus;

use crate::Line;
use crate::api::{BucketSizes, CacheFigures, Problem};
use crate::picture::{ClusterView, WatchedNode};
use crate::watch::Watcher;

/// How many buckets the page lists.
const SHOWN_MAX: u32 = 100;

/// Asks the members that answer.
pub async fn count(watcher: &Watcher, picture: ClusterView) -> Result<BucketSizes, Problem> {
    let layout = picture.layout.as_ref().ok_or_else(Problem::no_layout)?;
    let command = watcher.cluster.command(Line::Cluster("buckets"));
    let member = |node: &WatchedNode| {
        let status = node.answer().filter(|status| view::has(layout, status.incarnation))?;
        Some((AdminEndpoint { name: node.name.clone(), ..node.endpoint.clone()?.admin }, status.clone()))
    };
    let members: Vec<Node> = picture.nodes.iter().filter_map(member).collect();
    let failed =
        |error| Problem::new("NO_ANSWER", format!("No member has counted its buckets. {error}")).of_command(&command);
    let census = census(layout, &members, SHOWN_MAX).await.map_err(failed)?;
    let reasons = census.caveats.iter().map(ToString::to_string).collect();
    let caches =
        summarize(layout, &Vec::from_iter(members.iter().map(|(_, status)| status))).into_iter().map(figures).collect();
    Ok(BucketSizes { caches, total: census.total(), other: census.other, buckets: census.buckets, reasons, command })
}

fn figures(
    CacheStatus { bucket, target, keys, bytes, evicted, hits, misses, age_ms, problem }: CacheStatus,
) -> CacheFigures {
    let target = target.map(|it| Size { keys: it.keys, bytes: it.bytes }).unwrap_or_default();
    CacheFigures { name: bucket, used: Size { keys, bytes }, target, evicted, hits, misses, age: age_ms, problem }
}
