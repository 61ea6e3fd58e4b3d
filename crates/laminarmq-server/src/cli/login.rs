//! How commands log in.
