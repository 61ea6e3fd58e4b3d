//! Selects a proxy by the variables that curl reads.

use ipnet::IpNet;
use std::net::IpAddr;
use ureq::http::Uri;
use ureq::{Proxy, ProxyProtocol};

fn host(uri: &Uri) -> String {
    uri.host()
        .unwrap_or_default()
        .trim_matches(['[', ']'])
        .to_ascii_lowercase()
}

pub fn is_loopback(uri: &Uri) -> bool {
    let host = host(uri);
    host == "localhost" || host.parse().is_ok_and(|it: IpAddr| it.is_loopback())
}

/// Also returns the variable that names it. Proxies for SOCKS are not used.
pub(super) fn select(
    uri: &Uri,
    variable: impl Fn(&str) -> Option<String>,
) -> Option<(&'static str, Proxy)> {
    let exceptions = ["no_proxy", "NO_PROXY"]
        .map(|it| variable(it).unwrap_or_default())
        .join(",")
        .to_ascii_lowercase();
    let host = host(uri);
    if is_loopback(uri) || exceptions.split([',', ' ']).any(|it| covers(it, &host)) {
        return None;
    }
    let of_scheme = match uri.scheme_str() {
        Some("https") => ["https_proxy", "HTTPS_PROXY"],
        _ => ["http_proxy", "HTTP_PROXY"],
    };
    of_scheme
        .into_iter()
        .chain(["all_proxy", "ALL_PROXY"])
        .find_map(|name| {
            let proxy = Proxy::new(variable(name)?.trim()).ok()?;
            matches!(proxy.protocol(), ProxyProtocol::Http | ProxyProtocol::Https)
                .then_some((name, proxy))
        })
}

/// An entry of `no_proxy` is a range of addresses, the start of a host such as `10.*`, or a domain with its subdomains.
fn covers(entry: &str, host: &str) -> bool {
    if let (Ok(range), Ok(address)) = (entry.parse::<IpNet>(), host.parse::<IpAddr>()) {
        return range.contains(&address);
    }
    if entry.ends_with(['*', '.']) {
        return host.starts_with(entry.trim_end_matches('*'));
    }
    let domain = entry
        .trim_start_matches(['*', '.'])
        .trim_matches(['[', ']']);
    !domain.is_empty()
        && host
            .strip_suffix(domain)
            .is_some_and(|it| it.is_empty() || it.ends_with('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(url: &str, variables: &[(&str, &str)]) -> Option<&'static str> {
        let variable = |name: &str| Some(variables.iter().find(|it| it.0 == name)?.1.to_owned());
        select(&url.parse().unwrap(), variable).map(|it| it.0)
    }

    #[test]
    fn each_scheme_has_its_own_proxy() {
        let [http, https, all] =
            ["http_proxy", "HTTPS_PROXY", "all_proxy"].map(|it| (it, "proxy.example:3128"));
        assert_eq!(selected("https://id.example", &[http]), None);
        assert_eq!(selected("http://id.example", &[https]), None);
        assert_eq!(selected("http://id.example", &[all, http]), Some(http.0));
        assert_eq!(selected("https://id.example", &[all, https]), Some(https.0));
        assert_eq!(
            selected("https://id.example", &[("https_proxy", ""), all]),
            Some(all.0)
        );
        assert_eq!(selected("https://[::1]", &[all]), None);
    }

    #[test]
    fn exceptions_are_domains_and_ranges() {
        let variables = [
            ("all_proxy", "proxy.example"),
            ("NO_PROXY", "Corp.example, .svc,10.96.0.0/12,192.168.*,"),
        ];
        let is_direct = |host| selected(&format!("https://{host}"), &variables).is_none();
        for host in [
            "corp.example",
            "id.corp.example",
            "kubernetes.default.svc",
            "10.96.0.1",
            "192.168.0.1",
        ] {
            assert!(is_direct(host), "{host}");
        }
        for host in ["othercorp.example", "id.example.", "10.0.0.1"] {
            assert!(!is_direct(host), "{host}");
        }
    }
}
