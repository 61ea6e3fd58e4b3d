//! Translates the syntax of RE2 to that of the crate `regex`, in one pass. They differ in these points:
//!
//! | in RE2 | meaning |
//! |---|---|
//! | `\Q...\E` | literal text |
//! | `[`, `&&`, `--` and `~~` in a class, and `-` after `\w` | literal characters |
//! | `{` that begins no repetition, `\<`, `\>` | literal characters |
//! | `\d`, `\s`, `\w`, `\b` | know only ASCII |
//! | `\101`, `\p{^Greek}`, `\C` | an octal code, a negated class, any byte |
//! | `(?P<1st>...)` | the name may begin with a digit |
//!
//! What is invalid is copied, so that the crate reports it.

/// A translated character or escape sequence.
enum Atom {
    Character(String),
    Class(String),
}

impl Atom {
    fn literal(character: char) -> Self {
        Self::Character(regex::escape(character.encode_utf8(&mut [0; 4])))
    }

    fn text(&self) -> &str {
        let (Self::Character(text) | Self::Class(text)) = self;
        text
    }
}

struct Translator<'a> {
    rest: &'a str,
    output: String,
}

pub(super) fn translate(pattern: &str) -> String {
    let mut translator = Translator {
        rest: pattern,
        output: String::new(),
    };
    while let Some(character) = translator.next() {
        match character {
            '\\' => translator.escape_outside_class(),
            '[' => translator.class(),
            '(' if translator.skip_group_name() => translator.output.push_str("(?:"),
            '{' if !is_repetition(translator.rest) => translator.output.push_str(r"\{"),
            other => translator.output.push(other),
        }
    }
    translator.output
}

/// Whether the text after a `{` begins with `n}`, `n,}` or `n,m}`.
fn is_repetition(text: &str) -> bool {
    let after_maximum = after_number(text).map(|rest| match rest.strip_prefix(',') {
        Some(maximum) => after_number(maximum).unwrap_or(maximum),
        None => rest,
    });
    after_maximum.is_some_and(|rest| rest.starts_with('}'))
}

/// `None` unless the text begins with a number that has no leading zero.
fn after_number(text: &str) -> Option<&str> {
    let rest = text.trim_start_matches(|character: char| character.is_ascii_digit());
    let digits = text.len() - rest.len();
    (digits == 1 || digits > 1 && !text.starts_with('0')).then_some(rest)
}

impl<'a> Translator<'a> {
    fn next(&mut self) -> Option<char> {
        let mut characters = self.rest.chars();
        let next = characters.next();
        self.rest = characters.as_str();
        next
    }

    /// Consumes `prefix` if the input begins with it.
    fn skip(&mut self, prefix: &str) -> bool {
        let rest = self.rest.strip_prefix(prefix);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    /// Consumes the input up to and including `end`, or all of it.
    fn through(&mut self, end: &str) -> &'a str {
        let length = self.rest.find(end).map(|start| start + end.len());
        let (taken, rest) = self.rest.split_at(length.unwrap_or(self.rest.len()));
        self.rest = rest;
        taken
    }

    /// Consumes `?P<name>` or `?<name>`. No caller reads the groups of a match.
    fn skip_group_name(&mut self) -> bool {
        let name = self.rest.strip_prefix("?P<");
        let Some(name) = name.or_else(|| self.rest.strip_prefix("?<")) else {
            return false;
        };
        let is_in_name = |character: char| character.is_ascii_alphanumeric() || character == '_';
        match name.trim_start_matches(is_in_name).strip_prefix('>') {
            Some(rest) if !name.starts_with('>') => {
                self.rest = rest;
                true
            }
            _ => false,
        }
    }

    fn escape_outside_class(&mut self) {
        if self.skip("Q") {
            let quoted = self.through(r"\E");
            let quoted = quoted.strip_suffix(r"\E").unwrap_or(quoted);
            self.output.push_str(&regex::escape(quoted));
        } else if self.skip("b") {
            self.output.push_str(r"(?-u:\b)");
        } else if self.skip("B") {
            self.output.push_str(r"(?-u:\B)");
        } else if self.skip("C") {
            self.output.push_str("(?s-u:.)");
        } else {
            let atom = self.escape();
            self.output.push_str(atom.text());
        }
    }

    /// Translates what follows a backslash.
    fn escape(&mut self) -> Atom {
        let class = |text: &str| Atom::Class(text.to_owned());
        let is_octal = |character| matches!(character, '0'..='7');
        match self.next() {
            Some('d') => class("[0-9]"),
            Some('D') => class("[^0-9]"),
            Some('s') => class(r"[\t\n\f\r ]"),
            Some('S') => class(r"[^\t\n\f\r ]"),
            Some('w') => class("[0-9A-Za-z_]"),
            Some('W') => class("[^0-9A-Za-z_]"),
            Some(letter @ ('p' | 'P')) if self.skip("{^") => {
                let opposite = if letter == 'p' { 'P' } else { 'p' };
                Atom::Class(format!(r"\{opposite}{{{}", self.through("}")))
            }
            Some(letter @ ('p' | 'P')) => Atom::Class(format!(r"\{letter}{}", self.argument(1))),
            Some('x') => Atom::Character(format!(r"\x{}", self.argument(2))),
            // A single digit other than 0 would be a backreference.
            Some(first) if first == '0' || is_octal(first) && self.rest.starts_with(is_octal) => {
                self.octal(first)
            }
            Some(other) if other.is_ascii() && !other.is_ascii_alphanumeric() => {
                Atom::literal(other)
            }
            Some(other) => Atom::Character(format!(r"\{other}")),
            None => Atom::Character(r"\".to_owned()),
        }
    }

    /// Consumes text in braces, or else this many characters.
    fn argument(&mut self, characters: usize) -> String {
        if self.rest.starts_with('{') {
            self.through("}").to_owned()
        } else {
            (0..characters).filter_map(|_| self.next()).collect()
        }
    }

    /// Consumes up to two further digits.
    fn octal(&mut self, first: char) -> Atom {
        let mut code = first.to_digit(8).unwrap_or(0);
        let following = self.rest.chars().take(2);
        for digit in following.map_while(|character| character.to_digit(8)) {
            code = code * 8 + digit;
            self.next();
        }
        Atom::Character(format!(r"\x{{{code:x}}}"))
    }

    /// Translates what follows a `[`.
    fn class(&mut self) {
        let opening = if self.skip("^") { "[^" } else { "[" };
        self.output.push_str(opening);
        // The first item may be a `]`.
        while !self.rest.is_empty() {
            self.class_item();
            if self.skip("]") {
                self.output.push(']');
                return;
            }
        }
    }

    /// Translates a character, a range, or a class within a class.
    fn class_item(&mut self) {
        let Some(first) = self.class_atom() else {
            return;
        };
        self.output.push_str(first.text());
        if matches!(first, Atom::Character(_)) && !self.rest.starts_with("-]") && self.skip("-") {
            self.output.push('-');
            match self.class_atom() {
                Some(Atom::Character(last)) => self.output.push_str(&last),
                // A range cannot end with a class. The crate rejects only this form of one.
                Some(Atom::Class(_)) => self.output.push_str(r"\d"),
                None => {}
            }
        }
    }

    fn class_atom(&mut self) -> Option<Atom> {
        if self.is_at_named_class() {
            return Some(Atom::Class(self.through(":]").to_owned()));
        }
        Some(match self.next()? {
            '\\' => self.escape(),
            // After a `[`, the crate could take it for the start of a name.
            ':' => Atom::Character(r"\:".to_owned()),
            other => Atom::literal(other),
        })
    }

    /// Whether the input begins with a name such as `[:alpha:]`.
    fn is_at_named_class(&self) -> bool {
        self.rest.strip_prefix("[:").is_some_and(|name| {
            let name = name.strip_prefix('^').unwrap_or(name);
            let letters = name.bytes().take_while(u8::is_ascii_lowercase).count();
            letters > 0 && name[letters..].starts_with(":]")
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::patterns::{Alphabet, whole_name};

    #[test]
    fn patterns_match_the_same_names_as_in_re2() {
        for (pattern, matching, other) in [
            (r"shop\.[\w-.]+", "shop.orders-eu", "shop.a/b"),
            (r"\Qshop.\E.*", "shop.orders", "shopXorders"),
            (r"\Qa\\E|\Q(b", "(b", "a"),
            (r"\Qab\E+", "abb", "abab"),
            ("[a[]+", "a[", "]"),
            ("[]a]+", "a]", "["),
            ("[^]a]", "b", "]"),
            ("[a&&b~~c]+", "a&b~c", "d"),
            ("[+--]+", "+,-", "."),
            ("[a-c-e-]+", "b-e", "d"),
            ("[:alpha:]+", ":alph", "b"),
            ("[[:alpha:]-9[:^ascii:]]+", "b-9", "8"),
            (r"[^\W\d]+", "a_", "1"),
            (r"[\x41-\x{43}\055]+", "B-", "D"),
            ("a{2}b{1,}c{0,1}", "aabb", "abb"),
            ("a{,2}{b}{01}{", "a{,2}{b}{01}{", "aa"),
            (r"\<a\>\_", "<a>_", "a_"),
            (r"\1011\0", "A1\0", "A"),
            (r"\p{^Greek}\P{^Greek}\pL\p{Lu}", "aαbC", "ααbC"),
            (r"\w\d?\s?", "a1 ", "é"),
            (r"a\b.\B\C", "a--", "abc"),
            ("(?P<1st>a)(?<b>b)(?i)c", "abC", "Abc"),
        ] {
            for alphabet in [Alphabet::Ascii, Alphabet::Unicode] {
                let compiled = whole_name(pattern, alphabet).unwrap();
                assert!(compiled.is_match(matching.as_bytes()), "{pattern}");
                assert!(!compiled.is_match(other.as_bytes()), "{pattern}");
            }
        }
    }

    #[test]
    fn invalid_patterns_stay_invalid() {
        let patterns =
            r"[a [] [^ [a- [z-a] [+-\d] [\b] (a)\1 a\ \E \xg \p{Greek (?<=a)b (?P<>a) a)|(b *a";
        for pattern in patterns.split(' ') {
            assert!(whole_name(pattern, Alphabet::Ascii).is_err(), "{pattern}");
        }
    }
}
