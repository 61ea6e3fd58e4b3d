//! Messages lead to what the user wanted.
