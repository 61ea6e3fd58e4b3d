//! Parses the origins of web pages into the form in which browsers send them.

use std::collections::BTreeSet;

pub(super) fn parse(text: &str) -> Result<BTreeSet<String>, String> {
    text.split([',', ' '])
        .filter(|it| !it.is_empty())
        .map(origin)
        .collect()
}

fn origin(text: &str) -> Result<String, String> {
    let lower = text.trim_end_matches('/').to_ascii_lowercase();
    let (scheme, host) = lower.split_once("://").unwrap_or_default();
    let host = host
        .strip_suffix(if scheme == "http" { ":80" } else { ":443" })
        .unwrap_or(host);
    let is_host = !host.is_empty()
        && host
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || "-._:[]".contains(it));
    if matches!(scheme, "http" | "https") && is_host {
        Ok(format!("{scheme}://{host}"))
    } else {
        Err(format!(
            "{text:?} is not an origin (want http://HOST or https://HOST:PORT, without a path or `*`)"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origins_are_written_as_browsers_send_them() {
        let parsed = parse("HTTPS://Shop.example.com:443/, http://localhost:3000").unwrap();
        assert_eq!(
            Vec::from_iter(parsed),
            ["http://localhost:3000", "https://shop.example.com"]
        );
        for wrong in [
            "*",
            "example.com",
            "https://*.example.com",
            "https://example.com/shop",
            "null",
        ] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
