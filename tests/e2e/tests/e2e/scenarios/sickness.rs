//! Lives beside a pod that is full, cut off or unable to start. Volumes are really filled, and packets really dropped,
//! so these scenarios need the suite's own cluster with its CSI driver.

use std::time::{Duration, Instant};

use serde_json::json;

use super::consents::rotate;
use super::plugin::plugin;
use crate::kube::{condition, eventually, kubectl, run};
use crate::load::Load;
use crate::operator::Operator;
use crate::probe::Probe;
use crate::report::{say, wanted};
use crate::secrets::{self, hastened};
use crate::service::{ServiceClients, endpoints};
use crate::site::{PATIENCE, TestCluster, image};

const REDIS: &str = "redis: {databases: [{number: 0, bucket: sessions, allow: []}]}";
const TAKEOVER: Duration = Duration::from_secs(30);
/// In so many rounds after that, no client may fail.
const ROUNDS: usize = 20;

/// Rules of the firewall, which end with this value.
struct Cut(Vec<String>);

impl Cut {
    /// Drops what these pairs of pods send each other. `ports` are further words for iptables.
    fn new(site: &TestCluster, pairs: &[(u32, u32)], ports: &str) -> Cut {
        let ip = |ordinal| site.pod(&format!("demo-{ordinal}"))["status"]["podIP"].as_str().unwrap().to_owned();
        let directions = pairs.iter().flat_map(|&(a, b)| [(a, b), (b, a)]);
        let cut = Cut(directions.map(|(a, b)| format!("FORWARD -s {} -d {} {ports} -j DROP", ip(a), ip(b))).collect());
        assert!(cut.change("-I"), "iptables has refused {:?}", cut.0);
        cut
    }

    fn change(&self, verb: &str) -> bool {
        let words = self.0.iter().map(|rule| format!("-w -t mangle {verb} {rule}"));
        words.filter(|words| !run("iptables", &Vec::from_iter(words.split_whitespace()), "").is_ok).count() == 0
    }
}

impl Drop for Cut {
    fn drop(&mut self) {
        self.change("-D");
    }
}

fn create(namespace: &str, replicas: u32, spec: &str) -> TestCluster {
    let site = TestCluster { replicas, ..TestCluster::new(namespace) };
    site.apply_with_storage(&image(), "{size: 256Mi, className: csi}", spec);
    site.ready(PATIENCE);
    site
}

fn connect(site: &TestCluster) -> ServiceClients {
    eventually("the Service works", PATIENCE, || ServiceClients::new(site).write());
    let mut clients = ServiceClients::new(site);
    clients.write().unwrap();
    clients
}

/// Leaves a volume 4 MB. Returns the file that takes the rest.
fn fill(site: &TestCluster, ordinal: u32) -> String {
    let volume = site.volume(ordinal);
    let directory = volume["spec"]["csi"]["volumeAttributes"]["directory"].as_str().expect("a directory");
    let (space, file) = (rustix::fs::statvfs(directory).unwrap(), format!("{directory}/filler"));
    let said = run("fallocate", &["-l", &(space.f_bavail * space.f_frsize - 4_000_000).to_string(), &file], "");
    assert!(said.is_ok, "{said:?}");
    file
}

/// Waits until the Service and all its clients avoid `demo-0`, and only that pod may be evicted.
fn is_avoided(site: &TestCluster, clients: &mut ServiceClients, sickness: &str) {
    let (_, took) = eventually("all clients avoid the sick node", PATIENCE, || {
        clients.write()?;
        Some(endpoints(site)).filter(|pods| *pods != ["demo-1", "demo-2"]).map_or(Ok(()), |pods| Err(pods.join(" ")))
    });
    wanted(&format!("{sickness}: no client fails any more"), took, TAKEOVER);
    (0..ROUNDS).try_for_each(|_| clients.write()).expect("a lasting connection");
    ServiceClients::new(site).write().expect("a new connection");
    let may_evict = |pod: &str| {
        let path = format!("/api/v1/namespaces/{}/pods/{pod}/eviction?dryRun=All", site.namespace);
        let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}});
        run("kubectl", &["create", "--raw", &path, "-f", "-"], &eviction.to_string()).is_ok
    };
    assert_eq!(["demo-0", "demo-1", "demo-2"].map(may_evict), [true, false, false]);
}

fn is_degraded(site: &TestCluster, reason: &str, words: &str) {
    eventually(&format!("Degraded says {reason}"), PATIENCE, || {
        let conditions = site.seen()["status"]["conditions"].clone();
        let said = conditions.as_array().unwrap().iter().find(|it| it["type"] == "Degraded").unwrap();
        if said["reason"] == reason && said.to_string().contains(words) { Ok(()) } else { Err(said.to_string()) }
    });
}

fn recovers(site: &TestCluster, pods: &[(String, String)]) {
    site.ready(PATIENCE);
    assert_eq!(site.uids(), pods);
    assert!(site.pods().iter().all(|pod| pod["status"]["containerStatuses"][0]["restartCount"] == 0));
    connect(site);
    site.end();
}

pub fn without_operator(operator: &Operator) {
    let [full, cut_off] = ["sick-full", "sick-peers"].map(|namespace| create(namespace, 3, REDIS));
    let (pods, mut clients) = ([full.uids(), cut_off.uids()], connect(&full));
    operator.scale(0);
    let first = fill(&full, 0);
    is_avoided(&full, &mut clients, "full");
    let mut clients = connect(&cut_off);
    let cut = Cut::new(&cut_off, &[(0, 1), (0, 2)], "-p tcp -m multiport --ports 7401");
    is_avoided(&cut_off, &mut clients, "without its peer port");
    operator.resume();
    is_degraded(&full, "DiskFull", "demo-0");
    is_degraded(&cut_off, "NodeCutOff", "demo-0");
    assert_eq!(full.says("Available", "True", PATIENCE), "QuorumServing");
    let second = fill(&full, 1);
    assert_eq!(full.says("Available", "False", PATIENCE), "QuorumLost");
    [first, second].iter().try_for_each(std::fs::remove_file).unwrap();
    drop(cut);
    recovers(&full, &pods[0]);
    recovers(&cut_off, &pods[1]);
}

pub fn cut_off(_: &Operator) {
    let site = create("sick-cut", 3, REDIS);
    let (pods, mut clients) = (site.uids(), connect(&site));
    let one = Cut::new(&site, &[(0, 1), (0, 2)], "");
    is_avoided(&site, &mut clients, "cut off on all ports");
    is_degraded(&site, "NodeCutOff", "nodes: demo-0.");
    let rest = Cut::new(&site, &[(1, 2)], "");
    eventually("all nodes are in the Service, because none is better", PATIENCE, || {
        let (pods, available) = (endpoints(&site), condition(&site.seen(), "Available").unwrap().0);
        assert!(!pods.is_empty(), "the Service is empty");
        if pods.len() == 3 && available == "False" { Ok(()) } else { Err(format!("{pods:?}, {available}")) }
    });
    is_degraded(&site, "NodeCutOff", "demo-0, demo-1, demo-2");
    drop((one, rest));
    recovers(&site, &pods);
}

pub fn shrinking(_: &Operator) {
    let site = create("sick-shrink", 4, REDIS);
    connect(&site);
    kubectl(&["scale", "kvcluster/demo", "-n", &site.namespace, "--replicas=3"]);
    eventually("the fourth pod is gone", PATIENCE, || {
        ServiceClients::new(&site).write().expect("a new connection");
        if site.pods().len() == 3 { Ok(()) } else { Err(site.seen()["status"].to_string()) }
    });
    site.end();
}

pub fn unable_to_start(_: &Operator) {
    let site = create("sick-pod", 3, "security: {mode: Required}");
    secrets::secured(&site);
    let load = Load::start(&site, "load");
    load.warm_up();
    kubectl(&["set", "image", "pod/demo-0", "node=NO-IMAGE", "-n", &site.namespace]);
    is_degraded(&site, "NodeStuck", "demo-0");
    site.rests();
    load.finish();

    let (old, began) = (rotate(&site), Instant::now());
    let accepts_old = |ordinal| Probe::new(&site, ordinal).accepts(&secrets::read(&site, "admin")["ca.crt"], &old);
    assert!([1, 2].into_iter().all(accepts_old));
    hastened(&site, "the token is replaced", || {
        secrets::read(&site, "admin")
            .remove("token")
            .filter(|token| *token != old)
            .ok_or("it is the old one".to_owned())
    });
    secrets::secured(&site);
    assert!(![1, 2].into_iter().any(accepts_old), "the old token still works");
    say(format!("the admin token was revoked in {} s", began.elapsed().as_secs()));

    let said = plugin(&site, &["backup", "partial", "--timeout", "3m"]);
    assert!(said.contains("It lacks demo-0"), "{said}");
    let copy = TestCluster::new("sick-pod-copy");
    say(plugin(&copy, &["restore", "partial", "--from-namespace", &site.namespace, "--timeout", "3m"]));
    Load::check_in(&site, "load", &copy);

    kubectl(&["delete", "pod", "demo-0", "-n", &site.namespace]);
    site.ready(PATIENCE);
    assert!(!accepts_old(0), "the node has returned with the old token");
    copy.gone();
    site.end();
}
