//! Reads the records of an export twice: once to check them, and once to write them.
//! Only one record is in memory at a time. What comes from a pipe is kept in a temporary file for the second
//! reading.
//! Not here: compression and encodings (`text`), and where a record ends (`objects`).

mod objects;
mod text;

use std::cell::Cell;
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::marks::{Mark, Marks};
use super::record::Record;
use crate::error::Failure;
use crate::input;
use objects::{Flaw, Objects};

const EXAMPLE: &str = r#"A line looks like {"bucket":"shop","key":"cart","siblings":[{"value":"milk"}]}
docs/transfer.md has recipes for data from etcd, Consul and CSV."#;
const PARTIAL: &str = "Get the whole file if you can. --partial imports the keys that this one has.";

/// A file of records.
pub struct Source {
    name: PathBuf,
    /// The file for the second reading.
    kept: File,
    objects: Objects,
    bytes_read: Rc<Cell<u64>>,
    /// The size of the file; 0 if it is not known.
    bytes: u64,
    marks: Marks,
    /// Whether a file that lacks something is read as far as it goes.
    takes_partial: bool,
    /// What such a file lacks, once it has been read.
    pub missing: Option<Failure>,
    is_over: bool,
}

/// Counts the bytes of a file, and copies them if it cannot be read again.
struct Tap {
    file: File,
    copy: Option<File>,
    bytes_read: Rc<Cell<u64>>,
}

impl Source {
    /// Opens `path`, which may be [`input::STDIN`].
    pub fn open(path: &Path, takes_partial: bool) -> Result<Source, Failure> {
        let (name, is_stdin) = (input::name(path), path == Path::new(input::STDIN));
        let file = if is_stdin { io::stdin().as_fd().try_clone_to_owned().map(File::from) } else { File::open(path) };
        let file = file.map_err(|error| Failure::io(name, &error))?;
        let copy = (is_stdin || !path.is_file()).then(tempfile::tempfile).transpose();
        let copy = copy.map_err(|error| Failure::failed(copy_error(&error).to_string()))?;
        Source::of(name, file, copy, takes_partial)
    }

    fn of(name: &Path, file: File, copy: Option<File>, takes_partial: bool) -> Result<Source, Failure> {
        let io = |error| Failure::io(name, &error);
        let (kept, bytes_read) = (copy.as_ref().unwrap_or(&file).try_clone().map_err(io)?, Rc::default());
        let bytes = file.metadata().map_err(io)?.len();
        let text = text::open(Tap { file, copy, bytes_read: Rc::clone(&bytes_read) });
        let text = text.map_err(|other| Failure::usage(format!("{}: {other}", name.display())))?;
        let (name, objects, marks) = (name.to_owned(), Objects::new(text), Marks::default());
        Ok(Source { name, kept, objects, bytes_read, bytes, marks, takes_partial, missing: None, is_over: false })
    }

    /// The next record with the number of its first line.
    ///
    /// Errors: the record is wrong, or the file has ended and is not whole.
    pub fn next(&mut self) -> Result<Option<(usize, Record)>, Failure> {
        if self.is_over {
            return Ok(None);
        }
        let missing = match self.parse() {
            Ok(Some((record, mark))) => {
                self.marks.add(mark);
                return Ok(Some((self.objects.first_line, record)));
            }
            Ok(None) => self.marks.missing().map(|why| self.about(&why)),
            Err(Flaw::Cut(why)) => Some(self.at(self.objects.first_line, Failure::usage(why))),
            Err(Flaw::Wrong(why)) => return Err(self.at(self.objects.first_line, Failure::usage(why).hint(EXAMPLE))),
            Err(Flaw::Io(error)) => return Err(Failure::io(&self.name, &error)),
        };
        (self.is_over, self.missing) = (true, missing);
        self.missing.clone().filter(|_| !self.takes_partial).map_or(Ok(None), |missing| Err(missing.hint(PARTIAL)))
    }

    fn parse(&mut self) -> Result<Option<(Record, Mark)>, Flaw> {
        self.objects.next()?.map(|text| Record::parse(&text).map_err(Flaw::Wrong)).transpose()
    }

    /// How many records have been read.
    pub fn count(&self) -> u64 {
        self.marks.records
    }

    /// How much of the file has been read, from 0 to 1. It stays 0 for a pipe.
    pub fn share(&self) -> f64 {
        if self.bytes == 0 { 0.0 } else { self.bytes_read.get() as f64 / self.bytes as f64 }
    }

    /// Begins again, after the last record was read.
    pub fn again(mut self) -> Result<Source, Failure> {
        self.kept.rewind().map_err(|error| Failure::io(&self.name, &error))?;
        Source::of(&self.name, self.kept, None, self.takes_partial)
    }

    /// The same failure with its place in the file.
    pub fn at(&self, line: usize, failure: Failure) -> Failure {
        Failure::new(failure.exit, format!("{}:{line}: {failure}", self.name.display())).hint(failure.hint)
    }

    /// A complaint about the whole file.
    pub fn about(&self, why: &str) -> Failure {
        Failure::usage(format!("{}: {why}", self.name.display()))
    }
}

impl Read for Tap {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.file.read(buffer)?;
        if let Some(copy) = &mut self.copy {
            copy.write_all(buffer.get(..count).unwrap_or_default()).map_err(|error| copy_error(&error))?;
        }
        self.bytes_read.set(self.bytes_read.get() + count as u64);
        Ok(count)
    }
}

fn copy_error(error: &io::Error) -> io::Error {
    let place = std::env::temp_dir();
    io::Error::other(format!("cannot keep the input in {}: {error}; TMPDIR names another place", place.display()))
}
