//! Profiles, and the brokers of a command without `-b`.
