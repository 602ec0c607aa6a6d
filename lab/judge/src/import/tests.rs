#![allow(clippy::unwrap_used, clippy::indexing_slicing)]
//! Tests each format: what holds, what is violated, and what is refused.

use super::{Format, ImportError, Imported, read};
use crate::Verdict;
use crate::judges::Budget;
use crate::judges::account::{NEVER, NIL, OpKind, Seen, Value};
use crate::judges::linearizable::{Choice, Model, Report, check};

fn report(text: &str, format: Format, model: Model, initial: Option<&str>) -> Report {
    let imported = read(text, format, model, initial).unwrap();
    check(&imported.account, model, &Budget::default(), Choice::Fastest)
}

fn verdict(text: &str, format: Format, model: Model, initial: Option<&str>) -> Verdict {
    report(text, format, model, initial).verdict
}

fn refused(text: &str, format: Format, model: Model) -> ImportError {
    read(text, format, model, None).map(|Imported { account, .. }| account).unwrap_err()
}

const LOG: &str = "\
INFO  jepsen.util - 4\t:invoke\t:read\tnil
INFO  jepsen.util - 4\t:ok\t:read\tnil
INFO  jepsen.util - 1 :invoke :write 1
INFO  jepsen.util - 3 :invoke :cas [1 2]
INFO  jepsen.util - 1 :info :write :timed-out
INFO  jepsen.util - 3 :ok :cas [1 2]
INFO  jepsen.util - 0 :invoke :cas [4 5]
INFO  jepsen.util - 0 :fail :cas [4 5]
INFO  jepsen.util - 0 :invoke :read nil
INFO  jepsen.util - 0 :ok :read 2
";

#[test]
fn a_log_has_spaces_or_tabs_and_operations_without_an_end() {
    let imported = read(LOG, Format::JepsenLog, Model::CasRegister, None).unwrap();
    let operations = &imported.account.keys[0].operations;
    assert_eq!(operations[0].did, OpKind::Read(Seen::One(NIL)));
    let write = operations.iter().find(|operation| matches!(operation.did, OpKind::Write(_))).unwrap();
    assert_eq!((write.end, write.source, write.process), (NEVER, 3, 1));
    assert_eq!(verdict(LOG, Format::JepsenLog, Model::CasRegister, None), Verdict::Holds);
    assert_eq!(
        verdict(&LOG.replace(":read 2", ":read 1"), Format::JepsenLog, Model::CasRegister, None),
        Verdict::Violated
    );
}

#[test]
fn a_stack_trace_in_a_log_is_about_something_else() {
    let trace = "WARN  jepsen.core - Process 1 crashed\njava.net.SocketTimeoutException: Read timed out\n\
        \tat java.net.SocketInputStream.read(SocketInputStream.java:150)\n\tat clojure.lang.AFn.run(AFn.java:22) ~[clojure.jar:na]\n\
        Caused by: java.io.IOException: gone\n\t... 3 more\n";
    let imported = read(&format!("{trace}{LOG}"), Format::JepsenLog, Model::CasRegister, None).unwrap();
    assert_eq!((imported.other_lines, imported.account.keys[0].operations.len()), (6, 5));
    let error = refused(&format!("something else\n{LOG}"), Format::JepsenLog, Model::CasRegister);
    assert_eq!(error.line, 1);
}

#[test]
fn a_swap_that_failed_in_a_log_found_something_else_and_in_edn_says_nothing() {
    let log = LOG.replace("[4 5]", "[2 5]");
    assert_eq!(verdict(&log, Format::JepsenLog, Model::CasRegister, None), Verdict::Violated);
    let timed_out = log.replace(":fail :cas [2 5]", ":fail :cas :timed-out");
    assert_eq!(verdict(&timed_out, Format::JepsenLog, Model::CasRegister, None), Verdict::Holds);
    let edn = "[{:process 0 :type :invoke :f :cas :value [2 5]} {:process 0 :type :fail :f :cas :value [2 5]}]";
    assert_eq!(verdict(edn, Format::JepsenEdn, Model::CasRegister, Some("2")), Verdict::Holds);
}

const EDN: &str = "{:process 0, :type :invoke, :f :write, :value 0}
{:process :nemesis, :type :info, :f :start, :value nil}
#jepsen.history.Op{:index 1, :type :ok, :f :write, :value 0, :process 0} ; it is 0 now
{:type :invoke, :f :read, :value nil, :process 1, :error [:a #{1} \"x\\n\" \\c 1.5e3 #inst \"2020\"]}
{:type :ok, :f :read, :value 0N, :process 1}";

#[test]
fn edn_may_be_a_vector_a_list_or_maps() {
    for history in [EDN.to_owned(), format!("[{EDN}\n]"), format!(" ({EDN}\n)\n")] {
        assert_eq!(verdict(&history, Format::JepsenEdn, Model::CasRegister, None), Verdict::Holds);
        assert_eq!(
            verdict(&history.replace("0N", "3"), Format::JepsenEdn, Model::CasRegister, None),
            Verdict::Violated
        );
        // As in Knossos, a read of nil says nothing.
        assert_eq!(verdict(&history.replace("0N", "nil"), Format::JepsenEdn, Model::CasRegister, None), Verdict::Holds);
    }
}

#[test]
fn the_initial_value_is_written_as_the_history_writes_it() {
    let read = "[{:process 0 :type :invoke :f :read :value nil} {:process 0 :type :ok :f :read :value 7}]";
    assert_eq!(verdict(read, Format::JepsenEdn, Model::Register, None), Verdict::Violated);
    assert_eq!(verdict(read, Format::JepsenEdn, Model::Register, Some("7")), Verdict::Holds);
    let wrong = super::read(read, Format::JepsenEdn, Model::Register, Some("[7")).unwrap_err();
    assert!(wrong.what.contains("the initial value \"[7\": is not closed"), "{wrong}");
}

const KV: &str = r#"{:process 0, :type :invoke, :f :append, :key "3", :value "x 0 1 y"}
{:process 1, :type :invoke, :f :get, :key "3", :value nil}
{:process 0, :type :ok, :f :append, :key "3", :value "x 0 1 y"}
{:process 1, :type :ok, :f :get, :key "3", :value ""}
{:process 1, :type :invoke, :f :append, :key "3", :value "x 1 1 y"}
{:process 2, :type :invoke, :f :get, :key "3", :value nil}
{:process 2, :type :ok, :f :get, :key "3", :value "x 0 1 yx 1 1 y"}
{:process 2, :type :invoke, :f :put, :key "4", :value "z"}
{:process 2, :type :ok, :f :put, :key "4", :value "z"}
"#;

#[test]
fn key_value_lines_are_judged_key_by_key() {
    let report = report(KV, Format::PorcupineKv, Model::Append, None);
    assert_eq!((report.verdict, report.valid), (Verdict::Holds, 2));
    let swapped = KV.replace("x 0 1 yx 1 1 y", "x 1 1 yx 0 1 y");
    let report = self::report(&swapped, Format::PorcupineKv, Model::Append, None);
    assert_eq!((report.verdict, report.invalid, report.valid), (Verdict::Violated, 1, 1));
    let finding = &report.findings[0];
    assert_eq!(finding.key, "3");
    assert!(!finding.witness.is_empty() && finding.witness.len() <= 10, "{finding:?}");
}

#[test]
fn a_list_grows_too() {
    let edn = "[{:process 0 :type :invoke :f :append :value 5} {:process 0 :type :ok :f :append :value 5}
        {:process 0 :type :invoke :f :append :value 6} {:process 0 :type :info :f :append :value 6}
        {:process 1 :type :invoke :f :read :value nil} {:process 1 :type :ok :f :read :value [5 6]}]";
    assert_eq!(verdict(edn, Format::JepsenEdn, Model::Append, None), Verdict::Holds);
    assert_eq!(verdict(&edn.replace("[5 6]", "[6]"), Format::JepsenEdn, Model::Append, None), Verdict::Violated);
}

#[test]
fn a_set_is_read_as_a_set_or_a_list() {
    let edn = "[{:process 0 :type :invoke :f :add :value 5} {:process 0 :type :ok :f :add :value 5}
        {:process 1 :type :invoke :f :read :value nil} {:process 1 :type :ok :f :read :value #{5}}]";
    assert_eq!(verdict(edn, Format::JepsenEdn, Model::Set, None), Verdict::Holds);
    assert_eq!(verdict(&edn.replace("#{5}", "[5]"), Format::JepsenEdn, Model::Set, None), Verdict::Holds);
    let twice = report(&edn.replace("#{5}", "[5 5]"), Format::JepsenEdn, Model::Set, None);
    assert_eq!(twice.verdict, Verdict::Violated, "no set has an element twice");
    assert_eq!(verdict(&edn.replace("#{5}", "[]"), Format::JepsenEdn, Model::Set, None), Verdict::Violated);
}

const JSON: &str = r#"[
  {"ClientId": 0, "Input": {"op": 1, "arg1": 5}, "Call": 1764000000000000000, "Output": {}, "Return": 1764000000000000010},
  {"client_id": 1, "input": {"op": "read"}, "call": 1764000000000000020, "output": {"exists": true, "value": 5}, "return": 1764000000000000030},
  {"ClientId": 2, "Input": {"op": 2, "arg1": 5, "arg2": 6}, "Call": 1764000000000000040, "Output": {"ok": true}, "Return": 1764000000000000050},
  {"ClientId": 2, "Input": {"op": 2, "arg1": 5, "arg2": 7}, "Call": 1764000000000000060, "Output": {"ok": false}, "Return": 1764000000000000070}
]"#;

#[test]
fn json_operations_have_times_of_their_own() {
    let lines: String =
        JSON.lines().filter(|line| line.len() > 2).map(|line| line.trim_end_matches(',').to_owned() + "\n").collect();
    for history in [JSON, &lines] {
        assert_eq!(verdict(history, Format::PorcupineJson, Model::CasRegister, None), Verdict::Holds);
        let exported =
            history.replace("Id\": 0,", "Id\": 0.0,").replace("1764000000000000010", "\"1764000000000000010\"");
        assert_eq!(verdict(&exported, Format::PorcupineJson, Model::CasRegister, None), Verdict::Holds, "{exported}");
        let stale = history.replace(r#""arg1": 5, "arg2": 7"#, r#""arg1": 6, "arg2": 7"#);
        assert_eq!(verdict(&stale, Format::PorcupineJson, Model::CasRegister, None), Verdict::Violated, "6 was there");
        for never in ["null", "9223372036854775807", "18446744073709551615"] {
            let unknown = stale.replace(r#""Return": 1764000000000000070"#, &format!(r#""Return": {never}"#));
            assert_eq!(verdict(&unknown, Format::PorcupineJson, Model::CasRegister, None), Verdict::Holds, "{never}");
        }
    }
}

#[test]
fn a_write_of_json_has_its_value_under_a_known_name_or_writes_nothing() {
    let operation =
        |input: &str| format!("{{\"ClientId\": 0, \"Input\": {input}, \"Call\": 1, \"Output\": {{}}, \"Return\": 2}}");
    let error = refused(&operation(r#"{"Op": "write", "Key": "k", "Val": 5}"#), Format::PorcupineJson, Model::Register);
    assert!(error.what.contains("`Val`, which is not known"), "{error}");
    for (input, output, what) in [
        (r#"{"Op": "read", "Key": "k"}"#, r#"{"result": 5}"#, "`result`, which is not known"),
        (
            r#"{"Op": "cas", "Key": "k", "Arg1": 1, "Arg2": 2}"#,
            r#"{"success": false}"#,
            "`success`, which is not known",
        ),
        (r#"{"Op": "cas", "Key": "k", "Arg1": 1, "Arg2": 2}"#, "{}", "whether it was done"),
    ] {
        let text = operation(input).replace("{}, \"Return\"", &format!("{output}, \"Return\""));
        let error = refused(&text, Format::PorcupineJson, Model::CasRegister);
        assert!(error.what.contains(what), "{text}: {error}");
    }
    let empty = operation(r#"{"Op": "write", "Key": "k"}"#) + &operation(r#"{"Op": "read", "Key": "k", "Rev": 3}"#);
    assert_eq!(verdict(&empty, Format::PorcupineJson, Model::Register, None), Verdict::Holds);
    let whole = r#"{"ClientId": 0, "Input": {"op": "write", "value": 1.0}, "Call": 1, "Output": null, "Return": 2}
        {"ClientId": 0, "Input": {"op": "read"}, "Call": 3, "Output": 1, "Return": 4}"#;
    assert_eq!(verdict(whole, Format::PorcupineJson, Model::Register, None), Verdict::Holds);
    let other = whole.replace("1.0", "1.5");
    assert_eq!(verdict(&other, Format::PorcupineJson, Model::Register, None), Verdict::Violated);
    let keyed = whole.replace("\"write\",", "\"write\", \"key\": 7.0,").replace("\"read\"", "\"read\", \"key\": 7");
    assert_eq!(report(&keyed, Format::PorcupineJson, Model::Register, None).valid, 1, "one key");
    let without = whole.replace("\"write\",", "\"write\", \"key\": null,");
    assert_eq!(report(&without, Format::PorcupineJson, Model::Register, None).valid, 1, "one key");
    for huge in ["18446744073709551617", "9007199254740994.0", "1e300"] {
        let error = refused(&whole.replace("1.0", huge), Format::PorcupineJson, Model::Register);
        assert!(error.what.contains("cannot be told from its neighbours"), "{huge}: {error}");
    }
}

/// A set as Porcupine's own tests write it: `op` is true for an add, and `values` are what was
/// read.
#[test]
fn a_set_of_json_is_read_as_porcupine_writes_it() {
    let add = |value, call| {
        format!(
            "{{\"ClientId\": 0, \"Input\": {{\"op\": true, \"value\": {value}}}, \"Call\": {call}, \"Output\": {{}}, \"Return\": {}}}\n",
            call + 1
        )
    };
    let read = |values: &str| {
        format!(
            "{{\"ClientId\": 1, \"Input\": {{\"op\": false}}, \"Call\": 9, \"Output\": {{\"values\": {values}}}, \"Return\": 10}}\n"
        )
    };
    let of = |values: &str| {
        let history = add(100, 0) + &add(110, 2) + &read(values);
        verdict(&history, Format::PorcupineJson, Model::Set, None)
    };
    assert_eq!(of("[100, 110]"), Verdict::Holds);
    assert_eq!(of("[100]"), Verdict::Violated);
    assert_eq!(of("[100, 100, 110]"), Verdict::Violated, "no set has an element twice");
}

/// An output that reports a failure is no answer, and one with an unknown field is an error.
#[test]
fn an_output_of_json_that_reports_a_failure_leaves_the_outcome_open() {
    let operations = |output: &str| {
        format!(
            "{{\"ClientId\": 0, \"Input\": {{\"op\": \"put\", \"value\": \"1\"}}, \"Call\": 1, \"Output\": {output}, \"Return\": 2}}
            {{\"ClientId\": 1, \"Input\": {{\"op\": \"get\"}}, \"Call\": 3, \"Output\": \"\", \"Return\": 4}}"
        )
    };
    let of = |output: &str| verdict(&operations(output), Format::PorcupineJson, Model::Append, None);
    assert_eq!(of("{}"), Verdict::Violated);
    assert_eq!(of("{\"error\": null}"), Verdict::Violated);
    assert_eq!(of("{\"error\": \"timeout\"}"), Verdict::Holds);
    let failed_read =
        operations("{}").replace("\"Output\": \"\"", "\"Output\": {\"err\": \"timeout\", \"value\": \"\"}");
    assert_eq!(
        verdict(&failed_read, Format::PorcupineJson, Model::Append, None),
        Verdict::Holds,
        "a read of nothing is none"
    );
    let error = refused(&operations("{\"status\": \"late\"}"), Format::PorcupineJson, Model::Append);
    assert!(error.what.contains("`status`, which is not known"), "{error}");
}

/// Two keys that are both linearizable. Read as one register, they are not.
const KEYS_IN_VALUES: &str = "\
{:process 0 :type :invoke :f :write :value [1 10]}{:process 0 :type :ok :f :write :value [1 10]}
{:process 0 :type :invoke :f :write :value [2 20]}{:process 0 :type :ok :f :write :value [2 20]}
{:process 0 :type :invoke :f :read :value [1 nil]}{:process 0 :type :ok :f :read :value [1 10]}
{:process 1 :type :invoke :f :cas :value [1 [10 11]]}{:process 1 :type :ok :f :cas :value [1 [10 11]]}
{:process 1 :type :invoke :f :cas :value [2 [99 21]]}{:process 1 :type :fail :f :cas :value [2 [99 21]]}
{:process 2 :type :invoke :f :read :value [2 nil]}{:process 2 :type :info :f :read :value [2 nil] :error :timeout}
{:process 0 :type :invoke :f :read :value [1 nil]}{:process 0 :type :ok :f :read :value [1 11]}
";

#[test]
fn keys_in_values_are_judged_each_by_itself() {
    let judged = |text: &str| verdict(text, Format::JepsenEdn, Model::CasRegister, None);
    assert_eq!(judged(KEYS_IN_VALUES), Verdict::Holds);
    assert_eq!(
        judged(&KEYS_IN_VALUES.replace(":value [1 11]}\n", ":value [1 10]}\n")),
        Verdict::Violated,
        "it was swapped"
    );
    for (from, to, what) in [
        (":ok :f :read :value [1 10]", ":ok :f :read :value [2 10]", "is of another key"),
        (":ok :f :read :value [1 10]", ":ok :f :read :value 10", "10 is none"),
        (":invoke :f :write :value [2 20]", ":invoke :f :write :value 20", "20 is none"),
    ] {
        let error = refused(&KEYS_IN_VALUES.replacen(from, to, 1), Format::JepsenEdn, Model::CasRegister);
        assert!(error.what.contains(what), "{error}");
    }
}

#[test]
fn equal_sets_and_maps_are_one_value_however_they_are_written() {
    for (one, other) in [("#{1 2}", "#{2 1}"), ("{:a 1, :b 2}", "{:b 2, :a 1}"), ("[#{1 2}]", "[#{2 1}]")] {
        let edn = format!(
            "{{:process 0 :type :invoke :f :write :value {one}}}{{:process 0 :type :ok :f :write :value {one}}}\
             {{:process 0 :type :invoke :f :read}}{{:process 0 :type :ok :f :read :value {other}}}"
        );
        assert_eq!(verdict(&edn, Format::JepsenEdn, Model::Register, None), Verdict::Holds, "{edn}");
    }
}

#[test]
fn what_is_not_understood_is_reported_with_its_place() {
    let place = |text: &str, format| {
        let error = refused(text, format, Model::CasRegister);
        ((error.line, error.column), error.what)
    };
    let mut misplaced = Vec::new();
    for (text, format, at, what) in [
        ("[{:process 0 :type :invoke\n :f :read :value [1}]", Format::JepsenEdn, (2, 20), "closes nothing"),
        ("[{:process 0, :type :ok, :f :read}]", Format::JepsenEdn, (1, 2), "never began"),
        ("\n  {:type :ok, :f :read}", Format::JepsenEdn, (2, 3), "no :process"),
        ("{:process 0, :type :done, :f :read}", Format::JepsenEdn, (1, 1), "the type done"),
        ("{:process 0, :type :invoke, :f :enqueue}", Format::JepsenEdn, (1, 1), "`enqueue` is no operation"),
        (
            "{:process 0 :type :invoke :f :read}\n{:process 0 :type :invoke :f :read}",
            Format::JepsenEdn,
            (2, 1),
            "line 1 has no end",
        ),
        ("[7]", Format::JepsenEdn, (1, 1), "a map is expected"),
        ("[{:process 0 :type", Format::JepsenEdn, (1, 2), "not closed"),
        ("[", Format::JepsenEdn, (1, 2), "ends before"),
        ("[] x", Format::JepsenEdn, (1, 4), "something follows"),
        ("", Format::JepsenEdn, (1, 1), "no operation"),
        ("{:process 0 :a \"x", Format::PorcupineKv, (1, 16), "closing"),
        ("INFO  jepsen.util - 3 :invoke", Format::JepsenLog, (1, 23), "no operation"),
        ("INFO  jepsen.util - 3 :invoke :cas [1 2", Format::JepsenLog, (1, 36), "not closed"),
        ("INFO  jepsen.util - x :invoke :cas [1 2]", Format::JepsenLog, (1, 21), "the process `x`"),
        ("1 :invoke :read nil\nhello", Format::JepsenLog, (2, 1), "is no event"),
        ("INFO  jepsen.core - hello\n3 :inv", Format::JepsenLog, (2, 1), "is no event"),
        ("INFO  jepsen.util - 3 :inv", Format::JepsenLog, (1, 1), "is no event"),
        (
            "INFO  jepsen.util - 3 :invoke :cas [1]\nINFO  jepsen.util - 3 :ok :cas [1]",
            Format::JepsenLog,
            (1, 1),
            "two values",
        ),
        ("[\n {\"Input\": {\"op\": 0}}]", Format::PorcupineJson, (2, 2), "no Call"),
        ("[\n {\"Input\": }]", Format::PorcupineJson, (2, 12), "expected value"),
        ("[{\"Input\": {\"op\": 9}, \"Call\": 1}]", Format::PorcupineJson, (1, 2), "the op 9"),
        (
            "[{\"Input\": {\"op\": 1, \"value\": 1}, \"Call\": 3, \"Return\": 2}]",
            Format::PorcupineJson,
            (1, 2),
            "ends before it begins",
        ),
    ] {
        let (place, message) = place(text, format);
        assert!(message.contains(what), "{text}: {message}");
        misplaced.extend((place != at).then(|| format!("{text}: {message}: {place:?} instead of {at:?}")));
    }
    assert!(misplaced.is_empty(), "{}", misplaced.join("\n"));
}

#[test]
fn deep_nesting_is_refused_before_the_stack_is() {
    for open in ["[", "{", "#{", "(", "#a ", "#_ "] {
        let error = refused(&format!("[{{:process {}", open.repeat(1_000_000)), Format::JepsenEdn, Model::Register);
        assert!(error.what.contains("nested deeper"), "{open}: {error}");
    }
    let json = format!("[{{\"Input\": {}", "[".repeat(1_000_000));
    assert!(refused(&json, Format::PorcupineJson, Model::Register).what.contains("recursion limit"));
}

#[test]
fn values_are_the_same_only_if_they_are_written_the_same() {
    let imported = read(
        "[{:process 0 :type :invoke :f :write :value 1} {:process 1 :type :invoke :f :write :value \"1\"}]",
        Format::JepsenEdn,
        Model::Register,
        None,
    );
    let account = imported.unwrap().account;
    let values: Vec<&OpKind> = account.keys[0].operations.iter().map(|operation| &operation.did).collect();
    assert_eq!(values, [&OpKind::Write(Value(1)), &OpKind::Write(Value(2))]);
}

#[test]
fn the_initial_set_is_its_elements_however_it_is_written_and_the_initial_list_its_own() {
    let read = |value: &str| {
        format!("{{:process 0, :type :invoke, :f :read}}\n{{:process 0, :type :ok, :f :read, :value {value}}}\n")
    };
    let set = |initial: &str, value: &str| verdict(&read(value), Format::JepsenEdn, Model::Set, Some(initial));
    for initial in ["#{1 2}", "[2 1 1]", "(1 2)"] {
        assert_eq!(set(initial, "#{1 2}"), Verdict::Holds, "{initial}");
        assert_eq!(set(initial, "#{1}"), Verdict::Violated, "{initial}");
    }
    for initial in ["#{}", "[]"] {
        assert_eq!(set(initial, "#{}"), Verdict::Holds, "{initial}");
        assert_eq!(set(initial, "#{1}"), Verdict::Violated, "{initial}");
    }
    let json = r#"{"ClientId": 0, "Input": {"op": "read"}, "Call": 0, "Output": [1, 2], "Return": 5}"#;
    assert_eq!(verdict(json, Format::PorcupineJson, Model::Set, Some("[2, 1]")), Verdict::Holds);
    for (initial, value) in [("[1 2]", "[1 2]"), ("(1 2)", "[1 2]"), ("[]", "nil"), ("[]", "[]")] {
        assert_eq!(verdict(&read(value), Format::JepsenEdn, Model::Append, Some(initial)), Verdict::Holds, "{initial}");
    }
    assert_eq!(verdict(&read("[2 1]"), Format::JepsenEdn, Model::Append, Some("[1 2]")), Verdict::Violated);
}

#[test]
fn operations_may_be_tuples_and_processes_may_have_names() {
    let tuples = "[0 :invoke :write 3]\n[0 :ok :write 3]\n[:a :invoke :read nil]\n[:a :ok :read 3]\n";
    let judged = |text: &str| verdict(text, Format::JepsenEdn, Model::Register, None);
    assert_eq!(judged(tuples), Verdict::Holds);
    assert_eq!(judged(&format!("[{tuples}]")), Verdict::Holds);
    assert_eq!(judged(&tuples.replace(":ok :read 3", ":ok :read 4")), Verdict::Violated);
}

/// Jepsen writes an error behind the value. Then nothing was compared.
#[test]
fn a_swap_that_failed_with_an_error_says_nothing_of_what_was_there() {
    let log = "1 :invoke :write 1\n1 :ok :write 1\n1 :invoke :cas [1 2]\n1 :fail :cas [1 2]";
    assert_eq!(verdict(log, Format::JepsenLog, Model::CasRegister, None), Verdict::Violated);
    let refused = format!("{log}\t:connection-refused");
    assert_eq!(verdict(&refused, Format::JepsenLog, Model::CasRegister, None), Verdict::Holds);
}

#[test]
fn a_history_of_another_format_is_named() {
    let message = |text: &str, format| refused(text, format, Model::Register).what;
    let log = "INFO  jepsen.core - up\nINFO  jepsen.util - 1 :invoke :write 1\n";
    assert!(message(log, Format::JepsenEdn).ends_with("(the file looks like jepsen-log)"));
    assert!(message(JSON, Format::JepsenEdn).ends_with("(the file looks like porcupine-json)"));
    assert!(message(JEPSEN_JSON, Format::PorcupineJson).ends_with("(the file looks like jepsen-json)"));
    assert!(message(JSON, Format::JepsenJson).ends_with("(the file looks like porcupine-json)"));
    assert!(
        message("{\"driftkv_history\":1}", Format::JepsenJson)
            .contains("a history of driftkv, which needs no --format")
    );
    let edn = "; of monday\n[{:process 0 :type :invoke :f :cas :value [1 2]}\n";
    assert!(message(edn, Format::JepsenLog).ends_with("(the file looks like jepsen-edn)"));
    assert!(!message("\u{1b}[0m{:process 0 :type :invoke}", Format::JepsenEdn).contains("looks like"));
    assert!(message(edn, Format::JepsenEdn).ends_with("ends before the `]` that closes the history"));
}

/// The beginning and the end of a log as Jepsen writes it today.
const WHOLE_LOG: &str = "\
2026-01-20 12:08:02,011{GMT}\tINFO\t[jepsen test runner] jepsen.core: Command line:
lein run test --workload register --nodes n1,n2 --time-limit 5
2026-01-20 12:08:02,053{GMT}\tINFO\t[jepsen test runner] jepsen.core: Running test:
{:args []
 :remote
 #jepsen.control.retry.Remote{:remote nil}
 :last-op [0 :ok :read 3]
 :concurrency 2}

2026-01-20 12:08:02,100{GMT}\tINFO\t[jepsen node n1] jepsen.util: Waiting for n1 to start
2026-01-20 12:08:03,000{GMT}\tINFO\t[jepsen worker 0] jepsen.util: 0\t:invoke\t:write\t1
2026-01-20 12:08:03,001{GMT}\tINFO\t[jepsen worker 0] jepsen.util: 0\t:info\t:write\t1\tindeterminate: lost
while it was read
2026-01-20 12:08:03,002{GMT}\tINFO\t[jepsen nemesis] jepsen.util: :nemesis\t:info\t:start\tnil
2026-01-20 12:08:03,003{GMT}\tINFO\t[jepsen worker 1] jepsen.util: 1\t:invoke\t:read\tnil
2026-01-20 12:08:03,004{GMT}\tINFO\t[jepsen worker 1] jepsen.util: 1\t:ok\t:read\t1
2026-01-20 12:08:09,001{GMT}\tINFO\t[jepsen test runner] jepsen.core: {:workload {:valid? true},
 :valid? true}


Everything looks good! \u{30fd}(\u{2018}\u{30fc}`)\u{30ce}
";

#[test]
fn a_log_has_messages_of_many_lines() {
    let imported = read(WHOLE_LOG, Format::JepsenLog, Model::Register, None).unwrap();
    assert_eq!((imported.account.keys[0].operations.len(), imported.other_lines), (2, 14));
    assert_eq!(verdict(WHOLE_LOG, Format::JepsenLog, Model::Register, None), Verdict::Holds);
    let stale = WHOLE_LOG.replace(":ok\t:read\t1", ":ok\t:read\t2");
    assert_eq!(verdict(&stale, Format::JepsenLog, Model::Register, None), Verdict::Violated);
}

/// Whatever is lost between two lines, none of their events may go unseen.
#[test]
fn two_messages_on_one_line_are_refused() {
    let first = "INFO  jepsen.util - 0 :invoke :write 1\nINFO  jepsen.util - 0 :ok :write 1";
    for second in [
        " INFO  jepsen.util - 1 :invoke :write 2",
        "INFO  jepsen.util - 1 :invoke :write 2",
        " 1 :invoke :write 2",
        "2026-01-20 12:08:03,000{GMT}\tINFO\t[jepsen worker 1] jepsen.util: 1\t:invoke\t:write\t2",
        " INFO  jepsen.util - 1 :inv",
    ] {
        let error = refused(&format!("{first}{second}\n"), Format::JepsenLog, Model::Register);
        assert_eq!(error.line, 2, "{second}: {error}");
    }
    let joined = |value: &str| format!("INFO  jepsen.util - 0 :invoke :read {value}INFO  jepsen.core - up\n");
    assert!(refused(&joined("nil"), Format::JepsenLog, Model::Register).what.contains("a line break is missing"));
    let torn = "INFO  jepsen.util - 0 INFO  jepsen.util - 1 :invoke :write 2\n";
    assert!(refused(torn, Format::JepsenLog, Model::Register).what.contains("a line break is missing"));
    let nemesis = "INFO  jepsen.util - :nemesis :info :start nil INFO  jepsen.util - 1 :invoke :write 2\n";
    assert!(refused(nemesis, Format::JepsenLog, Model::Register).what.contains("a line break is missing"));
    let map = "INFO  jepsen.core - Running test:\n{:concurrency 2}INFO  jepsen.util - 1 :invoke :write 2\n";
    let imported = read(map, Format::JepsenLog, Model::Register, None).unwrap();
    assert_eq!(imported.account.keys[0].operations.len(), 1);
}

const JEPSEN_JSON: &str = r#"[{"process":0,"type":"invoke","f":"write","value":1,"index":0,"time":7},
 {"process":"nemesis","type":"info","f":"start","value":null,"index":1},
 {"process":0,"type":"ok","f":"write","value":1,"index":2}, {"process":1,"type":"invoke","f":"read","value":null},
 {"process":1,"type":"ok","f":"read","value":1}]"#;

#[test]
fn the_operations_of_jepsen_may_be_json() {
    let lines = JEPSEN_JSON.trim_matches(['[', ']']).replace("},", "}\n");
    let colons = JEPSEN_JSON.replace("\"invoke\"", "\":invoke\"").replace("\"type\"", "\":type\"");
    for text in [JEPSEN_JSON, &lines, &colons] {
        let judged = |text: &str| verdict(text, Format::JepsenJson, Model::CasRegister, None);
        assert_eq!(judged(text), Verdict::Holds, "{text}");
        let stale = text.replace("\"read\",\"value\":1", "\"read\",\"value\":2");
        assert_eq!(judged(&stale), Verdict::Violated, "{stale}");
    }
    let keys = r#"{"process":0,"type":"invoke","f":"write","value":["a",1]}{"process":0,"type":"ok","f":"write","value":["a",1]}
        {"process":0,"type":"invoke","f":"read","value":["b",null]}{"process":0,"type":"ok","f":"read","value":["b",null]}"#;
    assert_eq!(report(keys, Format::JepsenJson, Model::Register, None).valid, 2, "two keys");
    for (from, to, place, what) in [
        ("\"ok\"", "\"done\"", (3, 2), "the type done"),
        ("\"ok\",\"f\":\"write\"", "\"ok\",\"f\":\"cas\"", (3, 2), "ends cas, but began write in line 1"),
        ("\"index\":2}", "\"index\":}", (3, 57), "expected value"),
        ("\"index\":2},", "\"index\":2}", (3, 60), "`,` or `]` is missing"),
        ("\"value\":1}]", "\"value\":1}", (4, 48), "ends before the `]`"),
        ("\"value\":1}]", "\"value\":1}] 5", (4, 50), "something follows"),
        ("\"value\":1,\"index\":2", "\"value\":1e300", (3, 2), "cannot be told from its neighbours"),
    ] {
        assert!(JEPSEN_JSON.contains(from), "{from}");
        let error = refused(&JEPSEN_JSON.replacen(from, to, 1), Format::JepsenJson, Model::Register);
        assert_eq!(((error.line, error.column), error.what.contains(what)), (place, true), "{to}: {error}");
    }
}

#[test]
fn a_comma_may_follow_each_operation_of_json() {
    let judged = |text: &str| verdict(text, Format::JepsenJson, Model::CasRegister, None);
    let operations = JEPSEN_JSON.trim_matches(['[', ']']);
    for text in [format!("{operations},\n"), format!("[{operations},\n]"), operations.to_owned()] {
        assert_eq!(judged(&text), Verdict::Holds, "{text}");
    }
    for (text, what) in [("[", "ends before the `]`"), ("[{},", "no :process"), ("[,]", "expected value")] {
        let error = refused(text, Format::JepsenJson, Model::Register);
        assert!(error.what.contains(what), "{text}: {error}");
    }
    let cut = format!("[{operations},");
    assert!(refused(&cut, Format::JepsenJson, Model::Register).what.contains("ends before the `]`"));
}

/// Tables and scripts write 1 as 1.0 or as a text.
#[test]
fn numbers_of_json_may_be_texts_or_have_a_point() {
    for (from, to) in [("\"op\": 1", "\"op\": 1.0"), ("\"op\": 2", "\"op\": \"2\"")] {
        let text = JSON.replace(from, to);
        assert_eq!(verdict(&text, Format::PorcupineJson, Model::CasRegister, None), Verdict::Holds, "{text}");
    }
    let text = JEPSEN_JSON.replace("\"process\":1", "\"process\":\"1\"");
    let account = read(&text, Format::JepsenJson, Model::Register, None).unwrap().account;
    let processes: Vec<u32> = account.keys[0].operations.iter().map(|operation| operation.process).collect();
    assert_eq!(processes, [0, 1]);
}

#[test]
fn a_character_beyond_16_bits_may_be_two_escapes() {
    let edn = "[{:process 0 :type :invoke :f :write :value \"\\uD83D\\uDE00\"} {:process 0 :type :ok :f :write :value \"\u{1F600}\"}
        {:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value \"\u{1F600}\"}]";
    assert_eq!(verdict(edn, Format::JepsenEdn, Model::Register, None), Verdict::Holds);
    assert!(refused(&edn.replace("\\uDE00", ""), Format::JepsenEdn, Model::Register).what.contains("no escape"));
}
