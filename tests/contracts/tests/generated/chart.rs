//! The reference of the chart. `values.schema.json` says which values there are and what they mean,
//! and `values.yaml` has their defaults.

use serde_json::Value;

use crate::markdown::{Page, code, table};
use crate::read;
use crate::schema::{description, fields, kind, limits, literal};

const INTRODUCTION: &str = "\
This page has every value of the Helm chart in `charts/driftkv`, which installs the operator. Set them
with `--set` or `--values`. Helm refuses a value that the chart does not know. The settings of the nodes
are fields of their [KVCluster](kvcluster.md).";

/// The text of `docs/reference/chart.md`.
pub fn page() -> String {
    let schema: Value = serde_json::from_str(&read("charts/driftkv/values.schema.json")).unwrap();
    let defaults: Value = serde_saphyr::from_str(&read("charts/driftkv/values.yaml")).unwrap();
    let mut page = Page::new("Chart values", "values.schema.json or values.yaml in charts/driftkv", INTRODUCTION);
    page.add(table(["Value", "Type", "Default", "Meaning", "Rules"], &rows(&schema, "", &schema, &defaults)));
    page.finish()
}

/// A row for each value in `object`. A group of values is followed by the rows of its members.
fn rows(root: &Value, prefix: &str, object: &Value, defaults: &Value) -> Vec<[String; 5]> {
    let mut all = Vec::new();
    for (name, field) in fields(object) {
        let path = format!("{prefix}{name}");
        assert!(!description(field).is_empty(), "values.schema.json does not describe {path}");
        let is_group = fields(field).values().any(|member| member.get("description").is_some());
        let default = defaults.get(name).filter(|_| !is_group).map(literal).unwrap_or_default();
        let shape = resolve(root, field);
        all.push([code(&path), kind(shape), default, description(field), limits(shape)]);
        if is_group {
            all.extend(rows(root, &format!("{path}."), field, &defaults[name]));
        }
    }
    all
}

/// The definition that `schema` refers to, or `schema` itself.
fn resolve<'a>(root: &'a Value, schema: &'a Value) -> &'a Value {
    match schema["$ref"].as_str().or(schema["allOf"][0]["$ref"].as_str()) {
        Some(reference) => resolve(root, root.pointer(reference.trim_start_matches('#')).unwrap()),
        None => schema,
    }
}
