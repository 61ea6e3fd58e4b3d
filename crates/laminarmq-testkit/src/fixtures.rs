//! Unpacks the frozen data directories and logs in `tests/fixtures/`.
//!
//! This does not run `tar`: until a child process runs its program, it holds the file locks of all threads, and a log that
//! another test reopens would be locked.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;

use flate2::read::GzDecoder;

use crate::workspace_root;

/// In the ustar format, each file is a header of one block, followed by its content padded to whole blocks.
const BLOCK: usize = 512;

/// Writes the content of the directory `name` in `tests/fixtures/data-v1.tar.gz` to `to`, which is created if needed.
///
/// # Panics
/// If the archive has no such directory, or a file cannot be written.
pub fn unpack_data_v1(name: &str, to: &Path) {
    let file = File::open(workspace_root().join("tests/fixtures/data-v1.tar.gz"))
        .expect("the archive exists");
    let mut archive = Vec::new();
    GzDecoder::new(file)
        .read_to_end(&mut archive)
        .expect("valid gzip data");
    let wanted = Path::new("data-v1").join(name);
    let (mut rest, mut found) = (archive.as_slice(), false);
    // A block of zeros ends the archive.
    while rest[0] != 0 {
        let (header, after) = rest.split_at(BLOCK);
        let path = Path::new(text(&header[345..500])).join(text(&header[..100]));
        let size = usize::from_str_radix(text(&header[124..136]), 8).expect("an octal size");
        rest = &after[size.next_multiple_of(BLOCK)..];
        let Ok(inside) = path.strip_prefix(&wanted) else {
            continue;
        };
        found = true;
        match header[156] {
            b'0' => fs::write(to.join(inside), &after[..size]).expect("the file is written"),
            b'5' => fs::create_dir_all(to.join(inside).components().as_path())
                .expect("the directory is created"),
            _ => panic!("{} is neither a file nor a directory", path.display()),
        }
    }
    assert!(found, "the archive has no directory {}", wanted.display());
}

/// A field of a header, without the zeros that pad it.
fn text(field: &[u8]) -> &str {
    std::str::from_utf8(field)
        .expect("UTF-8")
        .trim_end_matches('\0')
}
