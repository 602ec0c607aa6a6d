//! Runs the scripts of Redis clients in Lua 5.1. Each run has a state of its own, and `sandbox.lua` says what is in it.
//!
//! A script blocks the engine, so it has budgets of instructions, memory and processor time. The last is for
//! compiling, for many similar arguments, and for the few instructions that work on long strings.
//! Invariant: a script that meets one of our limits ends with an `Err`, and core then drops its whole transaction.

mod bit;
mod budget;
mod cjson;
mod library;

use std::rc::Rc;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use driftkv_core::redis::{Frame, Interrupt, Invocation, Script};
use mlua::chunk::ChunkMode;
use mlua::{Function, HookTriggers, Lua, LuaOptions, LuaString, StdLib, Table, Value, VmState};

use self::budget::Budget;
use super::scripts::{hex, sha1};

/// The longest script. Some texts take a time to compile that grows with the square of their length.
pub(super) const TEXT_BYTES_MAX: usize = 16 << 10;
const MEMORY_BYTES_MAX: usize = 16 << 20;
/// The budgets are checked after so many instructions.
const INSTRUCTIONS_UNCHECKED: u32 = 4;
/// What Lua says when it gets no more memory.
const NO_MEMORY: &str = "not enough memory";

/// Refuses a script that is too long or begins with `#!`. Redis accepts both, so the error names our limit.
pub(super) fn check_limits(text: &[u8]) -> Result<(), String> {
    if text.len() > TEXT_BYTES_MAX || text.starts_with(b"#!") {
        return Err(format!("a script with #! or more than {TEXT_BYTES_MAX} bytes is beyond the limit of driftkv"));
    }
    Ok(())
}

/// Refuses a script that cannot be compiled.
pub(super) fn check(text: &[u8]) -> Result<(), Frame> {
    let compiled = new_state().and_then(|lua| compile(&lua, text).map(drop));
    compiled.map_err(|error| Frame::error(format_args!("Error compiling script: {}", message(&error))))
}

/// The [`driftkv_core::redis::Interpreter`] of a node.
pub fn interpret(
    script: &Script,
    invocation: Invocation,
    call: &mut dyn FnMut(Vec<Bytes>) -> Frame,
) -> Result<Frame, Interrupt> {
    let budget = Rc::new(Budget::begin(invocation).ok_or(Interrupt::Busy)?);
    let reply = new_state().and_then(|lua| run(&lua, script, invocation.key, call, &budget));
    let beyond = |budget| format!("the script is beyond the limit of driftkv, which is {budget}");
    Err(Interrupt::Limit(match (budget.end(invocation), reply) {
        (None, Ok(reply)) => return Ok(reply),
        (Some(exceeded), _) => beyond(exceeded),
        (None, Err(error)) if message(&error).contains(NO_MEMORY) => beyond("16 MiB of memory"),
        (None, Err(error)) => message(&error),
    }))
}

fn new_state() -> mlua::Result<Lua> {
    let lua = Lua::new_with(StdLib::STRING | StdLib::TABLE | StdLib::MATH, LuaOptions::default())?;
    lua.set_memory_limit(MEMORY_BYTES_MAX)?;
    Ok(lua)
}

/// All states of a process share the generator of C, which would otherwise give every node the same numbers.
fn seed_once(lua: &Lua) -> mlua::Result<()> {
    static IS_SEEDED: AtomicBool = AtomicBool::new(false);
    if IS_SEEDED.swap(true, Ordering::Relaxed) {
        return Ok(());
    }
    lua.load("math.randomseed(...)").call(rand::random::<i32>())
}

/// Compiled chunks are refused, because Lua does not verify them.
fn compile(lua: &Lua, text: &[u8]) -> mlua::Result<Function> {
    check_limits(text).map_err(mlua::Error::runtime)?;
    lua.load(text).set_name("@user_script").set_mode(ChunkMode::Text).into_function()
}

/// Compiling the sandbox takes longer than most scripts run, so only the first state does it.
fn load_sandbox(lua: &Lua) -> mlua::Result<Function> {
    static COMPILED: OnceLock<Vec<u8>> = OnceLock::new();
    if let Some(compiled) = COMPILED.get() {
        return lua.load(&compiled[..]).set_mode(ChunkMode::Binary).into_function();
    }
    let sandbox = lua.load(include_str!("sandbox.lua")).set_name("@sandbox").into_function()?;
    COMPILED.get_or_init(|| sandbox.dump(false));
    Ok(sandbox)
}

fn run(
    lua: &Lua,
    script: &Script,
    key: &Bytes,
    call: &mut dyn FnMut(Vec<Bytes>) -> Frame,
    budget: &Rc<Budget>,
) -> mlua::Result<Frame> {
    seed_once(lua)?;
    let function = compile(lua, &script.text)?;
    let keys = strings(lua, std::iter::repeat_n(key, script.key_count as usize), budget)?;
    let arguments = strings(lua, script.arguments.iter(), budget)?;
    let (is_done, result, has_met_limit) = lua.scope(|scope| {
        let call = scope.create_function_mut(|lua, (words, count): (Table, usize)| {
            let words = words_of(&words, count)?;
            if let Ok([name, channel, payload]) = words.as_deref()
                && name.eq_ignore_ascii_case(b"PUBLISH")
            {
                // The listener could refuse the message only after the write.
                super::pubsub::check_message(channel, payload).map_err(mlua::Error::runtime)?;
            }
            to_lua(lua, words.map_or_else(|error| error, &mut *call), budget)
        })?;
        let sha1hex = lua.create_function(|_, text: LuaString| Ok(hex(sha1(&text.as_bytes()))))?;
        let open = scope.create_function(|lua, name: String| library::open(lua, &name, budget))?;
        let sandbox: Function = load_sandbox(lua)?.call((call, sha1hex, open, Value::NULL, NO_MEMORY))?;
        let budget = Rc::clone(budget);
        lua.set_hook(HookTriggers::new().every_nth_instruction(INSTRUCTIONS_UNCHECKED), move |_, _| {
            budget.spend(INSTRUCTIONS_UNCHECKED).map(|()| VmState::Continue).map_err(mlua::Error::runtime)
        })?;
        sandbox.call::<(bool, Value, bool)>((function, keys, arguments))
    })?;
    let mut left = MEMORY_BYTES_MAX;
    match result {
        Value::String(text) if !is_done && text == NO_MEMORY => Err(mlua::Error::runtime(NO_MEMORY)),
        Value::String(text) if has_met_limit => Err(mlua::Error::runtime(text.to_string_lossy())),
        Value::Error(error) if [NO_MEMORY, "limit of driftkv"].iter().any(|it| message(&error).contains(it)) => {
            Err(*error)
        }
        Value::Error(error) => Ok(Frame::error(message(&error))),
        Value::Table(_) | Value::String(_) | Value::Integer(_) if !is_done => {
            Ok(match from_lua(result, 0, &mut left)? {
                error @ Frame::Error(_) => error,
                Frame::Bulk(text) => Frame::Error([b"ERR ", &text[..]].concat().into()),
                Frame::Integer(number) => Frame::error(number),
                _ => Frame::error("unknown error"),
            })
        }
        _ if !is_done => Ok(Frame::error("unknown error")),
        _ => from_lua(result, 0, &mut left),
    }
}

/// Each element is dropped before the next is made, because Lua can hold only a few thousand values for us.
/// Lua hashes only some bytes of a long string, so similar ones take a time that grows with the square of their number.
fn strings<'a>(lua: &Lua, all: impl Iterator<Item = &'a Bytes>, budget: &Budget) -> mlua::Result<Table> {
    let table = lua.create_table()?;
    for bytes in all {
        budget.spend(0).map_err(mlua::Error::runtime)?;
        table.raw_push(lua.create_string(bytes)?)?;
    }
    Ok(table)
}

/// The words of a command that a script calls, or the error that it gets.
fn words_of(words: &Table, count: usize) -> mlua::Result<Result<Vec<Bytes>, Frame>> {
    let (mut all, mut left) = (Vec::with_capacity(count), MEMORY_BYTES_MAX);
    for index in 1..=count {
        all.push(match words.raw_get(index)? {
            Value::String(text) => copy(&text, &mut left)?,
            Value::Integer(number) => spelt(number as f64).into(),
            Value::Number(number) => spelt(number).into(),
            _ => return Ok(Err(Frame::error("Command arguments must be strings or integers"))),
        });
    }
    Ok(Ok(all))
}

/// A number as Valkey passes it to a command: with an exponent only where many zeros would stand.
fn spelt(number: f64) -> String {
    if number.fract() == 0.0 && number.abs() < 2f64.powi(62) {
        return (number as i64).to_string();
    }
    let scientific = format!("{number:e}");
    let parts = scientific.split_once('e').and_then(|(digits, exponent)| Some((digits, exponent.parse::<i32>().ok()?)));
    let Some((digits, exponent)) = parts else { return scientific.to_lowercase() };
    let zeros = exponent + 1 - digits.bytes().filter(u8::is_ascii_digit).count() as i32;
    if (-6..8).contains(&zeros) || exponent.abs() < 4 { number.to_string() } else { format!("{digits}e{exponent:+}") }
}

/// One string can stand in a table many times, so copies count against a budget of their own.
fn copy(text: &LuaString, left: &mut usize) -> mlua::Result<Bytes> {
    spend(left, text.as_bytes().len()).map(|()| Bytes::copy_from_slice(&text.as_bytes()))
}

fn spend(left: &mut usize, bytes: usize) -> mlua::Result<()> {
    *left = left.checked_sub(bytes).ok_or_else(|| mlua::Error::runtime(NO_MEMORY))?;
    Ok(())
}

/// A script sees replies as RESP2 has them.
fn to_lua(lua: &Lua, reply: Frame, budget: &Budget) -> mlua::Result<Value> {
    budget.spend(0).map_err(mlua::Error::runtime)?;
    let field = |name, text: Bytes| lua.create_table_from([(name, lua.create_string(text)?)]).map(Value::Table);
    match reply {
        Frame::Nil | Frame::NilArray => Ok(Value::Boolean(false)),
        Frame::Status(text) => field("ok", text),
        Frame::Error(text) => field("err", text),
        Frame::Integer(number) => Ok(Value::Number(number as f64)),
        Frame::Bulk(bytes) | Frame::Verbatim(bytes) | Frame::Double(bytes) => {
            lua.create_string(bytes).map(Value::String)
        }
        Frame::Array(items) | Frame::Set(items) | Frame::Map(items) | Frame::Pairs(items) | Frame::Push(items) => {
            let table = lua.create_table()?;
            items.into_iter().try_for_each(|item| table.raw_push(to_lua(lua, item, budget)?))?;
            Ok(Value::Table(table))
        }
    }
}

/// A number loses its fraction, and a list ends before its first nil.
fn from_lua(value: Value, depth: usize, left: &mut usize) -> mlua::Result<Frame> {
    spend(left, 4 * size_of::<Frame>())?;
    let table = match value {
        Value::Boolean(true) => return Ok(Frame::Integer(1)),
        Value::Integer(number) => return Ok(Frame::Integer(number)),
        Value::Number(number) if number.abs() < 2f64.powi(63) => return Ok(Frame::Integer(number as i64)),
        // Valkey leaves this to the processor, and those of x86 say so.
        Value::Number(_) => return Ok(Frame::Integer(i64::MIN)),
        Value::String(text) => return copy(&text, left).map(Frame::Bulk),
        Value::Table(table) if depth < Frame::DEPTH_MAX => table,
        Value::Table(_) => return Err(mlua::Error::runtime("its reply is nested beyond the limit of driftkv")),
        _ => return Ok(Frame::Nil),
    };
    for (name, kind) in [("err", Frame::Error as fn(Bytes) -> Frame), ("ok", Frame::Status)] {
        if let Value::String(text) = table.raw_get(name)? {
            return copy(&text, left).map(kind);
        }
    }
    for name in ["double", "big_number", "verbatim_string", "map", "set"] {
        if matches!(
            (name, table.raw_get(name)?),
            ("double", Value::Integer(_) | Value::Number(_))
                | ("big_number", Value::String(_))
                | ("verbatim_string" | "map" | "set", Value::Table(_))
        ) {
            return Err(mlua::Error::runtime(format!("a reply with the field {name} is beyond the limit of driftkv")));
        }
    }
    let items = table.sequence_values().map(|item| from_lua(item?, depth + 1, left));
    items.collect::<mlua::Result<_>>().map(Frame::Array)
}

/// The cause of an error, without the traceback.
fn message(error: &mlua::Error) -> String {
    match error {
        mlua::Error::CallbackError { cause, .. } => message(cause),
        mlua::Error::MemoryError(_) => NO_MEMORY.to_owned(),
        mlua::Error::SyntaxError { message, .. } | mlua::Error::RuntimeError(message) => {
            message.lines().next().unwrap_or_default().to_owned()
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    /// Each command is answered with its last word. No time limit applies, which a slow machine would reach first.
    fn eval(text: &str) -> Result<Frame, Interrupt> {
        eval_with(text, vec!["a".into(); 9_000], false)
    }

    /// Each run has a thread of its own, so that it owes no pause.
    fn eval_with(text: &str, arguments: Vec<Bytes>, is_timed: bool) -> Result<Frame, Interrupt> {
        let script = Script { text: text.to_owned().into(), key_count: 1, arguments };
        let run = move || {
            budget::tests::begin_untimed_transaction();
            let invocation = Invocation { key: &"k".into(), user: &Bytes::new(), is_first: is_timed };
            interpret(&script, invocation, &mut |mut words| words.pop().map_or(Frame::error("empty"), Frame::Bulk))
        };
        std::thread::spawn(run).join().unwrap()
    }

    fn limit_of(text: &str) -> String {
        if let Err(Interrupt::Limit(why)) = eval(text) { why } else { String::new() }
    }

    #[test]
    fn values_cross_as_in_redis() {
        let (bulk, number) = (|text: &'static str| Frame::Bulk(text.into()), Frame::Integer);
        let reply = eval(
            "return {KEYS[1], #ARGV, 2.9, true, false, redis.call('x', 1e8), redis.call('x', 1.5), {ok='a'}, nil, 1}",
        );
        let wanted = [
            bulk("k"),
            number(9_000),
            number(2),
            number(1),
            Frame::Nil,
            bulk("100000000"),
            bulk("1.5"),
            Frame::Status("a".into()),
        ];
        assert_eq!(reply, Ok(Frame::Array(wanted.into())));
        assert_eq!(eval("return redis.call('x', unpack(ARGV, 1, 7900))"), Ok(bulk("a")));
        assert_eq!(eval("redis.call() return 1"), Ok(Frame::error("empty")));
        assert_eq!([-0.0, 1e21, 1e-7, 0.1, 1e17].map(spelt), ["0", "1e+21", "1e-7", "0.1", "100000000000000000"]);
        assert_eq!(eval("redis.pcall() return 1"), Ok(number(1)));
        assert_eq!(eval("return redis.sha1hex(false) == redis.sha1hex('')"), Ok(number(1)));
        assert_eq!(eval("redis.debug('a') redis.setresp('2') return redis.breakpoint()"), Ok(Frame::Nil));
        assert_eq!(eval("return {1, set = true}"), Ok(Frame::Array(vec![number(1)])));
        assert_eq!(eval("return redis.call('x', 5e18)"), Ok(bulk("5e+18")));
        assert_eq!(eval("error('a fault of driftkv', 0)"), Ok(Frame::error("a fault of driftkv")));
        assert_eq!(
            eval("local t = {1, 2} table.insert(t, 1, 0) table.remove(t) return t"),
            Ok(Frame::Array(vec![number(0), number(1)]))
        );
    }

    #[test]
    fn a_script_beyond_a_budget_is_ended() {
        for (text, budget) in [
            ("while true do end", "instructions"),
            ("local function f() return f() end f()", "instructions"),
            ("local s = 'x' while true do s = s .. s end", "memory"),
            ("return ('x'):rep(1e9)", "memory"),
            ("local s, t = ('x'):rep(1e6), {} for i = 1, 99 do t[i] = s end return t", "memory"),
            ("local s, t = ('x'):rep(1e6), {} for i = 1, 99 do t[i] = s end redis.pcall(unpack(t))", "memory"),
            ("local t = {} for i = 1, 30 do t = {t, t} end return t", "memory"),
            ("local t = {} t[1] = t return t", "nested"),
            ("return {set = {}}", "field set"),
            ("return {double = 1}", "field double"),
        ] {
            let why = limit_of(text);
            assert!(why.contains(budget) && why.contains("limit of driftkv"), "{text}: {why}");
        }
    }

    #[test]
    fn no_protected_call_outlasts_a_budget_or_a_refusal() {
        let sparse = "local t = {1, 2, 3, 4, 5} for i = 0, 27 do t[5 * 2^i] = 1 end";
        for (body, limit) in [
            ("while true do end", "instructions"),
            ("local function f() while true do pcall(f) end end f()", "instructions"),
            ("local function f() while true do xpcall(f, f) end end f()", "instructions"),
            ("table.sort(ARGV)", "instructions"),
            (&format!("{sparse} while true do table.foreachi(t, redis.log) end"), "instructions"),
            ("return ('x'):rep(1e9)", "memory"),
            ("local s, t = ('x'):rep(1e6), {} for i = 1, 99 do t[i] = s end cjson.encode(t)", "memory"),
            ("cjson.decode('[' .. ('[],'):rep(3e5) .. '1]')", "memory"),
            ("local t = {} t[1] = t cjson.encode(t)", "127 levels"),
            ("cjson.decode(('['):rep(1e4))", "127 levels"),
            (r#"cjson.decode('"\255"')"#, "invalid UTF-8"),
            (r#"cjson.decode('"\n"')"#, "control characters"),
            ("return cmsgpack", "cmsgpack"),
            ("string.find('a', '%d')", "string.find with a pattern"),
        ] {
            for call in ["pcall(pcall, run)", "xpcall(run, type)", "xpcall(error, run)"] {
                let why = limit_of(&format!("local function run() {body} end {call} return 1"));
                assert!(why.contains(limit), "{call} of {body}: {why}");
            }
        }
    }

    #[test]
    fn a_run_sees_nothing_of_the_one_before_it() {
        assert_eq!(eval("bit.bor, cjson.encode, table.maxn, string.find = nil"), Ok(Frame::Nil));
        let all = "return cjson.encode({bit.bor(1, 2), table.maxn({1}), ('ab'):find('b')})";
        assert_eq!(eval(all), Ok(Frame::Bulk("[3,1,2,2]".into())));
    }

    #[test]
    fn libraries_count_towards_the_time() {
        for text in [
            "local s = ('a'):rep(2e6) local t = s:sub(1e6) .. 'b' while true do pcall(s.find, s, t, 1, true) end",
            "local t = {1.5} for i = 1, 60 do t = {t, t} end pcall(cjson.encode, t)",
            "local s, t = (' '):rep(2e6) .. 1, {} for i = 1, 7000 do t[i] = s end pcall(bit.bor, unpack(t))",
        ] {
            let ended = eval_with(text, Vec::new(), true);
            assert!(
                matches!(&ended, Err(Interrupt::Limit(why)) if why.contains("processor time")),
                "{text}: {ended:?}"
            );
        }
    }

    #[test]
    fn slow_instructions_and_arguments_whose_hashes_collide_count_towards_the_time() {
        // Of 96 bytes, Lua hashes each fourth one from the end.
        let similar =
            (0..60_000).map(|number| format!("{:x<88}{:03}x{:03}x", "", number / 1_000, number % 1_000).into());
        let comparing = "local s = ('x'):rep(2e6) while true do local _ = s < s end";
        for ended in [eval_with(comparing, Vec::new(), true), eval_with("return #ARGV", similar.collect(), true)] {
            assert!(matches!(&ended, Err(Interrupt::Limit(why)) if why.contains("processor time")), "{ended:?}");
        }
    }

    #[test]
    fn a_script_reaches_nothing_that_escapes_its_budgets() {
        let sparse = "local t = {1, 2, 3, 4, 5} for i = 0, 28 do t[5 * 2^i] = 1 end";
        let globals =
            "cmsgpack struct load loadstring dofile require coroutine os io debug getfenv setmetatable newproxy _G";
        let others = [
            "return ('a'):find('a*')".to_owned(),
            "return string.gsub('a', 'a', 'b')".to_owned(),
            "return redis.acl_check_cmd('get')".to_owned(),
            "x = 1".to_owned(),
            "KEYS = {}".to_owned(),
            "cjson.encode_max_depth(5)".to_owned(),
            "return unpack({}, -2^31, 2^31 - 1)".to_owned(),
            "table.insert({}, -2^31 + 1, 1)".to_owned(),
            "table.insert({}, '-2147483647', 1)".to_owned(),
            format!("{sparse} table.insert(t, 1, 1) return unpack(t, 1, 1e9)"),
        ];
        for text in globals.split(' ').map(|name| format!("return {name}")).chain(others) {
            assert!(limit_of(&text).contains("driftkv"), "{text}: {:?}", eval(&text));
        }
        assert_eq!(eval("return (''):rep(2^31 - 1)"), Ok(Frame::Bulk("".into())));
        assert!(check(b"\x1bLuaQ").is_err() && check(b"return (").is_err() && check(b"return 1").is_ok());
    }
}
