//! `cluster info` and `cluster connections`.
