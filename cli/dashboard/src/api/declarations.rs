//! Writes the types of the API as TypeScript, from their JSON schemas, and compares that with `page/api.d.ts`.

use std::{env, fs};

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, SchemaGenerator};
use serde_json::Value;

use super::{
    Answer, Applied, BucketSizes, Disturbance, Heal, Healed, Inspected, Load, LoadOrder, LoadPreview, Nothing,
    Placement, Preview, Problem, Request, Snapshot, Subject,
};

const HEAD: &str = "\
// The calls of the dashboard's server, and the JSON that they take and give. `make fix` writes this file from
// the types in cli/dashboard/src/api.
//
// Each call is `POST /api/NAME` with a JSON body. The header `Driftkv-Secret` carries the fragment of the
// page's address, without the `#`. Points in time count milliseconds since 1970 by the server's clock.

/** The answer of every call that was admitted. Its HTTP status is 200 in both cases. */
export type Outcome<T> = { ok: T } | { problem: Problem };
";

/// The schemas of what the calls take, and of what they give.
struct Schemas([SchemaGenerator; 2]);

impl Schemas {
    fn call<Takes: JsonSchema, Gives: JsonSchema>(&mut self, name: &str) -> String {
        let [takes, gives] = &mut self.0;
        let (takes, gives) = (takes.subschema_for::<Takes>(), gives.subschema_for::<Gives>());
        format!("  {name}: {{ takes: {}; gives: {} }};\n", written(takes.as_value()), written(gives.as_value()))
    }
}

fn declarations() -> String {
    let settings = SchemaSettings::draft2020_12();
    let mut schemas = Schemas([settings.clone().for_deserialize().into(), settings.for_serialize().into()]);
    let calls = [
        schemas.call::<Nothing, Snapshot>("snapshot"),
        schemas.call::<Subject, Placement>("place"),
        schemas.call::<Subject, Inspected>("inspect"),
        schemas.call::<Nothing, BucketSizes>("buckets"),
        schemas.call::<Request, Answer>("request"),
        schemas.call::<Disturbance, Preview>("preview"),
        schemas.call::<Disturbance, Applied>("apply"),
        schemas.call::<Heal, Healed>("heal"),
        schemas.call::<LoadOrder, LoadPreview>("previewLoad"),
        schemas.call::<LoadOrder, Load>("startLoad"),
        schemas.call::<Nothing, Nothing>("stopLoad"),
    ];
    let [takes, gives] = &mut schemas.0;
    gives.subschema_for::<Problem>();
    let mut types = gives.take_definitions(false);
    for (name, schema) in takes.take_definitions(false) {
        assert!(types.insert(name.clone(), schema.clone()).is_none_or(|other| other == schema), "{name} is ambiguous");
    }
    types.sort_keys();
    let types: String = types.iter().map(|(name, schema)| declaration(name, schema)).collect();
    format!("{HEAD}\nexport interface Calls {{\n{}}}\n{types}", calls.concat())
}

fn declaration(name: &str, schema: &Value) -> String {
    let comment = comment(schema, "");
    if schema["type"] != "object" {
        return format!("\n{comment}export type {name} = {};\n", written(schema));
    }
    let line = |(field, schema): (String, &Value)| format!("{}  {field};\n", self::comment(schema, "  "));
    match fields(schema).map(line).collect::<String>() {
        lines if lines.is_empty() => format!("\n{comment}export type {name} = Record<string, never>;\n"),
        lines => format!("\n{comment}export interface {name} {{\n{lines}}}\n"),
    }
}

/// Each field of an object as `name: type`, with its schema.
fn fields(object: &Value) -> impl Iterator<Item = (String, &Value)> {
    let mut all: Vec<_> = object["properties"].as_object().into_iter().flatten().collect();
    all.sort_by_key(|(name, _)| *name);
    all.into_iter().map(|(name, schema)| {
        let is_required = object["required"].as_array().is_some_and(|names| names.contains(&name.as_str().into()));
        (format!("{name}{}: {}", if is_required { "" } else { "?" }, written(schema)), schema)
    })
}

fn written(schema: &Value) -> String {
    let union = |all: &[Value], write: &dyn Fn(&Value) -> String| all.iter().map(write).collect::<Vec<_>>().join(" | ");
    let of_type = |name: &Value| match name.as_str() {
        Some("integer" | "number") => "number".to_owned(),
        Some("array") => format!("{}[]", written(&schema["items"])),
        Some("object") => format!("{{ {} }}", fields(schema).map(|(field, _)| field).collect::<Vec<_>>().join("; ")),
        Some(plain) => plain.to_owned(),
        None => panic!("this schema has no form in TypeScript yet: {schema}"),
    };
    if let Some(path) = schema["$ref"].as_str() {
        path.trim_start_matches("#/$defs/").to_owned()
    } else if let Some(word) = schema.get("const") {
        word.to_string()
    } else if let Some(words) = schema["enum"].as_array() {
        union(words, &Value::to_string)
    } else if let Some(choices) = schema["oneOf"].as_array().or(schema["anyOf"].as_array()) {
        union(choices, &written)
    } else if let Some(names) = schema["type"].as_array() {
        union(names, &of_type)
    } else {
        of_type(&schema["type"])
    }
}

fn comment(schema: &Value, indent: &str) -> String {
    match schema["description"].as_str() {
        None => String::new(),
        Some(text) if !text.contains('\n') => format!("{indent}/** {text} */\n"),
        Some(text) => {
            format!("{indent}/**\n{indent} * {}\n{indent} */\n", text.replace('\n', &format!("\n{indent} * ")))
        }
    }
}

#[test]
fn the_declarations_of_the_page_are_those_of_the_types() {
    let (path, text) = (concat!(env!("CARGO_MANIFEST_DIR"), "/page/api.d.ts"), declarations());
    if env::var_os("DRIFTKV_WRITE").is_some() && fs::read_to_string(path).unwrap() != text {
        fs::write(path, &text).unwrap();
    }
    assert!(fs::read_to_string(path).unwrap() == text, "{path} is stale: `make fix` writes it anew");
}
