//! Writes a file that a person has named, so that nothing is lost if the writing fails.
//!
//! Invariants: a regular file is whole or as it was before. It keeps its owner and its permissions. A link is
//! followed and never replaced. Devices, pipes and names of open descriptors, such as `/dev/stdout`, are written
//! through.
//! A regular file is written as a draft beside its place. The writer locks its draft, so one without a lock was left
//! by a process that was killed. The next writer in that directory removes it.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use tempfile::TempPath;

/// How many links may lead to a file, as in Linux.
const LINKS_MAX: usize = 40;
/// How the names of drafts begin.
const DRAFT_PREFIX: &str = ".driftkv-draft-";

/// A file that is being written. If it is dropped before [`Target::finish`], a regular file stays as it was.
#[derive(Debug)]
pub struct Target {
    file: File,
    /// Where `file` is now, and where it belongs. `None` if it is written through.
    draft: Option<(TempPath, PathBuf)>,
}

/// Makes `content` the content of the file at `path`.
pub fn replace(path: &Path, content: impl AsRef<[u8]>) -> io::Result<()> {
    let mut target = Target::open(path, 0o666)?;
    target.write_all(content.as_ref())?;
    target.finish()
}

impl Target {
    /// Begins to write `path`. A new file gets the permissions `mode`, less the umask.
    pub fn open(path: &Path, mode: u32) -> io::Result<Target> {
        let mut path = std::path::absolute(path)?;
        for _ in 0..LINKS_MAX {
            let is_file_name = !path.as_os_str().as_encoded_bytes().ends_with(b"/");
            let (true, Some(parent), Some(name)) = (is_file_name, path.parent(), path.file_name()) else {
                return Err(ErrorKind::IsADirectory.into());
            };
            let directory = fs::canonicalize(parent)?;
            let place = directory.join(name);
            if name == "1" && fs::canonicalize("/dev/fd").is_ok_and(|own| own == directory) {
                return Target::stdout();
            }
            if directory == Path::new("/dev/fd") || (directory.starts_with("/proc") && directory.ends_with("fd")) {
                return Target::through(&place);
            }
            match fs::symlink_metadata(&place) {
                Ok(found) if found.is_symlink() => path = directory.join(fs::read_link(&place)?),
                Ok(found) if found.is_file() => return Target::beside(&directory, place, 0o600)?.like(&found),
                Ok(_) => return Target::through(&place),
                Err(error) if error.kind() == ErrorKind::NotFound => return Target::beside(&directory, place, mode),
                Err(error) => return Err(error),
            }
        }
        Err(io::Error::other("its links lead in a circle"))
    }

    /// Writes to stdout.
    pub fn stdout() -> io::Result<Target> {
        Ok(Target { file: io::stdout().as_fd().try_clone_to_owned()?.into(), draft: None })
    }

    fn through(place: &Path) -> io::Result<Target> {
        Ok(Target { file: File::options().append(true).open(place)?, draft: None })
    }

    fn beside(directory: &Path, place: PathBuf, mode: u32) -> io::Result<Target> {
        remove_abandoned(directory);
        let mut drafts = tempfile::Builder::new();
        drafts.prefix(DRAFT_PREFIX).permissions(Permissions::from_mode(mode));
        loop {
            let (file, path) = drafts.tempfile_in(directory)?.into_parts();
            // Where the file system has no locks, no draft counts as abandoned.
            let _ = file.lock();
            // Another writer may have removed it before it was locked.
            if path.try_exists()? {
                return Ok(Target { file, draft: Some((path, place)) });
            }
        }
    }

    fn like(self, old: &fs::Metadata) -> io::Result<Target> {
        // Only root may give a file away, and others may choose only groups of their own. The rights of the
        // old group must not go to another one.
        let _ = fchown(&self.file, Some(old.uid()), None);
        let kept = if fchown(&self.file, None, Some(old.gid())).is_ok() { 0o777 } else { 0o707 };
        // Some file systems have no permissions, and refuse to set them.
        let _ = self.file.set_permissions(Permissions::from_mode(old.mode() & kept));
        Ok(self)
    }

    /// What is written to.
    pub fn file(&self) -> &File {
        &self.file
    }

    /// The temporary file, if there is one. A process that ends without dropping this value should remove it.
    pub fn draft(&self) -> Option<&Path> {
        self.draft.as_ref().map(|(path, _)| &**path)
    }

    /// Whether finishing would replace a file that is not empty.
    pub fn replaces_content(&self) -> bool {
        self.draft.as_ref().is_some_and(|(_, place)| fs::metadata(place).is_ok_and(|old| old.len() > 0))
    }

    /// Puts the file in its place. Order: sync, rename, sync the directory.
    pub fn finish(self) -> io::Result<()> {
        if self.file.metadata()?.is_file() {
            self.file.sync_all()?;
        }
        let Some((path, place)) = self.draft else { return Ok(()) };
        path.persist(&place).map_err(|failed| failed.error)?;
        // A directory that takes files need not be readable.
        place.parent().and_then(|directory| File::open(directory).ok()).map_or(Ok(()), |opened| opened.sync_all())
    }
}

impl Write for Target {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// Removes the drafts that nobody writes any more, as far as that is allowed.
fn remove_abandoned(directory: &Path) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        if entry.file_name().as_encoded_bytes().starts_with(DRAFT_PREFIX.as_bytes())
            && entry.file_type().is_ok_and(|kind| kind.is_file())
            && let Ok(draft) = File::open(entry.path())
            && draft.try_lock_shared().is_ok()
        {
            let _ = fs::remove_file(entry.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsRawFd;
    use std::os::unix::fs::symlink;

    use super::{File, MetadataExt, Permissions, PermissionsExt, Target, Write, fs, replace};

    #[test]
    fn a_file_is_replaced_only_when_all_is_written_and_keeps_its_permissions() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        fs::write(&path, "old").unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o640)).unwrap();
        Target::open(&path, 0o600).unwrap().write_all(b"ne").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "old");
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
        replace(&path, "new").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "new");
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o640);
        assert!(replace(&directory.path().join("folder/"), "").is_err() && replace(directory.path(), "").is_err());
    }

    #[test]
    fn an_abandoned_draft_is_removed_and_one_that_is_being_written_stays() {
        let directory = tempfile::tempdir().unwrap();
        let at = |name: &str| directory.path().join(name);
        let mut slow = Target::open(&at("slow"), 0o600).unwrap();
        slow.write_all(b"whole").unwrap();
        fs::write(at(".driftkv-draft-a1B2c3"), "half").unwrap();
        replace(&at("quick"), "").unwrap();
        slow.finish().unwrap();
        assert_eq!(fs::read_to_string(at("slow")).unwrap(), "whole");
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 2);
    }

    #[test]
    fn links_stay_whether_they_lead_to_a_file_to_nothing_or_in_a_circle() {
        let directory = tempfile::tempdir().unwrap();
        let at = |name: &str| directory.path().join(name);
        let links = [("latest", "monday"), ("monday", "file"), ("circle", "circle")];
        links.iter().for_each(|(link, to)| symlink(to, at(link)).unwrap());
        for content in ["first", "second"] {
            replace(&at("latest"), content).unwrap();
            assert_eq!(fs::read_to_string(at("file")).unwrap(), content);
        }
        assert!(replace(&at("circle"), "").is_err());
        assert!(links.iter().all(|(link, _)| at(link).is_symlink()));
    }

    #[test]
    fn an_open_descriptor_keeps_what_it_got_before() {
        let directory = tempfile::tempdir().unwrap();
        let (path, link) = (directory.path().join("file"), directory.path().join("link"));
        let open = File::create(&path).unwrap();
        symlink(format!("/dev/fd/{}", open.as_raw_fd()), &link).unwrap();
        ["one ", "two"].iter().for_each(|content| replace(&link, content).unwrap());
        assert_eq!(fs::read_to_string(&path).unwrap(), "one two");
        assert!(link.is_symlink());
    }
}
