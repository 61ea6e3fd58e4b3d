//! Positions in a partition, as in `consume -o`, `group seek --to` and `topic trim --to`.
//!
//! | argument | position | |
//! |---|---|---|
//! | `start` | the first record | also `earliest`, `oldest`, `beginning` |
//! | `end` | after the last record | also `latest`, `newest` |
//! | `N` | offset N | clamped to the bounds of the partition |
//! | `+N` | N offsets after the start | |
//! | `-N` | before the last N records | |
//! | `@TIME` | the first record at or after this time | the end if all records are older; see [`time`] |
//! | `-1h` | the same as `@-1h` | with any unit of time |
//!
//! Each position is resolved separately for every partition. `end` is always exclusive.

use std::collections::BTreeMap;

use laminarmq_admin::positions;
pub(super) use laminarmq_admin::positions::isolation_for;
use laminarmq_client::{Client, ClientError, clock};
pub(super) use laminarmq_query::{Bounds, Lookups, Position};

use super::gaps::Gaps;
use super::time;
use crate::topic_log::Reader;
use crate::values::quantity;

/// The bounds of partitions, and the offsets that were looked up.
pub(super) type Known = BTreeMap<i32, (Bounds, Lookups)>;

/// Fetches the bounds of partitions, and the offsets that `positions` need. Partitions without a leader are
/// added to `gaps`. Returns an error if no leader responds.
pub(super) async fn look_up(
    client: &Client,
    topic: &str,
    partitions: &[i32],
    positions: impl IntoIterator<Item = Position>,
    gaps: &mut Gaps,
) -> Result<Known, ClientError> {
    let positions = Vec::from_iter(positions);
    let isolation = client.options().isolation;
    let records = &Reader(client);
    let known =
        positions::look_up(client, records, topic, partitions, &positions, isolation).await?;
    gaps.partitions(topic, known.missing);
    Ok(known.found)
}

/// Adds words and times as people write them to [`Position::from_plain`].
pub(super) fn parse(text: &str) -> Result<Position, String> {
    // A date needs no `@`.
    if text.get(4..5) == Some("-") && text.starts_with(|c: char| c.is_ascii_digit()) {
        return time::parse(text, clock::wall_ms()).map(Position::Time);
    }
    match text.to_ascii_lowercase().as_str() {
        "start" | "beginning" | "earliest" | "oldest" => return Ok(Position::Start),
        "end" | "latest" | "newest" | "now" => return Ok(Position::End),
        _ => {}
    }
    // A negative number with a unit is a time before now.
    let is_ago = text.strip_prefix('-').is_some_and(|count| {
        count.starts_with(|c: char| c.is_ascii_digit()) && count.contains(char::is_alphabetic)
    });
    if let Some(time) = text.strip_prefix('@').or(is_ago.then_some(text)) {
        return time::parse(time, clock::wall_ms()).map(Position::Time);
    }
    Position::from_plain(text).ok_or_else(|| match quantity::parse_duration(text) {
        Ok(_) => format!("`{text}` is not an offset; -{text} is a time before now"),
        Err(_) => format!("`{text}` is not an offset (want start, end, N, +N, -N or @TIME)"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOUNDS: Bounds = Bounds { start: 10, end: 20 };

    fn resolve(text: &str) -> (i64, Option<i64>) {
        let position: Position = parse(text).expect(text);
        let found = Lookups::from([(Position::Time(5000), 13)]);
        let offset = position.resolve(BOUNDS, &found);
        (offset, position.outside(offset))
    }

    #[test]
    fn each_place_in_a_partition() {
        for (text, offset) in [
            ("start", 10),
            ("beginning", 10),
            ("earliest", 10),
            ("end", 20),
            ("Latest", 20),
            ("15", 15),
            ("+3", 13),
            ("-3", 17),
            ("+0", 10),
            ("-0", 20),
            ("@5", 13),
            ("@9", 20),
        ] {
            assert_eq!(resolve(text), (offset, None), "{text}");
        }
    }

    #[test]
    fn a_time_ago_needs_no_at() {
        for text in ["-1h", "-7d", "-1h30m"] {
            let position: Position = parse(text).expect(text);
            assert!(position.time().is_some(), "{text}");
        }
        let date: Position = parse("2026-11-26").expect("a date");
        assert_eq!(date.time(), Some(1_795_651_200_000));
        let error = parse("2h").expect_err("no offset");
        assert!(error.contains("-2h"), "{error}");
        assert_eq!(parse("-5"), Ok(Position::BeforeEnd(5)));
    }

    #[test]
    fn positions_out_of_range_are_clamped_and_absolute_ones_reported() {
        assert_eq!(resolve("3"), (10, Some(3)));
        assert_eq!(resolve("99"), (20, Some(99)));
        assert_eq!(resolve("20"), (20, None));
        assert_eq!(resolve("+99"), (20, None));
        assert_eq!(resolve("-99"), (10, None));
        assert_eq!(resolve("-9223372036854775807"), (10, None));
    }

    #[test]
    fn a_timestamp_is_no_offset() {
        let time = |number, end| Position::At(number).as_time([0, end]);
        let want = Some(Position::Time(1_700_000_000_000));
        assert_eq!(time(1_700_000_000, 20), want);
        assert_eq!(time(1_700_000_000_000, 20), want);
        assert_eq!(time(1_700_000_000_000_000_000, 20), want);
        assert_eq!(time(1_700_000_000, 2_000_000_000), None);
        assert_eq!(time(5000, 20), None);
        assert_eq!(Position::End.as_time([0]), None);
    }

    #[test]
    fn an_empty_partition_has_one_place() {
        let empty = Bounds { start: 7, end: 7 };
        for text in ["start", "end", "0", "+5", "-5", "@5"] {
            let position: Position = parse(text).expect(text);
            assert_eq!(position.resolve(empty, &Lookups::new()), 7, "{text}");
        }
        assert_eq!(empty.to_string(), "no records (next offset 7)");
        assert_eq!(BOUNDS.to_string(), "offsets 10 to 19");
    }

    #[test]
    fn invalid_positions_are_rejected() {
        for text in ["", "begin", "--5", "+-5", "-+5", "++5", "1.5", "@", "@x"] {
            assert!(parse(text).is_err(), "{text:?} was accepted");
        }
    }
}
