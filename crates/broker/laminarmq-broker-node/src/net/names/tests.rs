use super::*;

fn addresses(all: &[&str]) -> Vec<SocketAddr> {
    all.iter().map(|text| text.parse().unwrap()).collect()
}

#[tokio::test]
async fn ip_address_resolves_to_itself() {
    for text in ["192.0.2.7:9092", "[2001:db8::7]:9092"] {
        let HostPort { host, port } = text.parse().unwrap();
        assert_eq!(resolve(host, port).await.unwrap(), addresses(&[text]));
    }
}

#[test]
fn localhost_resolves_to_loopback_addresses() {
    let both = addresses(&["127.0.0.1:1", "[::1]:1"]);
    for found in [
        &[][..],
        &["192.0.2.1:1"],
        &["[::1]:1", "127.0.0.1:1", "[::1]:1"],
    ] {
        assert_eq!(loopback(addresses(found), 1), both, "{found:?}");
    }
    let one = addresses(&["127.0.0.1:1"]);
    assert_eq!(loopback(one.clone(), 1), one, "as the hosts file says");
}

#[tokio::test(start_paused = true)]
async fn name_resolution_is_retried() {
    let address: HostPort = "node-1.example:1".parse().unwrap();
    let want = addresses(&["192.0.2.1:1"]);
    let mut failures = 100;
    let lookup = |host: String, port| {
        assert_eq!((host.as_str(), port), ("node-1.example", 1));
        failures -= 1;
        let found = match failures {
            0 => Ok(want.clone()),
            n if n % 2 == 0 => Ok(Vec::new()),
            _ => Err(io::Error::other("try again")),
        };
        async { found }
    };
    let found = resolve_own(&address, "--cluster", Duration::MAX, lookup).await;
    assert_eq!(found.unwrap(), want);
}

#[tokio::test(start_paused = true)]
async fn name_resolution_timeout_returns_last_error() {
    let address: HostPort = "typo.example:1".parse().unwrap();
    let lookup = |_, _| async { Err(io::Error::other("no such name")) };
    let patience = Duration::from_secs(9);
    let error = resolve_own(&address, "--listen", patience, lookup).await;
    assert_eq!(error.unwrap_err().to_string(), "no such name");
}
