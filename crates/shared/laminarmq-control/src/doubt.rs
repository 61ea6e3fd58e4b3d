//! What an operation has noticed, if going on can lose, skip, misread or leak data.
//!
//! A doubt is no warning. It becomes an error unless the user has given its [`Consent`], and it is resolved before the change that it
//! is about.

use crate::topic_parts::TopicPart;
use std::fmt::{self, Display};

/// A decision of the user to go on. Its text is the flag of the command line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Consent {
    /// Records were deleted before they were read.
    AcceptGaps,
    /// Finished jobs may run again.
    AllJobs,
    /// The result lacks something that exists.
    AllowPartial,
    /// A broker starts without the settings in Kafka's variables.
    IgnoreKafkaVariables,
    /// A later user of a name gets its rights.
    KeepAcls,
    /// A group stays where it is in the target, although it is elsewhere in the source.
    KeepOffsets,
    /// A mirror copies no schemas.
    NoSchemas,
    /// Names of headers that are not UTF-8 are changed.
    ReplaceInvalidHeaders,
    /// The target of a move lacks this part of the topic.
    Without(TopicPart),
}

impl Display for Consent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::AcceptGaps => "--accept-gaps",
            Self::AllJobs => "--all-jobs",
            Self::AllowPartial => "--allow-partial",
            Self::IgnoreKafkaVariables => "--kafka-env=false",
            Self::KeepAcls => "--keep-acls",
            Self::KeepOffsets => "--keep-offsets",
            Self::NoSchemas => "--no-schemas",
            Self::ReplaceInvalidHeaders => "--replace-invalid-headers",
            Self::Without(part) => return write!(f, "--without {part}"),
        })
    }
}

/// As an error, it says only what was noticed; [`Self::hint`] has the rest.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{what}")]
#[must_use = "a doubt must be resolved, or returned as an error"]
pub struct Doubt {
    what: String,
    consent: Consent,
    remedy: Option<String>,
}

impl Doubt {
    pub fn new(what: impl Display, consent: Consent) -> Self {
        Self {
            what: what.to_string(),
            consent,
            remedy: None,
        }
    }

    /// Adds what removes the doubt, as an instruction.
    pub fn remedy(self, remedy: impl Display) -> Self {
        Self {
            remedy: Some(remedy.to_string()),
            ..self
        }
    }

    /// What the user can do next.
    pub fn hint(&self) -> String {
        let consent = self.consent;
        match &self.remedy {
            Some(remedy) => format!("{remedy}; or add {consent} to accept that"),
            None => format!("add {consent} to accept that"),
        }
    }

    /// Returns the warning for a user who has consented.
    pub fn resolve(self, has_consent: bool) -> Result<String, Self> {
        if has_consent {
            Ok(self.what)
        } else {
            Err(self)
        }
    }
}
