//! The settings of the registry, and of a subject.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Compatibility {
    None,
    #[default]
    Backward,
    BackwardTransitive,
    Forward,
    ForwardTransitive,
    Full,
    FullTransitive,
}

impl Compatibility {
    /// Whether a new version must read the records of earlier ones.
    pub(super) fn is_backward(self) -> bool {
        !matches!(self, Self::None | Self::Forward | Self::ForwardTransitive)
    }

    /// Whether earlier versions must read the records of a new one.
    pub(super) fn is_forward(self) -> bool {
        !matches!(self, Self::None | Self::Backward | Self::BackwardTransitive)
    }

    /// The number of earlier versions that count.
    pub(super) fn reach(self) -> usize {
        match self {
            Self::None => 0,
            Self::Backward | Self::Forward | Self::Full => 1,
            Self::BackwardTransitive | Self::ForwardTransitive | Self::FullTransitive => usize::MAX,
        }
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Mode {
    #[default]
    Readwrite,
    Readonly,
    /// For the registry, it also applies to the subjects that have a mode of their own.
    ReadonlyOverride,
    /// Schemas come with their ids, and their compatibility is not checked.
    Import,
}

/// What a subject does not set is taken from the registry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    pub compatibility: Option<Compatibility>,
    /// Whether schemas are stored in their normal form.
    pub normalize: Option<bool>,
    pub mode: Option<Mode>,
}

impl Settings {
    pub(super) fn or(self, global: Self) -> Self {
        let overriding = global.mode.filter(|it| *it == Mode::ReadonlyOverride);
        Self {
            compatibility: self.compatibility.or(global.compatibility),
            normalize: self.normalize.or(global.normalize),
            mode: overriding.or(self.mode).or(global.mode),
        }
    }
}
