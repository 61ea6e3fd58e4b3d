//! Maps errors to Kafka error codes, with one match per operation. No other module does this. The code
//! determines whether a client retries ([`ErrorCode::retriable`]).

use super::queues::{PartitionError, RequestError};
use laminarmq_broker_services::ChangeError;
use laminarmq_broker_services::configs::ConfigChangeError;
use laminarmq_broker_services::groups::OffsetError;
use laminarmq_broker_services::partitions::{ProduceError, TrimError};
use laminarmq_broker_services::queues::dead_letter_rights::DeadLetterDenial;
use laminarmq_broker_services::security::administration::AdminError;
use laminarmq_coordinator::groups::GroupError;
use laminarmq_kafka::ErrorCode;
use laminarmq_metadata::topics::SettingError;
use laminarmq_metadata::{
    AlterError, CreateError, DeleteError, GrowError, MoveError, SecurityRejection,
};
use laminarmq_types::ShardError;
use laminarmq_types::access::{Denied, ResourceType};
use laminarmq_types::topic_names::check_name;
use laminarmq_types::transactions::TransactionError;

pub(super) fn shard_error_code(error: &ShardError) -> ErrorCode {
    match error {
        ShardError::InternalTopic => ErrorCode::INVALID_TOPIC_EXCEPTION,
        ShardError::NoPartition => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        // Nothing was written, or the error would be `Unconfirmed`. The client refreshes its metadata and finds the new leader.
        ShardError::NotLeader | ShardError::Closing => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        ShardError::Unconfirmed => ErrorCode::REQUEST_TIMED_OUT,
        ShardError::NotEnoughReplicas { .. }
        | ShardError::TooManyDelayed
        | ShardError::TooManyProducers => ErrorCode::NOT_ENOUGH_REPLICAS,
        ShardError::NotEnoughReplicasAfterAppend { .. } => {
            ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND
        }
        ShardError::FencedEpoch { .. } => ErrorCode::FENCED_LEADER_EPOCH,
        ShardError::UnknownEpoch { .. } => ErrorCode::UNKNOWN_LEADER_EPOCH,
        ShardError::OutOfRange { .. } => ErrorCode::OFFSET_OUT_OF_RANGE,
        ShardError::NotAvailable => ErrorCode::OFFSET_NOT_AVAILABLE,
        ShardError::TooLarge { .. } => ErrorCode::MESSAGE_TOO_LARGE,
        ShardError::Unsuitable(_) => ErrorCode::INVALID_CONFIG,
        ShardError::QueueFull { .. }
        | ShardError::TooManyIds { .. }
        | ShardError::TooManyShareGroups
        | ShardError::Mirror
        | ShardError::RestoreInProgress => ErrorCode::POLICY_VIOLATION,
        ShardError::Discard(_) => ErrorCode::INVALID_REQUEST,
        ShardError::SequenceGap { .. } => ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
        ShardError::OldProducerEpoch { .. } => ErrorCode::INVALID_PRODUCER_EPOCH,
        ShardError::Transaction(error) => participant_code(*error, ErrorCode::NOT_ENOUGH_REPLICAS),
        // Producers refresh their metadata and retry, here or on a leader that has disk space.
        ShardError::NoRoom
        | ShardError::NoRoomForJobs
        | ShardError::Unreadable(_)
        | ShardError::TierUnavailable(_)
        | ShardError::Failed => ErrorCode::KAFKA_STORAGE_ERROR,
    }
}

pub(super) fn produce_code(error: &ProduceError) -> ErrorCode {
    match error {
        ProduceError::UnknownPartition => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        ProduceError::UnknownTopicId => ErrorCode::UNKNOWN_TOPIC_ID,
        ProduceError::Denied => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        ProduceError::RequiredAcks(_) | ProduceError::TransactionAcks => {
            ErrorCode::INVALID_REQUIRED_ACKS
        }
        ProduceError::TransactionDenied => ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        ProduceError::NoRecords
        | ProduceError::TooManyHeaders(_)
        | ProduceError::ReservedProducer(_)
        | ProduceError::Keys(_)
        | ProduceError::SchemaIds(_)
        | ProduceError::Jobs(_)
        | ProduceError::Misplaced(_) => ErrorCode::INVALID_RECORD,
        // Producers retry, and know that nothing was written.
        ProduceError::Schemas(_) => ErrorCode::NOT_ENOUGH_REPLICAS,
        ProduceError::Batch(error) => error.error_code(),
        ProduceError::Timestamps(_) => ErrorCode::INVALID_TIMESTAMP,
        // Producers retry it.
        ProduceError::SecondCluster => ErrorCode::NOT_ENOUGH_REPLICAS,
        ProduceError::TimedOut => ErrorCode::REQUEST_TIMED_OUT,
        ProduceError::Refused(ShardError::NoPartition) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        // The code for fetches is unknown to producers.
        ProduceError::Refused(ShardError::NotAvailable) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        ProduceError::Refused(error) => shard_error_code(error),
    }
}

pub(super) fn share_request_code(error: &RequestError) -> ErrorCode {
    match error {
        RequestError::Denied(it) => denied(it),
        RequestError::GroupId | RequestError::Invalid(_) | RequestError::TooLarge => {
            ErrorCode::INVALID_REQUEST
        }
        RequestError::NoSession => ErrorCode::SHARE_SESSION_NOT_FOUND,
        RequestError::Epoch => ErrorCode::INVALID_SHARE_SESSION_EPOCH,
        RequestError::SessionsFull => ErrorCode::SHARE_SESSION_LIMIT_REACHED,
    }
}

pub(super) fn acknowledge_code(error: &PartitionError) -> ErrorCode {
    match error {
        PartitionError::UnknownTopic => ErrorCode::UNKNOWN_TOPIC_ID,
        PartitionError::Denied(it) => denied(it),
        PartitionError::Invalid(_) => ErrorCode::INVALID_REQUEST,
        PartitionError::RenewalDisabled | PartitionError::Stale(_) => {
            ErrorCode::INVALID_RECORD_STATE
        }
        // Workers wait for their jobs.
        PartitionError::Shard(ShardError::RestoreInProgress | ShardError::Mirror) => {
            ErrorCode::REPLICA_NOT_AVAILABLE
        }
        PartitionError::Shard(error) => shard_error_code(error),
    }
}

/// The Java client throws an exception for the codes of writes, although they are retriable.
pub(super) fn acquire_code(error: &PartitionError) -> ErrorCode {
    match acknowledge_code(error) {
        ErrorCode::REQUEST_TIMED_OUT => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        ErrorCode::NOT_ENOUGH_REPLICAS | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND => {
            ErrorCode::REPLICA_NOT_AVAILABLE
        }
        code => code,
    }
}

/// How a client is notified that its producer is fenced.
#[derive(Debug, Clone, Copy)]
pub(super) enum Fencing {
    Fenced,
    InvalidEpoch,
}

impl Fencing {
    /// `first` is the first version of the API whose clients know `PRODUCER_FENCED`.
    pub(super) fn of(version: i16, first: i16) -> Self {
        if version < first {
            Self::InvalidEpoch
        } else {
            Self::Fenced
        }
    }
}

pub(super) fn transaction_code(error: TransactionError, fencing: Fencing) -> ErrorCode {
    match (error, fencing) {
        (TransactionError::NotCoordinator, _) => ErrorCode::NOT_COORDINATOR,
        (TransactionError::Loading, _) => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
        (TransactionError::Concurrent, _) => ErrorCode::CONCURRENT_TRANSACTIONS,
        (TransactionError::Fenced, Fencing::Fenced) => ErrorCode::PRODUCER_FENCED,
        (TransactionError::Fenced, Fencing::InvalidEpoch) => ErrorCode::INVALID_PRODUCER_EPOCH,
        (TransactionError::UnknownProducer, _) => ErrorCode::INVALID_PRODUCER_ID_MAPPING,
        (TransactionError::InvalidState, _) => ErrorCode::INVALID_TXN_STATE,
        (TransactionError::Timeout, _) => ErrorCode::INVALID_TRANSACTION_TIMEOUT,
        (TransactionError::Id, _) => ErrorCode::INVALID_REQUEST,
        (TransactionError::TooManyIds | TransactionError::TooManyPartitions, _) => {
            ErrorCode::POLICY_VIOLATION
        }
    }
}

/// For a write to a partition or a group. Its client knows no errors of the transaction's coordinator, but retries on `retry`.
fn participant_code(error: TransactionError, retry: ErrorCode) -> ErrorCode {
    match error {
        TransactionError::NotCoordinator
        | TransactionError::Loading
        | TransactionError::Concurrent => retry,
        error => transaction_code(error, Fencing::InvalidEpoch),
    }
}

pub(super) fn trim_code(error: &TrimError) -> ErrorCode {
    match error {
        TrimError::OnlyCompacted => ErrorCode::POLICY_VIOLATION,
        TrimError::Rejected(error) => shard_error_code(error),
    }
}

pub(super) fn create_code(error: &CreateError) -> ErrorCode {
    match error {
        CreateError::Name(_) | CreateError::Lookalike(_) | CreateError::SameButForCase { .. } => {
            ErrorCode::INVALID_TOPIC_EXCEPTION
        }
        CreateError::Denied(_) => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        CreateError::Exists => ErrorCode::TOPIC_ALREADY_EXISTS,
        CreateError::Twice => ErrorCode::INVALID_REQUEST,
        CreateError::Partitions(_) => ErrorCode::INVALID_PARTITIONS,
        CreateError::TooManyPartitions { .. }
        | CreateError::TierCapacity(_)
        | CreateError::TooLarge => ErrorCode::POLICY_VIOLATION,
        CreateError::ReplicationFactor { .. } => ErrorCode::INVALID_REPLICATION_FACTOR,
        CreateError::Assignment(_) => ErrorCode::INVALID_REPLICA_ASSIGNMENT,
        CreateError::Setting(_) => ErrorCode::INVALID_CONFIG,
        CreateError::Open(_) => ErrorCode::KAFKA_STORAGE_ERROR,
        CreateError::Refused(error) => change_code(error),
    }
}

pub(super) fn delete_code(error: &DeleteError) -> ErrorCode {
    match error {
        DeleteError::Unknown => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        DeleteError::UnknownId => ErrorCode::UNKNOWN_TOPIC_ID,
        DeleteError::Internal => ErrorCode::INVALID_REQUEST,
        DeleteError::Refused(error) => change_code(error),
    }
}

fn alter_code(error: &AlterError) -> ErrorCode {
    match error {
        AlterError::Unknown => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        AlterError::Setting(
            SettingError::Unknown(_)
            | SettingError::NotListed { .. }
            | SettingError::Invalid { .. }
            | SettingError::TooLong { .. }
            | SettingError::NotAList { .. },
        ) => ErrorCode::INVALID_CONFIG,
        AlterError::Internal | AlterError::Twice | AlterError::Setting(_) => {
            ErrorCode::INVALID_REQUEST
        }
        AlterError::TierCapacity(_) => ErrorCode::POLICY_VIOLATION,
        AlterError::Outdated(_) => ErrorCode::INVALID_CONFIG,
        AlterError::Refused(error) => change_code(error),
    }
}

pub(super) fn grow_code(error: &GrowError) -> ErrorCode {
    match error {
        GrowError::Unknown => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        GrowError::Internal | GrowError::Twice => ErrorCode::INVALID_REQUEST,
        GrowError::NotMore { .. } | GrowError::TooMany(_) => ErrorCode::INVALID_PARTITIONS,
        GrowError::TooManyOnNode { .. }
        | GrowError::TierCapacity(_)
        | GrowError::Ordered
        | GrowError::Rate
        | GrowError::HeldLimit { .. }
        | GrowError::Partitioned => ErrorCode::POLICY_VIOLATION,
        GrowError::Assignment(_) => ErrorCode::INVALID_REPLICA_ASSIGNMENT,
        GrowError::Open(_) => ErrorCode::KAFKA_STORAGE_ERROR,
        GrowError::Refused(error) => change_code(error),
    }
}

pub(super) fn move_code(error: &MoveError) -> ErrorCode {
    match error {
        MoveError::Unknown => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        MoveError::NotMoving => ErrorCode::NO_REASSIGNMENT_IN_PROGRESS,
        MoveError::Count | MoveError::Node(_) | MoveError::NoRegistry => {
            ErrorCode::INVALID_REPLICA_ASSIGNMENT
        }
        MoveError::ReplicationFactor | MoveError::TooFewNodes { .. } => {
            ErrorCode::INVALID_REPLICATION_FACTOR
        }
        MoveError::Conflict => ErrorCode::REASSIGNMENT_IN_PROGRESS,
        MoveError::Refused(error) => change_code(error),
    }
}

pub(super) fn group_code(error: &GroupError) -> ErrorCode {
    match error {
        GroupError::NotCoordinator => ErrorCode::NOT_COORDINATOR,
        GroupError::Loading | GroupError::Unconfirmed { .. } => {
            ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
        }
        GroupError::GroupId | GroupError::ShareGroupId => ErrorCode::INVALID_GROUP_ID,
        GroupError::UnknownMember => ErrorCode::UNKNOWN_MEMBER_ID,
        GroupError::FencedInstance => ErrorCode::FENCED_INSTANCE_ID,
        GroupError::IllegalGeneration => ErrorCode::ILLEGAL_GENERATION,
        GroupError::Rebalancing => ErrorCode::REBALANCE_IN_PROGRESS,
        GroupError::InconsistentProtocol => ErrorCode::INCONSISTENT_GROUP_PROTOCOL,
        GroupError::SessionTimeout => ErrorCode::INVALID_SESSION_TIMEOUT,
        GroupError::MemberIdRequired => ErrorCode::MEMBER_ID_REQUIRED,
        GroupError::Full | GroupError::TopicFull | GroupError::Limit(_) => {
            ErrorCode::GROUP_MAX_SIZE_REACHED
        }
        GroupError::NoRoomForOffsets => ErrorCode::INVALID_COMMIT_OFFSET_SIZE,
        // The group leader treats this error as fatal and reports it to the user.
        GroupError::AssignmentTooLarge => ErrorCode::UNKNOWN_SERVER_ERROR,
        GroupError::Invalid | GroupError::InvalidHeartbeat(_) => ErrorCode::INVALID_REQUEST,
        GroupError::Pattern(_) => ErrorCode::INVALID_REGULAR_EXPRESSION,
        GroupError::FencedEpoch => ErrorCode::FENCED_MEMBER_EPOCH,
        GroupError::StaleEpoch => ErrorCode::STALE_MEMBER_EPOCH,
        GroupError::UnreleasedInstance => ErrorCode::UNRELEASED_INSTANCE_ID,
        GroupError::NotEmpty => ErrorCode::NON_EMPTY_GROUP,
        GroupError::NotFound
        | GroupError::Classic
        | GroupError::Share
        | GroupError::Queue
        | GroupError::NotShare
        | GroupError::NotMigratable(_) => ErrorCode::GROUP_ID_NOT_FOUND,
        GroupError::Subscribed => ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC,
        GroupError::Transaction(error) => {
            participant_code(*error, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)
        }
    }
}

/// The error code for a rejected metadata change.
pub(super) fn change_code(error: &ShardError) -> ErrorCode {
    match error {
        ShardError::NoRoom | ShardError::Failed => ErrorCode::KAFKA_STORAGE_ERROR,
        ShardError::Unconfirmed => ErrorCode::REQUEST_TIMED_OUT,
        ShardError::TooLarge { .. } | ShardError::RestoreInProgress => ErrorCode::POLICY_VIOLATION,
        _ => ErrorCode::NOT_CONTROLLER,
    }
}

/// The error code and message for all parts of a change that has failed as a whole.
pub(super) fn change_error(error: &ChangeError) -> (ErrorCode, String) {
    let code = match error {
        ChangeError::TooMany { .. } => ErrorCode::POLICY_VIOLATION,
        ChangeError::TimedOut(_) => ErrorCode::REQUEST_TIMED_OUT,
        ChangeError::Refused(error) => change_code(error),
    };
    (code, error.to_string())
}

pub(super) fn config_error(error: &ConfigChangeError) -> (ErrorCode, String) {
    match error {
        ConfigChangeError::Change(error) => change_error(error),
        ConfigChangeError::DeadLetters(error @ DeadLetterDenial::NoCoordinator) => {
            (ErrorCode::REQUEST_TIMED_OUT, error.to_string())
        }
        ConfigChangeError::DeadLetters(error) => {
            (ErrorCode::TOPIC_AUTHORIZATION_FAILED, error.to_string())
        }
        ConfigChangeError::Alter(error) => (alter_code(error), error.to_string()),
    }
}

pub(super) fn offset_code(error: &OffsetError) -> ErrorCode {
    match error {
        OffsetError::Denied => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        OffsetError::UnknownPartition | OffsetError::NoOffsets => {
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        }
        OffsetError::MetadataTooLarge => ErrorCode::OFFSET_METADATA_TOO_LARGE,
        OffsetError::Negative => ErrorCode::INVALID_REQUEST,
        OffsetError::OfQueue | OffsetError::NotMirrored => ErrorCode::POLICY_VIOLATION,
        OffsetError::Leader(_) => ErrorCode::LEADER_NOT_AVAILABLE,
        OffsetError::Group(error) => group_code(error),
    }
}

/// The error for a topic that does not exist.
pub(super) fn missing_code(name: &str) -> ErrorCode {
    match check_name(name) {
        Ok(()) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        Err(_) => ErrorCode::INVALID_TOPIC_EXCEPTION,
    }
}

pub(super) fn denial(error: &Denied) -> (ErrorCode, String) {
    (denied(error), error.to_string())
}

pub(super) fn denied(denied: &Denied) -> ErrorCode {
    match denied.resource_type {
        ResourceType::Topic => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        ResourceType::Group => ErrorCode::GROUP_AUTHORIZATION_FAILED,
        ResourceType::TransactionalId => ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        ResourceType::Cluster | ResourceType::DelegationToken | ResourceType::User => {
            ErrorCode::CLUSTER_AUTHORIZATION_FAILED
        }
    }
}

/// The error code and message of a request about users or ACLs.
pub(super) fn admin_error(error: Option<&AdminError>) -> (ErrorCode, Option<String>) {
    let code = error.map_or(ErrorCode::NONE, |error| match error {
        AdminError::Denied(it) => denied(it),
        AdminError::NoAuthorizer => ErrorCode::SECURITY_DISABLED,
        AdminError::Invalid(_) | AdminError::Rejected(SecurityRejection::Conflict(_)) => {
            ErrorCode::INVALID_REQUEST
        }
        AdminError::Mechanism(_) => ErrorCode::UNSUPPORTED_SASL_MECHANISM,
        AdminError::Credential(_) => ErrorCode::UNACCEPTABLE_CREDENTIAL,
        AdminError::LastAdministrator => ErrorCode::POLICY_VIOLATION,
        AdminError::Twice => ErrorCode::DUPLICATE_RESOURCE,
        AdminError::NoUser | AdminError::NoCredential => ErrorCode::RESOURCE_NOT_FOUND,
        AdminError::Rejected(SecurityRejection::Level) => ErrorCode::UNSUPPORTED_VERSION,
        AdminError::TooMany(_) | AdminError::Rejected(SecurityRejection::Full { .. }) => {
            ErrorCode::POLICY_VIOLATION
        }
        AdminError::Change(it) => change_error(it).0,
    });
    (code, error.map(ToString::to_string))
}

/// The same for each part of a request that has failed as a whole. Anybody can send one with very many parts, so only the first
/// of them get the message.
pub(super) fn admin_errors(
    error: &AdminError,
) -> impl Iterator<Item = (ErrorCode, Option<String>)> + use<> {
    const MESSAGES_MAX: usize = 100;
    let (code, message) = admin_error(Some(error));
    (0..).map(move |at| {
        (
            code,
            message.as_ref().filter(|_| at < MESSAGES_MAX).cloned(),
        )
    })
}
