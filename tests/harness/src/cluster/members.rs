//! Changes the members of a test's cluster. The first node is the one that is asked.

use driftkv_proto::client::AdminAs;
use driftkv_proto::v1::{Duty, EditLayoutRequest, GetLayoutRequest, Layout, Member, MemberEdit};

use super::{Cluster, NodeProcess, eventually};

impl Cluster {
    /// Starts one more node with an empty directory. It is no member yet.
    pub async fn start_another(&mut self) -> Member {
        let mut node = NodeProcess::new(self.home.path(), self.nodes.len(), &self.shape);
        node.start();
        let member = node.member().await;
        self.nodes.push(node);
        member
    }

    /// Starts one more node, and returns the change that moves all partitions of the first node to it without a limit.
    pub async fn start_successor(&mut self) -> EditLayoutRequest {
        let incarnation = self.nodes[0].member().await.incarnation;
        EditLayoutRequest {
            newcomers: vec![self.start_another().await],
            edits: vec![MemberEdit { incarnation, duty: Some(Duty::Drain.into()), ..MemberEdit::default() }],
            move_bytes_per_second: Some(u64::MAX),
            ..EditLayoutRequest::default()
        }
    }

    /// The layout, or `None` while the node gives no answer.
    pub async fn layout(&self) -> Option<Layout> {
        self.nodes[0].operator().get_layout(GetLayoutRequest {}).await.ok().map(tonic::Response::into_inner)
    }

    /// Makes a change, whatever the version is. It is repeated until it succeeds, as an operator would do.
    pub async fn change(&self, request: EditLayoutRequest) {
        eventually("the layout is changed", async || {
            let request = EditLayoutRequest { expected_version: self.layout().await?.version, ..request.clone() };
            self.nodes[0].operator().edit_layout(request).await.inspect_err(|why| println!("{}", why.message())).ok()
        })
        .await;
    }

    /// Waits until no partition moves and no member is leaving. Each step has the usual deadline.
    pub async fn settled(&self) -> Layout {
        let mut version = 0;
        loop {
            let next = async || self.layout().await.filter(|layout| layout.version > version);
            let layout = eventually("the moves take a step", next).await;
            if layout.slots_left == 0 && layout.leaving.is_empty() {
                return layout;
            }
            version = layout.version;
        }
    }
}

impl NodeProcess {
    /// A client of its admin port.
    pub fn operator(&self) -> AdminAs {
        self.connector.admin(&self.admin.to_string()).expect("an address")
    }

    /// Its entry for a layout. Waits until the node answers.
    pub async fn member(&self) -> Member {
        let status = eventually("a node answers its status", async || self.status().await).await;
        Member {
            incarnation: status.incarnation,
            name: self.name.clone(),
            zone: String::new(),
            capacity: 1,
            client_address: self.client.to_string(),
            peer_address: self.announced.to_string(),
            admin_address: self.admin.to_string(),
        }
    }
}
