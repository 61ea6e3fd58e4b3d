//! ACLs as the command line reads and prints them.

use std::net::{IpAddr, Ipv4Addr};

use laminarmq_admin::acls::{Acl, USER_PREFIX, WILDCARD, principal};
use laminarmq_text::output::shown;
use laminarmq_text::output::table::{Align, Table};
use serde_json::{Value, json};

pub(crate) fn json(acl: &Acl) -> Value {
    let [
        principal,
        permission,
        operation,
        resource,
        pattern,
        name,
        host,
    ] = acl.words();
    json!({
        "principal": principal,
        "permission": permission,
        "operation": operation,
        "resource": resource,
        "pattern": pattern,
        "name": name,
        "host": host,
    })
}

pub(crate) fn table<'a>(acls: impl IntoIterator<Item = &'a Acl>) -> Table {
    let headings = [
        "PRINCIPAL",
        "PERMISSION",
        "OPERATION",
        "RESOURCE",
        "PATTERN",
        "NAME",
        "HOST",
    ];
    let mut table = Table::new(&headings.map(|it| (it, Align::Left)));
    acls.into_iter().for_each(|it| table.row(it.words()));
    table
}

/// The shortest argument that [`parse_user`] and the parser of flags read as this user.
pub(crate) fn principal_argument(user: &str) -> String {
    if parse_user(user).as_deref() == Ok(user) && !user.starts_with('-') {
        user.to_owned()
    } else {
        principal(user)
    }
}

/// Reads `NAME` or `User:NAME`, and returns the name. Only after `User:` can it have padding or invisible characters.
pub(crate) fn parse_user(text: &str) -> Result<String, String> {
    let name = match text.split_at_checked(USER_PREFIX.len()) {
        Some((prefix, name)) if prefix.eq_ignore_ascii_case(USER_PREFIX) => name,
        _ if text.trim().contains(shown::acts) => {
            return Err("the name has an invisible character".to_owned());
        }
        _ => text.trim(),
    };
    match name {
        "" => Err("the name of the user is empty (is a shell variable unset?)".to_owned()),
        _ => Ok(name.to_owned()),
    }
}

/// Reads `*`, an address or a range, and returns it as a broker stores it.
pub(crate) fn parse_host(text: &str) -> Result<String, String> {
    let invalid = || {
        "expected an IP address, a range such as 10.0.0.0/8, or *; names are not resolved"
            .to_owned()
    };
    let text = text.trim();
    if text == WILDCARD {
        return Ok(text.to_owned());
    }
    let (address, length) = text
        .split_once('/')
        .map_or((text, None), |it| (it.0, Some(it.1)));
    let address: IpAddr = address.parse().map_err(|_| invalid())?;
    let (bits, width) = match address {
        IpAddr::V4(it) => (u128::from(it.to_bits()), Ipv4Addr::BITS),
        IpAddr::V6(it) => (it.to_bits(), u128::BITS),
    };
    let length = length
        .map_or(Ok(width), str::parse)
        .map_err(|_| invalid())?;
    match width.checked_sub(length).ok_or_else(invalid)? {
        0 => Ok(address.to_canonical().to_string()),
        free if bits.trailing_zeros() >= free => Ok(format!("{address}/{length}")),
        _ => Err(format!(
            "the range /{length} does not start at {address}; give its first address, or one address without /{length}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_addresses_or_whole_ranges() {
        for (typed, read) in [
            ("10.0.0.1/32", "10.0.0.1"),
            ("10.0.0.0/8", "10.0.0.0/8"),
            ("0.0.0.0/0", "0.0.0.0/0"),
            ("0:0:0:0:0:0:0:1", "::1"),
        ] {
            assert_eq!(parse_host(typed).as_deref(), Ok(read));
        }
        for typed in ["", "localhost", "10.0.0.1/8", "10.0.0.0/33", "10.0.0.0/"] {
            assert!(parse_host(typed).is_err(), "{typed}");
        }
    }

    #[test]
    fn a_printed_principal_is_read_as_the_same_user() {
        for user in [
            "shop",
            "User:shop",
            "user:x",
            " padded ",
            "-x",
            "CN=a,O=b",
            "äöü",
        ] {
            let argument = principal_argument(user);
            assert_eq!(parse_user(&argument).as_deref(), Ok(user));
            assert!(!argument.starts_with('-'));
        }
        assert_eq!(principal_argument("shop"), "shop");
    }
}
