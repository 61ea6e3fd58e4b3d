use super::input_tests::{Got, read};

const ANN: &str = r#"{"id":"1","name":"Ann"}"#;

#[track_caller]
fn csv(flags: &str, bytes: impl AsRef<[u8]>) -> Got {
    read(&format!("--input csv {flags}"), bytes)
}

#[test]
fn quotes_hide_separators_and_line_ends() {
    let want = [
        r#"2 {"id":"1","name":"a \"b\", c\n\nd"}"#,
        r#"6 {"id":"2","name":"5\" wide"}"#,
    ];
    for end in ["\n", "\r\n", "\r", "\r\r\n"] {
        let text = "id,name\n1,\"a \"\"b\"\", c\n\nd\"\n\n2,5\" wide\n".replace('\n', end);
        csv("", &text).is(&want, "");
        csv("--from-line 3", &text).is(&want[1..], "");
    }
    csv("", "\"a,b,c\";d\n1;2").is(&[r#"2 {"a,b,c":"1","d":"2"}"#], "");
    csv("", "a\n\"Big\" Al").is(&[r#"2 {"a":"Big Al"}"#], "after a closing quote");
}

#[test]
fn every_form_of_a_table_has_the_same_record() {
    for (flags, text, line, warning) in [
        ("", "id;name\n1;Ann", 2, ""),
        ("", "id\tname\n1\tAnn", 2, ""),
        ("", "id|name\n1|Ann", 2, ""),
        ("", "\u{feff}\"id\",name \n1,Ann", 2, ""),
        ("", "sep=:\nid:name\n1:Ann", 3, ""),
        ("", "\n,,\nid,name,\n1,Ann,\n,,\n , \n,", 4, ""),
        ("", "id,name,\n1,Ann", 2, ""),
        ("", "id,name\n1,Ann,", 2, ""),
        ("", "id, name\n1, \"Ann\" ", 2, "--csv-spaces keep"),
        ("", "id | name\n 1 | Ann", 2, "--csv-spaces keep"),
        ("", "Orders,\nid,name\n1,Ann", 3, "--skip-lines"),
        ("", "Orders, March\n\nid;name\n1;Ann", 4, "--skip-lines"),
        ("", "# From: a\n# To: b\nid,name\n1,Ann", 4, "--skip-lines"),
        ("--skip-lines 2", "\"a,b\nc,d\nid,name\n1,Ann", 4, ""),
        ("--csv-separator :", "id:name\n1:Ann", 2, ""),
        ("--csv-spaces trim", "id,name\n1 , Ann", 2, ""),
        ("--columns id,name", "1;Ann", 1, ""),
        ("-D \\r", "id,name\r1,Ann\r", 2, ""),
        ("-D ~", "id,name~\r\n1,Ann~\r\n", 2, ""),
    ] {
        csv(flags, text).is(&[&format!("{line} {ANN}")], warning);
    }
}

#[test]
fn a_table_with_two_readings_needs_the_flag_that_the_error_names() {
    let german = "Name, Vorname;Betrag, EUR\nLee, Ann;12,5";
    let by_semicolon = r#"2 {"Name, Vorname":"Lee, Ann","Betrag, EUR":"12,5"}"#;
    for (text, flags, record) in [
        (german, "--csv-separator ;", by_semicolon),
        (
            "a,b;c\n1,2;3",
            "--csv-separator ,",
            r#"2 {"a":"1","b;c":"2;3"}"#,
        ),
        ("tags\na;b\nc;d", "--skip-lines 0", r#"2 {"tags":"a;b"}"#),
        ("tags\na;b\nc;d", "--skip-lines 1", r#"3 {"a":"c","b":"d"}"#),
        ("1,a\n2,b", "--skip-lines 0", r#"2 {"1":"2","a":"b"}"#),
        ("1,a\n2,b", "--columns a,b", r#"1 {"a":"1","b":"a"}"#),
    ] {
        let rejected = csv("", text);
        rejected.is(&["error: "], "");
        let advice = rejected.records.concat().replace('\'', "");
        assert!(advice.contains(flags), "{advice}");
        assert_eq!(csv(flags, text).records[0], record);
    }
}

#[test]
fn doubtful_tables_get_a_warning() {
    csv("", "a,b\n1, 2").is(&[r#"2 {"a":"1","b":" 2"}"#], "--csv-spaces trim");
    csv("", "a,b,\n1,2,3").is(&[r#"2 {"a":"1","b":"2","column3":"3"}"#], "has no name");
    csv("", "a\nTotal").is(&[r#"2 {"a":"Total"}"#], "totals");
    csv("", "a\na").is(&[r#"2 {"a":"a"}"#], "repeats");
    csv("", "a,b\n").is(&[], "no rows");
    assert!(
        csv("", "a,b\n,kg\nx,1\ny,2")
            .warnings
            .contains("--from-line 3")
    );
    csv("--csv-spaces keep", "a, b\n1, 2").is(&[r#"2 {"a":"1","b":" 2"}"#], "");
    csv("", "a, b\n\" 1 \", \"2, 3\"").is(&[r#"2 {"a":" 1 ","b":"2, 3"}"#], "--csv-spaces keep");
    csv("", ",a\n0,x\n1,y").is(
        &[
            r#"2 {"column1":"0","a":"x"}"#,
            r#"3 {"column1":"1","a":"y"}"#,
        ],
        "",
    );
}

#[test]
fn every_column_gets_a_name_of_its_own() {
    let want = r#"2 {"a":"1","a_3":"2","a_2":"3","column4_2":"4","column4":"5","a_4":"6"}"#;
    csv("", "a,a,a_2,,column4,a\n1,2,3,4,5,6").is(&[want], "`a_3`, `a_4`");
}

#[test]
fn invalid_row_does_not_affect_the_others() {
    for (row, why) in [
        (&b"2"[..], "it has 1 field "),
        (b"2,a,b", "it has 3 fields "),
        (b"2,\"24 monitor", "a quote is not closed"),
        (b"2,J\xfcrgen", "it is not UTF-8 (--encoding"),
    ] {
        for next in ["1,Ann", "1,\"Ann\""] {
            let text = [b"id,name\n", row, b"\n1,Ann\n", next.as_bytes()].concat();
            csv("", text).is(
                &[
                    &format!("2 ! {why}"),
                    &format!("3 {ANN}"),
                    &format!("4 {ANN}"),
                ],
                "",
            );
        }
    }
    csv("", "id,\"name\na,Ann").is(&["error: line 1 of x is not a valid header: a quote"], "");
    csv("--encoding cp1252", b"\xfc\n\xe4").is(&["2 {\"\u{fc}\":\"\u{e4}\"}"], "");
}
