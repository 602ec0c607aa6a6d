//! Compares the types and forms that a manifest takes with those of the CRD, for every field of the
//! spec. Rules about several fields are compared by `tests/e2e/bad/`.

use regex::Regex;
use serde_json::{Value, json};

use super::super::{ManifestError, parse_manifest};

/// Ways to write a value in YAML, with what `kubectl` makes of them.
fn spellings() -> Vec<(&'static str, Value)> {
    vec![
        ("5", json!(5)),
        ("\"5\"", json!("5")),
        ("5.0", json!(5)),
        ("5.5", json!(5.5)),
        ("1e1", json!(10)),
        ("0x5", json!(5)),
        ("010", json!(8)),
        ("1_0", json!(10)),
        ("-5", json!(-5)),
        ("true", json!(true)),
        ("\"true\"", json!("true")),
        ("yes", json!(true)),
        ("Off", json!(false)),
        ("n", json!(false)),
        ("'n'", json!("n")),
        ("word", json!("word")),
        ("10Gi", json!("10Gi")),
        ("500m", json!("500m")),
        ("2001-01-01", json!("2001-01-01")),
        ("!!str 5", json!("5")),
        ("~", json!(null)),
        ("", json!(null)),
        ("[]", json!([])),
        ("[word, 5]", json!(["word", 5])),
        ("[word, ~]", json!(["word", null])),
        ("[{}]", json!([{}])),
        ("{}", json!({})),
        ("{cpu: word}", json!({"cpu": "word"})),
        ("{cpu: 5}", json!({"cpu": 5})),
        ("{cpu: 0.5}", json!({"cpu": 0.5})),
        ("{cpu: ~}", json!({"cpu": null})),
    ]
}

/// The schema of `spec`.
fn schema() -> Value {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../crds/driftkv.io_kvclusters.yaml");
    let crd: Value = serde_saphyr::from_str(&std::fs::read_to_string(path).unwrap()).unwrap();
    crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"].clone()
}

/// The paths of all values below `schema`. `0` is the item of a list, and `cpu` an entry of a map.
fn paths(schema: &Value) -> Vec<Vec<String>> {
    let below = |name: &str, schema: &Value| {
        let inner = paths(schema).into_iter().map(|path| [vec![name.to_owned()], path].concat());
        std::iter::once(vec![name.to_owned()]).chain(inner).collect::<Vec<_>>()
    };
    let named = schema["properties"].as_object().into_iter().flatten().flat_map(|(name, schema)| below(name, schema));
    let others = [("items", "0"), ("additionalProperties", "cpu")];
    let others = others.into_iter().filter_map(|(key, name)| Some(below(name, schema.get(key)?))).flatten();
    named.chain(others).collect()
}

fn inner<'a>(schema: &'a Value, name: &str) -> &'a Value {
    let is_named = |key: &&str| schema.get(*key).is_some();
    match ["items", "additionalProperties"].iter().find(|key| is_named(key)) {
        Some(key) => &schema[*key],
        None => &schema["properties"][name],
    }
}

fn is_required(schema: &Value, name: &str) -> bool {
    schema["required"].as_array().is_some_and(|names| names.contains(&json!(name)))
}

/// Writes an object in which the value at `path` is `value`, with the other fields that it needs.
fn written(schema: &Value, path: &[String], value: &str) -> String {
    let Some((name, rest)) = path.split_first() else { return value.to_owned() };
    let value = written(inner(schema, name), rest, value);
    if schema.get("items").is_some() {
        return format!("[{value}]");
    }
    let needed = schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let needed = needed.filter(|needed| needed != name).map(|needed| match needed {
        "replicas" => "replicas: 7, ".to_owned(),
        "otlpEndpoint" => "otlpEndpoint: 'http://c:1', ".to_owned(),
        "number" => "number: 0, ".to_owned(),
        "address" => "address: 'c:1', ".to_owned(),
        "allow" => "allow: [], ".to_owned(),
        "databases" => "databases: [{number: 0, bucket: a, allow: []}], ".to_owned(),
        "schedule" => "schedule: '@daily', ".to_owned(),
        text => format!("{text}: a, "),
    });
    // A toleration is for everything or for a key.
    let more = match name.as_str() {
        "value" => "key: a, ",
        "key" => "operator: Exists, ",
        _ => "",
    };
    format!("{{{}{more}{name}: {value}}}", needed.collect::<String>())
}

fn parse(schema: &Value, path: &[String], value: &str) -> Result<(), ManifestError> {
    // Other regions need a name for this one, and a bucket can name only those that are declared.
    let more = match path.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
        ["regions", ..] => "region: here, ".to_owned(),
        ["buckets", _, "regions", _] if value.starts_with('"') => {
            format!("region: here, regions: [{{name: {value}, address: 'c:1'}}], ")
        }
        _ => String::new(),
    };
    let spec = written(schema, path, value).replacen('{', &format!("{{{more}"), 1);
    let text = format!("apiVersion: driftkv.io/v1alpha1\nkind: KVCluster\nmetadata: {{name: a}}\nspec: {spec}\n");
    parse_manifest(&text, &text).map(drop)
}

/// Whether the API server takes a value of this type.
fn is_of_type(schema: &Value, value: &Value) -> bool {
    let is_whole = value.is_i64() || value.is_u64();
    if schema["x-kubernetes-int-or-string"] == json!(true) {
        return is_whole || value.is_string();
    }
    let is_enumerated = schema["enum"].as_array().is_none_or(|values| values.contains(value));
    match schema["type"].as_str().unwrap() {
        "string" => value.is_string() && is_enumerated,
        "boolean" => value.is_boolean(),
        "integer" => is_whole && (schema.get("minimum").is_none() || value.as_i64() >= Some(0)),
        "array" => value.as_array().is_some_and(|items| items.iter().all(|item| is_of_type(&schema["items"], item))),
        "object" if schema["x-kubernetes-preserve-unknown-fields"] == json!(true) => value.is_object(),
        "object" => value.as_object().is_some_and(|fields| {
            let is_there = |name: &Value| fields.get(name.as_str().unwrap()).is_some_and(|value| !value.is_null());
            schema["required"].as_array().into_iter().flatten().all(is_there)
                && fields.iter().all(|(name, value)| {
                    let schema = inner(schema, name);
                    !schema.is_null() && (value.is_null() || is_of_type(schema, value))
                })
        }),
        other => unreachable!("{other}"),
    }
}

#[test]
fn every_field_takes_the_types_that_the_crd_takes() {
    let schema = schema();
    let paths = paths(&schema);
    assert!(paths.len() > 40, "{paths:?}");
    let mut wrong = Vec::new();
    for path in &paths {
        let (name, outer) = path.split_last().unwrap();
        let outer = outer.iter().fold(&schema, |schema, name| inner(schema, name));
        let is_item = outer.get("items").is_some();
        for (text, value) in spellings() {
            if is_item && text.is_empty() {
                // This would be an empty list.
                continue;
            }
            let is_taken = match value {
                // A field without a value is none, but an item of a list is wrong.
                Value::Null => !is_item && !is_required(outer, name),
                value => is_of_type(inner(outer, name), &value),
            };
            let parsed = parse(&schema, path, text);
            if is_taken == matches!(parsed, Err(ManifestError::Syntax { .. })) {
                wrong.push(format!("{}: {text}: the CRD says {is_taken}, but {parsed:?}", path.join(".")));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

const WORDS: [&str; 55] = [
    "kv.example.com:65535",
    "kv:65536",
    "kv:07400",
    ":7400",
    "never",
    "never1s",
    "a*",
    "a,b",
    "a;b",
    "a=b",
    "@daily",
    "@",
    "30 2  * * *",
    " 30 2 * * *",
    "0 30 2 * * *",
    "1h30m",
    "30m1h",
    "0s",
    "9999d",
    "10000d",
    "500ms",
    "",
    "a",
    "A",
    "a-b",
    "-a",
    "a-",
    "a.b",
    "a..b",
    "a.-b",
    ".a",
    "a_b",
    "a b",
    "a\tb",
    "a/b",
    "a/b/c",
    "A.b/C",
    "/a",
    "é",
    "1Mi",
    "10Gi",
    "0Gi",
    "10GB",
    "1.5Gi",
    "1%",
    "100%",
    "101%",
    "5.25%",
    "%",
    "http://c:4317",
    "http://c:0",
    "http://c",
    "https://c:1",
    "registry.example/x:1",
    "[::1]:5000/x",
];

#[test]
fn every_text_takes_the_forms_that_the_crd_takes() {
    let schema = schema();
    let (mut wrong, mut rules) = (Vec::new(), 0);
    for path in paths(&schema) {
        let field = path.iter().fold(&schema, |schema, name| inner(schema, name));
        // The rules for the entries of a map belong to the map.
        let is_text = field["type"] == json!("string") && path.last().is_some_and(|name| name != "cpu");
        if !is_text || field.get("enum").is_some() || field.get("maxLength").is_none() {
            continue;
        }
        let validations = field["x-kubernetes-validations"].as_array().into_iter().flatten();
        let patterns = validations.filter_map(|rule| rule["rule"].as_str()?.split_once("self.matches('"));
        let patterns: Vec<(bool, Regex)> = patterns
            .map(|(before, rule)| {
                // Go's patterns need no backslash before a bracket.
                let pattern = rule.strip_suffix("')").unwrap().replace("0-9[]", "0-9\\[]");
                (before.contains("self == ''"), Regex::new(&pattern).unwrap())
            })
            .collect();
        rules += patterns.len();
        let most = usize::try_from(field["maxLength"].as_u64().unwrap()).unwrap();
        let least = usize::try_from(field["minLength"].as_u64().unwrap_or(0)).unwrap();
        let long = [most, most + 1].map(|length| "a".repeat(length));
        for word in WORDS.into_iter().chain(long.iter().map(String::as_str)) {
            let is_long_enough = (least..=most).contains(&word.chars().count());
            let has_form =
                patterns.iter().all(|(may_be_empty, form)| (*may_be_empty && word.is_empty()) || form.is_match(word));
            let parsed = parse(&schema, &path, &json!(word).to_string());
            if parsed.is_ok() != (is_long_enough && has_form) {
                wrong.push(format!("{}: {word:?}: {parsed:?}", path.join(".")));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(rules >= 8, "{rules} rules");
}
