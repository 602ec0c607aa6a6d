//! Uses a new secured cluster as its people do: an application, the plugin, the laboratory and a backup.
//! Invariant: nothing that people pass around contains a token or a private key.
//! Not here: changing credentials while the cluster serves (`credentials`), and `helm test`, whose cluster is secured too (`chart`).

use serde_json::{Value, json};

use super::consents::allow;
use super::plugin::{part, plugin, plugin_with, report_of};
use super::s3::{completed, with_our_images};
use super::{backup, dashboard, lab};
use crate::kube::{apply, eventually, kubectl, try_kubectl};
use crate::operator::{HOME, Operator};
use crate::pod::Terminal;
use crate::report::say;
use crate::site::{PATIENCE, TestCluster, image, name};
use crate::{anonymous, secrets};

const APPLICATION: &str = include_str!("../../../../../examples/kubernetes/application.yaml");
const LOAD: &str = include_str!("../../../../../examples/kubernetes/load.yaml");
const SECURITY: &str = "{users: [{name: app, write: [carts, lab], read: [catalog]}]}";

pub fn used(_: &Operator) {
    let site = TestCluster::new("closed");
    allow(&site);
    site.apply(&image(), &format!("allowFaults: true\nsecurity: {SECURITY}"));
    // Pods that are applied together with their cluster wait for its Secret.
    apply(&site.namespace, &with_our_images(APPLICATION));
    site.ready(PATIENCE);
    secrets::secured(&site);
    apply(&site.namespace, &with_our_images(LOAD).replace("=60s", "=3s"));
    administrator(&site);
    application(&site);
    clear_text(&site);
    developer(&site);
    completed(&site, "load");
    lab::on_a_secured_cluster(&site, SECURITY);
    if let Some(directories) = backup::directories(&site) {
        anonymous(&site);
        restored(&site, &directories);
    }
    nothing_secret(&site);
    site.end();
}

fn administrator(site: &TestCluster) {
    let run = |words: &str| plugin(site, &words.split(' ').collect::<Vec<_>>());
    let status = run("status");
    println!("{status}");
    let is_secured = status.lines().any(|line| line.split_whitespace().take(2).eq(["Secured", "True"]));
    assert!(is_secured && status.contains("demo-user-app") && !status.contains("not learned"));
    run("put -b catalog bread 3");
    run("put -b wages ada 9 --via demo-1");
    assert_eq!(run("get -b wages ada --via demo-2"), "9");
    assert!(run("inspect -b wages ada").contains("demo-1:1  9"));
    let get = json!({"op": "get", "node": "demo-0", "bucket": "wages", "key": "ada"});
    assert_eq!(dashboard::serve(site).page.ok("request", &get)["read"]["siblings"][0]["value"], "9");
    let (code, said) = plugin_with(site, &["dashboard", "--as-user", "app"], "");
    assert_eq!(code, 6, "a user may not look at the nodes: {said:?}");
    assert_eq!(run("keys -b wages").trim(), "ada");
    let export = run("export -b wages");
    run("delete -b wages ada");
    let (code, said) = plugin_with(site, &["import", "-f", "-"], &export);
    assert_eq!((code, run("get -b wages ada").as_str()), (0, "9"), "{said:?}");
    assert!(["ring", "layout show"].into_iter().all(|words| run(words).contains("demo-2")));
    let (code, said) = plugin_with(site, &["get", "ada", "--via", "demo-9"], "");
    assert!(code == 2 && said.error.contains("demo-0, demo-1, demo-2"), "{said:?}");
}

/// The pod of the example has nothing but the Secret of its user.
fn application(site: &TestCluster) {
    kubectl(&["rollout", "status", "deployment/shop", "-n", &site.namespace, "--timeout=3m"]);
    let shop = Terminal::of_running(site, "deployment/shop");
    for (words, printed) in
        [("put -b carts ada bread", ""), ("get -b carts ada", "bread"), ("get -b catalog bread", "3")]
    {
        let (code, said) = shop.driftkv(words, "");
        assert!(code == 0 && said.out.contains(printed), "{words}: {said:?}");
    }
    for (words, bucket) in
        [("put -b catalog bread 0", "catalog"), ("get -b wages ada", "wages"), ("keys -b wages", "wages")]
    {
        let (code, said) = shop.driftkv(words, "");
        assert!(code == 6 && said.out.is_empty() && said.error.contains(bucket), "{words}: {said:?}");
    }
    eventually("the example's own program writes", PATIENCE, || {
        let keys = plugin(site, &["keys", "-b", "carts"]);
        if keys.lines().count() > 1 { Ok(()) } else { Err(keys) }
    });
}

/// The NetworkPolicy lets this pod through, and it even has the admin token, but no CA.
fn clear_text(site: &TestCluster) {
    let terminal = Terminal::of_laboratory(site);
    for words in ["get -b wages ada", "put -b wages ada 0", "ring"] {
        eventually(&format!("`{words}` is told to use TLS"), PATIENCE, || {
            let (code, said) = terminal.driftkv(words, "");
            assert!(code != 0 && said.out.is_empty(), "{words}: {said:?}");
            if said.error.contains("TLS") { Ok(()) } else { Err(said.error) }
        });
    }
}

fn anonymous(site: &TestCluster) {
    let (pod, ca) = (site.pod("demo-0"), &secrets::read(site, "admin")["ca.crt"]);
    let calls = anonymous::gets_only_health_and_metrics(pod["status"]["podIP"].as_str().expect("an address"), ca);
    // With several threads, a request can hang when its connection ends. The likely cause is hyperium/hyper#4122.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    say(format!("{} calls without a token refused", runtime.block_on(calls)));
}

/// A person who may read only the Secret of one user.
fn developer(site: &TestCluster) {
    let rules = json!([
        {"apiGroups": ["driftkv.io"], "resources": ["kvclusters"], "verbs": ["get", "list"]},
        {"apiGroups": [""], "resources": ["pods", "pods/portforward"], "verbs": ["get", "list", "create"]},
        {"apiGroups": [""], "resources": ["secrets"], "resourceNames": ["demo-user-app"], "verbs": ["get"]},
    ]);
    let role = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "metadata": {"name": "dev"}, "rules": rules});
    apply(&site.namespace, &role.to_string());
    kubectl(&["create", "rolebinding", "dev", "--role=dev", "--user=dev", "-n", &site.namespace]);
    let run = |words: &str| plugin_with(site, &format!("--as dev {words}").split(' ').collect::<Vec<_>>(), "");
    let (code, said) = run("get -b catalog bread");
    assert!(code == 1 && said.error.contains("add --as-user NAME") && said.error.contains("are: app"), "{said:?}");
    let (code, said) = run("get -b catalog bread --as-user app");
    assert_eq!((code, said.out.as_str()), (0, "3"), "{said:?}");
    for words in ["get -b wages ada --as-user app", "ring --as-user app"] {
        let (code, said) = run(words);
        println!("{}", said.error);
        assert!(code == 6 && said.out.is_empty(), "{words}: {code} {said:?}");
    }
    let (code, said) = run("status");
    assert!(code == 0 && said.out.contains("not learned") && said.out.contains("demo-2  serving"), "{said:?}");
}

fn restored(site: &TestCluster, directories: &[String; 3]) {
    backup::know_snapshots();
    plugin(site, &["backup", "monday", "--no-wait"]);
    let copies = [0, 1, 2].map(|ordinal| backup::take(site, ordinal, &directories[ordinal as usize]));
    kubectl(&[
        "wait",
        "kvbackup/monday",
        "--for=jsonpath={.status.phase}=Completed",
        "-n",
        &site.namespace,
        "--timeout=3m",
    ]);
    let mut object: Value =
        serde_saphyr::from_str(&plugin(site, &["restore", "monday", "-c", "copy", "--print"])).unwrap();
    object["spec"]["storage"]["className"] = json!(backup::played_class());
    apply(&site.namespace, &object.to_string());
    let copy = TestCluster { namespace: site.namespace.clone(), cluster: "copy".to_owned(), replicas: 3 };
    (0..).zip(&copies).for_each(|(ordinal, directory)| backup::provide(&copy, ordinal, directory));
    copy.ready(PATIENCE);
    secrets::secured(&copy);
    assert_eq!(plugin(site, &["-c", "copy", "--as-user", "app", "get", "-b", "carts", "ada"]), "bread");
    assert!(secrets::all(&copy).is_disjoint(&secrets::all(site)), "the copy has keys of its own");
}

fn nothing_secret(site: &TestCluster) {
    let (secrets, namespace) = (secrets::all(site), site.namespace.as_str());
    let everything = "kvclusters,kvbackups,events,statefulsets,pods,configmaps,services,jobs";
    let mut parts = vec![("the objects".to_owned(), kubectl(&["get", everything, "-n", namespace, "-o", "json"]))];
    parts.push(("the status".to_owned(), plugin(site, &["status", "demo", "-o", "json"])));
    parts.extend(logs(site));
    // A person may have pasted secrets here. The report must leave them out.
    let (node, user) = (secrets::read(site, "node"), secrets::read(site, "user-app"));
    let pasted = format!("of/somebody={} {} {}", user["token"], node["tls.key"], node["access.yaml"]);
    kubectl(&["annotate", "service", "demo", "-n", namespace, &pasted]);
    let bundle = report_of(site, &["-c", "demo"]);
    assert!(part(&bundle, "README.txt").contains("Could not be read:\n  nothing"), "{}", part(&bundle, "README.txt"));
    assert!(
        part(&bundle, "objects/services.yaml").contains("of/somebody")
            && part(&bundle, "nodes/layout.json").contains("demo-2")
    );
    for (name, text) in parts.iter().chain(&bundle) {
        assert!(secrets.iter().all(|secret| !text.contains(secret)), "a secret is in {name}");
    }
    say(format!("none of {} secrets is in the logs, the objects or the support bundle", secrets.len()));
}

/// The whole logs of the nodes and of the operators, by their pods.
pub fn logs(site: &TestCluster) -> Vec<(String, String)> {
    let nodes = site.pods().iter().map(|pod| (site.namespace.as_str(), name(pod))).collect::<Vec<_>>();
    let operators = Operator.pods().into_iter().map(|pod| (HOME, pod));
    let log = |(namespace, pod): (&str, String)| {
        let said = try_kubectl(&["logs", &pod, "-n", namespace]);
        assert!(said.is_ok && !said.out.is_empty(), "{pod}: {said:?}");
        (pod, said.out)
    };
    nodes.into_iter().chain(operators).map(log).collect()
}
