//! Rewrites what Confluent's registry prints or accepts, and the parser does not: a list as the
//! value of an option, and options after a single extension number.

use std::sync::LazyLock;

use regex::Regex;

use crate::limits::SCHEMA_BYTES_MAX;

/// A comment, a string, a word or a number, or another character.
static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
    let pattern =
        r#"//.*|/\*(?s:.*?)(?:\*/|$)|"(?:\\.|[^"\\\n])*"?|'(?:\\.|[^'\\\n])*'?|[\w.+-]+|\S"#;
    Regex::new(pattern).expect("it is valid")
});

/// `None`: the result is too large, because each item repeats the name of its option.
pub(super) fn respell(text: &str) -> Option<String> {
    let mut tokens = TOKEN
        .find_iter(text)
        .map(|token| token.as_str())
        .filter(|token| !token.starts_with("//") && !token.starts_with("/*"));
    let mut respelled = String::new();
    // The tokens of the present statement, or of one option in brackets.
    let mut clause = Vec::new();
    while let Some(token) = tokens.next() {
        match (&clause[..], token) {
            ([.., "="], "[") => {
                let separator = if clause[0] == "option" { ';' } else { ',' };
                let repetition = format!("{separator} {}", clause.join(" "));
                unroll(&mut tokens, &repetition, &mut respelled)?;
            }
            (["extensions", number], "[") => respelled.extend(["to ", number, " [ "]),
            _ => respelled.extend([token, " "]),
        }
        if matches!(token, ";" | "," | "[" | "{" | "}") {
            clause.clear();
        } else {
            clause.push(token);
        }
    }
    Some(respelled)
}

/// Copies the rest of a list, with `repetition` in place of each comma between its items.
fn unroll<'a>(
    tokens: impl Iterator<Item = &'a str>,
    repetition: &str,
    out: &mut String,
) -> Option<()> {
    let mut depth = 0;
    for token in tokens {
        match token {
            "]" if depth == 0 => break,
            "[" | "{" => depth += 1,
            "]" | "}" => depth -= 1,
            _ => {}
        }
        out.extend([
            if token == "," && depth == 0 {
                repetition
            } else {
                token
            },
            " ",
        ]);
        if out.len() > 2 * SCHEMA_BYTES_MAX {
            return None;
        }
    }
    Some(())
}
