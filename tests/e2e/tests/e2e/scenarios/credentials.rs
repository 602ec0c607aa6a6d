//! Secures a serving cluster, changes each of its credentials under load, and takes security off again.
//! The Sessions and the handshakes dial pods from this machine, so they need the project's own cluster.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use driftkv_client::v1::{ErrorCode, SecurityStatus, StatusRequest};
use driftkv_client::{Connector, Credentials, GetOptions, PutOptions, Session};
use driftkv_proto::security::tls;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use super::plugin::plugin;
use super::secured::logs;
use crate::kube::{apply, eventually, kubectl, run};
use crate::load::Load;
use crate::operator::Operator;
use crate::report::say;
use crate::secrets::{self, hastened, is_secured, secured};
use crate::site::{PATIENCE, TestCluster, image, name};

const PUT_EVERY: Duration = Duration::from_millis(50);
const OWN_NAME: &str = "kv.example.com";
const PUBLIC_NAME: &str = "public.example.com";

pub fn changed(_: &Operator) {
    let (site, runtime) = (TestCluster::with_cluster("keys"), Runtime::new().unwrap());
    Load::run_for(&site, "open", 5, "--bucket open");
    make_optional(&site);
    let (processes, folder) = (processes(&site), tempfile::tempdir().unwrap());
    mount(&site, folder.path());
    let load = Load::start_without_retries(&site, "load");
    let long = session(&site, &runtime, Credentials::from_folder(folder.path()).unwrap());
    load.warm_up();
    let (is_over, mut all_secrets) = (AtomicBool::new(false), BTreeSet::new());
    let puts = std::thread::scope(|scope| {
        let writer = scope.spawn(|| write(&site, &runtime, &long, folder.path(), &is_over));
        let end = End(&is_over);
        for step in [require, renew, replace_ca, rotate] {
            all_secrets.extend(secrets::all(&site));
            step(&site, &runtime);
            assert!(!writer.is_finished(), "the Session has failed");
        }
        drop(end);
        writer.join().expect("no put fails")
    });
    assert_eq!(load.finish().failed, 0, "changing keys cost requests");
    assert_eq!(self::processes(&site), processes, "no pod was replaced or restarted");
    say(format!("one Session took {puts} puts without a failure"));
    all_secrets.extend(secrets::all(&site));
    revoke(&site, &runtime, &long);
    for (pod, log) in logs(&site) {
        assert!(all_secrets.iter().all(|secret| !log.contains(secret)), "a secret is in the log of {pod}");
    }
    external(&site, &runtime);
    unsecure(&site);
    assert_eq!(plugin(&site, &["get", "-b", "session", "0"]), "value");
    Load::check_again(&site, "open");
    Load::check_again(&site, "load");
    site.end();
}

/// Sets a flag when it is dropped, also by a failure.
struct End<'a>(&'a AtomicBool);

impl Drop for End<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Takes an unsecured cluster to `Required`.
pub fn secure(site: &TestCluster) {
    make_optional(site);
    require(site, &Runtime::new().unwrap());
}

fn change(site: &TestCluster, security: Value) {
    let patch = json!({"spec": {"security": security}}).to_string();
    kubectl(&["patch", "kvcluster", &site.cluster, "-n", &site.namespace, "--type=merge", "-p", &patch]);
}

fn make_optional(site: &TestCluster) {
    is_secured(site, "False").expect("an unsecured cluster says so");
    change(site, json!({"mode": "Optional"}));
    let (_, took) = hastened(site, "the user has a Secret", || {
        // The plugin must work while only some nodes speak TLS.
        plugin(site, &["layout", "show"]);
        if secrets::read(site, "user-app").is_empty() { Err(site.seen()["status"].to_string()) } else { Ok(()) }
    });
    site.ready(PATIENCE);
    say(format!("Optional after {} s", took.as_secs()));
}

fn require(site: &TestCluster, runtime: &Runtime) {
    let exposed = secrets::read(site, "admin")["token"].clone();
    change(site, json!({"mode": "Required"}));
    say(format!("Required after {} s", secured(site).as_secs()));
    let admin = secrets::read(site, "admin");
    assert!(!admin["accepted"].contains(&exposed) && !admin.contains_key("clear-text"), "{:?}", admin.keys());
    let old = Credentials::new(&admin["ca.crt"], Some(&exposed)).unwrap();
    for pod in site.pods() {
        let refused = status(&pod, runtime, old.clone()).expect_err("the token has travelled in clear text");
        assert_eq!(refused.code(), tonic::Code::Unauthenticated);
        let anonymous = async {
            let client = Connector::default().client([address(&pod, 7400)])?;
            client.get("open", "key", GetOptions::default()).await
        };
        assert_eq!(runtime.block_on(anonymous).unwrap_err().code, ErrorCode::Unauthenticated);
    }
}

/// This step leaves the kubelets their own pace, so the nodes get the new folder at different times.
fn renew(site: &TestCluster, runtime: &Runtime) {
    let ca = secrets::read(site, "user-app")["ca.crt"].clone();
    assert!(shows(site, runtime, OWN_NAME, &ca).is_err());
    change(site, json!({"names": [OWN_NAME]}));
    let (_, took) = eventually("the nodes have the new certificate", 2 * PATIENCE, || is_secured(site, "True"));
    shows(site, runtime, OWN_NAME, &ca).unwrap();
    say(format!("a new certificate after {} s, without hastening the kubelets", took.as_secs()));
}

fn replace_ca(site: &TestCluster, runtime: &Runtime) {
    let old = secrets::read(site, "user-app")["ca.crt"].clone();
    change(site, json!({"caGeneration": 2}));
    say(format!("a new CA after {} s", secured(site).as_secs()));
    let new = secrets::read(site, "user-app")["ca.crt"].clone();
    assert!(!new.contains(&old), "the old CA is still trusted");
    for ca in [old, new] {
        shows(site, runtime, OWN_NAME, &ca).unwrap();
    }
}

fn give_tokens(site: &TestCluster, tokens: &[u32]) {
    change(site, json!({"users": [{"name": "app", "write": ["*"], "tokens": tokens}]}));
}

fn rotate(site: &TestCluster, runtime: &Runtime) {
    give_tokens(site, &[1, 2]);
    let (_, took) = hastened(site, "all Sessions have the new token", || {
        let admin = secrets::credentials(site, "admin");
        let nodes = site.pods().into_iter().map(|pod| status(&pod, runtime, admin.clone()).unwrap());
        let uses: Vec<_> = nodes.flat_map(|node| node.tokens).collect();
        let sessions = |number| uses.iter().filter(|it| it.number == number).map(|it| it.sessions).sum::<u32>();
        // The load has a Session with each node.
        if sessions(1) == 0 && sessions(2) > site.replicas { Ok(()) } else { Err(format!("{uses:?}")) }
    });
    give_tokens(site, &[2]);
    say(format!(
        "a new token in use after {} s, and the old one gone {} s later",
        took.as_secs(),
        secured(site).as_secs()
    ));
}

/// Nobody updates the folder of the Session any more, so it keeps the token that is revoked.
fn revoke(site: &TestCluster, runtime: &Runtime, session: &Session) {
    let get = || runtime.block_on(session.get("session", "0", GetOptions::default()));
    get().expect("the token is still valid");
    let revoked = secrets::credentials(site, "user-app");
    give_tokens(site, &[3]);
    secured(site);
    eventually("the Session ends", PATIENCE, || if session.is_closed() { Ok(()) } else { Err(format!("{:?}", get())) });
    let node = address(&site.pod("demo-0"), 7400);
    let again = async {
        let client = Connector::default().with_credentials(revoked).client([node])?;
        client.get("session", "0", GetOptions::default()).await
    };
    assert_eq!(runtime.block_on(again).unwrap_err().code, ErrorCode::Unauthenticated);
    assert_eq!(plugin(site, &["--as-user", "app", "get", "-b", "session", "0"]), "value");
}

fn external(site: &TestCluster, runtime: &Runtime) {
    let made = rcgen::generate_simple_self_signed([PUBLIC_NAME.to_owned()]).unwrap();
    let data = json!({"tls.crt": made.cert.pem(), "tls.key": made.signing_key.serialize_pem()});
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls", "metadata": {"name": "public"}, "stringData": data});
    apply(&site.namespace, &secret.to_string());
    change(site, json!({"externalSecret": "public"}));
    let (_, took) = hastened(site, "all nodes show the external certificate", || {
        shows(site, runtime, PUBLIC_NAME, &made.cert.pem())
    });
    site.ready(PATIENCE);
    shows(site, runtime, OWN_NAME, &secrets::read(site, "user-app")["ca.crt"]).unwrap();
    say(format!("the external certificate after {} s", took.as_secs()));
}

/// Unsecures a cluster. The second change does not wait for the first, so the operator must keep the order.
pub fn unsecure(site: &TestCluster) {
    change(site, json!({"mode": "Optional"}));
    change(site, json!({"mode": "Disabled"}));
    let (_, took) = hastened(site, "the cluster is unsecured", || {
        let left = [secrets::read(site, "admin").remove("ca.crt"), secrets::read(site, "user-app").remove("token")];
        if left == [None, None] { Ok(()) } else { Err(site.seen()["status"].to_string()) }
    });
    site.ready(PATIENCE);
    is_secured(site, "False").unwrap();
    assert!(plugin(site, &["layout", "show"]).contains("demo-2"));
    say(format!("open again after {} s", took.as_secs()));
}

/// The claim of a node that left a secured cluster does not start without TLS. The status says what to do.
pub fn grown_on_an_old_claim(_: &Operator) {
    let site = TestCluster { replicas: 4, ..TestCluster::new("old-claim") };
    let scale = |replicas| kubectl(&["scale", "kvcluster/demo", "-n", &site.namespace, "--replicas", replicas]);
    site.apply(&image(), "security: {users: [{name: app, write: [lab]}]}");
    site.ready(PATIENCE);
    plugin(&site, &["put", "greeting", "hello"]);
    scale("3");
    eventually("the node has left", PATIENCE, || (site.pods().len() == 3).then_some(()).ok_or(site.seen().to_string()));
    unsecure(&site);
    scale("4");
    let (advice, _) = eventually("the status names the old claim", PATIENCE, || {
        let conditions = site.seen()["status"]["conditions"].to_string();
        let (_, rest) = conditions.split_once("while the cluster was secured").ok_or(&conditions)?;
        let (_, commands) = rest.split_once("replaced: ").ok_or(&conditions)?;
        Ok(commands.split_inclusive("--ignore-not-found").next().unwrap().to_owned())
    });
    assert!(run("sh", &["-c", &advice], "").is_ok, "{advice}");
    site.ready(PATIENCE);
    assert_eq!(site.ring().1.len(), 4);
    assert_eq!(plugin(&site, &["get", "greeting", "--via", "demo-3"]), "hello");
    site.end();
}

/// The UID of each pod, and how often its node was restarted.
fn processes(site: &TestCluster) -> Vec<[Value; 2]> {
    let of = |pod: &Value| {
        [&pod["metadata"]["uid"], &pod["status"]["containerStatuses"][0]["restartCount"]].map(Value::clone)
    };
    site.pods().iter().map(of).collect()
}

/// Does for `folder` what a kubelet does for a mounted Secret.
fn mount(site: &TestCluster, folder: &Path) {
    for (key, text) in secrets::read(site, "user-app") {
        std::fs::write(folder.join("next"), text).unwrap();
        std::fs::rename(folder.join("next"), folder.join(key)).unwrap();
    }
}

fn session(site: &TestCluster, runtime: &Runtime, credentials: Credentials) -> Session {
    let connector = Connector::default().with_credentials(credentials);
    runtime.block_on(connector.session(&address(&site.pod("demo-0"), 7400), 1)).expect("a Session")
}

/// Puts new keys at a steady pace until `is_over`. Returns their number.
fn write(site: &TestCluster, runtime: &Runtime, session: &Session, folder: &Path, is_over: &AtomicBool) -> u32 {
    let (mut pace, mut puts) = (runtime.block_on(async { tokio::time::interval(PUT_EVERY) }), 0);
    while !is_over.load(Ordering::Relaxed) {
        runtime.block_on(pace.tick());
        runtime.block_on(session.put("session", puts.to_string(), "value", PutOptions::default())).expect("a put");
        puts += 1;
        if puts % 20 == 0 {
            mount(site, folder);
        }
    }
    puts
}

fn address(pod: &Value, port: u16) -> String {
    format!("{}:{port}", pod["status"]["podIP"].as_str().unwrap_or_default())
}

fn status(pod: &Value, runtime: &Runtime, credentials: Credentials) -> Result<SecurityStatus, tonic::Status> {
    let connector = Connector::default().with_credentials(credentials);
    let ask = async { connector.admin(&address(pod, 7402)).unwrap().status(StatusRequest::default()).await };
    Ok(runtime.block_on(ask)?.into_inner().security.unwrap_or_default())
}

/// Succeeds if a foreign client that dials `host` and trusts `ca` accepts the client port of every node.
fn shows(site: &TestCluster, runtime: &Runtime, host: &'static str, ca: &str) -> Result<(), String> {
    let builder = rustls::ClientConfig::builder_with_provider(tls::provider()).with_safe_default_protocol_versions();
    let mut config = builder.unwrap().with_root_certificates(tls::roots(ca)?).with_no_client_auth();
    config.alpn_protocols = vec![tls::ALPN.to_vec()];
    let (connector, pods) = (tokio_rustls::TlsConnector::from(Arc::new(config)), site.pods());
    if pods.len() != site.replicas as usize {
        return Err(format!("there are {} pods", pods.len()));
    }
    pods.iter().try_for_each(|pod| {
        let shake = async {
            let stream = tokio::net::TcpStream::connect(address(pod, 7400)).await?;
            connector.connect(host.try_into().unwrap(), stream).await.map(drop)
        };
        let shaken = runtime.block_on(async { tokio::time::timeout(Duration::from_secs(10), shake).await? });
        shaken.map_err(|error| format!("{}: {error}", name(pod)))
    })
}
