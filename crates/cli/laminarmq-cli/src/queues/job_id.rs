//! The ids that `queue send --id` gives its jobs.

use laminarmq_client::ClientError;
use laminarmq_control::queues::ID_BYTES_MAX;
use laminarmq_query::field_path::FieldPath;
use laminarmq_query::json;

#[derive(Debug, Clone)]
pub(crate) enum IdSource {
    /// For an input with one job.
    Fixed(String),
    Field(FieldPath),
}

impl IdSource {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        match FieldPath::parse(text) {
            Some(path) => Ok(Self::Field(path)),
            None if (1..=ID_BYTES_MAX).contains(&text.len()) => Ok(Self::Fixed(text.to_owned())),
            None => Err(format!("an id has from 1 to {ID_BYTES_MAX} bytes")),
        }
    }

    /// The id of the job with this value, which has `earlier_jobs` before it in the input.
    pub(crate) fn id_of(&self, value: &[u8], earlier_jobs: u64) -> Result<Vec<u8>, ClientError> {
        let invalid = |reason: &str| ClientError::NoRecord(reason.to_owned());
        match self {
            Self::Fixed(id) if earlier_jobs == 0 => Ok(id.clone().into_bytes()),
            Self::Fixed(_) => Err(invalid(
                "several jobs cannot have one id; use --id .FIELD, or --input whole",
            )),
            Self::Field(path) => {
                let id = path
                    .find(value)
                    .and_then(json::plain)
                    .map_err(ClientError::NoRecord)?;
                match id.ok_or_else(|| invalid("its id is null"))? {
                    id if (1..=ID_BYTES_MAX).contains(&id.len()) => Ok(id.into_owned()),
                    id => Err(invalid(&format!(
                        "its id has {} bytes instead of 1 to {ID_BYTES_MAX}",
                        id.len()
                    ))),
                }
            }
        }
    }
}
