//! What the commands for topics do for tiered ones.

pub(crate) mod end;
