#![allow(clippy::unwrap_used, clippy::indexing_slicing)]
use std::fs;
use std::io::Write;
use std::path::Path;

use serde_json::json;
use tempfile::TempDir;

use super::{ContextIn, Header, Intent, Op, Reader, Record, Replicas, Returned, Status, VERSION};

fn header() -> Header {
    Header {
        driftkv_history: VERSION,
        run: "00000000000000ab".to_owned(),
        started_unix_ms: 1,
        plan: json!({ "seed": 3, "workload": { "bucket": "lab", "mix": { "get": 1, "put": 1 } } }),
        targets: vec!["127.0.0.1:7400".to_owned()],
        read_mode: "eventual".to_owned(),
        last_write_wins: false,
        timeout_ms: 5_000,
    }
}

fn record(seq: u64) -> Record {
    Record {
        run: header().run,
        worker: 1,
        session: 1,
        seq,
        op: Op::Put,
        key: "key-0000000001".to_owned(),
        value_id: Some(format!("1.{seq}")),
        ctx_in: Some(ContextIn { intent: Intent::WithContext, seq: Some(0), ctx: "AQ".to_owned() }),
        target: "127.0.0.1:7400".to_owned(),
        n: Some(3),
        r: None,
        w: Some(2),
        intended_ns: Some(10),
        sent_ns: Some(11),
        recv_ns: 12,
        attempts: 1,
        status: Status::Ok,
        error: None,
        coordinator: None,
        age_ms: None,
        term: None,
        replicas: Some(Replicas { primaries: 2, fallbacks: 0 }),
        returned: vec![Returned { value_id: "0.0".to_owned(), dot: None, request_id: None }],
        change: None,
        entries: None,
        ctx_out: Some("Ag".to_owned()),
        degraded: Some(false),
        truncated: false,
    }
}

/// Writes a complete history of `records` records.
fn write(dir: &TempDir, records: u64) -> std::path::PathBuf {
    let path = dir.path().join("history.jsonl");
    let lines = (0..records).map(|seq| serde_json::to_string(&record(seq)).unwrap());
    let lines: Vec<String> = [serde_json::to_string(&header()).unwrap()].into_iter().chain(lines).collect();
    fs::write(
        &path,
        lines.join(
            "
",
        ) + "
",
    )
    .unwrap();
    path
}

fn seqs(path: &Path) -> (Vec<u64>, Option<u64>) {
    let mut reader = Reader::open(path).unwrap();
    assert_eq!(reader.header(), &header());
    let seqs = reader.by_ref().map(|record| record.unwrap().seq).collect();
    (seqs, reader.torn_bytes())
}

#[test]
fn a_history_cut_anywhere_gives_the_whole_lines_before_and_says_what_was_torn() {
    let dir = TempDir::new().unwrap();
    let path = write(&dir, 3);
    let bytes = fs::read(&path).unwrap();
    let header_end = bytes.iter().position(|byte| *byte == b'\n').unwrap() + 1;
    for end in (0..=bytes.len()).rev() {
        fs::write(&path, &bytes[..end]).unwrap();
        if end < header_end {
            assert!(Reader::open(&path).is_err());
            continue;
        }
        // A record is whole without the end of its line, because some editors take the last one away.
        let end = if bytes.get(end) == Some(&b'\n') { end + 1 } else { end };
        let whole = bytes[header_end..end].iter().filter(|byte| **byte == b'\n').count() as u64;
        let torn = end - bytes[..end].iter().rposition(|byte| *byte == b'\n').unwrap() - 1;
        assert_eq!(seqs(&path), ((0..whole).collect(), (torn > 0).then_some(torn as u64)));
    }
}

/// `history.end` records the length that the writer wrote, however the history is kept since.
#[test]
fn a_history_that_was_compressed_or_saved_anew_is_still_complete() {
    let dir = TempDir::new().unwrap();
    let path = write(&dir, 3);
    let text = fs::read_to_string(&path).unwrap();
    fs::write(dir.path().join("history.end"), format!("{{\"records\":3,\"bytes\":{}}}", text.len())).unwrap();
    let windows = format!("\u{FEFF}{}", text.replace('\n', "\r\n"));
    let utf16 = |unit: fn(u16) -> [u8; 2]| windows.encode_utf16().flat_map(unit).collect::<Vec<u8>>();
    let stripped = text.trim_end().as_bytes().to_vec();
    for bytes in [windows.clone().into_bytes(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes), stripped] {
        fs::write(&path, bytes).unwrap();
        assert_eq!(seqs(&path), ((0..3).collect(), None));
    }
    fs::remove_file(&path).unwrap();
    let packed = dir.path().join("history.jsonl.gz");
    fs::write(&packed, [gzip(&text[..99]), gzip(&text[99..])].concat()).unwrap();
    for path in [&path, &packed] {
        assert_eq!(seqs(path), ((0..3).collect(), None));
        assert!(!Reader::open(path).unwrap().is_unfinished());
    }
    let whole = gzip(&text);
    fs::write(&packed, &whole[..whole.len() - 12]).unwrap();
    assert!(Reader::open(&path).unwrap().any(|record| record.is_err()), "it was cut");
}

/// Editors and scripts add such lines, and `history.end` does not count them.
#[test]
fn empty_lines_say_nothing_and_lines_may_end_as_on_old_machines() {
    let dir = TempDir::new().unwrap();
    let path = write(&dir, 3);
    let text = fs::read_to_string(&path).unwrap();
    fs::write(dir.path().join("history.end"), format!("{{\"records\":3,\"bytes\":{}}}", text.len())).unwrap();
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let spaced = text.replace('\n', "\n\n  \n");
    for bytes in
        [utf16, text.replace('\n', "\r").into_bytes(), spaced.clone().into_bytes(), format!("{text}\n ").into()]
    {
        fs::write(&path, bytes).unwrap();
        assert_eq!(seqs(&path), ((0..3).collect(), None));
    }
    fs::write(&path, spaced.replacen("\"seq\":1,", "\"seq\":x,", 1)).unwrap();
    let message = Reader::open(&path).unwrap().find_map(Result::err).unwrap().to_string();
    assert!(message.contains("history.jsonl:7: no record of an operation: expected value in column "), "{message}");
}

#[test]
fn a_history_that_another_program_compressed_names_that_program() {
    let dir = TempDir::new().unwrap();
    let path = dir.path().join("history.jsonl.zst");
    fs::write(&path, b"\x28\xB5\x2F\xFD rest").unwrap();
    let message = Reader::open(&path).unwrap_err().to_string();
    assert!(message.ends_with(": is compressed by zstd: unpack it, or compress it by gzip"), "{message}");
}

fn gzip(text: &str) -> Vec<u8> {
    let mut packer = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    packer.write_all(text.as_bytes()).unwrap();
    packer.finish().unwrap()
}

#[test]
fn a_history_of_another_tool_is_named_with_its_format() {
    let dir = TempDir::new().unwrap();
    let path = dir.path().join("history.edn");
    for (text, format) in [
        ("{:process 0, :type :invoke, :f :read}\n", "jepsen-edn"),
        ("[{\"process\":0,\"type\":\"invoke\",\"f\":\"read\"}]", "jepsen-json"),
        ("[\n {\"Input\": {\"op\": 0}, \"Call\": 1}\n]\n", "porcupine-json"),
        ("INFO  jepsen.core - up\n\nINFO  jepsen.util - 1 :invoke :read nil\n", "jepsen-log"),
    ] {
        fs::write(&path, text).unwrap();
        let message = Reader::open(&path).unwrap_err().to_string();
        assert!(message.ends_with(&format!("(the file looks like --format {format})")), "{message}");
    }
}

#[test]
fn damage_within_a_history_is_named_with_its_line() {
    let dir = TempDir::new().unwrap();
    let path = write(&dir, 3);
    let text = fs::read_to_string(&path).unwrap();
    fs::write(&path, text.replacen("\"seq\":1,", "\"seq\":x,", 1)).unwrap();
    let errors: Vec<String> = Reader::open(&path).unwrap().filter_map(Result::err).map(|e| e.to_string()).collect();
    assert_eq!(errors.len(), 1);
    assert!(errors[0].contains("history.jsonl:3: no record"), "{}", errors[0]);
    fs::write(&path, text.replacen("\"driftkv_history\":1", "\"driftkv_history\":9", 1)).unwrap();
    assert!(Reader::open(&path).unwrap_err().to_string().contains("version 9"));
}

fn refused(dir: &TempDir, of: impl Fn(&str) -> String) -> String {
    let path = write(dir, 3);
    let text = fs::read_to_string(&path).unwrap();
    fs::write(&path, of(&text)).unwrap();
    let errors: Vec<String> = Reader::open(&path).unwrap().filter_map(Result::err).map(|e| e.to_string()).collect();
    fs::remove_file(path).unwrap();
    assert_eq!(errors.len(), 1, "{errors:?}");
    errors[0].clone()
}

#[test]
fn a_history_that_is_not_as_long_as_its_end_says_is_refused_with_both() {
    let dir = TempDir::new().unwrap();
    let path = write(&dir, 3);
    let bytes = fs::metadata(&path).unwrap().len();
    fs::write(dir.path().join("history.end"), format!("{{\"records\":3,\"bytes\":{bytes}}}")).unwrap();
    assert_eq!(seqs(&path), ((0..3).collect(), None));
    fs::remove_file(&path).unwrap();
    let without_last = |text: &str| text.lines().take(3).map(|line| format!("{line}\n")).collect::<String>();
    let refused = refused(&dir, without_last);
    let message = format!("history.end says 3 records in {bytes} bytes");
    assert!(refused.contains("with 2 records in ") && refused.contains(&message), "{refused}");
    let cut = self::refused(&dir, |text| text[..text.len() - 2].to_owned());
    assert!(cut.contains("with 2 records in "), "{cut}");
}

#[test]
fn lines_of_another_run_or_twice_there_or_answered_before_they_were_sent_are_refused() {
    let dir = TempDir::new().unwrap();
    let second = |from: &'static str, to: &'static str| {
        move |text: &str| {
            let mut lines: Vec<String> = text.lines().map(|line| format!("{line}\n")).collect();
            lines[2] = lines[2].replacen(from, to, 1);
            lines.concat()
        }
    };
    let other = refused(&dir, second("\"run\":\"00000000000000ab\"", "\"run\":\"cd\""));
    assert!(other.contains("history.jsonl:3: no record of an operation: it is of the run \"cd\""), "{other}");
    let twice = refused(&dir, second("\"seq\":1,", "\"seq\":0,"));
    assert!(twice.contains("the operation 0 already has a line"), "{twice}");
    let written = refused(&dir, second("\"1.1\"", "\"1.0\""));
    assert!(written.contains("the write \"1.0\" already has a line"), "{written}");
    let early = refused(&dir, second("\"recv_ns\":12", "\"recv_ns\":10"));
    assert!(early.contains("recv_ns is below sent_ns"), "{early}");
}

#[test]
fn where_there_is_no_history_it_is_said_what_to_name_or_why() {
    let dir = TempDir::new().unwrap();
    let message = || Reader::open(&dir.path().join("history.jsonl")).unwrap_err().to_string();
    assert!(!message().contains("; "), "{}", message());
    fs::write(dir.path().join("run.json"), "{}").unwrap();
    assert!(message().contains("was not kept"), "{}", message());
    fs::write(dir.path().join("spec.yaml"), "").unwrap();
    fs::create_dir(dir.path().join("cells")).unwrap();
    assert!(message().contains("cells/CELL/seed-N"), "{}", message());
}
