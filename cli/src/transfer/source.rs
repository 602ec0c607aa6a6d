//! Reads the records of an export twice: once to check them, and once to write them.
//! UTF-8 is read line by line, so a file may be larger than the memory. UTF-16 and UTF-32 are decoded whole.
//! What comes from a pipe is kept in a temporary file for the second reading.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use driftkv_typed::text::{NotText, decode};

use super::record::Record;
use crate::error::Failure;
use crate::input;
use crate::style::bytes;

/// The most that is decoded at once.
const PART_BYTES_MAX: u64 = 512 << 20;
const EXAMPLE: &str = r#"A line looks like {"bucket":"shop","key":"cart","siblings":[{"value":"milk"}]}"#;

/// A file of records.
pub struct Source {
    name: PathBuf,
    reader: BufReader<File>,
    /// Gets all that is read, if the file cannot be read again.
    spool: Option<File>,
    /// Lines that are decoded and not yet returned.
    lines: VecDeque<String>,
    /// The number of the last line that was returned.
    number: usize,
}

impl Source {
    /// Opens `path`, which may be [`input::STDIN`].
    pub fn open(path: &Path) -> Result<Source, Failure> {
        let (name, is_stdin) = (input::name(path).to_owned(), path == Path::new(input::STDIN));
        let file = if is_stdin { io::stdin().as_fd().try_clone_to_owned().map(File::from) } else { File::open(path) };
        let reader = BufReader::new(file.map_err(|error| Failure::io(&name, &error))?);
        let spool =
            (is_stdin || !path.is_file()).then(tempfile::tempfile).transpose().map_err(|e| spool_failure(&e))?;
        Ok(Source { name, reader, spool, lines: VecDeque::new(), number: 0 })
    }

    /// The next record with the number of its line. Empty lines are skipped.
    pub fn next(&mut self) -> Result<Option<(usize, Record)>, Failure> {
        while !self.lines.is_empty() || self.fill()? {
            let line = self.lines.pop_front().unwrap_or_default();
            self.number += 1;
            if !line.trim().is_empty() {
                let wrong = |why| self.at(self.number, Failure::usage(why).hint(EXAMPLE));
                return Record::parse(&line).map(|record| Some((self.number, record))).map_err(wrong);
            }
        }
        Ok(None)
    }

    /// Begins again, after the last record was read.
    pub fn rewind(&mut self) -> Result<(), Failure> {
        if let Some(spool) = self.spool.take() {
            self.reader = BufReader::new(spool);
        }
        self.number = 0;
        self.reader.rewind().map_err(|error| Failure::io(&self.name, &error))
    }

    /// The same failure with its place in the file.
    pub fn at(&self, line: usize, failure: Failure) -> Failure {
        Failure::new(failure.exit, format!("{}:{line}: {failure}", self.name.display())).hint(failure.hint)
    }

    /// Decodes more lines. Returns false at the end of the file.
    fn fill(&mut self) -> Result<bool, Failure> {
        let part = self.read_part().map_err(|error| Failure::io(&self.name, &error))?;
        if part.is_empty() {
            return Ok(false);
        }
        if part.len() as u64 > PART_BYTES_MAX {
            let why = format!("a line, or a file that is not in UTF-8, has at most {}", bytes(PART_BYTES_MAX));
            return Err(self.at(self.number + 1, Failure::usage(why)));
        }
        self.spool.iter_mut().try_for_each(|spool| spool.write_all(&part)).map_err(|error| spool_failure(&error))?;
        let text = decode(part).map_err(|error| match error {
            NotText::Unknown { line } => NotText::Unknown { line: self.number + line },
            other => other,
        });
        let text = text.map_err(|error| Failure::usage(format!("{}: {error}", self.name.display())))?;
        self.lines.extend(text.lines().map(str::to_owned));
        Ok(true)
    }

    fn read_part(&mut self) -> io::Result<Vec<u8>> {
        let (mut part, mut reader) = (Vec::new(), self.reader.by_ref().take(PART_BYTES_MAX + 1));
        reader.read_until(b'\n', &mut part)?;
        if self.number == 0 && matches!(part.as_slice(), [0xFF | 0xFE | 0, ..] | [_, 0, ..]) {
            reader.read_to_end(&mut part)?;
        }
        Ok(part)
    }
}

fn spool_failure(error: &io::Error) -> Failure {
    Failure::io(&std::env::temp_dir(), error).hint("What comes from a pipe is kept there. TMPDIR names another place.")
}
