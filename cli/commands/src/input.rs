//! Reads files that people name into memory.
//! Invariant: never reads more than one byte beyond the limit. A device or a pipe has no size and
//! may have no end, and a small compressed file can hold very much.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use driftkv_user_io::text::decode;

use crate::error::Failure;

/// The file name that stands for stdin.
pub const STDIN: &str = "-";

/// The content of `file`, which may be [`STDIN`].
///
/// Errors: the file cannot be read, or has more than `bytes_max` bytes.
pub fn bytes(file: &Path, bytes_max: usize) -> Result<Vec<u8>, Failure> {
    if is_stdin(file) {
        return read(std::io::stdin().lock(), name(file), bytes_max);
    }
    read(File::open(file).map_err(|error| Failure::io(file, &error))?, file, bytes_max)
}

/// Like `bytes`, for a file that must be text, in any of the usual encodings.
pub fn text(file: &Path, bytes_max: usize) -> Result<String, Failure> {
    decoded(bytes(file, bytes_max)?, file)
}

/// Like `text`, for a file that may be compressed by gzip. The limit is that of the unpacked text.
pub fn unpacked_text(file: &Path, bytes_max: usize) -> Result<String, Failure> {
    let unpacked = if is_stdin(file) {
        unpacked(std::io::stdin().lock(), name(file), bytes_max)
    } else {
        unpacked(File::open(file).map_err(|error| Failure::io(file, &error))?, file, bytes_max)
    };
    decoded(unpacked?, file)
}

fn decoded(bytes: Vec<u8>, file: &Path) -> Result<String, Failure> {
    decode(bytes).map_err(|error| Failure::usage(format!("{}: {error}", name(file).display())))
}

fn unpacked(mut from: impl Read, name: &Path, bytes_max: usize) -> Result<Vec<u8>, Failure> {
    let mut head = Vec::new();
    from.by_ref().take(2).read_to_end(&mut head).map_err(|error| Failure::io(name, &error))?;
    let is_packed = head == [0x1F, 0x8B];
    let whole = std::io::Cursor::new(head).chain(from);
    match is_packed {
        true => read(flate2::read::MultiGzDecoder::new(whole), name, bytes_max),
        false => read(whole, name, bytes_max),
    }
}

fn is_stdin(file: &Path) -> bool {
    file == Path::new(STDIN)
}

/// How messages call the file.
pub fn name(file: &Path) -> &Path {
    if is_stdin(file) { Path::new("stdin") } else { file }
}

fn read(from: impl Read, name: &Path, bytes_max: usize) -> Result<Vec<u8>, Failure> {
    let mut content = Vec::new();
    let limit = (bytes_max as u64).saturating_add(1);
    from.take(limit).read_to_end(&mut content).map_err(|error| Failure::io(name, &error))?;
    if content.len() > bytes_max {
        return Err(Failure::usage(format!("{} has more than {bytes_max} bytes, which is the limit", name.display())));
    }
    Ok(content)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::indexing_slicing)]
mod tests {
    use std::io::Read;
    use std::path::Path;

    use super::{read, text};
    use crate::error::Exit;

    #[test]
    fn what_has_no_end_is_refused_after_the_last_byte_that_is_allowed() {
        let mut endless = std::io::repeat(b'x').take(1_000);
        let refused = read(&mut endless, Path::new("x"), 100).unwrap_err();
        assert_eq!(endless.limit(), 1_000 - 101);
        assert_eq!(refused.message, "x has more than 100 bytes, which is the limit");
        assert!(
            text(Path::new("/dev/zero"), 1 << 16).unwrap_err().message.contains("/dev/zero has more than 65536 bytes")
        );
    }

    #[test]
    fn text_is_read_as_windows_saves_it_and_other_bytes_are_refused_by_name() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let units = "\u{FEFF}a: höhe\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
        std::fs::write(file.path(), units).unwrap();
        assert_eq!(text(file.path(), 100).unwrap(), "a: höhe\n");
        std::fs::write(file.path(), b"a: 1\nb: h\xF6he\n").unwrap();
        let refused = text(file.path(), 100).unwrap_err();
        let said = format!("{}: is not text in UTF-8 (see line 2): save it as UTF-8", file.path().display());
        assert_eq!((refused.exit, refused.message), (Exit::Usage, said));
    }

    #[test]
    fn a_compressed_file_is_unpacked_up_to_the_limit() {
        use std::io::Write;

        let packed = |bytes: &[u8]| {
            let mut packer = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
            packer.write_all(bytes).unwrap();
            packer.finish().unwrap()
        };
        let read = |bytes: &[u8]| super::unpacked(bytes, Path::new("x"), 100);
        for plain in ["", "a", "some text"] {
            assert_eq!(read(plain.as_bytes()).unwrap(), plain.as_bytes());
            assert_eq!(read(&packed(plain.as_bytes())).unwrap(), plain.as_bytes());
        }
        let joined = [packed(b"one "), packed(b"two")].concat();
        assert_eq!(read(&joined).unwrap(), b"one two");
        assert_eq!(read(&packed(&[0; 1 << 20])).unwrap_err().message, "x has more than 100 bytes, which is the limit");
        assert!(read(&joined[..joined.len() - 9]).is_err(), "it was cut");
    }

    #[test]
    fn a_file_of_just_the_size_is_read() {
        assert_eq!(read(&b"abc"[..], Path::new("x"), 3).unwrap(), b"abc");
        assert!(read(&b"abcd"[..], Path::new("x"), 3).is_err());
    }
}
