//! Rows that move to the table.

use super::operation::Operation;
use super::{history, nodes};

pub(super) fn operations() -> Vec<Operation> {
    table! {
        GET "/v1/topics/{topic}/history" getTopicHistory "Get the writes and the size of a topic over time" => history::of_topic;
        GET "/v1/queues/{queue}/history" getQueueHistory "Get the numbers of jobs of a queue over time" => history::of_queue;
        GET "/v1/nodes/{node}" getNode "Describe a node with its disk and memory shares" => nodes::describe;
        GET "/v1/nodes/{node}/replicas" listReplicas "List the replicas of a node" => nodes::replicas;
        GET "/v1/nodes/{node}/history" getNodeHistory "Get the throughput and the resources of a node over time" => history::of_node;
    }
}
