//! Tests the laboratory with maps on real nodes: the shipped experiment `shopping-cart`, and loads with
//! counters.

use std::fs;
use std::path::Path;

use driftkv_harness::command::{Up, manifest, run};
use driftkv_lab::report::results::ResultsDocument;

const CART: &str = include_str!("../../../../../examples/experiments/shopping-cart.yaml");

fn metric(folder: &Path, cell: &str, name: &str) -> f64 {
    let results = ResultsDocument::read(&folder.join("results.json")).unwrap();
    results.cells.iter().find(|one| one.name.ends_with(cell)).unwrap().metrics[name].value
}

#[test]
fn only_a_map_keeps_the_shopping_carts_right_through_a_cut() {
    let directory = tempfile::tempdir().unwrap();
    let short = CART.replace("before, for: 4s", "before, for: 1s").replace("for: 4s", "for: 3s");
    let short = short.replace("after, for: 1s", "after, for: 100ms").replace("lostWrites: 1s", "lostWrites: 1ms");
    fs::write(directory.path().join("x.yaml"), short).unwrap();
    let lab = |words: &[&str]| run(&[&["lab"], words].concat(), directory.path(), b"");
    lab(&["run", "x.yaml", "--quick", "-o", "out"]).ended(0);
    let folder = directory.path().join("out");
    let harm = |cell| ["lost.count", "maps.final.back.count"].map(|name| metric(&folder, cell, name) > 0.0);
    assert_eq!(["last-write-wins", "union", "map"].map(harm), [[true, true], [false, true], [false, false]]);
    let page = fs::read_to_string(folder.join("report.html")).unwrap();
    let (first, _) = page.split_once("<table").unwrap();
    assert!(first.contains("<svg") && first.contains("only the newer copy is kept"), "{first}");
    let (_, story) = page.split_once("<section id=\"lost\">").unwrap();
    for part in ["that “last-write-wins” lost", "the network is cut", "write A (a new item) is safe", "the cut heals"]
    {
        assert!(story.contains(part), "{part} in {story}");
    }

    // The files of a run prove its numbers without the cluster.
    let union = "out/cells/carts_cart=union/seed-1";
    let back = metric(&folder, "union", "maps.final.back.count");
    lab(&["check", union]).ended(0).shows(&[&format!("final read: 0 changes lost, {back} back after a remove")]);
    lab(&["check", union, "--expect", "revived"]).ended(1).reports(&["violated (revived)"]);
}

#[test]
fn a_load_on_maps_is_judged_and_the_final_read_finds_a_counter_that_is_gone() {
    for (settings, mode, holds) in [
        ("  sloppy: false\n", "eventual", "holds (written, fresh, revived)"),
        ("  mode: Leader\n", "linearizable", "holds (written, fresh, linearizable, revived)"),
    ] {
        let up = Up::start(&manifest(3, settings));
        let load = |mix: &str, out: &str| {
            let words = format!(
                "lab load --ops 300 --keys 2 --workers 4 --routing random --timeout 60s --mix {mix} --read-mode {mode} --out {out}"
            );
            up.driftkv(&words.split(' ').collect::<Vec<_>>()).ended(0);
        };
        load("get=4,count=4,add=2,remove=1", "mixed");
        load("count=1", "counted");
        up.driftkv(&["lab", "check", "mixed"]).ended(0).shows(&[holds]);
        let both = up.driftkv(&["lab", "check", "mixed", "counted", "--data", ".driftkv"]);
        both.ended(0).shows(&["4 keys", "no acknowledged write is lost"]);

        let history = fs::read_to_string(up.directory.path().join("counted/history.jsonl")).unwrap();
        let record: serde_json::Value = serde_json::from_str(history.lines().nth(1).unwrap()).unwrap();
        up.driftkv(&["map", "remove", "--bucket", "lab", record["key"].as_str().unwrap(), "c0"]).ended(0);
        let spoiled = up.driftkv(&["lab", "check", "counted", "--data", ".driftkv", "--settle", "1ms"]);
        spoiled.ended(1).shows(&["the final read misses increment 0 of c0"]);
    }
}
