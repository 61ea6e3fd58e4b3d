//! The continuous backup, and the restores of topics from it. The fields have the names that the commands print with `--json`.
//!
//! The operations that wait for the store are [budgeted](super::operation::Budgeted), so a store that hangs delays no other
//! administration. Their services run one at a time, which limits their memory.

pub(super) mod points;
pub(super) mod restores;
pub(super) mod status;

use super::problem::Problem;
use laminarmq_broker_services::backup::HistoryId;

fn parse_history(text: Option<&str>) -> Result<Option<HistoryId>, Problem> {
    text.map(str::parse).transpose().map_err(Problem::invalid)
}
