//! Rows that move to the table.

use super::import;
use super::operation::Operation;

pub(super) fn operations() -> Vec<Operation> {
    table! {
        POST "/v1/topics/{topic}/preview" previewFile "Read the records of a file, and store nothing" => import::preview;
    }
}
