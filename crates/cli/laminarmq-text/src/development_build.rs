//! Tells the user of a development build that it is slow.

/// What a development build says about itself; `None` in the profiles `release` and `dist`.
pub const NOTICE: Option<&str> = if cfg!(debug_assertions) {
    Some(
        "this is a development build, which is several times slower; for real use and measurements: cargo build --release",
    )
} else {
    None
};
