//! Reads the operations of Jepsen as JSON, which elle-cli and others keep: an array of objects with
//! `process`, `type`, `f` and `value`, or one object after the other.
//! They mean what the same operations mean in EDN. Keywords have become texts.

use serde_json::Value as Json;

use super::datum::Datum;
use super::effect::{Builder, Dialect};
use super::event::{Pairs, event};
use super::json::{datum, exact, initial};
use super::values::Values;
use super::{ImportError, Imported};
use crate::judges::linearizable::Model;

/// The fields whose texts are keywords.
const WORDS: [&str; 3] = ["process", "type", "f"];

/// Reads operations.
pub(super) fn read(text: &str, model: Model, initial_value: Option<&str>) -> Result<Imported, ImportError> {
    let mut pairs = Pairs::new(Builder::new(model, Dialect::KNOSSOS, initial(initial_value)));
    let mut names = Vec::new();
    for value in Values::new(text) {
        let (at, operation) = value?;
        for field in ["value", "key"].into_iter().filter_map(|name| operation.get(name)) {
            exact(field).map_err(|what| ImportError::at(at, what))?;
        }
        if let Some(event) = event(at, &form(operation), &mut names)? {
            pairs.add(event)?;
        }
    }
    pairs.finish()
}

/// The operation as EDN has it.
fn form(operation: Json) -> Datum {
    let field = |(name, value): (Datum, Datum)| {
        let name = keyword(name);
        let is_word = name.word().is_some_and(|name| WORDS.contains(&name));
        (name, if is_word { keyword(value) } else { value })
    };
    match datum(operation) {
        Datum::Map(fields) => Datum::Map(fields.into_iter().map(field).collect()),
        other => other,
    }
}

/// Some programs keep the colon of a keyword.
fn keyword(datum: Datum) -> Datum {
    match datum {
        Datum::Text(word) => Datum::Keyword(word.trim_start_matches(':').to_owned()),
        other => other,
    }
}
