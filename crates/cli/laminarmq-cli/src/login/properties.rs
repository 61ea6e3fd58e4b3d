//! Files of `KEY=VALUE` lines, as Java's `Properties` and kcat read them. Errors have the numbers of lines, never their text.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;
use std::str::Chars;

use laminarmq_text::encoding;

/// Enough for a bundle of root certificates within the file.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Keys that only librdkafka has. Its files have neither escapes nor continued lines, so a backslash is a part of the value.
const VERBATIM: [&str; 5] = [
    "sasl.password",
    "sasl.username",
    "ssl.ca.location",
    "ssl.certificate.location",
    "ssl.key.location",
];

const BLANKS: [char; 3] = [' ', '\t', '\u{c}'];

/// The last line of a key counts. It has no `Debug`, because values are secrets.
pub struct Properties(BTreeMap<String, String>);

impl Properties {
    /// `-` is standard input. The error continues the name of the file.
    pub fn read(path: &Path) -> Result<Self, String> {
        let mut bytes = Vec::new();
        let read = if path == Path::new("-") {
            io::stdin().take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)
        } else {
            File::open(path).and_then(|it| it.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        };
        if read.map_err(|error| error.to_string())? as u64 > FILE_BYTES_MAX {
            return Err(String::from("it exceeds the limit of 1 MiB"));
        }
        // Java's own encoding of these files is ISO 8859-1.
        let text = encoding::decode_file(&bytes);
        let text = text.unwrap_or_else(|_| bytes.iter().copied().map(char::from).collect());
        if text.contains('\0') || text.trim_start().starts_with("-----BEGIN") {
            return Err(String::from(
                "it is not a file of KEY=VALUE lines; --tls-ca and --tls-cert take certificates",
            ));
        }
        Self::parse(&text)
    }

    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let text = text.replace("\r\n", "\n");
        let mut lines = text
            .split(['\n', '\r'])
            .map(|it| it.trim_start_matches(BLANKS))
            .zip(1..);
        let mut values = BTreeMap::new();
        while let Some((line, number)) = lines.next() {
            if line.is_empty() || line.starts_with(['#', '!']) {
                continue;
            }
            if let Some((key, value)) = line.split_once('=')
                && VERBATIM.contains(&key.trim())
            {
                values.insert(key.trim().to_owned(), value.trim().to_owned());
                continue;
            }
            let mut whole = String::new();
            let mut last = line;
            while let Some(continued) = continued(last) {
                whole.push_str(continued);
                last = lines.next().map_or("", |(line, _)| line);
            }
            whole.push_str(last);
            let (key, value) = split(&whole);
            let (Some(key), Some(value)) = (unescape(key), unescape(value)) else {
                return Err(format!(
                    "line {number} has an invalid \\u escape; write a backslash as \\\\"
                ));
            };
            values.insert(key, value.trim().to_owned());
        }
        Ok(Self(values))
    }

    pub fn into_pairs(self) -> impl Iterator<Item = (String, String)> {
        self.0.into_iter()
    }

    /// Without surrounding white space, as Kafka reads it. It may be empty.
    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }
}

/// The line without its last backslash, unless that is escaped.
fn continued(line: &str) -> Option<&str> {
    let backslashes = line.len() - line.trim_end_matches('\\').len();
    line.strip_suffix('\\').filter(|_| backslashes % 2 == 1)
}

/// A key ends at the first `=`, `:` or blank that is not escaped.
fn split(line: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let end = line.find(|c: char| {
        let ends = !is_escaped && (c == '=' || c == ':' || BLANKS.contains(&c));
        is_escaped = !is_escaped && c == '\\';
        ends
    });
    let (key, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start_matches(BLANKS);
    (key, rest.strip_prefix(['=', ':']).unwrap_or(rest))
}

fn unescape(text: &str) -> Option<String> {
    let mut units = Vec::new();
    let mut chars = text.chars();
    while let Some(next) = chars.next() {
        let plain = match next {
            '\\' => match chars.next() {
                Some('u') => {
                    units.push(code_unit(&mut chars)?);
                    continue;
                }
                Some('t') => '\t',
                Some('n') => '\n',
                Some('r') => '\r',
                Some('f') => '\u{c}',
                Some(other) => other,
                None => break,
            },
            other => other,
        };
        units.extend_from_slice(plain.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).ok()
}

fn code_unit(chars: &mut Chars<'_>) -> Option<u16> {
    let unit = (0..4).try_fold(0, |unit, _| Some(unit * 16 + chars.next()?.to_digit(16)?));
    u16::try_from(unit?).ok()
}
