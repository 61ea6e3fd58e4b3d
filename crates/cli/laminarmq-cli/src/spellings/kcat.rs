//! Whole commands of kcat: `-C -t orders -o beginning -e`, also after `kcat` or `kafkacat`.
//!
//! kcat has one command, and a flag for each mode. A letter may follow another one (`-Ce`), and its value may follow
//! it directly (`-K:`).

use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};

use laminarmq_text::failure::Failure;

use super::flags::Means::Flag;
use super::flags::{Command, Table};
use super::native::KCAT_GROUP;
use super::{BROKERS, tables};

/// Letters with a value.
const WITH_VALUE: &[u8] = b"tpbzoDKkHFXcfsrdmGg";
/// Letters that select a mode.
const MODES: &[u8] = b"CPLQG";
/// Letters that change no result here: quiet, verbose, unbuffered.
const WITHOUT_EFFECT: &[u8] = b"qvuE";

/// The flags of a command, in order.
struct Parsed {
    mode: Option<u8>,
    flags: Vec<(u8, OsString)>,
    /// Files, or the topics of a group.
    others: Vec<OsString>,
}

/// Translates a command of kcat; `None`: it is none.
pub(super) fn translate(words: &[OsString]) -> Result<Option<Vec<OsString>>, Failure> {
    let Some(first) = words.first() else {
        return Ok(None);
    };
    let is_named = first == "kcat" || first == "kafkacat";
    let rest = if is_named { &words[1..] } else { words };
    // `-b a:9092 topic list` is a command of ours.
    let begins = |at: usize| {
        rest.get(at)
            .is_some_and(|word| word.as_bytes().starts_with(b"-"))
    };
    let has_brokers = rest
        .first()
        .is_some_and(|word| BROKERS.iter().any(|name| word == name));
    if !is_named && !(begins(0) && (begins(2) || !has_brokers)) {
        return Ok(None);
    }
    let Some(parsed) = parse(rest) else {
        return if is_named {
            Err(Failure::usage("these are not the flags of kcat").hint("`kcat -h` lists them"))
        } else {
            Ok(None)
        };
    };
    let has_topic = parsed.flags.iter().any(|(letter, _)| *letter == b't');
    match parsed.mode {
        Some(mode) => command(mode, parsed).map(Some),
        // kcat then reads or writes, whichever its input and output suggest.
        None if is_named || has_topic => Err(Failure::usage("kcat needs one of the modes -C, -P and -L here").hint(
            "`laminarmq consume TOPIC` reads, `laminarmq produce TOPIC` writes, `laminarmq cluster info` lists",
        )),
        None => Ok(None),
    }
}

/// `None`: these are not the flags of kcat.
fn parse(words: &[OsString]) -> Option<Parsed> {
    let mut mode = None;
    let mut flags = Vec::new();
    let mut others = Vec::new();
    let mut words = words.iter();
    while let Some(word) = words.next() {
        let Some(letters) = word
            .as_bytes()
            .strip_prefix(b"-")
            .filter(|letters| !letters.is_empty())
        else {
            others.push(word.clone());
            continue;
        };
        for (at, &letter) in letters.iter().enumerate() {
            if !letter.is_ascii_alphabetic() {
                return None;
            }
            if MODES.contains(&letter) {
                mode = Some(letter);
            }
            if !WITH_VALUE.contains(&letter) {
                flags.push((letter, OsString::new()));
                continue;
            }
            let value = match &letters[at + 1..] {
                b"" => words.next()?.clone(),
                attached => OsString::from_vec(attached.to_vec()),
            };
            flags.push((letter, value));
            break;
        }
    }
    Some(Parsed {
        mode,
        flags,
        others,
    })
}

fn command(mode: u8, parsed: Parsed) -> Result<Vec<OsString>, Failure> {
    let Parsed {
        mut flags,
        mut others,
        ..
    } = parsed;
    flags.retain(|(letter, _)| !(MODES[..4].contains(letter) || WITHOUT_EFFECT.contains(letter)));
    // -1 stands for any partition, or all; a count of 0 for no limit.
    flags.retain(|(letter, value)| {
        !((*letter == b'p' && value == "-1") || (*letter == b'c' && value == "0"))
    });
    if mode == b'Q' {
        return query(flags);
    }
    let topic = flags
        .iter()
        .position(|(letter, _)| *letter == b't')
        .map(|at| flags.remove(at).1);
    let mut words: Vec<OsString> = match mode {
        b'L' => match &topic {
            Some(_) => own(&["topic", "describe"]),
            None => own(&["cluster", "info", "--topics"]),
        },
        b'P' => own(&["produce"]),
        _ => own(&["consume"]),
    };
    let topic = match (topic, mode) {
        (None, b'G') if !others.is_empty() => Some(others.remove(0)),
        (None, b'P' | b'C' | b'G') => {
            let what = format_args!("kcat -{} needs a topic", char::from(mode));
            return Err(Failure::usage(what).hint("-t TOPIC names it"));
        }
        (topic, _) => topic,
    };
    words.extend(topic);
    match mode {
        b'P' => produce(&mut flags, &others, &mut words)?,
        b'C' | b'G' => consume(mode, &mut flags, &others, &mut words)?,
        _ => {}
    }
    for (letter, value) in flags {
        words.push(flag(letter));
        if WITH_VALUE.contains(&letter) {
            words.push(value);
        }
    }
    Ok(words)
}

fn produce(
    flags: &mut Vec<(u8, OsString)>,
    others: &[OsString],
    words: &mut Vec<OsString>,
) -> Result<(), Failure> {
    let lines = flags.iter().position(|(letter, _)| *letter == b'l');
    flags.retain(|(letter, _)| *letter != b'l');
    let has_colon_in_name = |header: &OsString| {
        header
            .to_string_lossy()
            .split('=')
            .next()
            .is_some_and(|name| name.contains(':'))
    };
    if let Some((_, header)) = flags
        .iter()
        .find(|(letter, value)| *letter == b'H' && has_colon_in_name(value))
    {
        let what = format_args!(
            "-H {}: the name of a header cannot contain a colon here",
            header.display()
        );
        return Err(Failure::usage(what).hint("kcat takes -H NAME=VALUE"));
    }
    if let Some((letter, _)) = flags.iter().find(|(letter, _)| b"cT".contains(letter)) {
        let what = format_args!(
            "`-{}` of kcat -P has no counterpart in laminarmq",
            char::from(*letter)
        );
        return Err(
            Failure::usage(what).hint("`head` and `tee` before `laminarmq produce` do the same")
        );
    }
    // Without -l each file is one record.
    match (lines, others) {
        (_, []) => {}
        (Some(_), [file]) => words.push(file.clone()),
        (None, [file]) => words.extend([
            file.clone(),
            OsString::from("--input"),
            OsString::from("whole"),
        ]),
        _ => {
            let what = "laminarmq writes one file at a time";
            return Err(Failure::usage(what)
                .hint("`cat FILE FILE | laminarmq produce TOPIC` writes their lines"));
        }
    }
    Ok(())
}

fn consume(
    mode: u8,
    flags: &mut Vec<(u8, OsString)>,
    others: &[OsString],
    words: &mut Vec<OsString>,
) -> Result<(), Failure> {
    if let Some(other) = others.first() {
        let what = format_args!("`{}`: laminarmq reads one topic at a time", other.display());
        return Err(Failure::usage(what).hint("start the command once for each topic"));
    }
    let mut from = None;
    let mut to = None;
    let mut is_stored = false;
    for (_, value) in flags.extract_if(.., |(letter, _)| *letter == b'o') {
        let text = value.to_string_lossy().into_owned();
        match (text.strip_prefix("s@"), text.strip_prefix("e@")) {
            (Some(time), _) => from = Some(millis(time)),
            (_, Some(time)) => to = Some(millis(time)),
            _ if text == "stored" => is_stored = true,
            _ => from = Some(text),
        }
    }
    let names_group = |(letter, value): &(u8, OsString)| {
        *letter == b'X' && value.as_bytes().starts_with(b"group.id=")
    };
    match (mode, is_stored) {
        (b'G', _) if from.is_some() => words[0] = OsString::from(KCAT_GROUP),
        (b'G', _) => {}
        (_, true) if flags.iter().any(names_group) => {}
        (_, true) => {
            return Err(Failure::usage("-o stored needs a group").hint("-X group.id=NAME names it"));
        }
        // Without `-o stored`, kcat -C reads from the beginning and ignores the offsets of a group.
        (_, false) => {
            flags.retain(|flag| !names_group(flag));
            from.get_or_insert_with(|| String::from("start"));
        }
    }
    if flags.iter().any(|(letter, _)| b"fJ".contains(letter)) {
        flags.retain(|(letter, _)| !b"KDO".contains(letter));
    }
    let place = match (from, to) {
        (Some(from), Some(to)) => Some(format!("{from}:{to}")),
        (None, Some(to)) => Some(format!("start:{to}")),
        (from, None) => from,
    };
    words.extend(
        place
            .into_iter()
            .flat_map(|place| [String::from("-o"), place])
            .map(OsString::from),
    );
    for (letter, _) in flags.iter_mut().filter(|(letter, _)| *letter == b'G') {
        *letter = b'g';
    }
    Ok(())
}

/// `-Q -t TOPIC:PARTITION:TIMESTAMP`: the offset of a time.
fn query(flags: Vec<(u8, OsString)>) -> Result<Vec<OsString>, Failure> {
    if flags.iter().all(|(letter, _)| *letter != b't') {
        let what = "kcat -Q needs -t TOPIC:PARTITION:TIMESTAMP";
        return Err(Failure::usage(what)
            .hint("`laminarmq topic describe TOPIC` shows the first and last offsets"));
    }
    let mut words = own(&["kcat-query"]);
    for (letter, value) in flags
        .into_iter()
        .filter(|(letter, _)| b"tbXF".contains(letter))
    {
        words.extend([flag(letter), value]);
    }
    Ok(words)
}

/// `-F` of `consume` is another flag.
fn flag(letter: u8) -> OsString {
    match letter {
        b'F' => OsString::from("--command-config"),
        _ => OsString::from(format!("-{}", char::from(letter))),
    }
}

/// The flags that mean something else in kcat than in our command.
pub(super) fn table(first: &str) -> Table {
    match first {
        "produce" => &[(&["-k"], Flag("--literal-key"))],
        _ => &[],
    }
}

/// Adds the defaults of kcat.
pub(super) fn finish(command: &mut Command, first: &str) {
    if first == "produce" {
        command.unless_given(tables::DECODING, &["--raw"]);
        command.unless_given(&["-q"], &["-q"]);
        command.unless_given(
            &["--partitioner"],
            &["--partitioner", "crc32", "--skip-zero-length"],
        );
    } else if command.has(&["--json"]) {
        command.note("the JSON is that of `laminarmq consume --json`: `value` for kcat's `payload`, `timestamp` for `ts`");
    }
}

/// A position for a time in milliseconds. Ours takes small numbers for seconds.
fn millis(text: &str) -> String {
    let small = text
        .parse()
        .ok()
        .filter(|millis| (0..100_000_000_000).contains(millis));
    match small.and_then(|millis| jiff::Timestamp::from_millisecond(millis).ok()) {
        Some(time) => format!("@{time}"),
        None => format!("@{text}"),
    }
}

fn own(words: &[&str]) -> Vec<OsString> {
    words.iter().map(OsString::from).collect()
}
