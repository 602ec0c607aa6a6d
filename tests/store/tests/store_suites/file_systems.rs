//! Proves that a node survives ext4, XFS and btrfs when they are full, fail writes, or lose power.
//! It starts `driftkv-node` processes on loopback, with their data on file systems in image files. That needs root,
//! so only `make test T=file_systems` runs it.

/// Makes a test of each of these functions, which runs where it may mount. The arguments are passed on.
macro_rules! mounting {
    ($module:ident: $($name:ident($($argument:expr)?)),+ $(,)?) => {
        mod $module {
            $(
                #[test]
                #[ignore = "needs root: make test T=file_systems"]
                fn $name() {
                    let name = concat!(module_path!(), "::", stringify!($name)).trim_start_matches("store_suites::");
                    if driftkv_harness::mounts::enter(name) {
                        tokio::runtime::Runtime::new().unwrap().block_on(super::$name($($argument)?));
                    }
                }
            )+
        }
    };
}

/// Makes three tests of each of these functions, one for each kind of file system.
macro_rules! on_each_kind {
    ($($name:ident),+ $(,)?) => {
        mounting!(ext4: $($name(driftkv_harness::mounts::Kind::Ext4)),+);
        mounting!(xfs: $($name(driftkv_harness::mounts::Kind::Xfs)),+);
        mounting!(btrfs: $($name(driftkv_harness::mounts::Kind::Btrfs)),+);
    };
}

mod failures;
mod full;
mod limits;

use driftkv_harness::cluster::{Cluster, NodeProcess, Shape};
use driftkv_harness::mounts::Volume;

/// Starts a cluster whose first node has its data on `volume`.
async fn start_on(volume: &Volume, shape: Shape) -> Cluster {
    let mut cluster = Cluster::prepare(shape);
    cluster.nodes[0].data = volume.path.join("n0");
    cluster.nodes.iter_mut().for_each(NodeProcess::start);
    cluster.form().await;
    cluster
}

/// Kills the first node if it runs, and waits until it serves again.
async fn restart(cluster: &mut Cluster) {
    cluster.nodes[0].kill();
    cluster.nodes[0].start();
    cluster.all_serve().await;
}
