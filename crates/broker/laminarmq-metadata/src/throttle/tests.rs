use super::*;
use crate::{QuotaCommand, QuotaValue};

const START: Duration = Duration::ZERO;

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// `*` is the default, and an empty name is no part of the entity.
fn set(quotas: &mut Quotas, (user, client_id): (&str, &str), key: QuotaKey, value: f64) {
    let [user, client_id] = [user, client_id].map(|name| match name {
        "" => None,
        "*" => Some(QuotaName::Default),
        name => Some(QuotaName::Exact(name.into())),
    });
    let changes = [(key, QuotaValue::new(value))].into();
    let command = QuotaCommand::Alter([(QuotaEntity { user, client_id }, changes)].into());
    quotas.apply(command).unwrap();
}

fn only(entity: (&str, &str), rate: f64) -> Quotas {
    let mut quotas = Quotas::default();
    set(&mut quotas, entity, QuotaKey::Produce, rate);
    quotas
}

fn of(quotas: &Quotas, user: &str, client_id: &str) -> Allowance {
    Allowance::find(quotas, QuotaKey::Produce, &user.into(), client_id).unwrap()
}

#[test]
fn most_specific_entity_with_the_key_applies() {
    let by_precedence = [
        ("u", "c"),
        ("u", "*"),
        ("u", ""),
        ("*", "c"),
        ("*", "*"),
        ("*", ""),
        ("", "c"),
        ("", "*"),
    ];
    let mut quotas = only(("other", ""), 99.0);
    set(&mut quotas, ("u", "c"), QuotaKey::Consume, 99.0);
    let none = Allowance::find(&quotas, QuotaKey::Produce, &"u".into(), "c");
    assert_eq!(none, None);
    for (rate, entity) in (1..).map(f64::from).zip(by_precedence.into_iter().rev()) {
        set(&mut quotas, entity, QuotaKey::Produce, rate);
        assert_eq!(of(&quotas, "u", "c").per_second(), rate, "{entity:?}");
    }
}

#[test]
fn clients_share_a_bucket_by_the_parts_of_the_entity() {
    for (entity, with_other_id, with_other_user) in [
        (("*", ""), true, false),
        (("", "*"), false, true),
        (("*", "*"), false, false),
    ] {
        let (quotas, mut buckets) = (only(entity, 100.0), Buckets::default());
        buckets.charge(&of(&quotas, "u", ""), 300.0, START);
        let mut owes = |user, id| !buckets.debt(&of(&quotas, user, id), START).is_zero();
        assert!(owes("u", ""));
        assert_eq!(owes("u", "d"), with_other_id, "{entity:?}");
        assert_eq!(owes("v", ""), with_other_user, "{entity:?}");
    }
}

#[test]
fn debt_is_repaid_at_the_current_rate_and_idle_time_earns_one_burst() {
    let mut buckets = Buckets::default();
    let slow = of(&only(("u", ""), 100.0), "u", "c");
    assert_eq!(buckets.charge(&slow, 100.0, START), Duration::ZERO);
    assert_eq!(buckets.charge(&slow, 1000.0, START), seconds(10));
    assert_eq!(buckets.debt(&slow, seconds(2)), seconds(8));
    let fast = of(&only(("u", ""), 400.0), "u", "c");
    assert_eq!(buckets.debt(&fast, seconds(2)), seconds(2));
    assert_eq!(buckets.charge(&fast, 800.0, seconds(900)), seconds(1));
}

#[test]
fn extreme_rates_give_bounded_times() {
    for key in QuotaKey::ALL {
        for (rate, debt) in [(5e-324, debt_max(key)), (f64::MAX, Duration::ZERO)] {
            let (mut quotas, mut buckets) = (Quotas::default(), Buckets::default());
            set(&mut quotas, ("u", ""), key, rate);
            let allowance = Allowance::find(&quotas, key, &"u".into(), "").unwrap();
            for now in [START, seconds(1 << 40)] {
                assert_eq!(buckets.charge(&allowance, 1e9, now), debt, "{key:?}");
            }
        }
    }
}

#[test]
fn invented_client_ids_neither_grow_the_table_nor_touch_others() {
    let (quotas, mut buckets) = (only(("", "*"), 100.0), Buckets::default());
    let debtor = of(&quotas, "honest", "old");
    buckets.charge(&debtor, 1100.0, START);
    let mut debt = Duration::ZERO;
    for n in 0..2 * USER_BUCKETS_MAX {
        debt = buckets.charge(&of(&quotas, "inventor", &n.to_string()), 100.0, START);
    }
    assert!(debt > seconds(1000), "{debt:?}");
    assert_eq!(buckets.buckets.len(), USER_BUCKETS_MAX + 2);
    assert_eq!(buckets.debt(&debtor, START), seconds(10));
    assert!(buckets.debt(&of(&quotas, "honest", "new"), START).is_zero());

    assert_eq!(buckets.debt(&debtor, seconds(5)), seconds(5));
    assert_eq!((buckets.buckets.len(), buckets.opened.len()), (2, 1));
}

#[test]
fn table_is_bounded_for_any_number_of_users() {
    let (quotas, mut buckets) = (only(("*", "*"), 100.0), Buckets::default());
    for n in 0..2 * BUCKETS_MAX + 100 {
        buckets.charge(&of(&quotas, &n.to_string(), "c"), 100.0, START);
    }
    assert_eq!(buckets.buckets.len(), 2 * BUCKETS_MAX + 1);
    assert_eq!(start_of(&"€".repeat(1000)).len(), CLIENT_ID_BYTES_MAX - 1);
}

#[test]
fn refund_returns_no_more_than_was_taken() {
    let client = of(&only(("u", ""), 1000.0), "u", "c");
    let mut buckets = Buckets::default();
    buckets.charge(&client, 5000.0, START);
    buckets.refund(&client, 3000.0, START);
    assert_eq!(buckets.debt(&client, START), seconds(1));

    // The bucket has filled up in the meantime.
    buckets.refund(&client, 2000.0, seconds(9));
    assert_eq!(buckets.charge(&client, 3000.0, seconds(9)), seconds(2));

    // Most of this charge is forgiven.
    buckets.charge(&client, 1e9, seconds(9));
    buckets.refund(&client, 1e9, seconds(9));
    assert!(buckets.debt(&client, seconds(9)) >= seconds(2));
}
