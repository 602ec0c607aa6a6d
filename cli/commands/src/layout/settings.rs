//! Compares the settings that should be equal on all nodes, such as quorums, limits and the time to live.
//! Each node applies its own to the requests that it takes, so they can change in a rolling update.
//! Nodes of older releases report none, and are left out.
//! Not here: the settings that the layout fixes (`join`).

use std::collections::BTreeMap;

use driftkv_admin::health::by_flag;
use driftkv_admin::view::View;
use driftkv_proto::v1::StatusReply;

use crate::error::Failure;
use crate::style::{self, count, one_line};

/// How many nodes with one value are named. More are only counted.
const NAMED_MAX: usize = 4;

/// The names of the nodes with each value of one flag.
type Values<'a> = BTreeMap<&'a str, Vec<&'a str>>;

/// The flags that differ between these nodes, each with a line that says how.
pub fn differences<'a>(nodes: &[&'a StatusReply]) -> Vec<(&'a str, String)> {
    let differing = by_flag(nodes).into_iter().filter(|(_, values)| values.len() > 1);
    differing.map(|(flag, values)| (flag, one_line(&format!("{flag} differs: {}", spread(&values))))).collect()
}

/// Refuses a newcomer with a value that no member has, unless that `is_allowed`. While the members differ
/// among themselves, each of their values will do.
pub fn check(view: &View, newcomer: &StatusReply, is_allowed: bool) -> Result<(), Failure> {
    let (name, members) = (&newcomer.name, view.members().map(|(_, status)| status).collect::<Vec<_>>());
    let known = by_flag(&members);
    if known.is_empty() || newcomer.settings.is_empty() {
        style::note(&one_line(&format!("the settings of {name} are not compared, because older releases report none")));
    }
    let (mut lines, mut is_odd) = (String::new(), false);
    for (flag, value) in &newcomer.settings {
        if let Some(values) = known.get(flag.as_str()).filter(|values| values.keys().any(|other| other != value)) {
            lines += &format!("\n  {flag} is {} on {name}, but {}", shown(value), spread(values));
            is_odd |= !values.contains_key(value.as_str());
        }
    }
    if is_odd && !is_allowed {
        return Err(Failure::usage(format!(
            "{name} cannot join: its settings differ from those of the members{lines}"
        ))
        .hint(
            "Start it with their settings. If you are changing these on all nodes, add --allow-other-settings. \
                 Nothing was changed.",
        ));
    }
    if !lines.is_empty() {
        style::note(&style::lines(&format!("warning: requests will depend on the node that takes them{lines}")));
    }
    Ok(())
}

/// Who has which value: `1h on n0, n1; not set on n2`.
fn spread(values: &Values) -> String {
    let part = |(value, names): (&&str, &Vec<&str>)| {
        let who = if names.len() > NAMED_MAX { count(names.len() as u64, "node") } else { names.join(", ") };
        format!("{} on {who}", shown(value))
    };
    values.iter().map(part).collect::<Vec<_>>().join("; ")
}

fn shown(value: &str) -> &str {
    if value.is_empty() { "not set" } else { value }
}

#[cfg(test)]
mod tests {
    use driftkv_admin::AdminEndpoint;
    use driftkv_proto::v1::{Layout, Member};

    use super::{StatusReply, View, check, differences};

    /// A node with this time to live. `None`: it runs an older release.
    fn node(number: u64, ttl: Option<&str>) -> StatusReply {
        let settings = ttl.into_iter().map(|ttl| ("--default-ttl".to_owned(), ttl.to_owned())).collect();
        StatusReply { incarnation: number, name: format!("n{number}"), settings, ..StatusReply::default() }
    }

    fn cluster(ttls: &[Option<&str>]) -> View {
        let at = AdminEndpoint::new(&Default::default(), "n", "a:1");
        let nodes: Vec<_> = (1..).zip(ttls).map(|(number, ttl)| (at.clone(), node(number, *ttl))).collect();
        let members = nodes.iter().map(|(_, status)| Member { incarnation: status.incarnation, ..Member::default() });
        View { asked: Vec::new(), layout: Layout { members: members.collect(), ..Layout::default() }, nodes }
    }

    #[test]
    fn in_the_middle_of_a_change_a_newcomer_may_have_the_old_value_or_the_new_one() {
        let view = cluster(&[Some("1h"), Some("2h"), None]);
        let joins = |ttl| check(&view, &node(9, ttl), false).is_ok();
        assert_eq!([Some("1h"), Some("2h"), None, Some("3h"), Some("")].map(joins), [true, true, true, false, false]);
        assert!(check(&cluster(&[None, None]), &node(9, Some("3h")), false).is_ok(), "nobody says what is usual");
    }

    #[test]
    fn a_difference_names_the_few_and_counts_the_many() {
        let mut nodes: Vec<StatusReply> = (1..=5).map(|number| node(number, Some("1h"))).collect();
        nodes.push(node(6, None));
        assert_eq!(differences(&nodes.iter().collect::<Vec<_>>()), []);
        nodes.push(node(7, Some("")));
        let line = "--default-ttl differs: not set on n7; 1h on 5 nodes".to_owned();
        assert_eq!(differences(&nodes.iter().collect::<Vec<_>>()), [("--default-ttl", line)]);
    }
}
