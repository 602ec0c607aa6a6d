//! Reads a history on all cores. One thread reads the lines, others parse them, and the caller gets
//! the records in their order. Most of the time goes into parsing.
//! Invariant: at most `BATCHES` batches wait before and after each parser.

use std::io;
use std::num::NonZero;
use std::sync::mpsc::{self, SyncSender};
use std::thread;

use super::reader::Parsed;
use super::{Line, Lines, ReadError, Reader, Record};

/// How many lines are handed over at a time.
const BATCH: usize = 256;
const BATCHES: usize = 4;

/// A line with its number, from 1.
type Numbered<T> = (u64, T);

/// Shows each record with the number of its line to `look`. The reader that it returns has no more
/// records.
pub(crate) fn read_all(reader: Reader, mut look: impl FnMut(u64, &Record)) -> Result<Reader, ReadError> {
    let Reader { lines, mut checks } = reader;
    let parsers = thread::available_parallelism().map_or(1, NonZero::get);
    let lines = thread::scope(|scope| {
        let (mut to_parse, mut parsed) = (Vec::new(), Vec::new());
        for _ in 0..parsers {
            let (lines, taken) = mpsc::sync_channel::<Vec<Numbered<_>>>(BATCHES);
            let (records, done) = mpsc::sync_channel(BATCHES);
            scope.spawn(move || {
                let parse = |batch: Vec<Numbered<_>>| -> Vec<Numbered<Parsed>> {
                    batch.into_iter().map(|(number, line)| (number, Parsed::new(line))).collect()
                };
                // After an error nobody takes the records any more.
                taken.into_iter().map(parse).try_for_each(|batch| records.send(batch))
            });
            to_parse.push(lines);
            parsed.push(done);
        }
        let reading = scope.spawn(move || read_lines(lines, &to_parse));
        // Batches come back from the parsers in the order in which they got them.
        for (number, parsed) in parsed.iter().cycle().map_while(|parsed| parsed.recv().ok()).flatten() {
            match checks.take(number, parsed) {
                Some(record) => look(number, &record?),
                None => break,
            }
        }
        drop(parsed);
        Ok(reading.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })?;
    Ok(Reader { lines, checks })
}

/// Gives each parser a batch in turn, until the end of the file.
fn read_lines(mut lines: Lines, parsers: &[SyncSender<Vec<Numbered<io::Result<Line>>>>]) -> Lines {
    for parser in parsers.iter().cycle() {
        let (mut batch, mut is_over) = (Vec::with_capacity(BATCH), false);
        while batch.len() < BATCH && !is_over {
            let line = lines.next_line();
            is_over = match &line {
                Ok(Line::Whole(_)) => false,
                Ok(Line::Torn(bytes)) => bytes.is_empty(),
                Ok(Line::TooLong) | Err(_) => true,
            };
            batch.push((lines.number(), line));
        }
        if parser.send(batch).is_err() || is_over {
            break;
        }
    }
    lines
}
