//! "Did you mean": finds the known name of which a typed one is a misspelling.
//!
//! A wrong suggestion is worse than none, because it is followed: `rename` is three edits from `create`, and `grep` two
//! from `group`.

/// Names from this length on may have two mistakes, shorter ones one.
const LONG_NAME: usize = 9;
/// In a shorter name, one edit makes another word.
const NAME_MIN: usize = 3;

/// The candidate that differs from `typed` only in case and separators, or by a slip of the fingers: a letter that is
/// missing, added, wrong, or swapped with the next one.
pub fn nearest<'a>(typed: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let typed = letters(typed);
    let misspelt = candidates.into_iter().filter_map(|candidate| {
        let known = letters(candidate);
        let edits_max = match known.len() {
            ..NAME_MIN => 0,
            NAME_MIN..LONG_NAME => 1,
            _ => 2,
        };
        Some((edits(&typed, &known, edits_max)?, candidate))
    });
    misspelt.min().map(|(_, candidate)| candidate)
}

/// The number of edits between two names, unless it is above `edits_max`.
pub fn edits(typed: &str, known: &str, edits_max: usize) -> Option<usize> {
    // The comparison takes quadratic time, and the typed text may be long.
    let is_comparable = typed.len().abs_diff(known.len()) <= edits_max;
    let edits = is_comparable.then(|| strsim::osa_distance(typed, known))?;
    (edits <= edits_max).then_some(edits)
}

fn letters(name: &str) -> String {
    name.to_lowercase().replace(['-', '_', '.', ' '], "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggests_a_misspelling_and_nothing_else() {
        let names = ["listen", "data-dir", "create", "group", "partitions", "ls"];
        for (typed, meant) in [
            ("lissten", Some("listen")),
            ("craete", Some("create")),
            ("DATA_DIR", Some("data-dir")),
            ("dataDir", Some("data-dir")),
            ("partions", Some("partitions")),
            ("retention", None),
            ("rename", None),
            ("grep", None),
            ("ps", None),
            ("", None),
        ] {
            assert_eq!(nearest(typed, names), meant, "{typed}");
        }
    }
}
