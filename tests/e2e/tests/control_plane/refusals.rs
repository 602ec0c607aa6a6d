//! Checks that the API server refuses bad manifests with a helpful message, and accepts the
//! manifests that we publish.
//! The bad ones are `tests/e2e/bad/*.yaml`. Their first lines (`# refused: WORDS`) name words that
//! the message must contain.

use std::path::{Path, PathBuf};

use crate::plane::Plane;

/// The fewest bad manifests. It catches a folder that was not found.
const FILES_MIN: usize = 20;
const EXAMPLE: &str = "examples/kvcluster.yaml";

/// Offers every manifest to the API server. Returns a summary.
pub fn all(plane: &Plane) -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("the workspace");
    // Some bad manifests change a field that must not change, so the example must exist first.
    let (is_ok, said) = apply(plane, &root.join(EXAMPLE), &[]);
    assert!(is_ok, "{EXAMPLE}: {said}");
    for good in [EXAMPLE, "examples/local.yaml", "examples/buckets.yaml", "examples/kubernetes/regions.yaml"] {
        let (is_ok, said) = apply(plane, &root.join(good), &["-n", "kube-public", "--dry-run=server"]);
        assert!(is_ok && !said.contains("Warning"), "{good}: {said}");
    }
    let files = files(&root.join("tests/e2e/bad"));
    let wrong: Vec<String> = files.iter().filter_map(|file| mistake(plane, file).err()).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(files.len() >= FILES_MIN, "{} bad manifests, expected {FILES_MIN}", files.len());
    one_node(plane);
    most_buckets(plane);
    most_databases(plane);
    most_regions(plane);
    scaling(plane);
    format!("{} bad manifests refused with the words they name, 4 examples taken", files.len())
}

/// The rules for the most buckets with the longest names stay within what the API server lets them cost.
fn most_buckets(plane: &Plane) {
    for (count, refusal) in [(256, ""), (257, "at most 256")] {
        let bucket = |number| format!("{{name: b{number:0127}, defaultTtl: 1d2h3m4s, readQuorum: 1, writeQuorum: 3}}");
        let buckets = (0..count).map(bucket).collect::<Vec<_>>().join(", ");
        let header = "apiVersion: driftkv.io/v1alpha1\nkind: KVCluster\nmetadata: {name: many}\n";
        let file = plane.write("many.yaml", &format!("{header}spec: {{replicas: 3, buckets: [{buckets}]}}\n"));
        let (is_ok, said) = apply(plane, &file, &["--dry-run=server"]);
        assert!(is_ok == refusal.is_empty() && said.contains(refusal), "{count} buckets: {said}");
    }
}

/// The same for the databases of the Redis API, each of which is compared with all others.
fn most_databases(plane: &Plane) {
    for (count, refusal) in [(64, ""), (65, "at most 64")] {
        let database = |number| format!("{{number: {number}, bucket: b{number:0127}, allow: [Scripts]}}");
        let redis = format!("{{databases: [{}]}}", (0..count).map(database).collect::<Vec<_>>().join(", "));
        let header = "apiVersion: driftkv.io/v1alpha1\nkind: KVCluster\nmetadata: {name: many}\n";
        let file = plane.write("many.yaml", &format!("{header}spec: {{replicas: 3, redis: {redis}}}\n"));
        let (is_ok, said) = apply(plane, &file, &["--dry-run=server"]);
        assert!(is_ok == refusal.is_empty() && said.contains(refusal), "{count} databases: {said}");
    }
}

/// The same for the most regions, with each bucket shared and each database compared with all buckets.
fn most_regions(plane: &Plane) {
    let list = |count: u32, item: &dyn Fn(u32) -> String| (0..count).map(item).collect::<Vec<_>>().join(", ");
    let regions = list(16, &|number| format!("{{name: r{number:031}, address: '[fd00::{number}]:65535'}}"));
    let sharers = list(4, &|number| format!("r{:031}", 15 - number));
    let buckets = list(256, &|number| format!("{{name: b{number:0127}, regions: [{sharers}]}}"));
    let databases = list(64, &|number| format!("{{number: {number}, bucket: c{number:0127}, allow: [Scripts]}}"));
    let header = "apiVersion: driftkv.io/v1alpha1\nkind: KVCluster\nmetadata: {name: many}\n";
    let shared = format!("region: eu, regions: [{regions}], buckets: [{buckets}], redis: {{databases: [{databases}]}}");
    let file = plane.write("many.yaml", &format!("{header}spec: {{replicas: 3, {shared}}}\n"));
    let (is_ok, said) = apply(plane, &file, &["--dry-run=server"]);
    assert!(is_ok, "{said}");
}

/// `kubectl scale` obeys the same rules as a manifest.
fn scaling(plane: &Plane) {
    let led =
        "apiVersion: driftkv.io/v1alpha1\nkind: KVCluster\nmetadata: {name: led}\nspec: {replicas: 3, mode: Leader}\n";
    assert!(apply(plane, &plane.write("led.yaml", led), &[]).0);
    for (name, replicas, refusal) in [
        ("demo", "5", ""),
        ("demo", "2", "replicationFactor must be at most replicas"),
        ("demo", "3", ""),
        ("led", "5", "replicas cannot change if mode is Leader"),
    ] {
        let scaled =
            plane.kubectl().args(["scale", "kvcluster", name, "--replicas", replicas]).output().expect("kubectl");
        let said = String::from_utf8_lossy(&scaled.stderr);
        assert!(scaled.status.success() == refusal.is_empty() && said.contains(refusal), "{name}, {replicas}: {said}");
    }
}

/// A cluster of one node needs other quorums than the default. The refusal shows a spec that works.
fn one_node(plane: &Plane) {
    let offer = |spec: &str| {
        let header = "apiVersion: driftkv.io/v1alpha1\nkind: KVCluster\nmetadata: {name: one}\nspec: ";
        apply(plane, &plane.write("one.yaml", &format!("{header}{spec}\n")), &["--dry-run=server"])
    };
    let (is_ok, said) = offer("{replicas: 1}");
    let works = said.split_once("A new cluster can have: ").and_then(|(_, rest)| rest.split_inclusive('}').next());
    assert!(!is_ok && works.is_some(), "{said}");
    let (is_ok, said) = offer(works.unwrap_or_default());
    assert!(is_ok, "{works:?}: {said}");
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("a file").path());
    let mut files: Vec<PathBuf> = entries.filter(|path| path.extension().is_some_and(|end| end == "yaml")).collect();
    files.sort();
    files
}

/// Errors: the manifest was accepted, or refused without the words that it names.
fn mistake(plane: &Plane, file: &Path) -> Result<(), String> {
    let text = std::fs::read_to_string(file).expect("a manifest");
    let words: Vec<&str> = text.lines().map_while(|line| line.strip_prefix("# refused: ")).collect();
    let name = file.file_name().unwrap_or_default().display();
    if words.is_empty() {
        return Err(format!("{name} does not begin with `# refused: WORDS`"));
    }
    let (is_ok, said) = apply(plane, file, &["--dry-run=server"]);
    if is_ok {
        return Err(format!("{name} was taken: {said}"));
    }
    match words.iter().find(|words| !said.contains(**words)) {
        Some(missing) => Err(format!("{name} was refused without the words {missing:?}: {said}")),
        None => Ok(()),
    }
}

fn apply(plane: &Plane, file: &Path, flags: &[&str]) -> (bool, String) {
    let output = plane.kubectl().arg("apply").args(flags).arg("-f").arg(file).output().expect("kubectl");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (output.status.success(), text(&output.stdout) + &text(&output.stderr))
}
