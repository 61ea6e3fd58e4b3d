//! Rows that move to the table.

use super::operation::Operation;
use super::permissions;

pub(super) fn operations() -> Vec<Operation> {
    table! {
        POST "/v1/session/permissions" checkPermissions "List the operations that the caller may perform on resources" => permissions::check;
    }
}
