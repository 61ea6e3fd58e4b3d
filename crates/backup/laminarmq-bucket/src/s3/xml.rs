//! Looks into the responses of S3 before `object_store` parses them. It fails on a list with one odd name, and takes any XML for a list.

use percent_encoding::percent_decode_str;

/// Why a response is no complete page of a list.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum ListError {
    #[error(
        "the response is no list of objects; check AWS_ENDPOINT_URL, and proxies in front of the store"
    )]
    NoList,
    #[error("the store has sent a part of a list, and no way to its rest")]
    NoContinuation,
}

/// The content of the first element with this name, still escaped.
pub(super) fn text_of<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    Some(xml.split_once(&format!("<{name}>"))?.1.split_once('<')?.0)
}

/// The decoded value of a parameter of a URL.
pub(super) fn parameter(query: &str, name: &str) -> Option<String> {
    let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    let (_, value) = pairs.find(|(other, _)| *other == name)?;
    Some(
        percent_decode_str(&value.replace('+', " "))
            .decode_utf8_lossy()
            .into_owned(),
    )
}

/// Returns a page of a list with only the names that a backup can have directly below the prefix of the request.
pub(super) fn own_names(page: &str, query: &str) -> Result<String, ListError> {
    if !page.contains("ListBucketResult") {
        return Err(ListError::NoList);
    }
    let next = text_of(page, "NextContinuationToken").filter(|token| !token.is_empty());
    let is_stuck = next.is_some() && next == parameter(query, "continuation-token").as_deref();
    if is_stuck || (next.is_none() && text_of(page, "IsTruncated") == Some("true")) {
        return Err(ListError::NoContinuation);
    }
    // Stores escape the prefix in different ways, but not its slashes.
    let depth = parameter(query, "prefix")
        .unwrap_or_default()
        .matches('/')
        .count();
    let is_own = |path: &str| {
        let name = path.rsplit('/').next().unwrap_or_default();
        let is_plain = !name.is_empty()
            && name
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        is_plain && path.matches('/').count() == depth
    };
    let page = retain(page, "Contents", |object| {
        text_of(object, "Key").is_none_or(is_own)
    });
    Ok(retain(&page, "CommonPrefixes", |folder| {
        text_of(folder, "Prefix").is_none_or(|path| path.strip_suffix('/').is_some_and(is_own))
    }))
}

/// Removes the elements with this name whose content is not wanted.
fn retain(mut xml: &str, name: &str, is_wanted: impl Fn(&str) -> bool) -> String {
    let opening = format!("<{name}>");
    let closing = format!("</{name}>");
    let mut kept = String::with_capacity(xml.len());
    while let Some((before, rest)) = xml.split_once(&opening)
        && let Some((content, after)) = rest.split_once(&closing)
    {
        kept.push_str(before);
        if is_wanted(content) {
            kept.extend([&opening, content, &closing]);
        }
        xml = after;
    }
    kept + xml
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(content: &str) -> String {
        format!("<ListBucketResult>{content}</ListBucketResult>")
    }

    #[test]
    fn foreign_names_are_left_out() {
        let object = |key: &str| format!("<Contents><Key>a &amp; b/{key}</Key></Contents>");
        let folder = |name: &str| {
            format!("<CommonPrefixes><Prefix>a &amp; b/{name}/</Prefix></CommonPrefixes>")
        };
        let foreign = ["", "/notes", "..", "x/1", "&#x1;", "1 (copy)"]
            .map(|name| object(name) + &folder(name));
        let own = object("01-f") + &folder("0f");
        assert_eq!(
            own_names(
                &page(&(foreign.concat() + &own)),
                "list-type=2&prefix=a+%26+b%2F"
            ),
            Ok(page(&own))
        );
    }

    #[test]
    fn list_that_may_be_incomplete_is_an_error() {
        let continued = page(
            "<IsTruncated>true</IsTruncated><NextContinuationToken>a=</NextContinuationToken>",
        );
        assert!(own_names(&continued, "continuation-token=b").is_ok());
        assert_eq!(
            own_names(&continued, "continuation-token=a%3D"),
            Err(ListError::NoContinuation)
        );
        assert_eq!(
            own_names(&page("<IsTruncated>true</IsTruncated>"), ""),
            Err(ListError::NoContinuation)
        );
        assert_eq!(
            own_names("<html><body>Sign in</body></html>", ""),
            Err(ListError::NoList)
        );
    }
}
