//! The functions of scripts that are written in Rust. A script pays for a library only if it uses it.
//!
//! Invariant: a function raises an error only if a budget is used up. It returns all other problems, which
//! `sandbox.lua` then raises as strings. So `pcall` can tell the two apart.

use std::rc::Rc;

use mlua::{Lua, LuaString, Table, Value};

use super::budget::Budget;
use super::{bit, cjson};

/// One function of a library.
pub(super) type Native = fn(&Arguments) -> Result<Value, Problem>;

/// The arguments of one call. They stay in a table, because Lua can hold only a few thousand values for us.
pub(super) struct Arguments<'a> {
    pub(super) lua: &'a Lua,
    pub(super) budget: &'a Budget,
    pub(super) count: usize,
    function: &'static str,
    values: Table,
}

/// Why a function has no result.
pub(super) enum Problem {
    /// It fails in Valkey too, and the script can catch that.
    Mistake(String),
    /// Valkey has what the text names, and we do not. That ends the script.
    Unsupported(&'static str),
    /// The script has used up its memory or its time.
    Exhausted(mlua::Error),
}

/// The functions of a library. Each returns its result, the text of a problem, and whether that ends the script.
pub(super) fn open(lua: &Lua, name: &str, budget: &Rc<Budget>) -> mlua::Result<Table> {
    let functions: &[(&str, Native)] = match name {
        "bit" => bit::FUNCTIONS,
        "cjson" => cjson::FUNCTIONS,
        _ => &[("find", find)],
    };
    let library = lua.create_table()?;
    for &(function, run) in functions {
        let budget = Rc::clone(budget);
        let call = move |lua: &Lua, (values, count): (Table, usize)| match run(&Arguments {
            lua,
            budget: &budget,
            count,
            function,
            values,
        }) {
            Ok(result) => Ok((result, None, false)),
            Err(Problem::Mistake(why)) => Ok((Value::Nil, Some(why), false)),
            Err(Problem::Unsupported(what)) => {
                Ok((Value::Nil, Some(format!("{what} is beyond the limit of driftkv")), true))
            }
            Err(Problem::Exhausted(error)) => Err(error),
        };
        library.raw_set(function, lua.create_function(call)?)?;
    }
    Ok(library)
}

impl Arguments<'_> {
    /// The first one has the place 1.
    pub(super) fn value(&self, place: usize) -> mlua::Result<Value> {
        self.check_time()?;
        self.values.raw_get(place)
    }

    pub(super) fn number(&self, place: usize) -> Result<f64, Problem> {
        self.lua.coerce_number(self.value(place)?)?.ok_or_else(|| self.bad(place, "number expected"))
    }

    pub(super) fn string(&self, place: usize) -> Result<LuaString, Problem> {
        self.lua.coerce_string(self.value(place)?)?.ok_or_else(|| self.bad(place, "string expected"))
    }

    pub(super) fn bad(&self, place: usize, why: &str) -> Problem {
        Problem::Mistake(format!("bad argument #{place} to '{}' ({why})", self.function))
    }

    /// No instructions are counted while Rust runs, so its loops must call this.
    pub(super) fn check_time(&self) -> mlua::Result<()> {
        self.budget.spend(0).map_err(mlua::Error::runtime)
    }
}

impl From<mlua::Error> for Problem {
    fn from(error: mlua::Error) -> Problem {
        Problem::Exhausted(error)
    }
}

/// Where `string.find` finds a plain text. The search of Lua can take the product of both lengths.
fn find(arguments: &Arguments) -> Result<Value, Problem> {
    let (text, wanted) = (arguments.string(1)?, arguments.string(2)?);
    let (text, wanted) = (text.as_bytes(), wanted.as_bytes());
    let from = if arguments.value(3)?.is_nil() { 1 } else { arguments.number(3)? as i64 };
    let is_plain = !matches!(arguments.value(4)?, Value::Nil | Value::Boolean(false));
    if !is_plain && wanted.iter().take_while(|byte| **byte != 0).any(|byte| b"^$*+?.([%-".contains(byte)) {
        return Err(Problem::Unsupported("string.find with a pattern"));
    }
    let length = text.len() as i64;
    let skipped = if from < 0 { length + from } else { from - 1 }.clamp(0, length) as usize;
    let found = memchr::memmem::find(text.get(skipped..).unwrap_or_default(), &wanted);
    Ok(found.map_or(Value::Nil, |at| Value::Number((skipped + at + 1) as f64)))
}
