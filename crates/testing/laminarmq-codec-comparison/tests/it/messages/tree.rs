//! Parses `Debug` output into a tree, so that values of two implementations can be compared field by field
//! without a mapping for each message.

use laminarmq_kafka::ErrorCode;

/// A value, parsed from its `Debug` output.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Tree {
    /// `Name { field: value, .. }`
    Struct(String, Vec<(String, Tree)>),
    /// `Name(value, ..)`
    Tuple(String, Vec<Tree>),
    /// `[value, ..]`, and the values of a map.
    List(Vec<Tree>),
    /// Any other value: numbers, names, quoted text.
    Atom(String),
}

/// Types of the other implementation that only wrap a string or a number.
const WRAPPERS: [&str; 5] = [
    "TopicName",
    "BrokerId",
    "TransactionalId",
    "ProducerId",
    "GroupId",
];

impl Tree {
    pub(crate) fn of(value: &impl std::fmt::Debug) -> Self {
        let text = format!("{value:?}");
        let mut rest = text.as_str();
        let tree = parse(&mut rest);
        assert!(rest.is_empty(), "left {rest:?} of {text:?}");
        tree.plain()
    }

    /// Whether `Debug` hides the value. The module `security` compares such fields.
    pub(crate) fn is_secret(&self) -> bool {
        matches!(self, Self::Atom(text) if text == "<secret>")
    }

    /// Removes differences between the implementations: newtypes, buffers of records, names of error codes.
    fn plain(self) -> Self {
        match self {
            Self::Struct(name, fields) => {
                let plain = |(field, value): (String, Self)| {
                    let is_renamed = name == "TxnOffsetCommitRequest"
                        && field == "generation_id_or_member_epoch";
                    (
                        if is_renamed {
                            "generation_id".to_owned()
                        } else {
                            field
                        },
                        value.plain(),
                    )
                };
                let fields = fields.into_iter().map(plain).collect();
                Self::Struct(name, fields)
            }
            Self::List(values) => Self::List(values.into_iter().map(Self::plain).collect()),
            Self::Tuple(name, mut values) if WRAPPERS.contains(&name.as_str()) => {
                values.remove(0).plain()
            }
            Self::Tuple(name, mut values) if name == "Records" => match values.remove(0) {
                Self::Tuple(_, mut pieces) => match pieces.remove(0) {
                    Self::List(pieces) => Self::Tuple("Some".to_owned(), pieces),
                    other => panic!("pieces are a list, not {other:?}"),
                },
                null => {
                    assert_eq!(null, Self::Atom("Null".to_owned()));
                    Self::Atom("None".to_owned())
                }
            },
            Self::Tuple(name, values) => {
                Self::Tuple(name, values.into_iter().map(Self::plain).collect())
            }
            Self::Atom(text) => {
                let known = ErrorCode::ALL.iter().find(|c| c.name() == Some(&text));
                match (known, text.strip_prefix("error ")) {
                    (Some(code), _) => Self::Atom(code.0.to_string()),
                    (None, Some(number)) => Self::Atom(number.to_owned()),
                    (None, None) => Self::Atom(text),
                }
            }
        }
    }

    /// Asserts that each field of `self` has the same value in `theirs`. Fields that only `theirs` has must
    /// be in `later`.
    pub(crate) fn assert_in(&self, theirs: &Self, later: &[&str], context: &str) {
        match (self, theirs) {
            (Self::Struct(name, ours), Self::Struct(_, theirs)) => {
                let is_shared = |(field, _): &&(String, Self)| {
                    !super::later::OWN_FIELDS.contains(&format!("{name}.{field}").as_str())
                };
                for (field, value) in ours.iter().filter(is_shared) {
                    let Some((_, their_value)) = theirs.iter().find(|(f, _)| f == field) else {
                        panic!("{name}.{field} is unknown to them: {context}");
                    };
                    value.assert_in(their_value, later, &format!("{name}.{field} of {context}"));
                }
                for (field, _) in theirs {
                    let known =
                        ours.iter().any(|(f, _)| f == field) || field == "unknown_tagged_fields";
                    assert!(
                        known || later.contains(&format!("{name}.{field}").as_str()),
                        "{name}.{field} is unknown to us: {context}"
                    );
                }
            }
            (Self::Tuple(a, ours), Self::Tuple(b, theirs)) if a == b => {
                assert_eq!(ours.len(), theirs.len(), "{context}");
                for (ours, theirs) in ours.iter().zip(theirs) {
                    ours.assert_in(theirs, later, context);
                }
            }
            (Self::List(ours), Self::List(theirs)) => {
                assert_eq!(ours.len(), theirs.len(), "{context}");
                for (ours, theirs) in ours.iter().zip(theirs) {
                    ours.assert_in(theirs, later, context);
                }
            }
            (ours, Self::Atom(theirs)) if ours.is_secret() => {
                assert!(theirs.starts_with("b\""), "{context}");
            }
            _ => assert_eq!(self, theirs, "{context}"),
        }
    }
}

fn parse(rest: &mut &str) -> Tree {
    if rest.starts_with('[') {
        return Tree::List(parse_list(rest, '[', ']', parse));
    }
    if rest.starts_with('"') || rest.starts_with("b\"") {
        return Tree::Atom(quoted(rest));
    }
    if rest.starts_with('{') {
        return Tree::List(parse_list(rest, '{', '}', |entry| parse_field(entry).1));
    }
    let end = rest
        .find(['{', '(', ',', '}', ')', ']'])
        .unwrap_or(rest.len());
    let (name, tail) = rest.split_at(end);
    let name = name.trim_end().to_owned();
    *rest = tail;
    match tail.chars().next() {
        Some('{') => Tree::Struct(name, parse_list(rest, '{', '}', parse_field)),
        Some('(') => Tree::Tuple(name, parse_list(rest, '(', ')', parse)),
        _ => Tree::Atom(name),
    }
}

fn parse_field(rest: &mut &str) -> (String, Tree) {
    let (name, tail) = rest.split_once(": ").expect("a field has a value");
    *rest = tail;
    // `match` is a keyword.
    let name = if name == "_match" { "match_name" } else { name };
    (name.to_owned(), parse(rest))
}

fn parse_list<T>(rest: &mut &str, open: char, close: char, item: fn(&mut &str) -> T) -> Vec<T> {
    let mut items = Vec::new();
    *rest = rest
        .strip_prefix(open)
        .expect("the caller saw it")
        .trim_start();
    loop {
        if let Some(tail) = rest.strip_prefix(close) {
            *rest = tail;
            return items;
        }
        let length = rest.len();
        items.push(item(rest));
        assert!(rest.len() < length, "no value at {rest:?}");
        *rest = rest.trim_start_matches([',', ' ']);
    }
}

fn quoted(rest: &mut &str) -> String {
    let open = rest.find('"').expect("the caller saw it");
    let mut escaped = false;
    for (i, c) in rest[open + 1..].char_indices() {
        match c {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            '"' => {
                let (text, tail) = rest.split_at(open + 1 + i + 1);
                *rest = tail;
                return text.to_owned();
            }
            _ => {}
        }
    }
    panic!("no end of {rest:?}");
}
