//! Rows that move to the table.

use super::backups;
use super::operation::Operation;

pub(super) fn operations() -> Vec<Operation> {
    table! {
        GET "/v1/backup" getBackup "Describe the backup, and what is wrong with it" => backups::status::describe;
        GET "/v1/backup/points" listPoints "List the restore points, the newest first" => backups::points::list;
        POST "/v1/backup/points" createPoint "Write a restore point, and wait up to ten seconds for it" => backups::points::create;
        GET "/v1/restores" listRestores "List the topics that are being restored, or whose expiry is suspended" => backups::restores::list;
        POST "/v1/restores" restoreTopic "Plan or start the restore of a topic" => backups::restores::start;
        GET "/v1/restores/{topic}" getRestore "Show the progress of a restore" => backups::restores::describe;
    }
}
