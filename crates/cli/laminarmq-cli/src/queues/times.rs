//! Prints times to the second, as `--at` reads them.

use jiff::Timestamp;
use jiff::tz::{Offset, TimeZone};

/// Such as `2027-03-28T01:00:00Z`.
pub(super) fn in_utc(time_ms: i64) -> String {
    in_zone(time_ms, &TimeZone::UTC)
}

/// Such as `2027-03-28T03:00:00+02:00`.
pub(super) fn in_zone(time_ms: i64, zone: &TimeZone) -> String {
    let Ok(time) = Timestamp::from_second(time_ms.div_euclid(1000)) else {
        return time_ms.to_string();
    };
    let offset = zone.to_offset(time);
    if offset == Offset::UTC {
        time.to_string()
    } else {
        time.display_with_offset(offset).to_string()
    }
}
