//! Gives the jobs of a request the ids that their sender has chosen.

use crate::api::append::draft::{Draft, blame};
use crate::api::problem::Problem;
use laminarmq_query::field_path::FieldPath;
use laminarmq_query::json;
use laminarmq_types::queues::ids::{self, ID_HEADER};

pub(crate) enum IdSource {
    /// For a request with one job.
    Fixed(String),
    Field(FieldPath),
}

impl IdSource {
    pub(crate) fn of(id: Option<String>, field: Option<&str>) -> Result<Option<Self>, Problem> {
        match (id, field.map(|path| FieldPath::parse_bare(path.trim()))) {
            (id, None) => Ok(id.map(Self::Fixed)),
            (None, Some(Some(path))) => Ok(Some(Self::Field(path))),
            (None, Some(None)) => Err(Problem::invalid(
                "id_field names no field; write it as in order.id",
            )),
            (Some(_), Some(_)) => Err(Problem::invalid("send id or id_field, not both")),
        }
    }

    /// The id is also the key of a job without one, so that its duplicates reach the same partition.
    pub(crate) fn assign(&self, drafts: &mut [Draft<'_>]) -> Result<(), Problem> {
        if matches!(self, Self::Fixed(_)) && drafts.len() > 1 {
            return Err(Problem::invalid(
                "several jobs cannot have one id; use id_field, or send each alone",
            ));
        }
        for draft in drafts {
            let invalid = |reason: String| blame(draft.number, Problem::invalid(reason));
            let id = self
                .id_of(draft)
                .ok_or_else(|| invalid("the job lacks the field that id_field names".to_owned()))?;
            ids::checked(&id).map_err(|error| invalid(error.to_string()))?;
            draft.key.get_or_insert_with(|| id.clone().into());
            draft.headers.push((ID_HEADER.to_owned(), Some(id)));
        }
        Ok(())
    }

    fn id_of(&self, draft: &Draft<'_>) -> Option<Vec<u8>> {
        match self {
            Self::Fixed(id) => Some(id.clone().into_bytes()),
            Self::Field(path) => Some(
                json::plain(path.get(draft.value.as_deref()?)?)
                    .ok()??
                    .into_owned(),
            ),
        }
    }
}
