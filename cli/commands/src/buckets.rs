//! `driftkv buckets`: the keys and bytes of each bucket in the cluster.
//! Not here: asking the members and adding up their figures (`driftkv_admin::buckets`).

use driftkv_admin::buckets::{Census, Size, census};
use driftkv_admin::view::Node;
use serde_json::{Value, json};

use crate::args::{BucketsArgs, Output};
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::style::{self, Paint, bytes, count, one_line};

/// Runs the command.
pub async fn run(args: &BucketsArgs, endpoints: &Endpoints) -> Result<(), Failure> {
    let view = endpoints.view().await?;
    let members: Vec<Node> = view.members().cloned().collect();
    let census = census(&view.layout, &members, args.limit).await?;
    let copies = view.layout.replication_factor;
    match args.output {
        Output::Text => style::print(text(Paint::stdout(), &census, copies)),
        output => style::print_value(output, &json(&census, copies)),
    }
}

fn text(paint: Paint, census: &Census, copies: u32) -> String {
    let mark = if census.caveats.is_empty() { "" } else { "~" };
    let row =
        |name: String, size: Size| vec![name, format!("{mark}{}", size.keys), format!("{mark}{}", bytes(size.bytes))];
    let mut rows: Vec<_> = census.buckets.iter().map(|it| row(style::word(it.name.as_bytes()), it.size)).collect();
    rows.extend((census.other != Size::default()).then(|| row("(all others)".to_owned(), census.other)));
    let mut out =
        if rows.is_empty() { String::new() } else { style::table(paint, &["BUCKET", "KEYS", "BYTES"], &rows) };
    let total = census.total();
    let each = if copies == 1 { String::new() } else { format!(", in each of {copies} copies") };
    out += &format!("{mark}{} and {mark}{}{each}\n", count(total.keys, "key"), bytes(total.bytes));
    if !census.caveats.is_empty() {
        out += &paint.yellow(&one_line(&format!("this is an estimate: {}", reasons(census).join("; "))));
        out.push('\n');
    }
    out
}

fn json(census: &Census, copies: u32) -> Value {
    json!({
        "buckets": census.buckets, "other": census.other, "total": census.total(), "copies": copies,
        "isEstimate": !census.caveats.is_empty(), "reasons": reasons(census),
    })
}

fn reasons(census: &Census) -> Vec<String> {
    census.caveats.iter().map(ToString::to_string).collect()
}
