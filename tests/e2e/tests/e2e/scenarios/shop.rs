//! Shops through `examples/cart` during a cut, and while the pods of the shop and of its cluster are replaced.
//! Invariant: no click fails, and in the end each cart holds exactly what was clicked into it.
//! The clicks go through the proxy of the API server, which reaches Services on any Kubernetes.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{LazyLock, Mutex};

use serde_json::{Value, json};
use tokio::runtime::Runtime;
use tonic::codegen::http::Request;

use super::changes::rolled;
use super::consents::{allow, annotate, remove, says};
use crate::kube::{apply, counted, eventually, items, kubectl};
use crate::operator::Operator;
use crate::report::{say, skip};
use crate::site::{PATIENCE, TestCluster, image, name, next_image};

const CLUSTER: &str = include_str!("../../../../../examples/cart/kubernetes/cluster.yaml");
const SHOP: &str = include_str!("../../../../../examples/cart/kubernetes/shop.yaml");
const CUT: &str =
    "{id: cut, for: 300s, allowQuorumLoss: true, faults: [{kind: partition, groups: [[demo-0], [demo-1, demo-2]]}]}";
/// Our clients verify one name that all nodes have. Generated stubs verify the host that they dial, as this does.
const VERIFY_HOSTS: &str = "
import socket, ssl, sys
trust = ssl.create_default_context(cafile='/run/secrets/shop/ca.crt')
trust.set_alpn_protocols(['h2'])
for host, port in (address.split(':') for address in sys.argv[1:]):
    trust.wrap_socket(socket.create_connection((host, port), 60), server_hostname=host).close()
";
const SERVICE: &str = "services/cart:http";
const PRODUCTS: [&str; 2] = ["apples", "bread"];
/// Enough carts that each node is the preferred owner of some.
const CARTS: usize = 24;
const SHOPPERS: usize = 2;

/// Unlike the suite's other connection, this one never repeats a request, which would be another click.
static API: LazyLock<(Runtime, kube::Client)> = LazyLock::new(|| {
    let runtime = Runtime::new().expect("a runtime");
    let client = runtime.block_on(async {
        let mut config = kube::Config::infer().await.expect("a kubeconfig");
        config.default_retry = false;
        kube::Client::try_from(config).expect("a client")
    });
    (runtime, client)
});

pub fn shopping(_: &Operator) {
    let Ok(shop_image) = std::env::var("E2E_IMAGE_CART") else {
        return skip("E2E_IMAGE_CART names no image that was built from examples/cart/Dockerfile");
    };
    let site = TestCluster::new("shop");
    allow(&site);
    apply_cluster(&site, &image());
    apply(&site.namespace, &SHOP.replace("image: cart:1", &format!("image: {shop_image}")));
    site.ready(PATIENCE);
    shop_is_rolled_out(&site);
    let shop = Shop { site: &site, clicks: Mutex::default(), failures: Mutex::default() };
    shop.reaches_every_node();
    certificates_name_the_nodes(&site);
    shop.while_people_shop(|| {
        cut(&shop);
        let before = site.uids();
        apply_cluster(&site, &next_image());
        rolled(&site, &before);
    });
    // The nodes' names now stand for other addresses.
    shop.reaches_every_node();
    shop.has_every_click_once();
    site.end();
}

fn apply_cluster(site: &TestCluster, image: &str) {
    let mut cluster: Value = serde_saphyr::from_str(CLUSTER).unwrap();
    cluster["spec"]["image"] = json!(image);
    cluster["spec"]["allowFaults"] = json!(true);
    apply(&site.namespace, &cluster.to_string());
}

fn shop_is_rolled_out(site: &TestCluster) {
    kubectl(&["rollout", "status", "deployment/cart", "-n", &site.namespace, "--timeout=3m"]);
}

fn certificates_name_the_nodes(site: &TestCluster) {
    let exec = ["exec", "deployment/cart", "-n", &site.namespace, "--", "python3", "-c", VERIFY_HOSTS];
    let endpoints = site.endpoints();
    kubectl(&exec.into_iter().chain(endpoints.iter().map(String::as_str)).collect::<Vec<_>>());
}

/// Cuts one node off, and replaces the pods of the shop meanwhile.
fn cut(shop: &Shop) {
    let site = shop.site;
    annotate(site, CUT);
    says(site, "ChaosInjected", PATIENCE);
    kubectl(&["rollout", "restart", "deployment/cart", "-n", &site.namespace]);
    eventually("clicks have met the cut", PATIENCE, || match shop.updates(0, "none") {
        0 => Err("demo-0 has failed no update".to_owned()),
        _ => Ok(()),
    });
    shop_is_rolled_out(site);
    say(format!("the node that was cut off failed {} attempts", shop.updates(0, "none")));
    remove(site);
    says(site, "ChaosCleared", PATIENCE);
}

struct Shop<'a> {
    site: &'a TestCluster,
    /// How often the shop has confirmed a product for a cart.
    clicks: Mutex<BTreeMap<(usize, &'static str), u64>>,
    failures: Mutex<Vec<String>>,
}

/// Sends the shoppers home, also if the scenario panics.
struct ClosingTime<'a>(&'a AtomicBool);

impl Drop for ClosingTime<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Shop<'_> {
    /// The Service of the cluster gives one pod one node. So a pod that reaches all three uses their own
    /// addresses, and accepts their certificates there.
    fn reaches_every_node(&self) {
        let pods = items(&format!("/api/v1/namespaces/{}/pods?labelSelector=app%3Dcart", self.site.namespace));
        let pod = pods.iter().find(|pod| pod["metadata"]["deletionTimestamp"].is_null()).expect("a pod of the shop");
        let (_, took) = eventually("one pod of the shop sends clicks to every node", PATIENCE, || {
            let before = [0, 1, 2].map(|node| self.updates(node, "strict"));
            (0..CARTS).for_each(|cart| self.click(&format!("pods/{}:8000", name(pod)), cart, PRODUCTS[0]));
            let taken = [0, 1, 2].map(|node| self.updates(node, "strict") - before[node]);
            if taken.contains(&0) { Err(format!("{taken:?}, {:?}", self.failures.lock().unwrap())) } else { Ok(()) }
        });
        say(format!("one pod of the shop reached every node at its own address after {:.1} s", took.as_secs_f64()));
    }

    /// All shoppers fill the same carts.
    fn while_people_shop(&self, work: impl FnOnce()) {
        let is_closed = AtomicBool::new(false);
        let shopper = || {
            let mut carts = (0..CARTS).cycle();
            eventually("the scenario is over", 5 * PATIENCE, || {
                let cart = carts.next().unwrap();
                PRODUCTS.into_iter().for_each(|product| self.click(SERVICE, cart, product));
                if is_closed.load(Ordering::Relaxed) { Ok(()) } else { Err("it goes on".to_owned()) }
            });
        };
        std::thread::scope(|scope| {
            let _closing_time = ClosingTime(&is_closed);
            for _ in 0..SHOPPERS {
                scope.spawn(shopper);
            }
            work();
        });
    }

    /// A read may count both attempts of a retried click until repair has brought them together.
    fn has_every_click_once(&self) {
        let (clicks, failures) = (self.clicks.lock().unwrap(), self.failures.lock().unwrap());
        assert!(failures.is_empty(), "{} clicks failed: {failures:#?}", failures.len());
        for cart in 0..CARTS {
            let clicked = PRODUCTS.map(|product| clicks.get(&(cart, product)).copied().unwrap_or_default());
            eventually(&format!("cart {cart} holds {clicked:?}"), PATIENCE, || {
                let page = self.ask("GET", SERVICE, &format!("carts/{cart}"), "")?;
                let shown = PRODUCTS.map(|product| count_on(&page, product));
                assert!(
                    shown.iter().zip(clicked).all(|(shown, clicked)| *shown >= clicked),
                    "{shown:?} of {clicked:?}"
                );
                if shown == clicked { Ok(()) } else { Err(format!("{shown:?}")) }
            });
        }
        say(format!("{} clicks into {CARTS} carts: none failed, lost or doubled", clicks.values().sum::<u64>()));
    }

    fn click(&self, target: &str, cart: usize, product: &'static str) {
        let began = k8s_openapi::jiff::Timestamp::now();
        match self.ask("POST", target, &format!("carts/{cart}/add"), &format!("product={product}")) {
            Ok(_) => *self.clicks.lock().unwrap().entry((cart, product)).or_default() += 1,
            Err(error) => self.failures.lock().unwrap().push(format!("at {began}: {error:.60}\n{}", self.log())),
        }
    }

    /// The page of an error does not name its cause, and a rollout takes the log away.
    fn log(&self) -> String {
        kubectl(&["logs", "-n", &self.site.namespace, "-l", "app=cart", "--tail=5", "--prefix", "--ignore-errors"])
    }

    /// How many updates of maps a node has answered with this kind of quorum.
    fn updates(&self, node: usize, quorum: &str) -> u64 {
        let target = format!("pods/{}-{node}:7403", self.site.cluster);
        let (page, _) = eventually("the node shows its metrics", PATIENCE, || self.ask("GET", &target, "metrics", ""));
        counted(&page, "driftkv_operations_total{operation=\"update\"", &format!("quorum=\"{quorum}\""))
    }

    fn ask(&self, method: &str, target: &str, path: &str, form: &str) -> Result<String, String> {
        let request = Request::builder()
            .method(method)
            .uri(format!("/api/v1/namespaces/{}/{target}/proxy/{path}", self.site.namespace))
            .header("content-type", "application/x-www-form-urlencoded");
        let (runtime, client) = &*API;
        let answer = runtime.block_on(client.request_text(request.body(form.into()).expect("a request")));
        answer.map_err(|error| format!("{path}: {error}"))
    }
}

/// How many of a product the page of a cart shows.
fn count_on(page: &str, product: &str) -> u64 {
    let rest = page.split_once(&format!("<output id=\"{product}\">")).map(|(_, rest)| rest);
    rest.map_or(0, |rest| rest.split('<').next().unwrap().parse().expect("a count"))
}
