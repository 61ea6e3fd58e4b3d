//! Rows that move to the table.

use super::mirrors;
use super::operation::Operation;

pub(super) fn operations() -> Vec<Operation> {
    table! {
        GET "/v1/mirrors" listMirrors "List the mirrors with their lag and problems" => mirrors::list;
        GET "/v1/mirrors/{topic}" getMirror "Describe a mirror" => mirrors::describe;
    }
}
