//! Limits of join tokens and the keys of nodes.
