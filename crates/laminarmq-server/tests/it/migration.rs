//! `topic copy`, `export`, `import` and `group copy` keep what the source has.
