#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use driftkv_config::cluster::ClusterConfig;

use super::{Manifest, ManifestError, parse_manifest};
use crate::crd::crd_yaml;
use crate::spec::KVClusterSpec;

mod schema;

const EXAMPLE: &str = include_str!("../../../examples/local.yaml");
const KUBERNETES_EXAMPLE: &str = include_str!("../../../examples/kvcluster.yaml");
const SMALLEST: &str =
    "apiVersion: driftkv.io/v1alpha1\nkind: KVCluster\nmetadata:\n  name: demo\nspec:\n  replicas: 3\n";

fn parse(text: &str) -> Result<Manifest, String> {
    parse_manifest(text, "demo.yaml").map_err(|error| error.to_string())
}

/// The error for the smallest manifest with `old` replaced.
fn refused(old: &str, new: &str) -> String {
    assert!(SMALLEST.contains(old));
    parse(&SMALLEST.replace(old, new)).unwrap_err()
}

/// The error for the smallest manifest with more in its spec.
fn refused_spec(lines: &str) -> String {
    parse(&format!("{SMALLEST}{lines}")).unwrap_err()
}

#[test]
fn the_example_is_the_default_but_for_what_it_says() {
    let example = parse(EXAMPLE).unwrap();
    let mut expected: KVClusterSpec = parse(SMALLEST).unwrap().spec;
    expected.replicas = 5;
    expected.allow_faults = true;
    let allow = ["Counters", "Conditions", "Scripts", "ManyKeys"];
    let redis =
        serde_json::json!({"databases": [{"number": 0, "bucket": "redis", "allow": allow}], "errorCodes": true});
    expected.redis = serde_json::from_value(redis).unwrap();
    assert_eq!(example.spec, expected);
    assert_eq!(example.metadata.name, "demo");
}

#[test]
fn the_example_for_kubernetes_is_a_valid_manifest() {
    let example = parse(KUBERNETES_EXAMPLE).unwrap();
    assert_eq!(example.spec.replicas, 3);
    assert!(example.spec.resources.unwrap().limits.is_some());
}

#[test]
fn a_spec_of_replicas_alone_is_the_default_configuration() {
    assert_eq!(ClusterConfig::from(&parse(SMALLEST).unwrap().spec), ClusterConfig::default());
}

#[test]
fn namespace_labels_and_annotations_are_kept() {
    let more = "name: demo\n  namespace: lab\n  labels: {team: db}\n  annotations: {chaos.driftkv.io/experiment: x}";
    let metadata = parse(&SMALLEST.replace("name: demo", more)).unwrap().metadata;
    assert_eq!(metadata.namespace.as_deref(), Some("lab"));
    assert_eq!(metadata.labels.unwrap()["team"], "db");
    assert_eq!(metadata.annotations.unwrap()["chaos.driftkv.io/experiment"], "x");
    let without = parse(&SMALLEST.replace("name: demo", "name: demo\n  namespace: \"\"")).unwrap();
    assert_eq!(without, parse(SMALLEST).unwrap());
}

#[test]
fn labels_and_annotations_that_kubernetes_would_refuse_are_refused() {
    for (more, field) in [
        ("labels: {a b: c}", "metadata.labels has \"a b\""),
        ("labels: {a: b c}", "metadata.labels has \"b c\""),
        ("annotations: {a/b/c: d}", "metadata.annotations has \"a/b/c\""),
    ] {
        let error = refused("name: demo", &format!("name: demo\n  {more}"));
        assert!(error.starts_with(&format!("demo.yaml: {field}; ")), "{error}");
    }
    let fit = "name: demo\n  labels: {a.b/C_d: '', e: F-g}\n  annotations: {A.b/C: any text!}";
    assert!(parse(&SMALLEST.replace("name: demo", fit)).is_ok());
}

#[test]
fn broken_yaml_is_reported_with_line_and_column() {
    let error = refused("name: demo", "name: [demo");
    assert!(error.starts_with("demo.yaml:"), "{error}");
    assert!(
        refused("name: demo", "name:\u{a0}demo")
            .ends_with("line 4 has a no-break space, as web pages do: type a plain one")
    );
    let Err(ManifestError::Syntax { line, column, .. }) = parse_manifest("a: 1\n b: 2\n", "demo.yaml") else {
        unreachable!("not YAML");
    };
    assert!(line == 2 && column > 0, "{line}:{column}");
    assert_eq!(parse("demo\n").unwrap_err(), "demo.yaml:1:1: expected fields, such as {name: value}");
}

#[test]
fn a_misspelled_field_is_named_with_its_place() {
    let error = refused("replicas: 3", "replica: 3");
    assert!(error.starts_with("demo.yaml:6:3: ") && error.contains("`replica`"), "{error}");
    assert!(error.contains("replicas"), "{error}");
    let error = refused_spec("  limits:\n    valueBytes: 7\n");
    assert!(error.starts_with("demo.yaml:8:5: ") && error.contains("`valueBytes`"), "{error}");
    let error = refused_spec("extra: 1\n");
    assert!(error.starts_with("demo.yaml:7:1: ") && error.contains("`extra`"), "{error}");
    let error = refused("name: demo", "nam: demo");
    assert!(error.starts_with("demo.yaml:4:3: ") && error.contains("`nam`"), "{error}");
}

#[test]
fn a_missing_or_repeated_field_is_named() {
    let error = refused("  replicas: 3", "  sloppy: true");
    assert!(error.contains("missing field `replicas`"), "{error}");
    let error = refused_spec("  replicas: 4\n");
    assert_eq!(error, "demo.yaml:7:3: duplicate mapping key: replicas");
}

#[test]
fn a_value_of_the_wrong_type_is_reported_with_its_place() {
    let number = "demo.yaml:6:13: expected a whole number, 0 or more";
    for value in ["many", "-1", "3.5"] {
        assert_eq!(refused("replicas: 3", &format!("replicas: {value}")), number);
    }
    assert_eq!(refused_spec("  sloppy: maybe\n"), "demo.yaml:7:11: expected true or false");
    assert_eq!(refused("replicas: 3", "replicas: '3'"), format!("{number}, without quotes"));
    let text = "expected text; write it in quotes, because YAML reads this as another type";
    assert_eq!(refused_spec("  zones: [a, 2]\n"), format!("demo.yaml:7:14: {text}"));
    assert_eq!(refused("name: demo", "name: demo\n  labels: {release: 1}"), format!("demo.yaml:5:21: {text}"));
}

#[test]
fn the_limit_of_nesting_is_named_in_plain_words() {
    // Commands read manifests on the main thread. A debug build needs more of its stack than a test has.
    let nested = |depth: usize| {
        let read = move || refused_spec(&format!("  zones: {}{}\n", "[".repeat(depth), "]".repeat(depth)));
        std::thread::Builder::new().stack_size(8 << 20).spawn(read).unwrap().join().unwrap()
    };
    let said = nested(63);
    assert!(said.ends_with("lists and fields are nested too deeply; allowed are 64 levels"), "{said}");
    let said = nested(62);
    assert!(said.ends_with("expected text"), "{said}");
}

#[test]
fn the_advice_for_a_time_to_live_leads_to_a_manifest_that_is_taken() {
    for field in ["defaultTtl", "reapAfter"] {
        let said = refused_spec(&format!("  {field}: 3600\n"));
        assert!(said.contains("3600 needs a unit, as in 3600s") && !said.contains("quotes"), "{said}");
        let mended = format!("{SMALLEST}  {field}: 3600s\n");
        parse_manifest(&mended, "demo.yaml").unwrap();
    }
    for forever in ["never", "0", "0s", "-1", "off"] {
        let said = refused_spec(&format!("  defaultTtl: {forever}\n"));
        assert!(said.ends_with("leave the field out if values should never expire"), "{said}");
    }
}

/// What `kubectl get -o yaml` prints, and what generators write.
#[test]
fn what_the_api_server_and_generators_add_is_no_mistake() {
    let written = "\
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  annotations: {}
  creationTimestamp: null
  finalizers: [a.b/c]
  generation: 2
  managedFields:
  - apiVersion: driftkv.io/v1alpha1
    fieldsV1: {f:spec: {f:replicas: {}}}
    manager: kubectl
  name: demo
  ownerReferences: []
  resourceVersion: \"12345\"
  uid: 7a0c9cf6-0000-4000-8000-000000000000
spec:
  replicas: 3
  limits:
  zones:
status: {phase: Running, conditions: []}
";
    let expected = parse(SMALLEST).unwrap().spec;
    assert_eq!(parse(written).unwrap().spec, expected);
    assert_eq!(parse(&format!("{SMALLEST}status:\n")).unwrap().spec, expected);
    let items: String = written.lines().map(|line| format!("  {line}\n")).collect();
    let list = format!("apiVersion: v1\nitems:\n-{}kind: List\nmetadata: {{resourceVersion: \"\"}}\n", &items[1..]);
    assert_eq!(parse(&list).unwrap().spec, expected);
    let error = parse(&list.replace("replicas: 3", "replica: 3")).unwrap_err();
    assert!(error.starts_with("demo.yaml:19:5: "), "{error}");
    let two = list.replace("kind: List", &format!("-{}kind: List", &items[1..]));
    assert!(parse(&two).unwrap_err().contains("2 of them a KVCluster"));
    assert!(parse("apiVersion: v1\nkind: List\nitems: []\n").unwrap_err().contains("is empty"));
}

/// The API server refuses these, as `tests/e2e/tests/control_plane/refusals.rs` checks.
#[test]
fn whatever_the_api_server_refuses_is_refused() {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/e2e/bad");
    let mut count = 0;
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        // These are wrong only beside the object that they would change.
        if path.to_str().unwrap().ends_with("-changed.yaml") {
            continue;
        }
        assert!(parse(&std::fs::read_to_string(&path).unwrap()).is_err(), "{}", path.display());
        count += 1;
    }
    assert!(count > 30, "{count}");
}

#[test]
fn a_manifest_of_something_else_says_what_was_expected() {
    assert_eq!(refused("KVCluster", "Pod"), "demo.yaml: kind is Pod; expected KVCluster");
    assert_eq!(
        refused("driftkv.io/v1alpha1", "driftkv.io/v2"),
        "demo.yaml: apiVersion is driftkv.io/v2; expected driftkv.io/v1alpha1"
    );
    assert_eq!(
        parse("a: 1\n").unwrap_err(),
        "demo.yaml: apiVersion is missing; expected driftkv.io/v1alpha1\ndemo.yaml: kind is missing; expected KVCluster"
    );
}

#[test]
fn a_name_that_kubernetes_would_refuse_is_refused() {
    for name in ["Demo", "de.mo", "9demo", "-demo", "demo-", &"d".repeat(41), "\"\""] {
        let error = refused("name: demo", &format!("name: {name}"));
        assert!(error.starts_with("demo.yaml: metadata.name is \""), "{error}");
        assert!(error.ends_with("1 to 40 characters"), "{error}");
    }
    assert!(parse(&SMALLEST.replace("demo", &"d".repeat(40))).is_ok());
}

#[test]
fn all_broken_rules_are_listed_with_the_names_of_the_manifest() {
    let error = refused_spec(
        "  readQuorum: 4\n  partitions: 100\n  limits: {keyBytesMax: 0}\n  storage: {size: 10GB}\n  zones: [a, b, a]\n",
    );
    let expected = [
        "demo.yaml: spec.partitions is 100; allowed is a power of two (1, 2, 4, …, 65536)",
        "demo.yaml: spec.readQuorum is 4; allowed is at most replicationFactor, which is 3",
        "demo.yaml: spec.limits.keyBytesMax is 0; allowed is 1 to 30720",
        "demo.yaml: spec.storage.size is \"10GB\"; allowed is a whole number with a unit, such as 10Gi",
        "demo.yaml: spec.zones has \"a\" twice; list it once, because nodes take zones in turn",
    ];
    assert_eq!(error.lines().collect::<Vec<_>>(), expected);
}

#[test]
fn one_refusal_names_all_fields_that_fewer_nodes_need_as_the_crd_does() {
    for replicas in [1, 2] {
        let error = refused("replicas: 3", &format!("replicas: {replicas}"));
        let (_, works) = error.split_once("A new cluster can have: ").unwrap();
        assert_eq!(parse(&SMALLEST.replace("replicas: 3", works)).unwrap().spec.replicas, replicas, "{error}");
        assert!(crd_yaml().unwrap().contains(works), "{works}");
    }
}

#[test]
fn one_cluster_among_other_documents_is_found_and_lines_stay_true() {
    let other = "# first\n---\nkind: ConfigMap\ndata: {a: b}\n---\n";
    assert_eq!(parse(&format!("{other}{SMALLEST}---\n# nothing\n")).unwrap(), parse(SMALLEST).unwrap());
    let error = parse(&format!("{other}{SMALLEST}  replica: 3\n")).unwrap_err();
    assert!(error.starts_with("demo.yaml:12:3: "), "{error}");
    let cluster = r#"{"apiVersion": "driftkv.io/v1alpha1", "kind": "KVCluster", "metadata": {"name": "demo"}, "spec": {"replicas": 3}}"#;
    assert_eq!(parse(&format!("{{\"kind\": \"Pod\"}}\n{cluster}\n")).unwrap(), parse(SMALLEST).unwrap());
}

#[test]
fn no_cluster_or_two_are_refused() {
    assert_eq!(parse("# nothing\n").unwrap_err(), "demo.yaml: is empty; expected one KVCluster");
    assert_eq!(
        parse(&format!("{SMALLEST}---\n{SMALLEST}")).unwrap_err(),
        "demo.yaml: has 2 documents, 2 of them a KVCluster; expected exactly one KVCluster"
    );
    assert_eq!(
        parse("kind: A\n---\nkind: B\n").unwrap_err(),
        "demo.yaml: has 2 documents, 0 of them a KVCluster; expected exactly one KVCluster"
    );
}

#[test]
fn amounts_may_be_numbers() {
    let text = format!("{SMALLEST}  resources: {{requests: {{cpu: 2, memory: 1Gi}}}}\n");
    let requests = parse(&text).unwrap().spec.resources.unwrap().requests.unwrap();
    assert_eq!((requests["cpu"].as_str(), requests["memory"].as_str()), ("2", "1Gi"));
}

#[test]
fn every_yaml_document_is_free_of_keys_that_are_booleans() {
    fn check(value: &serde_json::Value) {
        match value {
            serde_json::Value::Object(map) => map.iter().for_each(|(key, value)| {
                let lower = key.to_lowercase();
                assert!(!["n", "y", "no", "yes", "on", "off"].contains(&lower.as_str()), "{key}");
                check(value);
            }),
            serde_json::Value::Array(items) => items.iter().for_each(check),
            _ => {}
        }
    }
    check(&serde_saphyr::from_str(&crd_yaml().unwrap()).unwrap());
    check(&serde_saphyr::from_str(EXAMPLE).unwrap());
}

#[test]
fn the_bounds_of_the_crd_are_those_of_the_configuration() {
    use driftkv_config::cluster as config;
    let crd: serde_json::Value = serde_saphyr::from_str(&crd_yaml().unwrap()).unwrap();
    let spec = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"];
    let limits = &spec["limits"]["properties"];
    for (schema, max) in [
        (&spec["replicas"], u64::from(config::REPLICAS_MAX)),
        (&spec["partitions"], config::PARTITIONS_MAX.into()),
        (&spec["replicationFactor"], config::REPLICATION_FACTOR_MAX.into()),
        (&spec["readQuorum"], config::REPLICATION_FACTOR_MAX.into()),
        (&spec["writeQuorum"], config::REPLICATION_FACTOR_MAX.into()),
        (&limits["keyBytesMax"], config::KEY_BYTES_CEILING.into()),
        (&limits["valueBytesMax"], config::VALUE_BYTES_CEILING.into()),
        (&limits["siblingsMax"], u32::MAX.into()),
        (&limits["namesMax"], config::NAMES_CEILING.into()),
        (&spec["buckets"]["items"]["properties"]["readQuorum"], config::REPLICATION_FACTOR_MAX.into()),
        (&spec["buckets"]["items"]["properties"]["writeQuorum"], config::REPLICATION_FACTOR_MAX.into()),
        (&limits["hintBytesMax"], config::HINT_BYTES_CEILING),
        (&limits["diskBytesReserved"], config::DISK_BYTES_RESERVED_CEILING),
    ] {
        assert_eq!((schema["minimum"].as_u64(), schema["maximum"].as_u64()), (Some(1), Some(max)), "{schema}");
    }
    assert_eq!(spec["buckets"]["maxItems"], driftkv_config::buckets::BUCKETS_MAX);
    let number = &spec["redis"]["properties"]["databases"]["items"]["properties"]["number"];
    assert_eq!(number["maximum"].as_u64(), Some(driftkv_config::redis::NUMBER_MAX.into()));
    for field in [&spec["buckets"], &spec["redis"], &limits["namesMax"], &spec["limits"]["default"]["namesMax"]] {
        assert!(field.get("default").is_none() && !field.is_number(), "it would replace the pods of all clusters");
    }
    let rule = spec["limits"]["x-kubernetes-validations"][0]["rule"].as_str().unwrap();
    assert!(rule.ends_with(&format!("<= {}", config::STATE_BYTES_CEILING)), "{rule}");
}

/// `kubectl explain` prints these descriptions.
#[test]
fn every_property_of_the_crd_has_a_description() {
    fn check(schema: &serde_json::Value, place: &str) {
        for (name, property) in schema["properties"].as_object().into_iter().flatten() {
            let place = format!("{place}.{name}");
            assert!(property["description"].as_str().is_some_and(|says| !says.is_empty()), "{place} has none");
            check(property, &place);
        }
        let inner = ["items", "additionalProperties"].into_iter().filter_map(|inner| schema.get(inner));
        inner.for_each(|schema| check(schema, &format!("{place}[]")));
    }
    let crd: serde_json::Value = serde_saphyr::from_str(&crd_yaml().unwrap()).unwrap();
    let schema = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    assert!(schema["properties"]["spec"]["properties"]["resources"].is_object(), "it is the schema");
    check(schema, "");
}

#[test]
fn each_broken_rule_of_security_names_its_user_and_what_is_allowed() {
    let error = refused_spec(
        "  security:\n    names: ['::ffff:1.2.3.4', 'fd00::1', '*.example.com']\n    \
         users: [{name: shop, read: ['*a'], tokens: [1, 1]}, {name: shop}]\n",
    );
    let starts = [
        "spec.security.users[shop].read is \"*a\"; allowed is a bucket",
        "spec.security.users[shop].tokens is [1, 1]; allowed are 1 to 4 different numbers",
        "spec.security.users has \"shop\" twice",
        "spec.security.names is \"::ffff:1.2.3.4\"; allowed is a host name",
    ];
    assert_eq!(error.lines().count(), starts.len(), "{error}");
    assert!(error.lines().zip(starts).all(|(line, start)| line.contains(start)), "{error}");
}

#[test]
fn each_broken_rule_of_a_bucket_names_its_place_in_the_list() {
    let error = refused_spec("  buckets: [{name: 'a*', defaultTtl: 0s}, {name: b, readQuorum: 4}, {name: b}]\n");
    let parts = ["[0].name is \"a*\"", "[0].defaultTtl is \"0s\"; allowed is never", "[1].readQuorum is 4", "[2].name"];
    assert_eq!(error.lines().count(), parts.len(), "{error}");
    assert!(error.lines().zip(parts).all(|(line, part)| line.contains(&format!("spec.buckets{part}"))), "{error}");
    let error = refused_spec("  buckets: [{name: a, defaultTtl: 60}]\n");
    assert!(error.contains("60 needs a unit, as in 60s"), "{error}");
    parse_manifest(include_str!("../../../examples/buckets.yaml"), "buckets.yaml").unwrap();
    parse_manifest(include_str!("../../../examples/cache.yaml"), "cache.yaml").unwrap();
}

#[test]
fn a_manifest_with_regions_gives_their_declaration_and_names_each_broken_rule() {
    let example = include_str!("../../../examples/kubernetes/regions.yaml");
    let gone = example.replace("secret: demo-from-us", &format!("gone: {}", "0a".repeat(16)));
    let spec = parse(&gone).unwrap().spec;
    let declared = spec.declaration().unwrap();
    assert_eq!((declared.addresses["us"].as_str(), spec.regions_gone()), ("kv.us.example.com:7400", vec![[10; 16]]));
    assert_eq!(declared.buckets.keys().collect::<Vec<_>>(), ["carts", "sessions"]);
    for (old, new, start) in [
        (", PerRegion", "", "spec.redis: the Redis database 0 allows Counters"),
        ("  region: eu\n", "", "spec.region is missing"),
        ("region: eu", "region: us", "spec.regions: us is the name of this region"),
        ("com:7400", "com", "spec.regions[0].address is \"kv.us.example.com\"; allowed is HOST:PORT"),
        ("secret: demo-from-us", "gone: us", "spec.regions[0].gone is \"us\"; allowed is the cluster id"),
    ] {
        let error = parse(&example.replace(old, new)).unwrap_err();
        assert!(error.starts_with(&format!("demo.yaml: {start}")) && error.lines().count() == 1, "{error}");
    }
}

#[test]
fn each_broken_rule_of_a_database_names_its_place_in_the_list() {
    let databases = "{number: 0, bucket: 'a*', allow: []}, {number: 256, bucket: b, allow: []}, \
                     {number: 0, bucket: c, allow: [Scripts]}";
    let error = refused_spec(&format!("  redis: {{databases: [{databases}]}}\n"));
    let parts = ["[0].bucket is \"a*\"; allowed", "[1].number is 256; allowed", "[2].number is that of an earlier"];
    assert_eq!(error.lines().count(), parts.len(), "{error}");
    let is_named = |(line, part): (&str, &str)| line.contains(&format!("spec.redis.databases{part}"));
    assert!(error.lines().zip(parts).all(is_named), "{error}");
    let error = refused_spec("  redis: {databases: [{number: 0, bucket: a}]}\n");
    assert!(error.contains("allow"), "{error}");
}
