//! Orders of an imaginary shop, as events.

const ITEMS: [(&str, u32); 8] = [
    ("green tea", 390),
    ("espresso beans", 1250),
    ("oat milk", 219),
    ("rye bread", 345),
    ("olive oil", 980),
    ("dark chocolate", 279),
    ("honey", 620),
    ("lemons", 180),
];
const CITIES: [&str; 6] = ["Lisbon", "Oslo", "Nairobi", "Osaka", "Lima", "Toronto"];
const CUSTOMERS: u64 = 500;

/// An event: the key selects its partition, so the events of a customer keep their order.
pub(super) struct Event {
    pub(super) key: String,
    pub(super) value: String,
}

/// The event with this number, always the same.
pub(super) fn event(number: u64) -> Event {
    // SplitMix64: neighbouring numbers give unrelated results.
    let mut mixed = number.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^= mixed >> 31;
    let mut pick = |count: u64| {
        let picked = mixed % count;
        mixed /= count;
        picked
    };
    let customer = pick(CUSTOMERS);
    let (item, price) = ITEMS[index(pick(ITEMS.len() as u64))];
    let city = CITIES[index(pick(CITIES.len() as u64))];
    let count = u32::try_from(pick(4)).unwrap_or(0) + 1;
    let total = price * count;
    Event {
        key: format!("customer-{customer}"),
        value: format!(
            r#"{{"order":{number},"customer":{customer},"city":"{city}","item":"{item}","count":{count},"total":{}.{:02}}}"#,
            total / 100,
            total % 100
        ),
    }
}

/// The number of an event that was read.
pub(super) fn number_of(value: &[u8]) -> Option<u64> {
    let value: serde_json::Value = serde_json::from_slice(value).ok()?;
    value.get("order")?.as_u64()
}

fn index(picked: u64) -> usize {
    usize::try_from(picked).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_json_with_their_number() {
        for number in [0, 1, 499, u64::from(u32::MAX)] {
            let event = event(number);
            assert_eq!(
                number_of(event.value.as_bytes()),
                Some(number),
                "{}",
                event.value
            );
        }
        assert!(event(1).value != event(2).value);
        assert_eq!(number_of(b"text"), None);
    }
}
