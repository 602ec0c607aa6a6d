//! The largest buckets. A page asks for them only while it shows them.

use driftkv_admin::AdminEndpoint;
use driftkv_admin::buckets::census;
use driftkv_admin::view::{self, Node};

use crate::Line;
use crate::api::{BucketSizes, Problem};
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
    Ok(BucketSizes { total: census.total(), other: census.other, buckets: census.buckets, reasons, command })
}
