//! Tests a report in a real browser. Chromium loads it from disk, logs no error, sends nothing over
//! the network, and shows every figure. No texts of a plot overlap, and no table is cut off.
//! Without a Chromium on the PATH the tests are skipped with a message. With REQUIRE_ALL=1 they
//! fail instead.

use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use driftkv_judge::Verdict;
use driftkv_judge::run_verdict::Property;
use driftkv_lab::experiment::read::Changes;
use driftkv_lab::experiment::record::{About, Promise, RunRecord};
use driftkv_lab::experiment::{Cell, Experiment, Host, reporting};
use driftkv_lab::metrics::Metric;

#[path = "../../../../lab/examples/demo/mod.rs"]
mod demo;

const NAMES: [&str; 4] = ["chromium", "chromium-browser", "google-chrome", "google-chrome-stable"];

fn browser() -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    let places: Vec<PathBuf> = std::env::split_paths(&path).collect();
    NAMES.iter().flat_map(|name| places.iter().map(move |place| place.join(name))).find(|file| file.is_file())
}

/// The browser. If there is none, prints that the test is skipped, or fails if REQUIRE_ALL=1.
fn browser_or_skip() -> Option<PathBuf> {
    let found = browser();
    if found.is_none() {
        driftkv_harness::skip::because(&format!("there is none of {NAMES:?} on the PATH"));
    }
    found
}

fn load(browser: &Path, profile: &Path, page: &Path) -> Output {
    Command::new(browser)
        .args(["--headless=new", "--no-sandbox", "--disable-gpu", "--no-first-run", "--disable-background-networking"])
        .args([
            "--disable-component-update",
            "--disable-sync",
            "--disable-default-apps",
            "--enable-logging=stderr",
            "--v=0",
        ])
        .args(["--virtual-time-budget=5000", "--dump-dom"])
        .arg(format!("--log-net-log={}", profile.join("net.json").display()))
        .arg(format!("--user-data-dir={}", profile.display()))
        .arg(format!("file://{}", page.display()))
        .stdin(Stdio::null())
        .output()
        .expect("the browser starts")
}

#[test]
fn a_report_loads_from_disk_with_all_its_figures_and_without_a_word_to_the_console_or_the_network() {
    let Some(browser) = browser_or_skip() else { return };
    let directory = tempfile::tempdir().unwrap();
    let report = demo::report();
    driftkv_lab::report::write(directory.path(), &report).unwrap();
    let profile = directory.path().join("profile");
    std::fs::create_dir(&profile).unwrap();
    let Output { status, stdout, stderr } = load(&browser, &profile, &directory.path().join("report.html"));
    let (dom, log) = (String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
    assert!(status.success(), "{log}");
    let figures = report.figures.iter().chain(&report.lost_write).count();
    assert_eq!(dom.matches("<svg ").count(), figures);
    assert_eq!(dom.matches("<details>").count(), figures);
    assert!(dom.contains("</main>") && dom.contains(&report.title), "{dom:.300}");
    let said: Vec<&str> = log.lines().filter(|line| line.contains("CONSOLE")).collect();
    assert!(said.is_empty(), "{said:?}");
    let asked = requests(&std::fs::read_to_string(profile.join("net.json")).unwrap_or_default());
    assert!(asked.iter().all(|url| is_browsers_own(url)), "{asked:?}");
}

/// The addresses in a network log.
fn requests(log: &str) -> Vec<String> {
    let urls = log.split("\"url\":\"").skip(1).filter_map(|after| after.split('"').next());
    urls.filter(|url| url.starts_with("http")).map(str::to_owned).collect()
}

/// Whether Chromium sends this request to its maker by itself, whatever page it shows.
fn is_browsers_own(url: &str) -> bool {
    let host = url.split('/').nth(2).unwrap_or_default();
    [".google.com", ".googleapis.com", ".gvt1.com", ".gstatic.com"].iter().any(|own| host.ends_with(own))
        || host == "google.com"
}

/// A script that finds texts which overlap or are cut off at the edge of their plot. It ignores
/// overlaps of turned texts, because their boxes are larger than the texts.
const LOOK: &str = r#"<pre id="found"></pre><script>
const found = [];
for (const plot of document.querySelectorAll('svg')) {
  const all = plot.getBoundingClientRect();
  const words = [...plot.querySelectorAll('text')].map(of => ({ of, box: of.getBoundingClientRect() }));
  for (const { of, box } of words)
    if (box.left < all.left - 1 || box.right > all.right + 1 || box.top < all.top - 1 || box.bottom > all.bottom + 1)
      found.push('cut: ' + of.textContent);
  const level = words.filter(({ of }) => !of.hasAttribute('transform'));
  level.forEach((one, i) => level.slice(i + 1).forEach(other => {
    const wide = Math.min(one.box.right, other.box.right) - Math.max(one.box.left, other.box.left);
    const high = Math.min(one.box.bottom, other.box.bottom) - Math.max(one.box.top, other.box.top);
    if (wide > 1 && high > 3) found.push('overlap: ' + one.of.textContent + ' | ' + other.of.textContent);
  }));
}
document.getElementById('found').textContent = 'looked: ' + found.length + '\n' + found.join('\n') + '\nend';
</script>"#;

#[test]
fn no_words_of_a_plot_overlap_or_are_cut() {
    let Some(browser) = browser_or_skip() else { return };
    let page = driftkv_lab::report::html(&demo::report());
    let (before, after) = page.split_once("<meta http-equiv").unwrap();
    let page = format!("{before}{}", after.split_once('>').unwrap().1).replace("</body>", &format!("{LOOK}</body>"));
    finds_nothing(&browser, &page);
}

/// Loads `page`, whose script writes what it has found, and fails if it has found anything.
fn finds_nothing(browser: &Path, page: &str) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("look.html");
    std::fs::write(&path, page).unwrap();
    let profile = directory.path().join("profile");
    std::fs::create_dir(&profile).unwrap();
    let Output { stdout, stderr, .. } = load(browser, &profile, &path);
    let dom = String::from_utf8_lossy(&stdout);
    let found = dom.split_once(">looked: ").unwrap_or_else(|| panic!("{}", String::from_utf8_lossy(&stderr))).1;
    assert!(found.starts_with("0\n"), "{}", found.split("\nend").next().unwrap());
}

/// A script that opens all tables of the pages in its frames, and finds what needs scrolling sideways or
/// sticks out of its cell.
const FIT: &str = r#"<pre id="found"></pre><script>
addEventListener('load', () => {
  const found = [];
  for (const frame of document.querySelectorAll('iframe')) for (const width of [1024, 1280]) {
    frame.width = width;
    const page = frame.contentDocument;
    page.querySelectorAll('details').forEach(details => details.open = true);
    if (!page.querySelector('table') || frame.contentWindow.innerWidth !== width) found.push('not shown: ' + page.title);
    for (const box of page.querySelectorAll('html, .scroll, td, th'))
      if (box.scrollWidth > box.clientWidth + 1) found.push(`${page.title} at ${width}: ${box.textContent.slice(0, 80)}`);
  }
  document.getElementById('found').textContent = 'looked: ' + found.length + '\n' + found.slice(0, 20).join('\n') + '\nend';
});
</script>"#;

/// Twelve clusters side by side, with long labels.
const WIDE: &str = "\
name: wide
question: Does it fit?
cluster: {replicas: 3}
phases: [{name: a-phase-with-a-name-that-is-long, for: 1s}]
expect: [phase.a-phase-with-a-name-that-is-long.latency.all.p999_ms < 1]
grid:
- name: keys
  title: Many columns
  axes: [{name: a_very_long_name_of_an_axis, path: workload.keys, values: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 1000000]}]
  table: [{ask: Stale reads, show: staleness.rate}, {ask: Reads at worst, show: latency.get.p99_ms}]
  charts: []
";

/// The page of an experiment in which every number is as wide as it gets.
fn widest_page(text: &str, repetitions: u32) -> String {
    let host = Host { given: &|_| Ok(serde_json::Map::new()), check: &|_| Ok(()) };
    let changes = Changes { repetitions: Some(repetitions), ..Changes::default() };
    let experiment = Experiment::read(text, "x.yaml", changes, host).unwrap();
    let shares = [
        "staleness.rate",
        "availability.ratio",
        "phase.before.availability.ratio",
        "availability.side.lab-0_lab-1.ratio",
    ];
    let times = ["get.p50", "get.p99", "put.p50", "put.p99"].map(|time| format!("latency.{time}_ms"));
    let time = Metric { is_at_least: true, interval: Some((1_234.5, 123_456.0)), ..Metric::new(12_345.6) };
    let shares = shares.map(|name| (name.to_owned(), Metric::share(123_457, 12_345_678).unwrap()));
    let promise = |property: Property| Promise {
        what: format!("{}: {}", property.name(), property.says()),
        outcome: Verdict::Violated,
        broken: 123_456,
        excused: 123_456,
        of: 12_345_678,
        note: String::new(),
    };
    let run = |cell: &Cell, seed: u32| RunRecord {
        cell: cell.name.clone(),
        seed: seed.into(),
        run: String::new(),
        outcome: Verdict::Violated,
        promises: Property::ALL.map(promise).to_vec(),
        unpromised: Vec::new(),
        metrics: shares.iter().cloned().chain(times.iter().map(|name| (name.clone(), time))).collect(),
        trouble: Vec::new(),
        warnings: Vec::new(),
        led: Vec::new(),
        bands: Vec::new(),
        lost_write: None,
        figures: Vec::new(),
    };
    let runs = experiment.grid.cells.iter().flat_map(|cell| (1..=repetitions).map(move |seed| (cell, seed)));
    let records: Vec<RunRecord> = runs.map(|(cell, seed)| run(cell, seed)).collect();
    driftkv_lab::report::html(&reporting::build(&experiment, &records, &About::default()).report)
}

#[test]
fn no_table_is_cut_off_at_1024_or_1280_pixels() {
    let Some(browser) = browser_or_skip() else { return };
    let pages = [
        widest_page(include_str!("../../../../examples/experiments/split-brain.yaml"), 5),
        widest_page(include_str!("../../../../examples/experiments/partition.yaml"), 20),
        widest_page(include_str!("../../../../examples/experiments/delay-and-drop.yaml"), 1),
        widest_page(WIDE, 5),
        driftkv_lab::report::html(&demo::report()),
    ];
    let frame =
        |page: &String| format!("<iframe srcdoc=\"{}\"></iframe>", page.replace('&', "&amp;").replace('"', "&quot;"));
    let frames: String = pages.iter().map(frame).collect();
    finds_nothing(&browser, &format!("<!DOCTYPE html><meta charset=\"utf-8\">{FIT}{frames}"));
}
