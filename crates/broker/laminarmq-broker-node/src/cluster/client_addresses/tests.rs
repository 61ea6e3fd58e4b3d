use super::*;

fn by_listener(addresses: &[(&str, &str)]) -> ByListener {
    let parse =
        |(name, address): &(&str, &str)| ((*name).to_owned(), address.parse().expect("an address"));
    addresses.iter().map(parse).collect()
}

#[test]
fn addresses_of_a_node_replace_its_previous_ones() {
    let [me, two] = [1, 2].map(|number| NodeId::new(number).expect("positive"));
    let of_two = by_listener(&[("external", "[::1]:19093"), ("internal", "n2:9092")]);
    let mine = by_listener(&[("external", "localhost:19092")]);
    let known = ClientAddresses::new(me, mine);
    let at = |node, name| known.of(node, name).map(|address| address.to_string());
    assert_eq!(at(me, "external").as_deref(), Some("localhost:19092"));
    assert_eq!(at(two, "external"), None);
    let bytes = encode(&of_two);
    known.learn(two, &bytes);
    for cut in 0..bytes.len() {
        known.learn(two, &bytes[..cut]);
    }
    known.learn(two, &[&bytes[..], &[0]].concat());
    known.learn(two, &[1, 1, 0xff, 1, 0, b'a', 1, 0]);
    known.learn(two, &[1, 1, b'a', 0, 0, 1, 0]);
    assert_eq!(at(two, "external").as_deref(), Some("[::1]:19093"));
    assert_eq!(at(two, "internal").as_deref(), Some("n2:9092"));
    known.learn(two, &encode(&ByListener::new()));
    assert_eq!(at(two, "external"), None);
}
