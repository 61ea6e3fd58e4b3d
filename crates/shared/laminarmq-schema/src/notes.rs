//! What a parser accepts with a reservation. Parsers read every schema that a registry may hold;
//! the registry decides from these notes whether it stores a new one.

/// The first note of each kind.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Notes {
    /// Why the parsers before feature level 14 reject the schema.
    pub(crate) extension: Option<String>,
    /// Why Java clients cannot use it.
    pub(crate) defect: Option<String>,
}

impl Notes {
    pub(crate) fn add_extension(&mut self, why: impl Into<String>) {
        self.extension.get_or_insert_with(|| why.into());
    }

    pub(crate) fn add_defect(&mut self, why: impl Into<String>) {
        self.defect.get_or_insert_with(|| why.into());
    }
}
