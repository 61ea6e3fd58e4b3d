//! Rows that move to the table.

use super::operation::Operation;

pub(super) fn operations() -> Vec<Operation> {
    // table! { GET "/v1/..." id "Summary" => module::handler; }
    Vec::new()
}
