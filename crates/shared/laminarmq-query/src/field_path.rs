//! The path of a field in a JSON value, in the syntax of jq.
//!
//! | path | field |
//! |---|---|
//! | `.customer.id` | `id` in the object `customer` |
//! | `.Order ID` | a name extends to the next `.` or `[` |
//! | `.items[0].id`, `.items.0.id` | `id` in the first element of `items` |
//! | `."a.b"`, `.["a.b"]` | a name with any characters, as a JSON string |
//!
//! If the path leads to no field, all of it is tried as one name: CSV columns are called `No.` or `Price [EUR]`.

use super::json;
use super::quoting::listed;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FieldPath {
    /// As typed, without the first dot.
    text: String,
    /// `None`: the text is valid only as one name.
    steps: Option<Vec<Step>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Step {
    Name(String),
    Index(usize),
}

impl FieldPath {
    /// `None`: the text does not start with a dot, or is `.` or a relative file name.
    pub fn parse(typed: &str) -> Option<Self> {
        let text = typed.strip_prefix('.')?;
        (!text.is_empty() && !text.starts_with(['.', '/'])).then(|| Self {
            text: text.to_owned(),
            steps: steps(typed),
        })
    }

    /// Whether the path starts in an array.
    pub fn starts_with_index(&self) -> bool {
        match self.steps.as_deref() {
            Some([Step::Index(_), ..]) => true,
            Some([Step::Name(name), ..]) => name.parse::<usize>().is_ok(),
            _ => false,
        }
    }

    /// Like [`Self::parse`], where the text can only be a path, and so needs no dot before it.
    /// Each step reads the document again, so their number is limited.
    pub fn parse_bare(typed: &str) -> Option<Self> {
        const STEPS_MAX: usize = 16;
        let path = Self::parse(&format!(
            ".{}",
            typed
                .strip_prefix("$.")
                .or(typed.strip_prefix('.'))
                .unwrap_or(typed)
        ))?;
        (path.steps.as_ref().map_or(0, Vec::len) <= STEPS_MAX).then_some(path)
    }

    /// Like [`Self::find`], without the reason why there is none.
    pub fn get<'a>(&self, document: &'a [u8]) -> Option<&'a str> {
        self.look_up(json::text(document).ok()?).ok()?
    }

    fn look_up<'a>(&self, document: &'a str) -> Result<Option<&'a str>, String> {
        if let Some(steps) = &self.steps
            && let Some(found) = follow(document, steps)?
        {
            return Ok(Some(found));
        }
        json::field(document, &self.text)
    }

    /// The field of a document, as it is written there.
    pub fn find<'a>(&self, document: &'a [u8]) -> Result<&'a str, String> {
        self.find_or_advise(document, None)
    }

    /// Like [`Self::find`], for the path of a key, which the user may have meant as a text.
    pub fn find_key<'a>(&self, document: &'a [u8]) -> Result<&'a str, String> {
        self.find_or_advise(document, Some("--literal-key takes a key as it is"))
    }

    fn find_or_advise<'a>(
        &self,
        document: &'a [u8],
        advice: Option<&str>,
    ) -> Result<&'a str, String> {
        let lacking = |has: Option<&str>| {
            let path = &self.text;
            match &Vec::from_iter(has.into_iter().chain(advice))[..] {
                [] => format!("it has no field `.{path}`"),
                notes => format!("it has no field `.{path}` ({})", notes.join("; ")),
            }
        };
        let not_json = |why| format!("{}, since {why}", lacking(None));
        let document = json::text(document)?;
        self.look_up(document).map_err(not_json)?.ok_or_else(|| {
            let mut names = Vec::new();
            let _ = json::fields(document, |name, _| names.push(name));
            let has = (!names.is_empty()).then(|| format!("it has {}", listed(names)));
            lacking(has.as_deref())
        })
    }
}

fn follow<'a>(mut value: &'a str, steps: &[Step]) -> Result<Option<&'a str>, String> {
    for step in steps {
        let element = |index: usize| Ok::<_, String>(json::elements(value)?.get(index).copied());
        let next = match (step, value.starts_with('[')) {
            (Step::Name(name), false) => json::field(value, name)?,
            (Step::Name(name), true) => name.parse().map_or(Ok(None), element)?,
            (Step::Index(index), true) => element(*index)?,
            (Step::Index(_), false) => None,
        };
        let Some(next) = next else { return Ok(None) };
        value = next;
    }
    Ok(Some(value))
}

fn steps(mut path: &str) -> Option<Vec<Step>> {
    let mut steps = Vec::new();
    while !path.is_empty() {
        let bracket = path.strip_prefix(".[").or_else(|| path.strip_prefix('['));
        let (step, rest) = match bracket {
            Some(inner) if inner.starts_with(['"', '\'']) => {
                let (name, rest) = quoted_name(inner)?;
                (Step::Name(name), rest.strip_prefix(']')?)
            }
            Some(inner) => {
                let (index, rest) = inner.split_once(']')?;
                (Step::Index(index.parse().ok()?), rest)
            }
            None => match path.strip_prefix('.')? {
                name if name.starts_with(['"', '\'']) => {
                    quoted_name(name).map(|(name, rest)| (Step::Name(name), rest))?
                }
                name => {
                    let (name, rest) = name.split_at(name.find(['.', '[']).unwrap_or(name.len()));
                    (Step::Name(name.to_owned()), rest)
                }
            },
        };
        steps.push(step);
        path = rest;
    }
    Some(steps)
}

/// The name in quotes that `text` starts with, and the text after it.
fn quoted_name(text: &str) -> Option<(String, &str)> {
    if let Some(text) = text.strip_prefix('\'') {
        let (name, rest) = text.split_once('\'')?;
        return Some((name.to_owned(), rest));
    }
    let mut strings = serde_json::Deserializer::from_str(text).into_iter::<String>();
    let name = strings.next()?.ok()?;
    Some((name, &text[strings.byte_offset()..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    const DOCUMENT: &str = r#"{"Order ID":1,"items":[{"id":2},[3]],"a.b":4,"a":{"b":5,"x y":6},
        "Gr\u00f6\u00dfe":7,"No.":8,"Price [EUR]":9,"user.name":10,"2024":11,"q\"":12,"@id":13}"#;

    fn find(path: &str) -> Result<&'static str, String> {
        FieldPath::parse(path)
            .expect("a path")
            .find(DOCUMENT.as_bytes())
    }

    #[test]
    fn every_form_of_a_path() {
        for (path, want) in [
            (".Order ID", "1"),
            (r#".["Order ID"]"#, "1"),
            (".['Order ID']", "1"),
            (".items[0].id", "2"),
            (".items.0.id", "2"),
            (".items[1][0]", "3"),
            (".items.[1].[0]", "3"),
            (r#"."a.b""#, "4"),
            (".a.b", "5"),
            (r#"."a"."x y""#, "6"),
            (r#".a["x y"]"#, "6"),
            (".Gr\u{f6}\u{df}e", "7"),
            (".No.", "8"),
            (".Price [EUR]", "9"),
            (".user.name", "10"),
            (".2024", "11"),
            (r#"."q\"""#, "12"),
            (".@id", "13"),
        ] {
            assert_eq!(find(path), Ok(want), "{path}");
        }
    }

    #[test]
    fn path_to_no_field_is_an_error_that_lists_the_fields() {
        for path in [
            ".order id",
            ".items[2]",
            ".items[0",
            ".items[].id",
            ".a.b.c",
            ".\"a",
        ] {
            let error = find(path).expect_err(path);
            let want = format!("no field `{path}` (it has `Order ID`, `items`, ");
            assert!(
                error.contains(&want) && !error.contains("--literal-key"),
                "{error}"
            );
        }
        for text in ["id", ".", "...", "./a.txt", "../a"] {
            assert_eq!(FieldPath::parse(text), None);
        }
    }
}
