//! Appends at given offsets, by which topics are restored and mirrored.

mod partition;
#[cfg(test)]
mod tests;
