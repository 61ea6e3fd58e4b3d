//! Commands that list what they will change, and ask.
