//! What the API server says to changes of `spec.security` and `spec.redis`, and to a new KVCluster without security.
//! Not here: single manifests that are refused (`tests/e2e/bad`).

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::plane::Plane;

const NAMESPACE: &str = "admission";
const WITHIN: Duration = Duration::from_secs(30);

/// Tries all of it. Panics if something is wrong.
pub fn all(plane: &Plane) -> String {
    assert!(kubectl(plane, &["create", "namespace", NAMESPACE]).0);
    let modes = [Value::Null, json!({"mode": "Disabled"}), json!({"mode": "Optional"}), json!({})];
    for (from, old) in modes.iter().enumerate() {
        let name = format!("from-{from}");
        assert!(apply(plane, &name, old, &[]).0);
        for (to, new) in modes.iter().enumerate() {
            let (is_taken, said) = apply(plane, &name, new, &["--dry-run=server"]);
            let is_leap = matches!((from, to), (0 | 1, 3) | (3, 0 | 1));
            assert!(is_taken != is_leap && said.contains("to Optional first") == is_leap, "{old} to {new}: {said}");
        }
    }
    let names = ["kv.example.com", "*.example.com", "10.0.0.1", "fd00::1"];
    let said = apply(
        plane,
        "from-3",
        &json!({"caGeneration": 2, "names": names, "users": [{"name": "shop", "tokens": [2]}]}),
        &[],
    );
    assert!(said.0, "{said:?}");
    let users = kubectl(plane, &["get", "kvc/from-3", "-o", "jsonpath={.spec.security.users}"]).1;
    assert_eq!(users, r#"[{"name":"shop","tokens":[2]}]"#, "neither the default user nor its token stays");
    let (is_taken, said) = apply(plane, "from-3", &json!({}), &[]);
    assert!(!is_taken && said.contains("caGeneration cannot fall"), "{said}");
    the_largest_spec_is_taken(plane);
    warning(plane);
    "16 changes of the mode were judged, and a new KVCluster without security got a warning".to_owned()
}

fn the_largest_spec_is_taken(plane: &Plane) {
    let buckets: Vec<String> = (0..32).map(|number| format!("{number:0127}*")).collect();
    let user =
        |number| json!({"name": format!("{number:063}"), "read": buckets, "write": buckets, "tokens": [1, 2, 3, 4]});
    let (is_taken, said) =
        apply(plane, "large", &json!({"users": (0..64).map(user).collect::<Vec<_>>()}), &["--dry-run=server"]);
    assert!(is_taken, "{said:.500}");
}

fn warning(plane: &Plane) {
    let chart = concat!(env!("CARGO_MANIFEST_DIR"), "/../../charts/driftkv");
    let words = ["template", "kv", chart, "--kube-version=1.33.0", "--show-only=templates/open-policy.yaml"];
    let rendered = plane.helm().args(words).arg("--show-only=templates/revocation-policy.yaml").output().expect("helm");
    let policy = plane.write("open-policy.yaml", &String::from_utf8_lossy(&rendered.stdout)).display().to_string();
    assert!(kubectl(plane, &["apply", "-f", &policy]).0, "{rendered:?}");
    let warns = |name: &str, security: Value| {
        let (is_taken, said) = apply(plane, name, &security, &["--dry-run=server"]);
        assert!(is_taken, "{said}");
        said.contains("has no spec.security")
    };
    let await_warning = |is_wanted: bool| {
        let since = Instant::now();
        while warns("new", Value::Null) != is_wanted {
            assert!(since.elapsed() < WITHIN, "the API server has not learnt of the policy");
        }
    };
    await_warning(true);
    assert!(!warns("new", json!({"mode": "Required"})) && !warns("new", json!({"mode": "Disabled"})));
    assert!(!warns("from-1", Value::Null), "a KVCluster that exists");
    let revokes = |users: Value| {
        let (is_taken, said) =
            apply(plane, "from-3", &json!({"caGeneration": 2, "users": users}), &["--dry-run=server"]);
        assert!(is_taken, "{said}");
        said.contains("revokes the newest token of shop")
    };
    let since = Instant::now();
    while !revokes(json!([])) {
        assert!(since.elapsed() < WITHIN, "a dropped user causes no warning");
    }
    assert!(revokes(json!([{"name": "shop"}])) && !revokes(json!([{"name": "shop", "tokens": [3]}])));
    harmful_changes_of_redis_get_warnings(plane);
    assert!(kubectl(plane, &["delete", "-f", &policy]).0);
    await_warning(false);
}

fn harmful_changes_of_redis_get_warnings(plane: &Plane) {
    let change = |redis: Value, dry_run: &str| {
        let patch = json!({"spec": {"redis": redis}}).to_string();
        let (is_taken, said) = kubectl(plane, &["patch", "kvc/from-0", "--type=merge", "-p", &patch, dry_run]);
        assert!(is_taken, "{said}");
        said
    };
    let redis =
        |number, bucket, allow: &[&str]| json!({"databases": [{"number": number, "bucket": bucket, "allow": allow}]});
    assert!(!change(redis(3, "old", &["Counters"]), "--dry-run=none").contains("Warning"));
    for (new, warning) in [
        (Value::Null, Some("drops Redis database 3,")),
        (redis(4, "old", &["Counters"]), Some("drops Redis database 3,")),
        (redis(3, "new", &["Counters"]), Some("database 3 another bucket")),
        (redis(3, "old", &[]), Some("an allowance from Redis database 3,")),
        (redis(3, "old", &["Scripts", "Counters"]), None),
    ] {
        let said = change(new, "--dry-run=server");
        assert_eq!(said.matches("Warning").count(), warning.iter().count(), "{said}");
        assert!(warning.is_none_or(|warning| said.contains(warning)), "{said}");
    }
}

fn apply(plane: &Plane, name: &str, security: &Value, flags: &[&str]) -> (bool, String) {
    let mut cluster = json!({"apiVersion": "driftkv.io/v1alpha1", "kind": "KVCluster", "metadata": {"name": name},
        "spec": {"replicas": 3}});
    if !security.is_null() {
        cluster["spec"]["security"] = security.clone();
    }
    let file = plane.write("admission.json", &cluster.to_string()).display().to_string();
    kubectl(plane, &[&["apply", "--server-side", "-f", &file], flags].concat())
}

fn kubectl(plane: &Plane, words: &[&str]) -> (bool, String) {
    let output = plane.kubectl().args(["-n", NAMESPACE]).args(words).output().expect("kubectl");
    (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}
