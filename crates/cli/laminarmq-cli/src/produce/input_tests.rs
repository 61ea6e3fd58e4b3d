use std::io::{self, Read, Write as _};

use clap::FromArgMatches as _;
use laminarmq_input::options::Origin;
use laminarmq_input::warnings::Warnings;
use laminarmq_text::input::Input;

use super::ProduceArgs;
use super::reading::Reading;

/// A source that returns at most this many bytes per read.
struct Slow(io::Cursor<Vec<u8>>, usize);

impl Read for Slow {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let size = self.1.min(buffer.len());
        self.0.read(&mut buffer[..size])
    }
}

/// What `produce` makes of a file.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Got {
    /// `LINE VALUE`, `LINE ! REASON`, or the error that ended the input.
    pub(super) records: Vec<String>,
    pub(super) warnings: String,
}

fn read_in(size: usize, flags: &str, bytes: &[u8]) -> Got {
    let command = <ProduceArgs as clap::Args>::augment_args(clap::Command::new("produce"));
    let matches =
        command.try_get_matches_from(["produce", "t"].into_iter().chain(flags.split_whitespace()));
    let args = ProduceArgs::from_arg_matches(&matches.expect("good flags")).expect("good flags");
    let mut reading = Reading::with_warnings(&args, Warnings::default());
    let origin = Origin {
        name: args
            .file()
            .map_or("x".into(), |file| file.display().to_string()),
        is_file: true,
    };
    let source = Slow(io::Cursor::new(bytes.to_vec()), size);
    let mut input = Input::read(source, origin, reading.options.clone());
    let mut records = Vec::new();
    while let Some(chunk) = input.blocking_next() {
        let Ok(chunk) = chunk.map_err(|failure| records.extend(failure.render(false))) else {
            continue;
        };
        for (number, line) in (chunk.first..).zip(&chunk.lines) {
            let text = |parsed: laminarmq_input::record::Parsed<'_>| {
                String::from_utf8_lossy(&parsed.value.unwrap_or_default()).into_owned()
            };
            records.extend(match reading.parse(&chunk, number, line) {
                Ok(parsed) => parsed.map(|parsed| format!("{number} {}", text(parsed))),
                Err(error) => Some(format!("{number} ! {error}")),
            });
        }
    }
    let warnings = reading.options.warnings.text();
    Got { records, warnings }
}

/// Reads in one piece.
fn read_whole(flags: &str, bytes: impl AsRef<[u8]>) -> Got {
    read_in(usize::MAX, flags, bytes.as_ref())
}

/// Also checks that the size of the reads makes no difference.
#[track_caller]
pub(super) fn read(flags: &str, bytes: impl AsRef<[u8]>) -> Got {
    let whole = read_whole(flags, &bytes);
    for size in [1, 2, 7] {
        let got = read_in(size, flags, bytes.as_ref());
        assert_eq!(got.records, whole.records, "reads of {size} bytes");
    }
    whole
}

impl Got {
    /// Each record starts with the wanted text. `warning`: a part of the warnings, or empty for none.
    #[track_caller]
    pub(super) fn is(&self, records: &[&str], warning: &str) {
        let agrees = |(got, want): (&String, &&str)| {
            got == want
                || ((want.contains(" ! ") || want.starts_with("error")) && got.starts_with(want))
        };
        assert!(
            self.records.len() == records.len() && self.records.iter().zip(records).all(agrees),
            "{self:#?}"
        );
        assert!(
            self.warnings.contains(warning) && self.warnings.is_empty() == warning.is_empty(),
            "{self:#?}"
        );
    }
}

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).expect("memory");
    encoder.finish().expect("memory")
}

fn zstd(bytes: &[u8]) -> Vec<u8> {
    zstd::encode_all(bytes, 1).expect("memory")
}

#[test]
fn every_form_of_a_text_file_has_the_same_lines() {
    let text = "k1=v1\r\n\r\nk2=w\u{f6}\u{1f600}";
    let want = ["1 k1=v1", "2 ", "3 k2=w\u{f6}\u{1f600}"];
    let be: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
    let le = [b"\xff\xfe", &utf16(text)[..]].concat();
    let (start, end) = text.as_bytes().split_at(3);
    for bytes in [
        text.as_bytes().to_vec(),
        text.replace('\r', "").into_bytes(),
        [b"\xef\xbb\xbf", text.as_bytes()].concat(),
        [b"\xfe\xff", &be[..]].concat(),
        [gzip(start), gzip(end)].concat(),
        [zstd(start), zstd(end)].concat(),
        gzip(&le),
        le,
    ] {
        read("--input text", bytes).is(&want, "");
    }
    read("--input text --encoding utf-16le", utf16(text)).is(&want, "");
    read("--encoding windows-1252", b"\x80 \xfc\n").is(&["1 \u{20ac} \u{fc}"], "");
    read("--encoding shift_jis", b"\x93\xfa\x96\x7b").is(&["1 \u{65e5}\u{672c}"], "");
    read("--encoding windows-1252", "\u{feff}\u{fc}").is(&["1 \u{fc}"], "");
}

#[test]
fn raw_bytes_stay() {
    read("--raw", b"\xef\xbb\xbfa\r\nb\r").is(&["1 \u{feff}a\r", "2 b\r"], "");
    read("-D \\0", b"a\0b\0c\0").is(&["1 a", "2 b", "3 c"], "");
    read("--input text", b"\xef").is(&["1 \u{fffd}"], "");
    read("-K \\0", b"k\0v").is(&["1 v"], "");
    read("--raw", b"a\0").is(&["1 a\0"], "");
    read("", b"PAR1,a").is(&["1 PAR1,a"], "");
    read("", b"").is(&[], "");
    read("", b"\xef\xbb\xbf").is(&[], "");
    let packed = gzip(b"a");
    let unchanged = format!("1 {}", String::from_utf8_lossy(&packed));
    read("--input whole", &packed).is(&[&unchanged], "");
    for flags in ["--raw", "-D |||"] {
        read(flags, &packed).is(&[&unchanged], "--decompress");
        read(&format!("{flags} --decompress"), &packed).is(&["1 a"], "");
    }
}

#[test]
fn unreadable_input_is_rejected_with_advice() {
    for (bytes, says) in [
        (utf16("a=b\r\n"), "--encoding utf-16le"),
        (b"a\rb\r".to_vec(), "-D '\\r'"),
        (b"\xff\xfe\0\0a\0\0\0".to_vec(), "iconv"),
        (b"PK\x03\x04\n".to_vec(), "save a spreadsheet as CSV"),
        (b"BZh91AY&SY\x01\n".to_vec(), "bzip2"),
        (b"\xfd7zXZ\0\n".to_vec(), "XZ"),
        (gzip(b"PAR1\x15\n"), "Parquet"),
        (gzip(&zstd(b"a\n")), "Zstandard inside gzip"),
    ] {
        let got = read_whole("", &bytes);
        got.is(&["error: x "], "");
        assert!(got.records[0].contains(says), "{got:?}");
        let json = read_whole("--input json", &bytes).records.concat();
        assert!(
            !["-D", "--raw", "whole"]
                .iter()
                .any(|flag| json.contains(flag)),
            "{json}"
        );
    }
    read("", b"\xff\xfea\0\n\0b\0\x00\xdcc\0")
        .is(&["1 a", "error: line 2 of x is not valid UTF-16LE"], "");
}

#[test]
fn damaged_compression_is_an_error_and_ends_no_line() {
    let text = b"a\nincomplete";
    let packed = gzip(text);
    read("", &packed[..packed.len() - 3]).is(&["1 a", "error: x is truncated"], "");
    let mut flipped = packed.clone();
    flipped[packed.len() - 6] ^= 1;
    read("", flipped).is(&["1 a", "error: x has corrupt gzip data"], "");
    let packed = [zstd(text), zstd(b" line\n")].concat();
    read("", &packed[..packed.len() - 3]).is(&["1 a", "error: x is truncated"], "");
}

#[test]
fn json_documents_are_found_in_every_layout() {
    let (a, b) = (r#"{"id":1,"s":"],\"}{\\"}"#, r#"{"id":2,"l":[{},[]]}"#);
    let indented = "{\r\n  \"id\": 2,\r\n  \"l\": [\r\n{}, []]\r\n}";
    for (text, first, second) in [
        (format!("{a}\n\n \n{b}\n\n"), 1, 4),
        (format!("{a}{b}"), 1, 2),
        (format!("{a}\r{b}\r"), 1, 2),
        (format!("[{a},{b}]"), 1, 2),
        (format!("[\n  {a} ,\n  {indented}\n]\n"), 2, 3),
        (format!("{a}\n{indented}\n"), 1, 2),
        (format!("{a}{}{b}", "\n".repeat(500)), 1, 501),
    ] {
        for flags in ["--input json", "--input json-values"] {
            read(flags, &text).is(&[&format!("{first} {a}"), &format!("{second} {b}")], "");
        }
    }
    read("--input json", "[]").is(&[], "");
    read("--input json", "[1,\"a,\"][[2]]").is(&["1 1", "2 \"a,\"", "3 [2]"], "several arrays");
    read("--input json --from-line 3", "[1,2,3]").is(&["3 3"], "");
    read("--input json", r#"[{"key":"k","value":"v"}]"#).is(&["1 v"], "");
}

#[test]
fn malformed_line_of_json_lines_does_not_affect_the_others() {
    for bad in [
        r#"{"a":1"#,
        r#"{"a":"x"#,
        r#"{"a":1} x"#,
        r#"{"a":1}}"#,
        "text",
        r#"{"a":1 2}"#,
    ] {
        let text = format!("{bad}\n{{}}\n{bad}\n{{\"a\":\n{{}}\n{bad}");
        let invalid = |line| format!("{line} ! it is not JSON");
        read("--input json-values", text).is(
            &[
                &invalid(1),
                "2 {}",
                &invalid(3),
                &invalid(4),
                "5 {}",
                &invalid(6),
            ],
            "",
        );
    }
    read("--input json", "{\n\"\u{e4}\": NaN\n}")
        .is(&["1 ! it is not JSON: expected value at `NaN`"], "");
    read("--input json", b"\"\xfc\"").is(&["1 ! it is not UTF-8 (--encoding"], "");
}

#[test]
fn malformed_array_ends_the_input() {
    for (text, error) in [
        ("[1,2", "error: x ends inside an array"),
        (
            "1\n{\n\"a\":1\n",
            "error: x ends inside the document of line 2",
        ),
        (
            "[1,\n]",
            "error: line 2 of x is not valid JSON: a comma follows",
        ),
        (
            "[1,{}\n{}]",
            "error: line 2 of x is not valid JSON: a comma is missing",
        ),
        (
            "[1,\"a\n\"]",
            "error: line 1 of x is not valid JSON: a string is not closed",
        ),
    ] {
        read("--input json", text).is(&["1 1", error], "");
    }
}

#[test]
fn lines_that_suggest_another_format_are_written_with_a_warning() {
    let flag = "--input json-values";
    read("", "[\n{}\n]\n").is(&["1 [", "2 {}", "3 ]"], flag);
    read("", "{\n}").is(&["1 {", "2 }"], flag);
    read("", "{\"a\":1,\n \"b\":2}").is(&["1 {\"a\":1,", "2  \"b\":2}"], flag);
    read("", "[{},{}]\n").is(&["1 [{},{}]"], flag);
    read("", "{}{}").is(&["1 {}{}"], flag);
    read("a.jsonl.gz", "// note\n{}").is(&["1 // note", "2 {}"], flag);
    read("a.ndjson", "{}\n{,}").is(&["1 {}", "2 {,}"], flag);
    read("", "{}\n\n").is(&["1 {}", "2 "], "--skip-blank");
    read("", b"\xfc").is(&["1 \u{fffd}"], "--encoding");
    read("a.TSV", "a").is(&["1 a"], "--input csv");
    read("-k id", "{\"id\":1}").is(&["1 {\"id\":1}"], "-k .id");
    read("-k ./a", "a").is(&["1 a"], "--literal-key");
    read("--literal-key .a", "a").is(&["1 a"], "");
    read("--skip-blank --skip-lines 1", "title\n \na").is(&["3 a"], "");
    read("--input text", "[\n\n").is(&["1 [", "2 "], "");
    read("", "[INFO] a\n{x").is(&["1 [INFO] a", "2 {x"], "");
    read("", "[1]\n[2]").is(&["1 [1]", "2 [2]"], "");
}

#[test]
fn field_as_key_selects_the_format_that_has_fields() {
    read("-k .id", "[\n {\"id\": 1}\n]").is(&["2 {\"id\":1}"], "");
    read("-k .id", "{\"id\": 1}\n\n").is(&["1 {\"id\": 1}"], "");
    read("-k .id a.csv", "id\n1").is(&["2 {\"id\":\"1\"}"], "");
    read("--input text -k .[0]", "[1]").is(&["1 [1]"], "");
}
