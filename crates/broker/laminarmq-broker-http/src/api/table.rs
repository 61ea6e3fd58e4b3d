//! All operations of the API.

use super::operation::Operation;
use super::queues::schedules;
use super::{
    acls, append, backup, configs, groups, health, history, import, mirrors, moves, nodes, offsets,
    permissions, queues, read, sessions, topics, transactions, trim, users,
};
use axum::http::Method;

macro_rules! table {
    ($($method:ident $path:literal $id:ident $summary:literal => $handler:path;)+) => {
        vec![$(Operation::new((Method::$method, $path), stringify!($id), $summary, $handler)),+]
    };
}

pub(super) fn operations() -> Vec<Operation> {
    let parts = [
        of_topics(),
        of_queues(),
        of_schedules(),
        of_groups(),
        of_cluster(),
        of_access(),
    ];
    parts.into_iter().flatten().collect()
}

fn of_topics() -> Vec<Operation> {
    table! {
        POST "/v1/topics/{topic}/records" append "Append records to a topic" => append::handle;
        GET "/v1/topics/{topic}/records" read "Read the records of a topic" => read::records;
        POST "/v1/topics/{topic}/partitions/{partition}/records" appendToPartition "Append records to a partition" => append::handle;
        GET "/v1/topics/{topic}/partitions/{partition}/records" readPartition "Read the records of a partition" => read::records;
        GET "/v1/topics/{topic}/partitions/{partition}/records/{offset}" getRecord "Read one record" => read::record;
        GET "/v1/topics/{topic}/partitions/{partition}/records/{offset}/value" getValue "Read the bytes of one value" => read::value;
        POST "/v1/topics/{topic}/preview" previewFile "Read the records of a file, and store nothing" => import::preview;

        GET "/v1/topics" listTopics "List topics with their sizes and rates" => topics::list;
        POST "/v1/topics" createTopic "Create a topic" => topics::create;
        GET "/v1/topics/{topic}" getTopic "Describe a topic and its partitions" => topics::describe;
        PATCH "/v1/topics/{topic}" changeTopic "Add partitions, or change the number of replicas" => topics::change;
        DELETE "/v1/topics/{topic}" deleteTopic "Delete a topic with all its records" => topics::delete;
        POST "/v1/topics/{topic}/trim" trimTopic "Delete the records before a position" => trim::handle;
        GET "/v1/topics/{topic}/configs" getConfigs "List the configs of a topic" => configs::describe;
        PATCH "/v1/topics/{topic}/configs" changeConfigs "Set configs of a topic; null restores the default" => configs::change;
        POST "/v1/topics/{topic}/configs/preview" previewConfigs "Count the records that these configs would delete, and change nothing" => configs::preview;
        GET "/v1/topics/{topic}/groups" listTopicGroups "List the first 1000 groups that read a topic" => groups::of_topic;
        GET "/v1/topics/{topic}/history" getTopicHistory "Get the writes and the size of a topic over time" => history::of_topic;
    }
}

fn of_queues() -> Vec<Operation> {
    table! {
        POST "/v1/queues/{queue}/jobs" sendJobs "Send jobs to a queue" => queues::send::send;
        POST "/v1/queues/{queue}/receive" receiveJobs "Lease jobs, or wait for one" => queues::receive;
        POST "/v1/receive" receiveFromQueues "Lease jobs of the first of several queues that has some, or wait for one" => queues::receive_from_any;
        POST "/v1/queues/{queue}/leases/{receipt}/accept" acceptJob "Finish a job" => queues::accept;
        POST "/v1/queues/{queue}/leases/{receipt}/release" releaseJob "Return a job for a retry" => queues::release;
        POST "/v1/queues/{queue}/leases/{receipt}/reject" rejectJob "Move a job to the dead letters" => queues::reject;
        POST "/v1/queues/{queue}/leases/{receipt}/postpone" postponeJob "Return a job without using up a delivery" => queues::postpone;
        POST "/v1/queues/{queue}/leases/{receipt}/extend" extendLease "Set the end of a lease" => queues::extend;
        POST "/v1/queues/{queue}/outcomes" acknowledgeJobs "Accept, release, reject or extend several jobs" => queues::acknowledge;
        GET "/v1/queues/{queue}/jobs" peekJobs "Show the oldest unfinished jobs, and take none" => queues::peek;
        GET "/v1/queues/{queue}/jobs/{job}" getJob "Show one job, and why it waits or how it has ended" => queues::show;
        DELETE "/v1/queues/{queue}/jobs/{job}" cancelJob "Cancel a job that no worker holds" => queues::cancel;
        POST "/v1/queues/{queue}/jobs/{job}/run" runJob "End the delay of a job" => queues::run_now;
        POST "/v1/queues/{queue}/jobs/{job}/replace" replaceJob "Change the content or the due time of a job" => queues::replace_job;
        POST "/v1/queues/{queue}/letters/{job}/replace" replaceLetter "Move a corrected dead letter back into its queue" => queues::replace_letter;

        GET "/v1/queues" listQueues "List queues with the numbers of their jobs" => queues::list;
        POST "/v1/queues" createQueue "Create a queue, and one for its dead letters" => queues::create;
        GET "/v1/queues/{queue}" getQueue "Describe a queue" => queues::describe;
        PATCH "/v1/queues/{queue}" changeQueue "Change the limits and times of a queue" => queues::alter;
        POST "/v1/queues/{queue}/pause" pauseQueue "Stop delivering jobs, for a time or until the queue is resumed" => queues::pause;
        POST "/v1/queues/{queue}/resume" resumeQueue "Deliver jobs again" => queues::resume;
        DELETE "/v1/queues/{queue}" deleteQueue "Delete a queue with its jobs and dead letters" => queues::delete;
        POST "/v1/queues/{queue}/purge" purgeQueue "Remove all unfinished jobs" => queues::purge;
        POST "/v1/queues/{queue}/redrive" redriveQueue "Move dead letters back into their queue" => queues::redrive;
        GET "/v1/queues/{queue}/history" getQueueHistory "Get the numbers of jobs of a queue over time" => history::of_queue;
    }
}

fn of_schedules() -> Vec<Operation> {
    table! {
        GET "/v1/queues/{queue}/schedules" listSchedules "List the schedules of a queue" => schedules::list;
        GET "/v1/queues/{queue}/schedules/{schedule}" getSchedule "Describe a schedule" => schedules::describe;
        PUT "/v1/queues/{queue}/schedules/{schedule}" setSchedule "Create or replace a schedule; a pause stays" => schedules::set;
        DELETE "/v1/queues/{queue}/schedules/{schedule}" deleteSchedule "Delete a schedule; its jobs stay" => schedules::delete;
        POST "/v1/queues/{queue}/schedules/{schedule}/preview" previewSchedule "Get the next times that a schedule would have, and change nothing" => schedules::preview;
        POST "/v1/queues/{queue}/schedules/{schedule}/pause" pauseSchedule "Stop making jobs" => schedules::pause;
        POST "/v1/queues/{queue}/schedules/{schedule}/resume" resumeSchedule "Make jobs again, from the next time on" => schedules::resume;
        POST "/v1/queues/{queue}/schedules/{schedule}/run" runSchedule "Make a job now, also during a pause" => schedules::run;
    }
}

fn of_groups() -> Vec<Operation> {
    table! {
        GET "/v1/groups" listGroups "List groups with their lag" => groups::list;
        GET "/v1/groups/{group}" getGroup "Describe a group, its members and its lag" => groups::describe;
        DELETE "/v1/groups/{group}" deleteGroup "Delete a group without members" => groups::delete;
        GET "/v1/groups/{group}/history" getGroupHistory "Get the lag of a group over time" => history::of_group;
        GET "/v1/groups/{group}/offsets" getOffsets "List the committed offsets of a group" => offsets::list;
        POST "/v1/groups/{group}/offsets" commitOffsets "Commit offsets of a group without members" => offsets::commit;
        DELETE "/v1/groups/{group}/offsets/{topic}" deleteOffsets "Delete the offsets of a group in one topic" => groups::delete_offsets;
        POST "/v1/groups/{group}/reset" resetOffsets "Move a group without members to a position" => offsets::reset;
        GET "/v1/transactions" listTransactions "List open transactions" => transactions::list;
    }
}

fn of_cluster() -> Vec<Operation> {
    table! {
        GET "/v1/cluster" getCluster "Check the health of the cluster" => health::check;
        GET "/v1/cluster/history" getHistory "Get the throughput and the lag over time" => history::of_cluster;
        GET "/v1/nodes" listNodes "List the nodes with their disks and versions" => nodes::list;
        GET "/v1/nodes/{node}" getNode "Describe a node with its disk and memory shares" => nodes::describe;
        GET "/v1/nodes/{node}/replicas" listReplicas "List the replicas of a node" => nodes::replicas;
        GET "/v1/nodes/{node}/history" getNodeHistory "Get the throughput and the resources of a node over time" => history::of_node;
        PATCH "/v1/nodes/{node}" changeNode "Drain or remove a node, or stop that" => nodes::change;
        GET "/v1/nodes/{node}/configs" getNodeConfigs "List the configs of a node" => configs::of_node;
        PATCH "/v1/cluster/configs" changeClusterConfigs "Set configs of all nodes; null restores the default" => configs::change_cluster;
        POST "/v1/cluster/configs/preview" previewClusterConfigs "Count the records that these configs of all nodes would delete, and change nothing" => configs::preview_cluster;
        GET "/v1/nodes/{node}/clients" listClients "List the Kafka clients that are connected to a node" => nodes::clients;
        GET "/v1/moves" listMoves "List the partitions that are moving" => moves::list;
        PUT "/v1/topics/{topic}/partitions/{partition}/move" startMove "Move a partition to other nodes" => moves::start;
        DELETE "/v1/topics/{topic}/partitions/{partition}/move" cancelMove "Cancel a move" => moves::cancel;
        POST "/v1/cluster/rebalance" rebalance "Spread the partitions evenly over the nodes" => moves::rebalance;

        GET "/v1/backup" getBackup "Describe the backup, and what is wrong with it" => backup::status::describe;
        GET "/v1/backup/points" listPoints "List the restore points, the newest first" => backup::points::list;
        POST "/v1/backup/points" createPoint "Write a restore point, and wait up to ten seconds for it" => backup::points::create;
        GET "/v1/restores" listRestores "List the topics that are being restored, or whose expiry is suspended" => backup::restores::list;
        POST "/v1/restores" restoreTopic "Plan or start the restore of a topic" => backup::restores::start;
        GET "/v1/restores/{topic}" getRestore "Show the progress of a restore" => backup::restores::describe;
        POST "/v1/restores/{topic}/groups" moveSkippedGroup "Give a group that a restore has skipped its offsets" => backup::restores::move_group;
        GET "/v1/mirrors" listMirrors "List the mirrors with their lag and problems" => mirrors::list;
        GET "/v1/mirrors/{topic}" getMirror "Describe a mirror" => mirrors::describe;
    }
}

fn of_access() -> Vec<Operation> {
    table! {
        GET "/v1/session" getSession "Say who the caller is" => sessions::describe;
        POST "/v1/session" beginSession "Exchange a password or a token for a cookie" => sessions::begin;
        DELETE "/v1/session" endSession "End the session of a cookie" => sessions::end;
        POST "/v1/session/permissions" checkPermissions "List the operations that the caller may perform on resources" => permissions::check;
        GET "/v1/users" listUsers "List the users that have a password" => users::list;
        PUT "/v1/users/{user}" setUser "Create a user, or change its password" => users::set;
        DELETE "/v1/users/{user}" deleteUser "Delete a user" => users::delete;
        GET "/v1/acls" listAcls "List the ACLs" => acls::list;
        POST "/v1/acls" createAcl "Create an ACL" => acls::create;
        POST "/v1/acls/grants" grant "Create the ACLs of a role or of operations, and report those that exist" => acls::grant;
        DELETE "/v1/acls" deleteAcl "Delete an ACL" => acls::delete;
        GET "/v1/acls/explanation" explain "Name the rule that decides a request" => acls::explain;
    }
}
