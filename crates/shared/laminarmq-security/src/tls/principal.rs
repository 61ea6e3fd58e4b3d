//! Kafka's `ssl.principal.mapping.rules`: `DEFAULT` or `RULE:pattern/replacement/[L|U]`, separated by commas.
//!
//! The first rule whose pattern matches the whole subject decides. A subject must give the same user as in Kafka, because ACLs
//! move from there; so patterns and replacements have Java's meaning.

use super::TlsError;
use regex::{Captures, Regex};

/// Bounds what a connection and a line of the audit log hold.
const USER_BYTES_MAX: usize = 1024;

#[derive(Debug, Clone)]
pub struct PrincipalRules(Vec<Rule>);

#[derive(Debug, Clone)]
enum Rule {
    Default,
    Replace {
        whole: Regex,
        pattern: Regex,
        replacement: Vec<Piece>,
        case: fn(&str) -> String,
    },
}

#[derive(Debug, Clone, Copy)]
enum Piece {
    Literal(char),
    Group(usize),
}

impl PrincipalRules {
    pub fn parse(text: &str) -> Result<Self, TlsError> {
        let separator = |it: char| it == ',' || it.is_whitespace() || it == '\u{feff}';
        let mut rules = Vec::new();
        let mut rest = text.trim_start_matches(separator);
        while !rest.is_empty() || rules.is_empty() {
            let (rule, after) = Rule::parse(rest).map_err(|problem| {
                TlsError::new(format!(
                    "rule {} {problem}; write DEFAULT or RULE:pattern/replacement/ with an optional L or U, \
                     such as RULE:^CN=([^,]+).*$/$1/L,DEFAULT",
                    rules.len() + 1
                ))
            })?;
            rules.push(rule);
            rest = after.trim_start_matches(separator);
        }
        Ok(Self(rules))
    }

    /// The error continues "the certificate".
    pub fn user(&self, subject: &str) -> Result<String, String> {
        let problem = match self.0.iter().find_map(|rule| rule.apply(subject)) {
            None => "matches no rule",
            Some(user) if user.is_empty() => "gives an empty user name",
            Some(user) if user.len() > USER_BYTES_MAX => {
                "gives a user name of more than 1024 bytes"
            }
            Some(user) => return Ok(user),
        };
        let shown: String = subject.chars().take(256).collect();
        Err(format!(
            "has the subject {shown:?}, which {problem}; change --tls-principal-rules"
        ))
    }
}

impl Rule {
    /// Returns the text after the rule too.
    fn parse(text: &str) -> Result<(Self, &str), String> {
        let (rule, rest) = if let Some(rest) = text.strip_prefix("DEFAULT") {
            (Self::Default, rest)
        } else {
            let rest =
                (text.strip_prefix("RULE:")).ok_or("starts with neither DEFAULT nor RULE:")?;
            let (pattern, rest) = field(rest).ok_or("has no / after its pattern")?;
            let (replacement, rest) = field(rest).ok_or("has no / after its replacement")?;
            let (case, rest): (fn(&str) -> String, _) = match rest.split_at_checked(1) {
                Some(("L", rest)) => (str::to_lowercase, rest),
                Some(("U", rest)) => (str::to_uppercase, rest),
                _ => (str::to_owned, rest),
            };
            let source = translate(pattern);
            let pattern = compile(&source)?;
            let rule = Self::Replace {
                whole: compile(&format!(r"\A(?:{source})\z"))?,
                replacement: pieces(replacement, &pattern)?,
                pattern,
                case,
            };
            (rule, rest)
        };
        match rest.trim_start().chars().next() {
            None | Some(',') => Ok((rule, rest)),
            Some(other) => Err(format!(
                "is followed by {other:?} instead of a comma (a / within a rule is written \\/)"
            )),
        }
    }

    fn apply(&self, subject: &str) -> Option<String> {
        match self {
            Self::Default => Some(subject.to_owned()),
            Self::Replace {
                whole,
                pattern,
                replacement,
                case,
            } => {
                (whole.is_match(subject)).then(|| case(&replace_all(subject, pattern, replacement)))
            }
        }
    }
}

/// Splits at the first `/` that is not escaped.
fn field(text: &str) -> Option<(&str, &str)> {
    let mut escaped = false;
    text.split_once(|c| {
        let ends = c == '/' && !escaped;
        escaped = c == '\\' && !escaped;
        ends
    })
}

fn compile(source: &str) -> Result<Regex, String> {
    Regex::new(source).map_err(|error| {
        let text = error.to_string();
        let reason = text.lines().last().unwrap_or_default();
        let reason = reason.trim_start_matches("error: ");
        format!("has an invalid pattern: {reason}")
    })
}

/// Rewrites the escapes that mean something else in Java. Its classes have only ASCII characters.
fn translate(mut java: &str) -> String {
    const CLASSES: [(&str, &str); 14] = [
        ("d", "[0-9]"),
        ("D", "[^0-9]"),
        ("w", "[[:word:]]"),
        ("W", "[[:^word:]]"),
        ("s", "[[:space:]]"),
        ("S", "[[:^space:]]"),
        ("p{Alpha}", "[[:alpha:]]"),
        ("p{Alnum}", "[[:alnum:]]"),
        ("p{Digit}", "[0-9]"),
        ("p{XDigit}", "[[:xdigit:]]"),
        ("p{Lower}", "[a-z]"),
        ("p{Upper}", "[A-Z]"),
        ("p{Punct}", "[[:punct:]]"),
        ("p{Space}", "[[:space:]]"),
    ];
    let mut out = String::new();
    while let Some((before, rest)) = java.split_once('\\') {
        out.push_str(before);
        if let Some((name, class)) = CLASSES.iter().find(|it| rest.starts_with(it.0)) {
            out.push_str(class);
            java = &rest[name.len()..];
        } else if let Some(rest) = rest.strip_prefix('Q') {
            let (literal, rest) = rest.split_once("\\E").unwrap_or((rest, ""));
            out.push_str(&regex::escape(literal));
            java = rest;
        } else {
            let mut characters = rest.chars();
            let next = characters.next();
            if next.is_none_or(|it| it.is_ascii() && !matches!(it, '<' | '>')) {
                out.push('\\');
            }
            out.extend(next);
            java = characters.as_str();
        }
    }
    out + java
}

fn pieces(replacement: &str, pattern: &Regex) -> Result<Vec<Piece>, String> {
    let mut pieces = Vec::new();
    let mut rest = replacement.chars();
    while let Some(character) = rest.next() {
        pieces.push(match character {
            '\\' => Piece::Literal(rest.next().unwrap_or('\\')),
            '$' => {
                let (piece, after) = reference(rest.as_str(), pattern)
                    .ok_or("has a $ in its replacement that names no group of the pattern")?;
                rest = after.chars();
                piece
            }
            other => Piece::Literal(other),
        });
    }
    Ok(pieces)
}

/// Reads what follows a `$`: a name in braces, or as many digits as name a group. Kafka keeps a number that is too high as text.
fn reference<'a>(text: &'a str, pattern: &Regex) -> Option<(Piece, &'a str)> {
    if let Some(rest) = text.strip_prefix('{') {
        let (name, rest) = rest.split_once('}')?;
        let group = pattern.capture_names().position(|it| it == Some(name))?;
        return Some((Piece::Group(group), rest));
    }
    let groups = pattern.captures_len();
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let longest = (1..=digits).rev().find_map(|length| {
        let group = text[..length]
            .parse()
            .ok()
            .filter(|number| *number < groups)?;
        Some((Piece::Group(group), &text[length..]))
    });
    longest.or((digits > 0 && groups > 1).then_some((Piece::Literal('$'), text)))
}

/// Unlike `Regex::replace_all`, Java also replaces an empty match that directly follows another match.
fn replace_all(subject: &str, pattern: &Regex, replacement: &[Piece]) -> String {
    let mut out = String::new();
    let mut copied = 0;
    let mut from = Some(0);
    while let Some(captures) = from.and_then(|at| pattern.captures_at(subject, at)) {
        let found = captures.get_match();
        out.push_str(&subject[copied..found.start()]);
        expand(replacement, &captures, &mut out);
        copied = found.end();
        from = if found.is_empty() {
            let next = subject[copied..].chars().next();
            next.map(|it| copied + it.len_utf8())
        } else {
            Some(copied)
        };
    }
    out + &subject[copied..]
}

fn expand(replacement: &[Piece], captures: &Captures<'_>, out: &mut String) {
    for piece in replacement {
        match *piece {
            Piece::Literal(character) => out.push(character),
            Piece::Group(group) => out.extend(captures.get(group).map(|it| it.as_str())),
        }
    }
}
