//! Pastes the example from the notes of the installed chart into a shell, with its indentation.
//! Only the namespace is changed, to one of the suite's.

use crate::kube::{helm, kubectl, run};
use crate::operator::{HOME, Operator, RELEASE};
use crate::site::{PATIENCE, TestCluster};

pub fn pasted(_: &Operator) {
    // The example makes the namespace itself.
    let site = TestCluster { namespace: "e2e-notes".to_owned(), cluster: "demo".to_owned(), replicas: 3 };
    kubectl(&["delete", "namespace", &site.namespace, "--ignore-not-found", "--timeout=2m"]);
    let notes = helm(&["get", "notes", RELEASE, "-n", HOME]);
    let example = notes.split("\n\n").find(|paragraph| paragraph.contains("kind: KVCluster")).expect("an example");
    let said = run("bash", &["-e", "-c", &example.replace(" db", &format!(" {}", site.namespace))], "");
    assert!(said.is_ok && said.out.contains("condition met"), "{example}\n{said:?}");
    site.ready(PATIENCE);
    site.end();
}
