//! Puts a JSON schema into words. The CRD and the values of the chart each have such a schema.
//! Not here: the layout of their pages (`kvcluster`, `chart`).

use std::collections::BTreeMap;

use serde_json::Value;

use crate::markdown::{code, lines, prose, sentences};

/// The keywords of a lower and an upper bound, and what they count.
const BOUNDS: [(&str, &str, &str); 4] = [
    ("minimum", "maximum", ""),
    ("minLength", "maxLength", " characters"),
    ("minItems", "maxItems", " items"),
    ("minProperties", "maxProperties", " entries"),
];

/// The fields of an object, by name.
pub fn fields(schema: &Value) -> BTreeMap<&str, &Value> {
    schema["properties"].as_object().into_iter().flatten().map(|(name, field)| (name.as_str(), field)).collect()
}

/// The type, such as "list of string".
pub fn kind(schema: &Value) -> String {
    match schema["type"].as_str() {
        Some("array") => format!("list of {}", kind(&schema["items"])),
        Some("object") if schema["additionalProperties"].is_object() => {
            format!("map of {}", kind(&schema["additionalProperties"]))
        }
        Some("string") if schema["format"] == "date-time" => "time".to_owned(),
        Some(kind) => kind.to_owned(),
        None if schema["x-kubernetes-int-or-string"] == true => "integer or string".to_owned(),
        None if schema["enum"][0].is_string() => "string".to_owned(),
        None => panic!("this schema has no type that can be named: {schema}"),
    }
}

/// A value as one writes it in YAML.
pub fn literal(value: &Value) -> String {
    match value {
        Value::String(text) if !text.is_empty() => code(text),
        _ => code(&value.to_string()),
    }
}

/// What a field is for.
pub fn description(schema: &Value) -> String {
    sentences(schema["description"].as_str().unwrap_or_default())
}

/// The choices and bounds of a field, and those of its items, each on its own line.
pub fn limits(schema: &Value) -> String {
    let choices = schema["enum"].as_array().map(|values| values.iter().map(literal).collect::<Vec<_>>().join(", "));
    let bounds = BOUNDS.map(|(least, most, unit)| match (&schema[least], &schema[most]) {
        (Value::Null, Value::Null) => String::new(),
        (least, Value::Null) if least == 1 && !unit.is_empty() => "not empty".to_owned(),
        (least, Value::Null) => format!("at least {least}{unit}"),
        (Value::Null, most) => format!("at most {most}{unit}"),
        (least, most) => format!("{least} to {most}{unit}"),
    });
    let is_set = schema["x-kubernetes-list-type"] == "set" || schema["uniqueItems"] == true;
    let keys = schema["x-kubernetes-list-map-keys"][0].as_str().map(|key| format!("no {} twice", code(key)));
    let each = [&schema["items"], &schema["additionalProperties"]].into_iter().find(|inner| inner.is_object());
    let each = each.map(limits).filter(|limits| !limits.is_empty()).map(|limits| format!("each: {limits}"));
    let others =
        [choices.map(|choices| format!("one of {choices}")), is_set.then(|| "no item twice".to_owned()), keys, each];
    lines(bounds.into_iter().chain(others.into_iter().flatten()))
}

/// The rules that the API server checks, in the words with which it refuses.
pub fn rules(schema: &Value) -> Vec<String> {
    let words = |rule: &Value| rule["message"].as_str().map_or_else(|| literal(&rule["rule"]), prose);
    let mut rules: Vec<String> =
        schema["x-kubernetes-validations"].as_array().into_iter().flatten().map(words).collect();
    rules.dedup();
    rules
}
