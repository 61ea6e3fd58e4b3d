use super::super::envelope::is_exported;
use super::*;

fn parser(form: Form, key: &str) -> Parser {
    let key = FieldPath::parse(key).map_or(Key::None, Key::Field);
    Parser::new(form, key, Warnings::default())
}

/// Key and value of a line, with a space between them.
fn parse(parser: &mut Parser, line: &str) -> Result<String, String> {
    let parsed = parser.parse(line.as_bytes())?.expect("a record");
    let text = |bytes: Option<Cow<'_, [u8]>>| match bytes {
        None => String::from("-"),
        Some(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
    };
    Ok(format!("{} {}", text(parsed.key), text(parsed.value)))
}

#[test]
fn keys_come_from_fields_with_all_their_digits() {
    let line = r#"{"id":18446744073709551617, "c":{"id":"c\u002d1"},"none":null,"x":1.10e3}"#;
    for (path, key) in [
        (".id", "18446744073709551617"),
        (".c.id", "c-1"),
        (".none", "-"),
        (".x", "1.10e3"),
    ] {
        let got = parse(&mut parser(Form::Text, path), line);
        assert_eq!(got, Ok(format!("{key} {line}")));
    }
    assert!(parse(&mut parser(Form::Text, ".id"), "plain").is_err());
    assert!(parse(&mut parser(Form::Text, ".id"), r#"{"id":1"#).is_err());
    assert_eq!(parser(Form::Text, ".id").parse(b" "), Ok(None));
}

#[test]
fn values_keep_their_digits_order_and_repeated_fields() {
    let value = r#"{"z":123456789012345678901,"a":0.1234567890123456789,"z":1E+400,"s":"a \" \\","n":-0.0}"#;
    let spaced = value.replace(",\"", ",\n  \"");
    let line = format!(
        r#"{{"key":12345678901234567890123,"value": {spaced},"headers":["id",99999999999999999999]}}"#
    );
    let mut records = parser(Form::Json, "");
    assert_eq!(
        parse(&mut records, &line),
        Ok(format!("12345678901234567890123 {value}"))
    );
    let headers = records
        .parse(line.as_bytes())
        .expect("JSON")
        .expect("a record")
        .headers;
    assert_eq!(
        headers,
        [(String::from("id"), Some(b"99999999999999999999".to_vec()))]
    );
    assert_eq!(records.warnings.text(), "");
    assert_eq!(
        parse(&mut parser(Form::JsonValues, ".a"), &spaced),
        Ok(format!("0.1234567890123456789 {value}"))
    );
}

#[test]
fn exported_records_come_back_whole() {
    let line = br#"{"topic":"t","partition":2,"offset":9,"timestamp":5,"key_base64":"//79","value":null,
        "headers":[{"key":"a","value":"b"},{"key":"c","value_base64":"/w=="},{"key":"d","value":null}],"topic_config":{},"compression":"zstd"}"#;
    assert!(is_exported(line));
    let want = Parsed {
        partition: Some(2),
        timestamp: Some(5),
        key: Some(Cow::Borrowed(b"\xff\xfe\xfd")),
        value: None,
        headers: vec![
            (String::from("a"), Some(b"b".to_vec())),
            (String::from("c"), Some(b"\xff".to_vec())),
            (String::from("d"), None),
        ],
    };
    let mut records = parser(Form::Json, "");
    assert_eq!(records.parse(line), Ok(Some(want)));
    let kcat = r#"{"topic":"t","partition":0,"offset":1,"tstype":"create","ts":5,"broker":1,"headers":["a","b"],"key":"k","payload":"v"}"#;
    assert_eq!(parse(&mut records, kcat).as_deref(), Ok("k v"));
    assert_eq!(records.warnings.text(), "");
    assert!(!is_exported(b"{\"topic\":\"t\",\"value\":1}") && !is_exported(b"text"));
    for line in [
        "text",
        "{}",
        "[1]",
        r#"{"value":1,"partition":-1}"#,
        r#"{"value_base64":"?"}"#,
        r#"{"value":1 2}"#,
    ] {
        assert!(parse(&mut records, line).is_err(), "{line}");
    }
}

#[test]
fn a_line_that_only_resembles_a_record_is_rejected() {
    for (line, named) in [
        (
            r#"{"sensor":"t1","value":21.5,"unit":"C"}"#,
            ": `sensor`, `unit` (",
        ),
        (r#"{"topic":"hall/t1","value":21.5}"#, ": `topic` ("),
        (r#"{"offset":3,"value":21.5}"#, ": `offset` ("),
        (
            r#"{"partition":1,"offset":0.5,"value":21.5}"#,
            ": `offset` (",
        ),
        (r#"{"value":21.5,"payload":1}"#, ": `payload` ("),
        (r#"{"value":1,"value":21.5}"#, ": `value` ("),
        (r#"{"ts":1,"timestamp":2,"value":21.5}"#, ": `ts` ("),
        (
            r#"{"value":21.5,"headers":[{"key":"a","val":1}]}"#,
            ": `headers[].val` (",
        ),
        (
            r#"{"timestamp":1700000000,"value":21.5}"#,
            "looks like seconds",
        ),
    ] {
        let error = parse(&mut parser(Form::Json, ""), line).expect_err(line);
        assert!(
            error.contains(named) && error.contains("--input json-values"),
            "{line}: {error}"
        );
        assert_eq!(
            parse(&mut parser(Form::JsonValues, ""), line),
            Ok(format!("- {line}"))
        );
    }
}

#[test]
fn first_document_decides_whether_all_are_values() {
    let mut values = parser(Form::Json, "");
    for line in [r#"{"id":1,"key":"k"}"#, r#"{"id":2,"value":3}"#, "7"] {
        assert_eq!(parse(&mut values, line), Ok(format!("- {line}")));
    }
    assert!(parse(&mut parser(Form::Json, ""), r#"{"key":"k"}"#).is_err());
}
