//! Filters the names in lists.

/// Whether a name contains the text, in either case.
pub fn matches(name: &str, search: &str) -> bool {
    search.is_empty() || name.to_lowercase().contains(&search.to_lowercase())
}
