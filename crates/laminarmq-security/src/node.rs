//! Keys of nodes, and the proof of a join token.
