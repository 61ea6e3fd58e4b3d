use super::*;
use std::io::Read;
use std::os::unix::net::UnixStream;
use std::process::{Command, Stdio};

/// A deleted file of somewhat more than two steps, and what `hold` has made of its path before the deletion.
fn deleted<T>(hold: impl FnOnce(&Path) -> T) -> (RetiredFile, T) {
    let step_bytes = system::folio_bytes_max();
    let path = tempfile::NamedTempFile::new().unwrap().into_temp_path();
    fs::write(
        &path,
        vec![7; usize::try_from(2 * step_bytes + 5000).unwrap()],
    )
    .unwrap();
    let file = File::options().write(true).open(&path).unwrap();
    (RetiredFile { file, step_bytes }, hold(&path))
}

fn is_whole(it: &RetiredFile) -> bool {
    it.file.metadata().unwrap().len() > 2 * it.step_bytes
}

/// Returns the number of steps. A child of another test may have inherited a descriptor for a moment.
fn free(it: &RetiredFile) -> usize {
    let results = (0..10_000_000).map(|_| it.shorten().unwrap());
    results
        .take_while(|it| *it != Shortened::Done)
        .filter(|it| *it == Shortened::Partly)
        .count()
}

#[test]
fn file_is_not_shortened_while_another_process_has_it_open() {
    let (retired, mut child) = deleted(|path| {
        Command::new("cat")
            .stdin(Stdio::piped())
            .stdout(File::open(path).unwrap())
            .stderr(Stdio::null())
            .spawn()
            .unwrap()
    });
    assert_eq!(retired.shorten().unwrap(), Shortened::InUse);
    assert!(is_whole(&retired));
    child.wait().unwrap();
    assert_eq!(free(&retired), 2);
}

#[test]
fn file_with_a_hard_link_is_not_shortened() {
    let backup = tempfile::tempdir().unwrap();
    let (retired, ()) = deleted(|path| fs::hard_link(path, backup.path().join("link")).unwrap());
    assert_eq!(free(&retired), 0);
    assert!(is_whole(&retired));
}

#[test]
fn bytes_that_a_socket_has_not_sent_survive_the_shortening() {
    let (sender, mut receiver) = UnixStream::pair().unwrap();
    let (retired, sent) = deleted(|path| {
        let mut position = system::folio_bytes_max() - 10_000;
        rustix::fs::sendfile(
            &sender,
            File::open(path).unwrap(),
            Some(&mut position),
            30_000,
        )
        .unwrap()
    });
    assert_eq!(free(&retired), 2);
    let mut bytes = vec![0; sent];
    receiver.read_exact(&mut bytes).unwrap();
    assert!(bytes == [7; 30_000]);
}
