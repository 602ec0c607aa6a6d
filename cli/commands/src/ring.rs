//! `driftkv ring [KEY]`: the layout as a picture, and where one key lives in it.
//! Not here: finding the place of a key (`driftkv_admin::ring`), and which nodes are reachable (`status`).

use driftkv_admin::ring::{Place, owners, place_at, tokens};
use driftkv_admin::{self as admin, RecordKind};
use driftkv_proto::v1::{Layout, Member};
use serde_json::{Value, json};

use crate::args::{Output, RingArgs};
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::key::Key;
use crate::layout::{moves, moves_json, names, progress};
use crate::leader;
use crate::style::{self, Paint, hex, one_line};

const STRIP_COLUMNS: u32 = 64;
const BAR_COLUMNS: u64 = 30;

/// Runs the command.
pub async fn run(args: &RingArgs, endpoints: &Endpoints) -> Result<(), Failure> {
    let key = args.key.as_ref().map(|word| Key::new(&args.bucket, word, args.key_base64)).transpose()?;
    let layout = admin::layout(&endpoints.admin).await?;
    let kind = RecordKind::of(args.map, args.redis);
    let place = key.as_ref().map(|key| place_at(&layout, key.position(kind)));
    match args.output {
        Output::Json | Output::Yaml => style::print_value(args.output, &json(&layout, place.as_ref())),
        Output::Text => {
            let paint = Paint::stdout();
            let mut out = picture(paint, &layout, place.as_ref());
            if let (Some(place), Some(key)) = (&place, &key) {
                out += &format!("\n{}", describe(paint, &layout, place, &key.record_name(kind)));
            }
            style::print(out + &moves(&layout, endpoints).await)
        }
    }
}

/// The members with their indices, sorted by zone, then by name.
fn sorted(layout: &Layout) -> Vec<(u32, &Member)> {
    let mut members: Vec<(u32, &Member)> = (0..).zip(&layout.members).collect();
    members.sort_by_key(|(_, member)| (&member.zone, &member.name));
    members
}

/// The whole ring, by zone: for each node, a bar of its tokens and the parts of the ring that it
/// owns.
pub fn picture(paint: Paint, layout: &Layout, place: Option<&Place>) -> String {
    let members = sorted(layout);
    let total = layout.owners.len().max(1) as u64;
    let most = members.iter().map(|(index, _)| tokens(layout, *index).0).max().unwrap_or(0).max(1);
    let (q, n) = (layout.partitions, layout.replication_factor);
    let mut out = format!("cluster {}, layout {}\n", hex(&layout.cluster_id), layout.version);
    out += &leader::of_layout(layout);
    let nodes = style::count(members.len() as u64, "node");
    out += &format!("{q} partitions x {n} copies = {total} tokens on {nodes}\n\n");
    let rows = members.iter().map(|(index, member)| {
        let (all, first) = tokens(layout, *index);
        let bar = "█".repeat((all * BAR_COLUMNS).div_ceil(most) as usize);
        let share = format!("{:.1}%", all as f64 * 100.0 / total as f64);
        let role = progress::role(layout, member.incarnation);
        vec![one_line(&member.zone), one_line(&member.name), all.to_string(), share, first.to_string(), role, bar]
    });
    let headings = ["ZONE", "NODE", "TOKENS", "SHARE", "FIRST", "MOVES", "TOKENS AS A BAR"];
    out += &style::table(paint, &headings, &rows.collect::<Vec<_>>());
    out + "\n" + &strips(paint, layout, &members, place)
}

/// One strip per node. The ring runs from left to right.
fn strips(paint: Paint, layout: &Layout, members: &[(u32, &Member)], place: Option<&Place>) -> String {
    let columns = layout.partitions.clamp(1, STRIP_COLUMNS);
    let width = members.iter().map(|(_, member)| one_line(&member.name).chars().count()).max().unwrap_or(0);
    let mut out =
        format!("{}\n", paint.bold(&format!("{:width$}  partitions 0 to {}", "", layout.partitions.saturating_sub(1))));
    for (index, member) in members {
        let strip: String = (0..columns).map(|column| shade(layout, *index, column, columns)).collect();
        let strip = match place {
            Some(place) if !place.primaries.contains(member) => paint.dim(&strip),
            _ => strip,
        };
        out += &format!("{:width$}  {strip}\n", one_line(&member.name));
    }
    if let Some(place) = place {
        let column = u64::from(place.partition) * u64::from(columns) / u64::from(layout.partitions.max(1));
        out += &format!("{:width$}  {}^ partition {}\n", "", " ".repeat(column as usize), place.partition);
    }
    out
}

/// How much of a column's partitions the member owns.
fn shade(layout: &Layout, index: u32, column: u32, columns: u32) -> char {
    let per_column = layout.partitions / columns;
    let range = column * per_column..(column + 1) * per_column;
    let owned = range.filter(|partition| owners(layout, *partition).contains(&index)).count() as u32;
    match owned * 4 / per_column.max(1) {
        0 if owned == 0 => '·',
        0 | 1 => '░',
        2 => '▒',
        3 => '▓',
        _ => '█',
    }
}

/// The place of one key in words, with its preference list. `name` is what to call the key.
pub fn describe(paint: Paint, layout: &Layout, place: &Place, name: &str) -> String {
    let percent = place.position as f64 / u128::MAX as f64 * 100.0;
    let mut out = format!("{}\n", paint.bold(name));
    out += &format!("position   {:032x}, {percent:.1}% around the ring\n", place.position);
    out += &format!("partition  {} of {}\n", place.partition, layout.partitions);
    for slot in layout.moves.iter().filter(|slot| slot.partition == place.partition) {
        let [from, to] = [slot.from, slot.to].map(|node| names(layout, &[node]));
        out += &match slot.from {
            0 => format!("moving     to {to}, which answers no reads until it has copied it\n"),
            _ => format!("moving     from {from} to {to}; both get the writes\n"),
        };
    }
    out.push('\n');
    let primaries = place.primaries.iter().map(|member| ("primary", member));
    let roles = primaries.chain(place.fallbacks.iter().map(|member| ("fallback", member)));
    let rows = (1..).zip(roles).map(|(number, (role, member)): (u32, _)| {
        let texts = [&member.name, &member.zone, &member.client_address].map(|text| one_line(text));
        [vec![number.to_string(), role.to_owned()], texts.to_vec()].concat()
    });
    out + &style::table(paint, &["#", "PREFERENCE LIST", "NODE", "ZONE", "CLIENT"], &rows.collect::<Vec<_>>())
}

/// All of it, for programs.
pub fn json(layout: &Layout, place: Option<&Place>) -> Value {
    let member = |member: &Member| json!({ "name": member.name, "zone": member.zone, "client": member.client_address });
    let members = sorted(layout).into_iter().map(|(index, member)| {
        let (tokens, first) = tokens(layout, index);
        json!({
            "name": member.name, "zone": member.zone, "capacity": member.capacity, "client": member.client_address,
            "incarnation": format!("{:016x}", member.incarnation), "tokens": tokens, "firstPrimaryOf": first,
        })
    });
    let key = place.map(|place| {
        json!({
            "position": format!("{:032x}", place.position),
            "partition": place.partition,
            "primaries": place.primaries.iter().map(member).collect::<Vec<_>>(),
            "fallbacks": place.fallbacks.iter().map(member).collect::<Vec<_>>(),
        })
    });
    json!({
        "clusterId": hex(&layout.cluster_id), "version": layout.version, "partitions": layout.partitions,
        "replicationFactor": layout.replication_factor, "members": members.collect::<Vec<_>>(), "key": key,
        "copiesLeft": layout.slots_left, "moves": moves_json(layout),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{describe, picture};
    use crate::style::Paint;
    use driftkv_admin::ring::place;
    use driftkv_proto::v1::{Layout, Member};

    /// Four nodes in a row: partition p belongs to nodes p and p + 1.
    fn layout() -> Layout {
        let member = |i: u32| Member {
            incarnation: i.into(),
            name: format!("n{i}"),
            zone: if i.is_multiple_of(2) { "a" } else { "b" }.to_owned(),
            client_address: format!("h:{i}"),
            ..Member::default()
        };
        let owners = (0..8).flat_map(|p| [p % 4, (p + 1) % 4]).collect();
        let members = (0..4).map(member).collect();
        Layout { version: 1, partitions: 8, replication_factor: 2, members, owners, ..Layout::default() }
    }

    #[test]
    fn the_picture_shows_each_nodes_tokens_and_stretch() {
        let layout = layout();
        let text = picture(Paint::off(), &layout, None);
        assert!(text.starts_with("cluster , layout 1\n8 partitions x 2 copies = 16 tokens on 4 nodes\n"), "{text}");
        assert!(text.contains("a     n0    4       25.0%  2      ██████████████████████████████\n"), "{text}");
        let strips: Vec<&str> = text.lines().rev().take(4).collect();
        assert_eq!(strips, ["n3  ··██··██", "n1  ██··██··", "n2  ·██··██·", "n0  █··██··█"]);
    }

    #[test]
    fn a_key_is_marked_under_its_partition_and_listed_with_its_nodes() {
        let layout = layout();
        let place = place(&layout, "default", "k");
        let text = picture(Paint::off(), &layout, Some(&place));
        let mark = text.lines().last().unwrap();
        assert_eq!(mark.find('^'), Some(4 + place.partition as usize), "{text}");
        let words = describe(Paint::off(), &layout, &place, "key \"k\"");
        assert!(words.contains("PREFERENCE LIST"), "{words}");
        assert_eq!(words.matches("primary").count(), 2);
        assert_eq!(words.matches("fallback").count(), 2);
    }

    #[test]
    fn one_partition_is_a_ring_too() {
        let layout = Layout { partitions: 1, owners: vec![0, 1], ..layout() };
        let place = place(&layout, "b", "k");
        assert_eq!(place.partition, 0);
        assert_eq!(place.fallbacks.len(), 2);
        assert!(picture(Paint::off(), &layout, Some(&place)).contains("partitions 0 to 0"));
    }
}
