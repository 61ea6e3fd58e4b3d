use laminarmq_input::record::split_key;

use super::*;

#[test]
fn a_line_is_split_at_the_first_delimiter() {
    assert_eq!(split_key(b"k=v=w", b"="), (Some(&b"k"[..]), &b"v=w"[..]));
    assert_eq!(split_key(b"=v", b"="), (Some(&b""[..]), &b"v"[..]));
    assert_eq!(split_key(b"v", b"="), (None, &b"v"[..]));
    assert_eq!(split_key(b"a::b", b"::"), (Some(&b"a"[..]), &b"b"[..]));
    assert_eq!(split_key(b"", b"::"), (None, &b""[..]));
}

#[test]
fn headers_are_names_and_values() {
    assert_eq!(
        parse_header("trace:a:b"),
        Ok((String::from("trace"), String::from("a:b")))
    );
    assert!(parse_header("trace").is_err());
    assert!(parse_header(":value").is_err());
}

#[test]
fn sizes_of_batches_are_bounded() {
    assert_eq!(parse_batch_bytes("1MiB"), Ok(1 << 20));
    assert!(parse_batch_bytes("0").is_err());
    assert!(parse_batch_bytes("1g").is_err());
}
