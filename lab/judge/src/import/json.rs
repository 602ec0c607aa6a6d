//! Reads Porcupine's operations as JSON: an array of objects, or one object after the other.
//! Each has `ClientId`, `Input`, `Call`, `Output` and `Return`. Names of fields ignore case and
//! underscores. docs/histories.md lists the fields of `Input` and `Output`.
//! The outcome is unknown if there is no `Return`, if it is the largest number, or if the output
//! reports an error. Any unknown field of an output is bad input.

use serde_json::Value as Json;

use super::datum::Datum;
use super::effect::{Act, Builder, Dialect, End};
use super::values::Values;
use super::{ImportError, Imported};
use crate::judges::linearizable::Model;

/// Reads operations.
pub(super) fn read(text: &str, model: Model, initial_value: Option<&str>) -> Result<Imported, ImportError> {
    let dialect = Dialect { empty_is_nil: true, ..Dialect::PORCUPINE };
    let mut builder = Builder::new(model, dialect, initial(initial_value));
    for value in Values::new(text) {
        let (at, operation) = value?;
        builder.add(&act(&operation, model, at).map_err(|what| ImportError::at(at, what))?)?;
    }
    builder.finish()
}

/// Reads `--initial` of a format in JSON. A word without quotes counts as a text.
pub(super) fn initial(words: Option<&str>) -> Datum {
    let read = |words: &str| serde_json::from_str(words).map_or_else(|_| Datum::Text(words.to_owned()), datum);
    words.map_or(Datum::Nil, read)
}

fn field<'a>(object: &'a Json, names: &[&str]) -> Option<&'a Json> {
    object.as_object()?.iter().find(|(key, _)| is_of(key, names)).map(|(_, value)| value)
}

/// Whether `key` is one of `names`, ignoring case and underscores.
fn is_of(key: &str, names: &[&str]) -> bool {
    let is_it = |name: &str| key.chars().filter(|char| *char != '_').flat_map(char::to_lowercase).eq(name.chars());
    names.iter().any(|name| is_it(name))
}

/// Refuses numbers that may have been rounded when they were read, because they could be mistaken
/// for others.
pub(super) fn exact(json: &Json) -> Result<(), String> {
    match json {
        Json::Number(number) if number.is_f64() && number.as_f64().is_none_or(|value| value.abs() > WHOLE_MAX) => {
            Err(format!("has the number {number}, which cannot be told from its neighbours: write it as a text"))
        }
        Json::Array(values) => values.iter().try_for_each(exact),
        Json::Object(fields) => fields.values().try_for_each(exact),
        _ => Ok(()),
    }
}

fn act(operation: &Json, model: Model, at: (u64, u64)) -> Result<Act, String> {
    if !operation.is_object() {
        return Err("is no object".to_owned());
    }
    let input = field(operation, &["input"]).ok_or("has no Input")?;
    let output = field(operation, &["output"]).unwrap_or(&Json::Null);
    [input, output].into_iter().try_for_each(exact)?;
    let answers = ["value", "values", "ok", "exists", "unknown", "error", "err"];
    if let Some(other) = output.as_object().and_then(|fields| fields.keys().find(|name| !is_of(name, &answers))) {
        return Err(format!("has an Output with `{other}`, which is not known"));
    }
    let is_nothing = |error: &Json| matches!(error, Json::Null | Json::Bool(false)) || error.as_str() == Some("");
    let has_failed = field(output, &["error", "err"]).is_some_and(|error| !is_nothing(error));
    // An operation that never returned has the largest number, signed or unsigned.
    let is_never = |time: &Json| whole_words(time).is_some_and(|time| time == u64::MAX.to_string());
    let time = |name: &str| field(operation, &[name]).filter(|time| !time.is_null() && !is_never(time));
    let whole = |name: &str, time: &Json| {
        let known = whole_words(time).and_then(|time| time.parse().ok());
        known.ok_or_else(|| format!("has the {name} {time}, which is no whole number of 64 bits"))
    };
    let start = whole("Call", time("call").ok_or("has no Call")?)?;
    let end = time("return").map(|end| whole("Return", end)).transpose()?.filter(|end| *end != i64::MAX);
    let client = field(operation, &["clientid", "client", "process"]);
    let process = client.map_or(Some(0), |client| whole_words(client)?.parse().ok());
    let process = process.ok_or("has a ClientId that is no number of 32 bits")?;
    let says = |name: &str| field(output, &[name]).and_then(Json::as_bool);
    let f = f(input, model)?;
    let is_done = says("ok").or_else(|| output.as_bool());
    let is_refused = f == "cas" && is_done == Some(false);
    if f == "cas" && is_done.is_none() && end.is_some() && says("unknown") != Some(true) && !has_failed {
        return Err(
            "is a cas, but its Output does not say whether it was done; it needs `ok`, true or false".to_owned()
        );
    }
    let how = match end {
        None => End::Unknown,
        Some(_) if says("unknown") == Some(true) || has_failed => End::Unknown,
        Some(_) if is_refused => End::Failed,
        Some(_) => End::Ok,
    };
    let asked = asked(input, &f)?;
    let answer = match &asked {
        pair if is_refused => pair.clone(),
        _ if says("exists") == Some(false) => Datum::Nil,
        _ if output.is_object() => field(output, &["value", "values"]).cloned().map_or(Datum::Nil, datum),
        _ => datum(output.clone()),
    };
    let key = match field(input, &["key"]) {
        None | Some(Json::Null) => String::new(),
        Some(Json::String(text)) => text.clone(),
        Some(Json::Number(number)) => word(number),
        Some(other) => other.to_string(),
    };
    Ok(Act { process, at, start, end: end.unwrap_or(start), how, f, key, asked, answer })
}

fn f(input: &Json, model: Model) -> Result<String, String> {
    let op = field(input, &DOES).ok_or("has an Input without op")?;
    let of_number = |number: u64| match (number, model) {
        (0, _) => Some("read"),
        (1, Model::Set) => Some("add"),
        (1, _) => Some("write"),
        (2, Model::Append) => Some("append"),
        (2, Model::CasRegister) => Some("cas"),
        _ => None,
    };
    let known = match op {
        Json::String(word) if word.parse::<u64>().is_err() => return Ok(word.to_lowercase()),
        // In Porcupine's register, false is a put. In its set, true is one.
        Json::Bool(is_add) if model == Model::Set => Some(if *is_add { "add" } else { "read" }),
        Json::Bool(is_read) => Some(if *is_read { "read" } else { "write" }),
        Json::Number(_) | Json::String(_) => whole_words(op).and_then(|number| of_number(number.parse().ok()?)),
        _ => None,
    };
    known.map(str::to_owned).ok_or_else(|| format!("has the op {op}, which the model does not know"))
}

/// The names of the field of an `Input` that says what is done.
const DOES: [&str; 4] = ["op", "f", "kind", "type"];

fn asked(input: &Json, f: &str) -> Result<Datum, String> {
    let first = field(input, &["value", "arg1", "from", "old", "expected"]).cloned().map(datum);
    if f != "cas" {
        let is_read = matches!(f, "read" | "get" | "r");
        let known = [&DOES[..], &["key"]].concat();
        return match first {
            Some(first) => Ok(first),
            None if is_read => Ok(Datum::Nil),
            None => without_value(&format!("a {f}"), "Input", input, &known),
        };
    }
    let first = first.unwrap_or(Datum::Nil);
    let from = field(input, &["arg1", "from", "old", "expected"]).cloned().map(datum);
    let to = field(input, &["arg2", "to", "new"]).cloned().map(datum);
    match (from, to, first) {
        (Some(from), Some(to), _) => Ok(Datum::List(vec![from, to])),
        (None, None, pair @ Datum::List(_)) => Ok(pair),
        _ => Err("is a cas without two values".to_owned()),
    }
}

/// Decides about an input without a value. Programs leave out empty values, so a missing one counts
/// as nothing. But a field with an unknown name may be the value, and is refused.
fn without_value(what: &str, place: &str, fields: &Json, known: &[&str]) -> Result<Datum, String> {
    let is_known = |name: &String| known.iter().any(|known| name.eq_ignore_ascii_case(known));
    match fields.as_object().into_iter().flatten().map(|(name, _)| name).find(|name| !is_known(name)) {
        Some(other) => Err(format!("is {what} without a `value`; its {place} has `{other}`, which is not known")),
        None => Ok(Datum::Nil),
    }
}

/// The name of a number. JSON has only one kind of number (RFC 8259, section 6), so 1.0 is 1.
fn word(number: &serde_json::Number) -> String {
    let is_whole = |value: &f64| value.fract() == 0.0 && value.abs() <= WHOLE_MAX;
    match number.as_f64().filter(is_whole) {
        // Adding 0 turns -0 into 0.
        Some(value) if number.is_f64() => format!("{:.0}", value + 0.0),
        _ => number.to_string(),
    }
}

/// The digits of a number. Programs write one of 64 bits as a text, so that nobody rounds it.
fn whole_words(json: &Json) -> Option<String> {
    match json {
        Json::Number(number) => Some(word(number)),
        Json::String(text) => Some(text.trim().to_owned()),
        _ => None,
    }
}

/// Up to this number, each whole number has a float of its own.
const WHOLE_MAX: f64 = (1u64 << 53) as f64;

pub(super) fn datum(json: Json) -> Datum {
    match json {
        Json::Null => Datum::Nil,
        Json::Number(number) => Datum::Plain(word(&number)),
        Json::Bool(_) => Datum::Plain(json.to_string()),
        Json::String(text) => Datum::Text(text),
        Json::Array(values) => Datum::List(values.into_iter().map(datum).collect()),
        Json::Object(entries) => {
            Datum::Map(entries.into_iter().map(|(key, value)| (Datum::Text(key), datum(value))).collect())
        }
    }
}
