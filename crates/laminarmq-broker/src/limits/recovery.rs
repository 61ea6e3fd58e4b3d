//! Margins of the recovery of a cluster: the lost nodes may have continued after the last entry that is left.

/// Distance between the highest known term and the first one of the recovered cluster.
pub const RECOVERED_TERMS: u32 = 1 << 20;
