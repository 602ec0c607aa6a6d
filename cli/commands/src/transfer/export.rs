//! `driftkv export`.
//! Invariants: a file is whole or as it was before, however the command ends. What goes through a pipe gets its
//! last mark and the end of its compression only after the last page was read.
//! Not here: the lines of an export (`record`, `marks`).

use std::io::{self, IsTerminal, Write};
use std::path::Path;

use driftkv_user_io::file::Target;
use flate2::Compression;
use flate2::write::GzEncoder;

use super::marks::Mark;
use super::pages::{self, Choice, Pages};
use super::progress::Progress;
use super::record::Record;
use super::source::Source;
use crate::args::transfer::ExportArgs;
use crate::endpoints::Endpoints;
use crate::error::{Exit, Failure};
use crate::input;
use crate::style::{self, count};

/// The endings of names that promise a format which we do not write.
const OTHER_FORMATS: [&str; 8] = ["7z", "bz2", "lz4", "tar", "tgz", "xz", "zip", "zst"];

/// Where the lines go.
struct Sink<'a> {
    target: Target,
    name: &'a Path,
    /// It packs into memory, because an encoder ends its stream when it is dropped, also after a failure.
    packer: Option<GzEncoder<Vec<u8>>>,
}

/// Runs the command.
pub async fn run(args: &ExportArgs, endpoints: &Endpoints) -> Result<(), Failure> {
    let choice = Choice { bucket: args.bucket.as_deref(), prefix: args.prefix.as_deref() };
    let pages = Pages::open(&args.list, choice, true, endpoints).await?;
    let mut sink = Sink::open(args)?;
    let left = match sink.target.draft() {
        Some(_) => format!("{} was not written.", sink.name.display()),
        None => "The export is incomplete.".to_owned(),
    };
    let progress = Progress::start(!sink.target.file().is_terminal(), sink.target.draft())?;
    progress.leaves(&left);
    let keys = write(pages, &mut sink, args, endpoints, &progress).await.map_err(|failure| failure.and_hint(&left))?;
    if args.list.node.is_some() && sink.target.replaces_content() {
        refuse_fewer(keys, sink.name).map_err(|failure| failure.and_hint(&left))?;
    }
    drop(progress);
    let is_chosen = choice.bucket.is_some() || choice.prefix.is_some();
    if keys == 0 && !args.allow_empty && (is_chosen || sink.target.replaces_content()) {
        let why = format!("there are no keys{}, so {} was not written", choice.describe(), sink.name.display());
        return Err(Failure::new(Exit::NotFound, why).hint("If that is right, --allow-empty writes an empty export."));
    }
    let name = sink.name;
    sink.finish().map_err(|error| Failure::io(name, &error))?;
    let from = args.list.node.as_ref().map(|node| format!(" from the disk of {} alone", style::one_line(node)));
    style::note(&format!("exported {}{}", count(keys, "key"), from.unwrap_or_default()));
    Ok(())
}

/// Keeps the `keys` of one node from replacing an export that has more, and may be the last copy of the others.
fn refuse_fewer(keys: u64, file: &Path) -> Result<(), Failure> {
    let Ok(mut old) = Source::open(file, true) else { return Ok(()) };
    while let Ok(Some(_)) = old.next() {}
    if old.count() <= keys {
        return Ok(());
    }
    let why = format!("this node has {}, but {} has {}", count(keys, "key"), file.display(), old.count());
    Err(Failure::conflict(why).hint("Keep that file, and give -f another name."))
}

/// Writes one line for each key, and returns how many there are.
async fn write(
    mut pages: Pages,
    sink: &mut Sink<'_>,
    args: &ExportArgs,
    endpoints: &Endpoints,
    progress: &Progress,
) -> Result<u64, Failure> {
    let line = |record: Record, number: u64, is_last: bool| match args.no_marks {
        true => record.line(Mark::default()),
        false => record.line(Mark { is_first: number == 1, key_count: is_last.then_some(number) }),
    };
    // A record waits for the next one, because only that shows that it is not the last.
    let (mut keys, mut waiting) = (0, None);
    progress.set(0.0, "0 keys exported".to_owned());
    while let Some(page) = pages.next().await.map_err(|error| pages::failure(&args.list, endpoints, &error))? {
        let mut lines = String::new();
        for listed in page {
            lines.extend(waiting.replace(Record::from(listed)).map(|record| line(record, keys, false)));
            keys += 1;
        }
        sink.write(&lines)?;
        progress.set(pages.share(), format!("{} exported", count(keys, "key")));
    }
    waiting.map_or(Ok(()), |record| sink.write(&line(record, keys, true)))?;
    Ok(keys)
}

impl Sink<'_> {
    fn open(args: &ExportArgs) -> Result<Sink<'_>, Failure> {
        let file = args.file.as_deref().filter(|file| *file != Path::new(input::STDIN));
        let name = file.unwrap_or(Path::new("stdout"));
        let ending = name.extension().unwrap_or_default().to_string_lossy().to_lowercase();
        if OTHER_FORMATS.contains(&ending.as_str()) {
            return Err(Failure::usage(format!("{}: an export is not in the format .{ending}", name.display()))
                .hint("End the name with .jsonl, or with .jsonl.gz for gzip."));
        }
        let target = file.map_or_else(Target::stdout, |file| Target::open(file, 0o600));
        let target = target.map_err(|error| Failure::io(name, &error))?;
        let is_packed = args.gzip || ending == "gz";
        if is_packed && target.file().is_terminal() {
            return Err(Failure::usage("compressed data is not written to a terminal").hint("Name a file with -f."));
        }
        Ok(Sink { target, name, packer: is_packed.then(|| GzEncoder::new(Vec::new(), Compression::default())) })
    }

    fn write(&mut self, lines: &str) -> Result<(), Failure> {
        let written = match &mut self.packer {
            Some(packer) => packer
                .write_all(lines.as_bytes())
                .and_then(|()| self.target.write_all(&std::mem::take(packer.get_mut()))),
            None => self.target.write_all(lines.as_bytes()),
        };
        written.map_err(|error| Failure::io(self.name, &error))
    }

    fn finish(mut self) -> io::Result<()> {
        if let Some(packer) = self.packer {
            self.target.write_all(&packer.finish()?)?;
        }
        self.target.finish()
    }
}
