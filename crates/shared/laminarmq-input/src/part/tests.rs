use super::*;

fn file(name: &str, bytes: &[u8]) -> File {
    File {
        name: name.to_owned(),
        size: bytes.len(),
        form: None,
        encoding: None,
        csv: CsvOptions::default(),
        key: Key::None,
        warnings: Warnings::default(),
    }
}

/// The lines and values of the records, from parts with `length` bytes after the head.
fn read_in(length: usize, name: &str, bytes: &[u8]) -> Result<Vec<(u64, Vec<u8>)>, ReadError> {
    let file = file(name, bytes);
    let mut records = Vec::new();
    let (mut cursor, mut head, mut position) = (None, 0, 0);
    loop {
        let end = bytes.len().min(position + length);
        let part = [&bytes[..head], &bytes[position..end]].concat();
        let mut sink = |record: Parsed<'_>, line, _: &[u8]| {
            records.push((line, record.value.unwrap_or_default().into_owned()));
        };
        let Some(next) = file.read(&part, cursor, Limits::MAX, &mut sink)?.next else {
            return Ok(records);
        };
        (cursor, head, position) = (
            Cursor::parse(&next.cursor.to_text()),
            next.head,
            next.position,
        );
    }
}

#[test]
fn the_size_of_the_parts_makes_no_difference() {
    for (name, start, record, end) in [
        (
            "a.csv",
            "Title,\r\nid,note\r\n",
            "1,\"\u{e4}\r\n\r\n\u{1f600}\"\r\n",
            "2,b",
        ),
        ("a.csv", "id;note\r", "1;\"a\rb\"\r", ""),
        ("a.json", "[", "{\"a\":[1,\"\u{4e16}\"]},", "2]"),
        ("a.json", "", "[\n{\"a\":\n1}\n]\n[]", ""),
        ("a.json", "", "{\"a\":1}", ""),
        ("a.jsonl", "", "{\"key\":\"k\",\"value\":1}\r\n\n", ""),
        ("a.txt", "", "one \u{1f600}\r\n\n", "last"),
    ] {
        let text = format!("\u{feff}{start}{}{end}", record.repeat(1500));
        let utf_16 = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
        let whole = read_in(text.len(), name, text.as_bytes()).expect("records");
        assert_eq!(whole.len(), 1500 + usize::from(!end.is_empty()), "{record}");
        for length in 5000..5010 {
            for bytes in [text.as_bytes(), &utf_16] {
                assert_eq!(read_in(length, name, bytes), Ok(whole.clone()), "{record}");
            }
        }
    }
}

#[test]
fn an_error_in_a_later_part_has_its_line() {
    let text = format!("a,b\n{}3\n", "1,2\n".repeat(5000));
    let error = read_in(5000, "a.csv", text.as_bytes()).expect_err("a short row");
    assert!(error.what.starts_with("line 5002 of a.csv"), "{error}");
}

#[test]
fn rows_that_grow_without_bounds_are_rejected() {
    let names = Vec::from_iter((0..60).map(|at| format!("n{at:01000}")));
    let row = format!("a{}\n", ",b".repeat(59));
    let text = format!("{}\n{}", names.join(","), row.repeat(99));
    let error = read_in(text.len(), "a.csv", text.as_bytes()).expect_err("6 MB");
    assert_eq!(error.cause, crate::error::Cause::Size);
}
