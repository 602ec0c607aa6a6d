//! Compares the resolved specs of two experiments, path by path, to see whether both did the same.
//! Invariants: every difference in what is done is reported. A different way to write the same is
//! no difference, such as a default that is written out, or `5000ms` for `5s`.
//! Not here: whether a difference matters, and the other defaults of a cluster. The command that
//! creates clusters knows those.

use std::str::FromStr;

use driftkv_load::plan::{Action, Distribution, Mix, Shape};
use driftkv_user_io::{duration, size};
use serde_json::{Map, Value, json};

/// Fields that do not change what a run does: the question, the expectations, the number of runs,
/// their seeds, and what is kept.
const WORDS: [&str; 6] = ["question", "expect", "quick", "repetitions", "seed", "histories"];
/// The same for a slice of a grid.
const WORDS_OF_SLICES: [&str; 3] = ["title", "charts", "expect"];
const LISTED_MAX: usize = 50;
const LETTERS_MAX: usize = 60;

/// The differences in words, each with its path, such as `load.rate: 1000, then 2000`.
pub(super) fn differences(a: &Value, b: &Value) -> Vec<String> {
    let mut found = Vec::new();
    walk("", &done(a), &done(b), &mut found);
    if found.len() > LISTED_MAX {
        let left = found.len() - LISTED_MAX;
        found.truncate(LISTED_MAX);
        found.push(format!("and {left} more"));
    }
    found
}

/// The part of `spec` that determines what is done, with all defaults written out.
fn done(spec: &Value) -> Value {
    let mut spec = spec.clone();
    let without = |fields: &mut Value, words: &[&str]| {
        if let Some(fields) = fields.as_object_mut() {
            fields.retain(|name, _| !words.contains(&name.as_str()));
        }
    };
    without(&mut spec, &WORDS);
    for slice in items(&mut spec, "grid") {
        without(slice, &WORDS_OF_SLICES);
    }
    fill(&mut spec, &usual());
    for phase in items(&mut spec, "phases") {
        fill(phase, &json!({"faults": [], "allowQuorumLoss": false}));
    }
    // By default, these fields have the value of another one.
    for (path, like) in [
        ("/workload/sessions", "/workload/workers"),
        ("/request/r", "/cluster/readQuorum"),
        ("/request/w", "/cluster/writeQuorum"),
    ] {
        let like = spec.pointer(like).cloned().unwrap_or_default();
        if let Some(field) = spec.pointer_mut(path).filter(|field| field.is_null()) {
            *field = like;
        }
    }
    spec
}

/// The defaults of an experiment's file. A test compares them with what is read from a file without
/// them.
fn usual() -> Value {
    json!({
        "cluster": {"replicationFactor": 3, "readQuorum": 2, "writeQuorum": 2},
        "workload": {
            "keys": 100, "distribution": "uniform", "mix": "get=1,put=1", "writes": "context", "valueBytes": 100,
            "ownKeys": false, "workers": 16, "sessions": null, "routing": "random",
        },
        "load": {"arrivals": "constant", "inFlight": 1000},
        "request": {"readMode": "eventual", "r": null, "w": null, "timeout": "5s", "connections": 1},
        "measure": {},
    })
}

fn items<'a>(spec: &'a mut Value, name: &str) -> impl Iterator<Item = &'a mut Value> {
    spec.get_mut(name).and_then(Value::as_array_mut).into_iter().flatten()
}

/// Adds the fields of `usual` that `value` lacks.
fn fill(value: &mut Value, usual: &Value) {
    match (value, usual) {
        (Value::Object(fields), Value::Object(usual)) => {
            for (name, usual) in usual {
                let absent = || if usual.is_object() { Map::new().into() } else { usual.clone() };
                fill(fields.entry(name).or_insert_with(absent), usual);
            }
        }
        (value, usual) if value.is_null() => *value = usual.clone(),
        _ => {}
    }
}

fn walk(path: &str, a: &Value, b: &Value, found: &mut Vec<String>) {
    match (a, b) {
        (Value::Object(of_a), Value::Object(of_b)) => {
            for (name, value) in of_a {
                walk(&within(path, name), value, of_b.get(name).unwrap_or(&Value::Null), found);
            }
            for (name, value) in of_b.iter().filter(|(name, _)| !of_a.contains_key(*name)) {
                walk(&within(path, name), &Value::Null, value, found);
            }
        }
        (Value::Array(of_a), Value::Array(of_b)) if of_a.len() == of_b.len() => {
            for (index, (a, b)) in of_a.iter().zip(of_b).enumerate() {
                walk(&within(path, &index.to_string()), a, b, found);
            }
        }
        _ if !is_same(a, b) => {
            found.push(format!("{}: {}, then {}", if path.is_empty() { "spec" } else { path }, short(a), short(b)))
        }
        _ => {}
    }
}

/// Whether both values mean the same, however they are written.
fn is_same(a: &Value, b: &Value) -> bool {
    fn both<T: PartialEq>(a: &str, b: &str, read: impl Fn(&str) -> Option<T>) -> bool {
        read(a).is_some_and(|a| read(b) == Some(a))
    }
    fn word<T: FromStr>(text: &str) -> Option<T> {
        text.parse().ok()
    }
    // Only proportions count, so twice as much of everything is the same mix.
    fn shares(text: &str) -> Option<[f64; Action::ALL.len()]> {
        let mix: Mix = word(text)?;
        let parts = Action::ALL.map(|action| f64::from(mix.share(action)));
        Some(parts.map(|part| part / parts.iter().sum::<f64>()))
    }
    match (a, b) {
        (Value::Number(a), Value::Number(b)) => a == b || a.as_f64() == b.as_f64(),
        (Value::String(a), Value::String(b)) => {
            a == b
                || both(a, b, |text| duration::ms(text).ok())
                || both(a, b, shares)
                || both(a, b, word::<Distribution>)
                || both(a, b, word::<Shape>)
        }
        // A size is a number or a text with a unit.
        (Value::Number(number), Value::String(text)) | (Value::String(text), Value::Number(number)) => {
            number.as_u64().is_some_and(|number| size::bytes(text) == Ok(number))
        }
        _ => a == b,
    }
}

fn within(path: &str, name: &str) -> String {
    if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") }
}

fn short(value: &Value) -> String {
    if value.is_null() {
        return "nothing".to_owned();
    }
    let text = value.to_string();
    let clipped: String = text.chars().take(LETTERS_MAX).collect();
    if clipped.len() < text.len() { clipped + "…" } else { clipped }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]
    use serde_json::{Value, json};

    use super::{differences, usual};
    use crate::experiment::refused::settings;
    use crate::experiment::schedule;

    fn spec() -> Value {
        json!({"name": "x", "question": "?", "cluster": {"replicas": 3, "readQuorum": 2},
               "load": {"rate": 100}, "phases": [{"name": "calm", "for": "5s"}]})
    }

    #[test]
    fn what_a_file_need_not_say_is_what_is_read_where_it_does_not() {
        let (short, mut long) = (spec(), spec());
        super::fill(&mut long, &usual());
        let plans = [&short, &long].map(|spec| schedule::plan(&settings(spec).unwrap(), 1));
        assert_eq!(plans[0], plans[1]);
        assert_eq!(differences(&short, &long), Vec::<String>::new());
    }

    #[test]
    fn what_is_only_written_otherwise_is_no_difference() {
        let mut other = spec();
        other["seed"] = json!(7);
        other["workload"] = json!({"mix": "a", "sessions": 16});
        other["request"] = json!({"timeout": "5000ms", "r": 2});
        other["load"] = json!({"rate": 100.0});
        other["phases"] = json!([{"name": "calm", "for": "5000ms", "faults": []}]);
        assert_eq!(differences(&spec(), &other), Vec::<String>::new());
        other["request"] = json!({"timeout": "4s", "r": 1});
        assert_eq!(differences(&spec(), &other), ["request.r: 2, then 1", "request.timeout: \"5s\", then \"4s\""]);
        let sized = |size: Value| {
            let mut spec = spec();
            spec["workload"] = json!({"valueBytes": size});
            spec
        };
        assert_eq!(differences(&sized(json!(1_000)), &sized(json!("1KB"))), Vec::<String>::new());
        assert_eq!(differences(&sized(json!(1_024)), &sized(json!("1KB"))).len(), 1);
    }
}
