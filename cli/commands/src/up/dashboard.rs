//! Starts the dashboard beside the nodes of `driftkv up`.
//! Invariant: nothing here can stop `up` from running its nodes.

use std::sync::Arc;

use super::plan::Plan;
use crate::args::{Connection, UpArgs};
use crate::dashboard::Served;
use crate::dashboard::direct::Direct;
use crate::endpoints::{Endpoints, data_dir};
use crate::program;

/// The usual port of the dashboard of `up` follows the four ports of its first node.
const PORT_AFTER_BASE: u16 = 4;

/// Serves the dashboard of `up`, if it is wanted and possible. Returns it with the lines to print.
pub async fn beside(args: &UpArgs, plan: &Plan) -> (Option<Served>, String) {
    if args.no_dashboard {
        return (None, String::new());
    }
    let connection = Connection { data: args.data.clone(), ..Connection::default() };
    program::reach(&connection);
    let file = plan.cluster_file();
    if let Some(folder) = &file.credentials {
        program::use_credentials(&data_dir(args.data.as_deref()).join(folder));
    }
    let direct =
        Arc::new(Direct::new(Endpoints::of_file(plan.data(), file, plan.connector.clone())).named_by(connection));
    let start = |port| Served::start(direct.settings(plan.name.clone(), port), direct.clone());
    let port = args.dashboard_port.unwrap_or(plan.base_port().saturating_add(PORT_AFTER_BASE));
    let (served, remark) = match start(port).await {
        Ok(served) => (Ok(served), String::new()),
        Err(error) => (start(0).await, format!("the dashboard takes another port than {port}: {error}\n")),
    };
    match served {
        Ok(served) => {
            let message = remark + &served.line();
            (Some(served), message)
        }
        Err(error) => (None, format!("there is no dashboard: {error}\n")),
    }
}
