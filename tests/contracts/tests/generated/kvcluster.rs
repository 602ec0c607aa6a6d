//! The reference of the KVCluster or the KVBackup, from the schema of its CustomResourceDefinition.
//! Each object gets a section with a table of its fields, and the rules that span several of them.

use serde_json::Value;

use crate::markdown::{Page, code, lines, link, table};
use crate::schema::{description, fields, kind, limits, literal, rules};

/// The text of the page for this CRD.
pub fn page(crd: &str) -> String {
    let crd: Value = serde_saphyr::from_str(crd).unwrap();
    let (spec, version) = (&crd["spec"], &crd["spec"]["versions"][0]);
    let api = format!("{}/{}", spec["group"].as_str().unwrap(), version["name"].as_str().unwrap());
    let introduction = format!(
        "This page has every field of the resource {} (`apiVersion: {api}`, short name {}).\n\
         You write `spec`, and the operator writes `status`. The API server refuses a manifest that breaks a rule.",
        literal(&spec["names"]["kind"]),
        literal(&spec["names"]["shortNames"][0]),
    );
    let mut page =
        Page::new(spec["names"]["kind"].as_str().unwrap(), "operator/src/spec.rs or operator/src/crd/", &introduction);
    describe(&mut page, "", &version["schema"]["openAPIV3Schema"]);
    page.finish()
}

/// Adds the table of the object at `path`, and a section for each object in it.
fn describe(page: &mut Page, path: &str, object: &Value) {
    let rows: Vec<_> = fields(object).into_iter().map(|(name, field)| row(path, object, name, field)).collect();
    page.add(table(["Field", "Type", "Default", "Meaning", "Rules"], &rows));
    let rules = lines(rules(object).iter().map(|rule| format!("- {rule}")));
    if !rules.is_empty() {
        page.add(format!("These rules apply too:\n\n{rules}"));
    }
    for (name, field) in fields(object) {
        if let Some((path, inner)) = section(path, name, field) {
            page.heading(if path.contains('.') { 3 } else { 2 }, &code(&path));
            page.add(description(inner));
            describe(page, &path, inner);
        }
    }
}

/// The path and schema of the section that a field gets, if it or its items have fields.
fn section<'a>(parent: &str, name: &str, field: &'a Value) -> Option<(String, &'a Value)> {
    let path = format!("{parent}.{name}").trim_start_matches('.').to_owned();
    [(path.clone(), field), (path + "[]", &field["items"])].into_iter().find(|(_, inner)| !fields(inner).is_empty())
}

fn row(parent: &str, object: &Value, name: &str, field: &Value) -> [String; 5] {
    let is_required = object["required"].as_array().is_some_and(|names| names.contains(&name.into()));
    let section = section(parent, name, field);
    let kind = section.as_ref().map_or_else(|| kind(field), |(path, _)| link(&kind(field), path));
    // The default and the rules of an object stand in its own section.
    let has_fields = !fields(field).is_empty();
    let default = field.get("default").filter(|_| !has_fields).map(literal).unwrap_or_default();
    let mut all = vec![if is_required { "required".to_owned() } else { String::new() }, limits(field)];
    let ruled = [field, &field["items"], &field["additionalProperties"]];
    all.extend(ruled.into_iter().filter(|schema| fields(schema).is_empty()).flat_map(rules));
    [code(name), kind, default, description(field), lines(all)]
}
