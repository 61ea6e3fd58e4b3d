//! A metadata log that starts with a checkpoint.

use super::{Trio, create};
use crate::common::{segment_files, trim_metadata};
use laminarmq_kafka::messages::DeleteTopicsRequest;

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn nodes_load_the_metadata_from_a_checkpoint() {
    let mut trio = Trio::start().await;
    for topic in ["kept", "deleted"] {
        create(&mut trio.client(3).await, topic, 1, 3).await;
        trio.produce(1, topic, 0, &["a"]).await;
    }
    trio.stop(3).await;
    let mut client = trio.client(1).await;
    let delete = DeleteTopicsRequest {
        topic_names: vec!["deleted".to_owned()],
        timeout_ms: 30_000,
        ..DeleteTopicsRequest::default()
    };
    assert!(
        client.ask(5, &delete).await.responses[0]
            .error_code
            .is_none()
    );
    create(&mut client, "new", 1, 3).await;
    trim_metadata(&mut client, &[trio.dirs[0].path(), trio.dirs[1].path()]).await;

    // Node 3 is behind the start of the log, and node 1 reads its own trimmed log.
    trio.start_nodes(&[3]).await;
    assert!(segment_files(trio.dirs[2].path(), "deleted-0").is_empty());
    trio.stop(1).await;
    trio.start_nodes(&[1]).await;
    trio.stop(2).await;
    trio.produce(3, "new", 0, &["b"]).await;
    assert_eq!(trio.read(1, "kept", 0, 1).await, ["a"]);
    assert_eq!(trio.read(1, "new", 0, 1).await, ["b"]);
    trio.stop_all().await;
}
