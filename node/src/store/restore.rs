//! Decides under which incarnation a directory runs when `--restore` says that it is a copy.
//!
//! A copy gets a new incarnation, once for each name of a restore. So the flag may stay. The new
//! incarnation is only on trial until a layout names it.
//! Invariants: while it is on trial, a start without the flag runs as if the flag had never been
//! given. Once a layout names it, it is final, with or without the flag.
//! Not here: that layout, and what a node does while it waits for it (core's `backup`).

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use driftkv_core::id::Incarnation;
use driftkv_core::layout::Layout;

use super::dir::{DataDir, fresh, parse};
use super::files::{BEGUN, DONE, INCARNATION, write_whole};
use super::{COPY_LOST, LOST, identity};

/// Who a node is in this start.
#[derive(Clone, Debug)]
pub struct Lineage {
    /// The incarnation under which the node runs.
    pub incarnation: Incarnation,
    /// The incarnations that the data had before.
    pub earlier: Vec<Incarnation>,
    path: PathBuf,
    /// The name of the restore that is not noted as done yet.
    open: Option<String>,
    is_on_trial: bool,
}

impl Lineage {
    /// Finds out who runs on `dir`, whose database has `layout`. `asked` is the value of `--restore`.
    /// Of that restore, nothing is written yet.
    pub fn of(dir: &DataDir, layout: Option<&Layout>, asked: Option<&str>) -> io::Result<Lineage> {
        let (path, stored) = (dir.path(), dir.incarnation());
        let (earlier, last) = read(path, DONE)?;
        let mut lineage =
            Lineage { incarnation: stored, earlier, path: path.to_owned(), open: None, is_on_trial: false };
        let (on_trial, begun) = read(path, BEGUN)?;
        let on_trial = on_trial.first().copied();
        let is_named = |node: &Incarnation| {
            layout.is_some_and(|layout| layout.member(*node).is_some() || layout.former(*node).is_some())
        };
        if let Some(named) = on_trial.filter(is_named) {
            lineage.change_to(named, &begun);
        } else if lineage.earlier.contains(&stored) {
            // A crash came between the two files of a directory without a layout.
            lineage.change_to(fresh(), &last);
        }
        let last = lineage.open.clone().unwrap_or(last);
        match asked.map(str::trim).filter(|name| !name.is_empty() && *name != last) {
            None => {}
            // An empty directory is no copy, and what it stores later must not be taken for one.
            Some(name) if !dir.is_written()? => lineage.open = Some(name.to_owned()),
            Some(name) => {
                // Order: the note of an earlier restore must be final before this one replaces it.
                lineage.finish()?;
                // Other nodes may have a layout with the incarnation of an earlier start.
                lineage.change_to(on_trial.filter(|_| begun == name).unwrap_or_else(fresh), name);
                lineage.is_on_trial = layout.is_some();
            }
        }
        Ok(lineage)
    }

    fn change_to(&mut self, new: Incarnation, name: &str) {
        if new != self.incarnation && !self.earlier.contains(&self.incarnation) {
            self.earlier.push(self.incarnation);
        }
        (self.incarnation, self.open) = (new, Some(name.to_owned()));
    }

    /// Writes down what [`Lineage::of`] has decided. Order: this comes after all that may refuse the
    /// start, and before anybody hears of the incarnation.
    pub fn begin(&self) -> io::Result<()> {
        match &self.open {
            Some(name) if self.is_on_trial => write_whole(&self.path, BEGUN, &format!("{} {name}", self.incarnation)),
            _ => self.finish(),
        }
    }

    /// Whether the incarnation waits for a layout that names it.
    pub fn is_on_trial(&self) -> bool {
        self.is_on_trial
    }

    /// Makes the incarnation final. If it was on trial, a layout must name it by now.
    ///
    /// Order: the note of the trial goes last. After a crash, the next start finishes the rest.
    pub fn finish(&self) -> io::Result<()> {
        let Some(name) = &self.open else { return Ok(()) };
        let earlier: Vec<String> = self.earlier.iter().map(ToString::to_string).collect();
        identity::change(&self.path, DONE, &format!("{} {name}", earlier.join(",")))?;
        identity::change(&self.path, INCARNATION, &self.incarnation.to_string())?;
        match fs::remove_file(self.path.join(BEGUN)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.and_then(|()| File::open(&self.path)?.sync_all()),
        }
    }
}

/// `failure` with the advice for a copy, if it reports lost data in `path` and the restore `asked` is still to be done.
pub fn failure_of_a_copy(path: &Path, asked: Option<&str>, failure: &str) -> Option<String> {
    (is_pending(path, asked) && failure.contains(LOST)).then(|| failure.replace(LOST, COPY_LOST))
}

/// Whether the restore `asked` is still to be done in `path`.
pub fn is_pending(path: &Path, asked: Option<&str>) -> bool {
    let name = asked.map(str::trim).filter(|name| !name.is_empty());
    name.is_some_and(|name| !read(path, DONE).is_ok_and(|(_, last)| last == name))
}

/// The incarnations and the name in one of the two files. Both are empty if it is absent.
fn read(path: &Path, file: &str) -> io::Result<(Vec<Incarnation>, String)> {
    let note = match identity::of_copy(path, file).map_or_else(|| fs::read_to_string(path.join(file)), Ok) {
        Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
        note => note.map_err(|error| io::Error::new(error.kind(), format!("the file `{file}`: {error}")))?,
    };
    let (incarnations, name) = note.trim_end().split_once(' ').unwrap_or_default();
    Ok((incarnations.split(',').filter_map(parse).collect(), name.to_owned()))
}
