//! `driftkv lab check --format`: exit codes and output.

use std::io::Write;
use std::process::{Command, Output, Stdio};

const GOOD: &str = "INFO  jepsen.util - 1 :invoke :write 1\nINFO  jepsen.util - 1 :ok :write 1\n\
                    INFO  jepsen.util - 2\t:invoke\t:read\tnil\nINFO  jepsen.util - 2\t:ok\t:read\t1\n";

/// Judges `history`, which is given on stdin.
fn check(words: &[&str], history: &str) -> Output {
    check_bytes(words, history.as_bytes())
}

fn check_bytes(words: &[&str], history: &[u8]) -> Output {
    let mut command = Command::new(driftkv_harness::binaries::program("driftkv"));
    command.args(["lab", "check", "--format"]).args(words).arg("-");
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // A command that refuses its flags does not read stdin.
    let _ = child.stdin.take().unwrap().write_all(history);
    child.wait_with_output().unwrap()
}

fn ended(output: &Output) -> (i32, String, String) {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (output.status.code().expect("no signal"), text(&output.stdout), text(&output.stderr))
}

#[test]
fn a_history_that_holds_ends_with_0_and_one_that_does_not_with_1_and_a_witness() {
    let (code, message, _) = ended(&check(&["jepsen-log", "--model", "cas-register"], GOOD));
    assert_eq!((code, message.starts_with("linearizable: 2 operations of 1 key")), (0, true), "{message}");
    let (code, message, _) =
        ended(&check(&["jepsen-log", "--model", "register"], &GOOD.replace(":read\t1", ":read\tnil")));
    assert_eq!((code, message.contains("read nil")), (1, true), "{message}");
    let (code, message, _) =
        ended(&check(&["jepsen-log", "--model", "register", "-o", "json"], &GOOD.replace(":read\t1", ":read\t7")));
    assert_eq!((code, message.contains("\"verdict\": \"invalid\"")), (1, true), "{message}");
}

#[test]
fn a_history_may_be_compressed_or_saved_by_windows() {
    let marked: Vec<u8> =
        format!("\u{FEFF}{}", GOOD.replace('\n', "\r\n")).encode_utf16().flat_map(u16::to_le_bytes).collect();
    let mut packer = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    packer.write_all(&marked).unwrap();
    for history in [marked, packer.finish().unwrap()] {
        let (code, message, why) = ended(&check_bytes(&["jepsen-log", "--model", "cas-register"], &history));
        assert_eq!((code, message.starts_with("linearizable: 2 operations of 1 key")), (0, true), "{message}{why}");
    }
    let (code, _, why) = ended(&check_bytes(&["jepsen-log", "--model", "register"], b"1 :invoke :write \xF6\n"));
    assert_eq!((code, why.contains("stdin: is not text in UTF-8 (see line 1)")), (64, true), "{why}");
}

#[test]
fn a_budget_that_is_used_up_ends_with_2() {
    // There are more concurrent writes than the judge of registers takes, and nothing shows early
    // that none of them can be the last.
    let invoke: String = (0..140).map(|number| format!("- {number} :invoke :write {}\n", number % 20)).collect();
    let end: String = (0..140).map(|number| format!("- {number} :ok :write {}\n", number % 20)).collect();
    let last = "- 999 :invoke :read nil\n- 999 :ok :read 77\n";
    let words = ["jepsen-log", "--model", "register", "--search-only", "--budget", "50ms"];
    let (code, message, why) = ended(&check(&words, &(invoke + &end + last)));
    assert_eq!((code, message.starts_with("unknown")), (2, true), "{message}{why}");
}

#[test]
fn bad_input_and_wrong_flags_end_with_64_and_say_where() {
    let (code, _, why) = ended(&check(&["jepsen-log", "--model", "register"], &GOOD.replace(":read\t1", ":read\t[1")));
    assert_eq!((code, why.contains("line 4, column 33: is not closed")), (64, true), "{why}");
    for words in
        [&["jepsen-log"][..], &["nothing", "--model", "set"], &["jepsen-log", "--model", "set", "--budget", "x"]]
    {
        assert_eq!(ended(&check(words, GOOD)).0, 64, "{words:?}");
    }
}

#[test]
fn what_is_for_another_way_of_judging_is_refused_and_other_commands_keep_their_exit_code() {
    let run = |words: &[&str]| {
        let mut command = Command::new(driftkv_harness::binaries::program("driftkv"));
        ended(&command.args(words).env_remove("DRIFTKV_ENDPOINTS").stdin(Stdio::null()).output().unwrap())
    };
    for flag in [["--settle", "1s"], ["--timeout", "1s"], ["-r", "2"]] {
        let (code, _, why) = run(&["lab", "check", "nowhere", flag[0], flag[1]]);
        assert_eq!((code, why.contains(&format!("{} is for reading the store", flag[0]))), (64, true), "{why}");
    }
    assert_eq!(run(&["lab", "check", "nowhere", "--expect", "freshh"]).0, 64);
    assert_eq!(run(&["lab", "check", "nowhere", "--data", "x", "--bogus"]).0, 2);
    assert_eq!(run(&["put", "lab", "check", "--bogus"]).0, 2, "a key and a value are no command");
}
