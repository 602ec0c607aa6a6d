//! Calls the server of a dashboard as its page does, and runs a command that serves one.
//! Not here: the page itself, which a browser tests (`tests/dashboard`).

use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};

use serde_json::Value;

use crate::http::{Http, Version};

/// A dashboard, by the address that was printed.
#[derive(Clone, Debug)]
pub struct Page {
    /// Where it listens.
    pub address: SocketAddr,
    /// The fragment of its address.
    pub secret: String,
}

/// A running command that serves a dashboard. It is killed when this value is dropped.
pub struct Serving {
    /// Its process.
    pub child: Child,
    /// Its dashboard.
    pub page: Page,
}

impl Page {
    /// The dashboard whose address ends `line`. Panics if there is none.
    #[track_caller]
    pub fn of(line: &str) -> Page {
        let parts = line.trim_end().split_once("http://").and_then(|(_, rest)| rest.split_once("/#"));
        let (address, secret) = parts.unwrap_or_else(|| panic!("no address of a dashboard: {line:?}"));
        Page { address: address.parse().expect("an IP address and a port"), secret: secret.to_owned() }
    }

    /// The address for a browser.
    pub fn url(&self) -> String {
        format!("http://{}/#{}", self.address, self.secret)
    }

    /// The outcome of a call, which has `ok` or `problem`. It must not be called within a runtime.
    pub fn call(&self, name: &str, body: &Value) -> Value {
        let (host, origin) = (self.address.to_string(), format!("http://{}", self.address));
        let headers = [
            ("host", host.as_str()),
            ("origin", &origin),
            ("driftkv-secret", &self.secret),
            ("content-type", "application/json"),
        ];
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        runtime.block_on(async {
            let mut http = Http::open(self.address, Version::HTTP_11).await;
            http.send(&format!("POST /api/{name}"), &headers, body.to_string()).await.is(200).json()
        })
    }

    /// The result of a call that must succeed.
    #[track_caller]
    pub fn ok(&self, name: &str, body: &Value) -> Value {
        let outcome = self.call(name, body);
        outcome.get("ok").unwrap_or_else(|| panic!("{name}: {outcome}")).clone()
    }

    /// The nodes of the snapshot, if `field` has these values at them. Otherwise the error has what was seen.
    pub fn nodes_have(&self, field: &str, values: &Value) -> Result<Vec<Value>, String> {
        let snapshot = self.ok("snapshot", &Value::Object(Default::default()));
        let nodes = snapshot["nodes"].as_array().cloned().unwrap_or_default();
        let seen: Value = nodes.iter().map(|node| node[field].clone()).collect();
        if seen == *values { Ok(nodes) } else { Err(snapshot["nodes"].to_string()) }
    }
}

impl Serving {
    /// Starts `command`, and waits for the address in its first line.
    pub fn start(command: &mut Command) -> Serving {
        let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().expect("the command");
        let mut line = String::new();
        BufReader::new(child.stdout.as_mut().expect("a pipe")).read_line(&mut line).expect("a line");
        Serving { page: Page::of(&line), child }
    }
}

impl Drop for Serving {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
