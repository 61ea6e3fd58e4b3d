//! Checks that the documentation lists the same APIs as the code.

use laminarmq_kafka::api::supported_apis;

#[test]
fn page_lists_the_supported_apis() {
    let page = include_str!("../../../../docs/reference/kafka-compatibility.md");
    let listed: Vec<_> = page
        .lines()
        .filter(|line| {
            line.strip_prefix("| ")
                .is_some_and(|rest| rest.starts_with(|first: char| first.is_ascii_digit()))
        })
        .collect();
    let row = |range: &laminarmq_kafka::api::ApiRange| {
        let (number, api) = (range.api.number(), range.api);
        let (served, max) = (range.min_served, range.max);
        format!("| {number} | {api:?} | {served}-{max} |")
    };
    let want: Vec<_> = supported_apis().iter().map(row).collect();
    assert_eq!(listed, want);
}
