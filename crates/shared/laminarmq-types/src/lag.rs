//! Where the lag of a group begins. Brokers and the command line must agree on it.

/// The first offset that a group has not read and that was not deleted. The records from there to the end are its lag.
pub fn read_position<T: Ord + Copy>(committed: Option<T>, start: T, end: T) -> T {
    // If the log lost its end, the committed offset can exceed that.
    committed.unwrap_or(start).max(start).min(end)
}
