#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use serde_json::{Value, json};

use super::{Defaults, Wanted, build, config_text};
use crate::controller::kind::Kind;
use crate::crd::KVCluster;

/// All objects of [`cluster`], as they should be.
///
/// A change of the pod template restarts every node of every cluster when the operator is upgraded.
/// Make such a change only on purpose, and mention it in CHANGELOG.md.
const GOLDEN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/controller/resources/golden.yaml");

fn cluster(spec: Value) -> KVCluster {
    let metadata = json!({"name": "demo", "namespace": "db", "uid": "u-1", "generation": 1});
    let object = json!({"apiVersion": "driftkv.io/v1alpha1", "kind": "KVCluster", "metadata": metadata, "spec": spec});
    serde_json::from_value(object).unwrap()
}

fn objects(spec: Value) -> Vec<Wanted> {
    build(&cluster(spec), &Defaults::new("driftkv:1")).unwrap()
}

fn body(objects: &[Wanted], kind: Kind) -> &Value {
    &objects.iter().find(|wanted| wanted.kind == kind).unwrap().body
}

#[test]
fn the_objects_of_a_cluster_are_those_that_were_agreed_on() {
    let spec = json!({"replicas": 3, "resources": {"requests": {"cpu": "100m"}}, "storage": {"className": "fast"}});
    let documents: Vec<String> =
        objects(spec).iter().map(|wanted| serde_saphyr::to_string(&wanted.body).unwrap()).collect();
    let text = documents.join("---\n");
    if std::env::var("GOLDEN").as_deref() == Ok("write") {
        std::fs::write(GOLDEN, &text).unwrap();
    }
    let agreed = std::fs::read_to_string(GOLDEN).unwrap();
    assert!(
        text == agreed,
        "if the change is intended: GOLDEN=write cargo test -p driftkv-operator agreed_on; git diff"
    );
}

#[test]
fn a_configuration_has_a_name_of_its_own_and_reaches_the_pods_by_it() {
    let (a, b) = (objects(json!({"replicas": 3})), objects(json!({"replicas": 3, "readQuorum": 1})));
    let names = [&a, &b].map(|objects| body(objects, Kind::ConfigMap)["metadata"]["name"].clone());
    assert_ne!(names[0], names[1]);
    for (objects, name) in [&a, &b].into_iter().zip(&names) {
        let volume = &body(objects, Kind::StatefulSet)["spec"]["template"]["spec"]["volumes"][0];
        assert_eq!(&volume["configMap"]["name"], name);
    }
    assert_eq!(objects(json!({"replicas": 3})), a, "the same spec, the same bytes");
}

#[test]
fn what_differs_between_nodes_is_not_in_the_file_and_all_else_is() {
    let text = config_text(&cluster(json!({"replicas": 5, "sloppy": false, "limits": {"siblingsMax": 7}})).spec);
    for line in ["replicas: 5", "replication-factor: 3", "sloppy: false", "siblings-max: 7", "allow-faults: false"] {
        assert!(text.lines().any(|found| found == line), "{line}\n{text}");
    }
    assert!(!text.contains("name:") && !text.contains("advertise") && !text.contains("disk"));
    let text = config_text(&cluster(json!({"replicas": 3, "limits": {"diskBytesReserved": 5000}})).spec);
    assert!(text.ends_with("\ndisk-bytes-reserved: 5000\n"), "{text}");
}

#[test]
fn only_a_spec_that_lets_gets_ask_all_has_the_line_that_older_images_refuse() {
    let text = |spec| config_text(&cluster(spec).spec);
    let usual = text(json!({"replicas": 3}));
    assert!(!usual.contains("gets-ask-all"), "{usual}");
    assert_eq!(text(json!({"replicas": 3, "getsAskAll": false})), usual);
    assert_eq!(text(json!({"replicas": 3, "getsAskAll": true})), format!("{usual}gets-ask-all: true\n"));
}

#[test]
fn hosts_for_http_become_a_variable_which_older_images_ignore() {
    let (usual, named) = (json!({"replicas": 3}), json!({"replicas": 3, "httpHosts": ["kv.example.com", "*.test"]}));
    assert_eq!(config_text(&cluster(named.clone()).spec), config_text(&cluster(usual).spec));
    let objects = objects(named);
    let variables = &body(&objects, Kind::StatefulSet)["spec"]["template"]["spec"]["containers"][0]["env"];
    let hosts = json!({"name": "DRIFTKV_HTTP_HOSTS", "value": "kv.example.com,*.test"});
    assert!(variables.as_array().unwrap().contains(&hosts), "{variables}");
}

#[test]
fn buckets_and_the_limit_of_names_change_the_file_only_if_they_change_what_nodes_do() {
    let text =
        |buckets, limits| config_text(&cluster(json!({"replicas": 3, "buckets": buckets, "limits": limits})).spec);
    let usual = config_text(&cluster(json!({"replicas": 3})).spec);
    assert_eq!(text(json!([{"name": "a", "conflicts": "Siblings"}]), json!({})), usual);
    let limits = json!({"namesMax": 1000, "stateBytesMax": 9000});
    assert_eq!(text(json!([]), limits), format!("{usual}names-max: 1000\nstate-bytes-max: 9000\n"));
    let (a, b) = (json!({"name": "a", "conflicts": "LastWriteWins"}), json!({"name": "ö\"", "defaultTtl": "never"}));
    let lines = r#"names-max: 5
buckets: [{name: "\U000000f6\"", default-ttl: never}, {name: "a", conflicts: last-write-wins}]
"#;
    for buckets in [json!([a, b]), json!([b, a])] {
        assert_eq!(text(buckets, json!({"namesMax": 5})), format!("{usual}{lines}"));
    }
}

#[test]
fn every_object_has_the_owner_and_the_labels_and_volumes_outlive_them() {
    let objects = objects(json!({"replicas": 3}));
    for wanted in &objects {
        let owner = &wanted.body["metadata"]["ownerReferences"][0];
        assert_eq!(
            (owner["uid"].as_str(), owner["controller"].as_bool()),
            (Some("u-1"), Some(true)),
            "{}",
            wanted.name
        );
        assert_eq!(wanted.body["metadata"]["labels"]["driftkv.io/cluster"], "demo");
    }
    let set = &body(&objects, Kind::StatefulSet)["spec"];
    assert_eq!(set["persistentVolumeClaimRetentionPolicy"], json!({"whenDeleted": "Retain", "whenScaled": "Retain"}));
    assert!(set["volumeClaimTemplates"][0]["metadata"].get("ownerReferences").is_none());
}

/// Some networks do not know the names of ports, and then block or open all of them.
#[test]
fn the_network_policy_names_every_port_by_its_number() {
    let objects = objects(json!({"replicas": 3}));
    let rules = body(&objects, Kind::NetworkPolicy)["spec"]["ingress"].as_array().unwrap();
    let ports: Vec<Option<u64>> = rules.iter().map(|rule| rule["ports"][0]["port"].as_u64()).collect();
    assert_eq!(ports, [Some(7400), Some(7401), Some(7402), Some(7403)]);
}

/// Argo CD deletes what has the label of an application and no owner, such as a volume.
#[test]
fn volumes_belong_to_no_application() {
    let objects = objects(json!({"replicas": 3}));
    let set = &body(&objects, Kind::StatefulSet)["spec"];
    for labels in [&set["volumeClaimTemplates"][0]["metadata"]["labels"], &set["selector"]["matchLabels"]] {
        assert_eq!(labels["driftkv.io/cluster"], "demo");
        assert!(labels.get("app.kubernetes.io/instance").is_none(), "Kubernetes copies both to the claims: {labels}");
    }
}

#[test]
fn user_and_group_can_be_left_to_kubernetes() {
    let of = |fixed_user| {
        let defaults = Defaults { fixed_user, ..Defaults::new("driftkv:1") };
        let objects = build(&cluster(json!({"replicas": 3})), &defaults).unwrap();
        let context = &body(&objects, Kind::StatefulSet)["spec"]["template"]["spec"]["securityContext"];
        assert_eq!(context["runAsNonRoot"], true);
        ["runAsUser", "runAsGroup", "fsGroup"].map(|id| context.get(id).and_then(Value::as_u64))
    };
    assert_eq!(of(true), [Some(65_532); 3]);
    assert_eq!(of(false), [None; 3]);
}

#[test]
fn monitors_get_the_labels_that_prometheus_selects_but_stay_ours() {
    let more = [("release", "prometheus"), ("driftkv.io/cluster", "another")];
    let monitor_labels = more.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    let defaults = Defaults { monitor_labels, ..Defaults::new("driftkv:1") };
    let objects = build(&cluster(json!({"replicas": 3})), &defaults).unwrap();
    let labels = &body(&objects, Kind::ServiceMonitor)["metadata"]["labels"];
    assert_eq!((&labels["release"], &labels["driftkv.io/cluster"]), (&json!("prometheus"), &json!("demo")));
    assert!(body(&objects, Kind::Service)["metadata"]["labels"].get("release").is_none());
}

#[test]
fn what_the_spec_says_of_pods_and_traces_reaches_them() {
    let pods = json!({
        "imagePullSecrets": [{"name": "registry"}],
        "nodeSelector": {"disk": "nvme"},
        "tolerations": [{"key": "dedicated", "value": "db", "effect": "NoExecute", "tolerationSeconds": 60}, {"operator": "Exists"}],
        "priorityClassName": "high",
    });
    let tracing = json!({"otlpEndpoint": "http://collector:4317"});
    let objects = objects(json!({"replicas": 3, "pods": pods, "tracing": tracing}));
    let pod = &body(&objects, Kind::StatefulSet)["spec"]["template"]["spec"];
    assert_eq!(pod["imagePullSecrets"], json!([{"name": "registry"}]));
    assert_eq!(pod["nodeSelector"], json!({"disk": "nvme"}));
    let tolerations = json!([
        {"key": "dedicated", "operator": "Equal", "value": "db", "effect": "NoExecute", "tolerationSeconds": 60},
        {"operator": "Exists"}]);
    assert_eq!(pod["tolerations"], tolerations);
    assert_eq!(pod["priorityClassName"], "high");
    let file = body(&objects, Kind::ConfigMap)["data"]["node.yaml"].as_str().unwrap();
    assert!(file.ends_with("otlp-endpoint: http://collector:4317\notlp-sample: 1%\n"), "{file}");
}

#[test]
fn runs_of_the_laboratory_reach_admin_ports_only_where_faults_are_allowed() {
    let admins = |spec: Value| {
        let policy = body(&objects(spec), Kind::NetworkPolicy).clone();
        let rules = policy["spec"]["ingress"].as_array().unwrap().clone();
        let admin = rules.into_iter().find(|rule| rule["ports"][0]["port"] == 7402).unwrap();
        admin["from"].as_array().unwrap().clone()
    };
    let usual = admins(json!({"replicas": 3}));
    assert_eq!(usual.len(), 1);
    let [operator, runs] = admins(json!({"replicas": 3, "allowFaults": true})).try_into().unwrap();
    assert_eq!(operator, usual[0]);
    let labels = json!({"app.kubernetes.io/name": "driftkv-lab", "driftkv.io/lab-cluster": "demo"});
    assert_eq!(runs, json!({"podSelector": {"matchLabels": labels}}), "of the same namespace only");
}

#[test]
fn the_image_of_the_spec_wins_over_the_operators() {
    let image = |spec: Value| {
        let objects = objects(spec);
        body(&objects, Kind::StatefulSet)["spec"]["template"]["spec"]["containers"][0]["image"].clone()
    };
    assert_eq!(image(json!({"replicas": 3})), "driftkv:1");
    assert_eq!(image(json!({"replicas": 3, "image": "mine:2"})), "mine:2");
}

#[test]
fn two_clusters_in_one_namespace_share_nothing() {
    let other = {
        let mut other = cluster(json!({"replicas": 3}));
        other.metadata.name = Some("demo-2".to_owned());
        build(&other, &Defaults::new("driftkv:1")).unwrap()
    };
    let all = objects(json!({"replicas": 3}));
    let key = |wanted: &Wanted| (wanted.kind, wanted.name.clone());
    assert!(other.iter().all(|wanted| !all.iter().any(|ours| key(ours) == key(wanted))));
    assert_ne!(body(&other, Kind::StatefulSet)["spec"]["selector"], body(&all, Kind::StatefulSet)["spec"]["selector"]);
}

#[test]
fn the_pods_of_the_first_release_are_adopted_without_a_restart() {
    let spec = json!({"replicas": 3, "resources": {"requests": {"cpu": "100m"}}, "storage": {"className": "fast"}});
    let released: Value = serde_saphyr::from_str(include_str!("released.yaml")).unwrap();
    assert_eq!(body(&objects(spec), Kind::StatefulSet)["spec"]["template"], released);
}

#[test]
fn templates_are_merged_into_what_the_operator_makes() {
    let example = include_str!("../../../../examples/kubernetes/customised.yaml");
    let objects = objects(serde_saphyr::from_str::<Value>(example).unwrap()["spec"].clone());
    assert!(
        objects.iter().all(|it| it.kind != Kind::ServiceMonitor && it.body["metadata"]["labels"]["team"] == "payments")
    );
    let pod = &body(&objects, Kind::StatefulSet)["spec"]["template"]["spec"];
    let (node, spread) = (&pod["containers"][0], &pod["topologySpreadConstraints"][1]);
    assert_eq!([&node["env"][0]["name"], &node["env"][7]["name"]], ["DRIFTKV_NAME", "DRIFTKV_LOG_LEVEL"]);
    assert!(spread["whenUnsatisfiable"] == "DoNotSchedule" && spread["labelSelector"].is_object());
    assert!(body(&objects, Kind::Service)["spec"]["type"].is_null(), "the headless Service stays as it is");
    let rules = body(&objects, Kind::NetworkPolicy)["spec"]["ingress"].as_array().unwrap();
    assert_eq!((rules.len(), rules[0]["from"].is_array()), (4, true));
    assert!(body(&objects, Kind::PodDisruptionBudget)["spec"]["maxUnavailable"].is_null());
}

#[test]
fn a_template_that_changes_what_the_operator_relies_on_is_refused_by_name() {
    let node = |field: &str, value: Value| json!({"pod": {"spec": {"containers": [{"name": "node", field: value}]}}});
    for (templates, named) in [
        (node("image", json!("other")), "pod changes spec.containers[node].image"),
        (node("env", json!([{"name": "DRIFTKV_DATA", "value": "/tmp"}])), "[node].env"),
        (node("volumeMounts", json!([{"name": "other", "mountPath": "/var/lib/driftkv"}])), "[node].volumeMounts"),
        (node("volumeMounts", json!([{"name": "other", "mountPath": "/var/lib/driftkv/data"}])), "[node].volumeMounts"),
        (node("volumeMounts", json!([{"subPath": "other", "mountPath": "/var/lib/driftkv"}])), "[node].volumeMounts"),
        (json!({"pod": {"spec": 5}}), "templates.pod"),
        (node("resources", json!({"limits": {"memory": "300Mi"}})), "[node].resources"),
        (json!({"networkPolicy": {"spec": {"ingress": [{"from": []}]}}}), "a rule without ports"),
        (json!({"metadata": {"labels": {"driftkv.io/cluster": "other"}}}), "driftkv.io/cluster in metadata.labels"),
        (json!({"service": {"metadata": {"name": "other"}}}), "metadata.name"),
        (json!({"claim": {"spec": {"storageClassName": "other"}}}), "spec.storageClassName"),
    ] {
        let spec = json!({"replicas": 3, "resources": {"limits": {"memory": "2Gi"}}, "templates": templates});
        let error = build(&cluster(spec), &Defaults::new("i")).unwrap_err();
        assert!(error.to_string().contains(named), "{error}");
    }
}

#[test]
fn a_port_is_merged_by_its_name_or_by_its_number() {
    for port in [json!({"name": "client", "nodePort": 30400}), json!({"port": 7400, "nodePort": 30400})] {
        let objects = objects(json!({"replicas": 3, "templates": {"service": {"spec": {"ports": [port]}}}}));
        let service = objects.iter().find(|it| it.kind == Kind::Service && it.name == "demo").unwrap();
        let [port] = service.body["spec"]["ports"].as_array().unwrap().clone().try_into().unwrap();
        assert_eq!([&port["name"], &port["port"], &port["nodePort"]], [&json!("client"), &json!(7400), &json!(30400)]);
    }
}

#[test]
fn only_the_folder_and_the_external_secret_change_the_objects() {
    let with = |security: Value| objects(json!({"replicas": 3, "security": security}));
    assert_eq!(with(json!({"mode": "Disabled", "externalSecret": "public"})), with(Value::Null));
    let more = json!({"mode": "Optional", "users": [{"name": "a", "tokens": [2]}], "names": ["kv"], "caGeneration": 2});
    assert_eq!(with(more), with(json!({})));

    let secured = with(json!({"externalSecret": "public"}));
    let pod = &body(&secured, Kind::StatefulSet)["spec"]["template"]["spec"];
    let items = json!([{"key": "tls.crt", "path": "external.crt"}, {"key": "tls.key", "path": "external.key"}]);
    let sources = json!([
        {"secret": {"name": "demo-node", "optional": false}},
        {"secret": {"name": "public", "optional": true, "items": items}},
    ]);
    assert_eq!(pod["volumes"][2]["projected"]["sources"], sources);
    let node = &pod["containers"][0];
    let line = format!("security-dir: {}\n", node["volumeMounts"][3]["mountPath"].as_str().unwrap());
    assert!(body(&secured, Kind::ConfigMap)["data"]["node.yaml"].as_str().unwrap().ends_with(&line));
    assert_eq!(node["readinessProbe"]["grpc"]["port"], 7402);
    assert!(secured.iter().all(|wanted| !wanted.body.to_string().contains("h2c")));
}

/// The ports that each rule of the NetworkPolicy opens.
fn opened(objects: &[Wanted]) -> Value {
    let rules = body(objects, Kind::NetworkPolicy)["spec"]["ingress"].as_array().unwrap();
    let numbers = |rule: &Value| rule["ports"].as_array().unwrap().iter().map(|port| port["port"].clone()).collect();
    Value::Array(rules.iter().map(numbers).collect())
}

#[test]
fn databases_reach_the_nodes_and_open_the_redis_port() {
    let with = |databases: Value| objects(json!({"replicas": 3, "redis": {"databases": databases}}));
    let first = |allow: Value| json!({"number": 0, "bucket": "no", "allow": allow});
    let second = json!({"number": 1, "bucket": "b", "allow": []});
    let objects = with(json!([first(json!(["Scripts", "Counters"])), second]));
    assert_eq!(objects, with(json!([second, first(json!(["Counters", "Scripts"]))])), "the order replaces no pod");
    let line = r#"redis-databases: [{number: 0, bucket: "no", allow: [Counters, Scripts]}, {number: 1, bucket: "b", allow: []}]"#;
    assert_eq!(body(&objects, Kind::ConfigMap)["data"]["node.yaml"].as_str().unwrap().lines().last(), Some(line));
    let node = &body(&objects, Kind::StatefulSet)["spec"]["template"]["spec"]["containers"][0];
    assert_eq!(node["ports"][4], json!({"name": "redis", "containerPort": 6379, "protocol": "TCP"}));
    let service = objects.iter().find(|it| it.kind == Kind::Service && it.name == "demo").unwrap();
    let port = json!({"name": "redis", "port": 6379, "targetPort": "redis", "protocol": "TCP"});
    assert_eq!(service.body["spec"]["ports"][1], port);
    assert_eq!(opened(&objects), json!([[7400, 6379], [7401], [7402], [7403]]));
}

#[test]
fn error_codes_reach_the_nodes_as_a_variable_which_an_older_image_ignores() {
    let databases = json!([{"number": 0, "bucket": "a", "allow": []}]);
    let [unset, off, on] = [None, Some(false), Some(true)]
        .map(|codes| objects(json!({"replicas": 3, "redis": {"databases": databases, "errorCodes": codes}})));
    assert_eq!(unset, off);
    assert_eq!(body(&on, Kind::ConfigMap), body(&off, Kind::ConfigMap));
    let [mut on, off] = [&on, &off].map(|all| body(all, Kind::StatefulSet)["spec"]["template"]["spec"].clone());
    let variable = on["containers"][0]["env"].as_array_mut().unwrap().pop();
    assert_eq!((variable, on), (Some(json!({"name": "DRIFTKV_REDIS_ERROR_CODES", "value": "true"})), off));
}

#[test]
fn the_redis_port_has_the_callers_of_the_client_port_unless_a_template_names_it() {
    let with = |ports: [u16; 2]| {
        let rules = ports.map(|port| json!({"ports": [{"port": port}], "from": [{"podSelector": {}}]}));
        let redis = json!({"databases": [{"number": 0, "bucket": "a", "allow": []}]});
        objects(json!({"replicas": 3, "redis": redis, "templates": {"networkPolicy": {"spec": {"ingress": rules}}}}))
    };
    assert_eq!(opened(&with([7400, 7400])), json!([[7400, 6379], [7401], [7402], [7403], [7400, 6379]]));
    assert_eq!(opened(&with([7400, 6379])), json!([[7400], [7401], [7402], [7403], [6379]]));
}

#[test]
fn a_rule_for_the_redis_port_leaves_no_other_rule_that_admits_everybody() {
    let with = |ports: Value| {
        let policy = json!({"spec": {"ingress": [{"ports": ports, "from": [{"podSelector": {}}]}]}});
        let redis = json!({"databases": [{"number": 0, "bucket": "a", "allow": []}]});
        opened(&objects(json!({"replicas": 3, "redis": redis, "templates": {"networkPolicy": policy}})))
    };
    assert_eq!(with(json!([{"port": 6379}, {"port": 7400}])), json!([[6379, 7400], [7401], [7402], [7403]]));
    assert_eq!(with(json!([{"port": "redis"}])), json!([[7400], [7401], [7402], [7403], ["redis"]]));
    for names in [["redis", "client"], ["client", "redis"]] {
        assert_eq!(with(json!(names.map(|name| json!({"port": name})))), json!([names, [7401], [7402], [7403]]));
    }
}
