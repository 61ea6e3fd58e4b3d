//! Shared code of the request and response targets.
//!
//! Input: a number that selects the API, one that selects its version, and the body.

use bytes::Bytes;
use laminarmq_kafka::generate::Source;
use laminarmq_kafka::{ApiKey, EncodeError, Writer, api};

/// Maximum memory that a decoder may allocate per byte of input. The worst element is an empty string: 24
/// bytes of memory for one byte. An incorrect element count costs the same amount again on each enclosing
/// level.
const MEMORY_PER_BYTE: u64 = 24 * 3;
/// For error values and similar small allocations.
const MEMORY_CONSTANT: u64 = 4096;

/// Maximum memory for decoding this number of bytes.
pub(crate) fn memory(len: usize) -> u64 {
    MEMORY_PER_BYTE * len as u64 + MEMORY_CONSTANT
}

/// APIs that follow the others, so that these keep their numbers in the inputs of the corpus.
const LATER: [ApiKey; 35] = [
    ApiKey::SaslHandshake,
    ApiKey::DescribeAcls,
    ApiKey::CreateAcls,
    ApiKey::DeleteAcls,
    ApiKey::AlterReplicaLogDirs,
    ApiKey::CreateDelegationToken,
    ApiKey::RenewDelegationToken,
    ApiKey::ExpireDelegationToken,
    ApiKey::DescribeDelegationToken,
    ApiKey::ElectLeaders,
    ApiKey::AlterPartitionReassignments,
    ApiKey::ListPartitionReassignments,
    ApiKey::DescribeClientQuotas,
    ApiKey::DescribeUserScramCredentials,
    ApiKey::DescribeQuorum,
    ApiKey::DescribeProducers,
    ApiKey::DescribeTransactions,
    ApiKey::ListTransactions,
    ApiKey::ListConfigResources,
    ApiKey::DescribeTopicPartitions,
    ApiKey::SaslAuthenticate,
    ApiKey::AlterClientQuotas,
    ApiKey::AlterUserScramCredentials,
    ApiKey::AddPartitionsToTxn,
    ApiKey::AddOffsetsToTxn,
    ApiKey::EndTxn,
    ApiKey::WriteTxnMarkers,
    ApiKey::TxnOffsetCommit,
    ApiKey::ShareGroupHeartbeat,
    ApiKey::ShareGroupDescribe,
    ApiKey::ShareFetch,
    ApiKey::ShareAcknowledge,
    ApiKey::DescribeShareGroupOffsets,
    ApiKey::AlterShareGroupOffsets,
    ApiKey::DeleteShareGroupOffsets,
];

/// Every API of the codec.
fn apis() -> Vec<ApiKey> {
    let all = ApiKey::ALL.iter().copied();
    let all = all.filter(|&key| api::codec_versions(key).is_some());
    let (later, mut apis): (Vec<_>, Vec<_>) = all.partition(|key| LATER.contains(key));
    apis.extend(later);
    apis
}

/// The API, version and body of an input.
pub(crate) fn split(input: &[u8]) -> Option<(ApiKey, i16, Bytes)> {
    let [api, version, body @ ..] = input else {
        return None;
    };
    let apis = apis();
    let key = apis[usize::from(*api) % apis.len()];
    let versions = api::codec_versions(key).expect("it is in the table");
    let count = versions.max - versions.min + 1;
    Some((
        key,
        versions.min + i16::from(*version) % count,
        Bytes::copy_from_slice(body),
    ))
}

/// The output of an encoder in one buffer.
pub(crate) fn joined(
    encode: impl FnOnce(&mut Writer) -> Result<(), EncodeError>,
) -> Result<Bytes, EncodeError> {
    let mut w = Writer::new();
    encode(&mut w)?;
    Ok(w.finish().concat().into())
}

/// An input for each API and version, with the body that `body` creates from a source of values.
pub(crate) fn seeds(body: impl Fn(ApiKey, i16, &mut Source<'_>) -> Bytes) -> Vec<Vec<u8>> {
    // Covers every kind of value of the generator, in an order that reaches several levels of arrays.
    let values: Vec<u8> = (0..400u32)
        .map(|i| (i * 37 % 251).to_le_bytes()[0])
        .collect();
    let mut seeds = Vec::new();
    for (number, key) in (0u8..).zip(apis()) {
        let versions = api::codec_versions(key).expect("it is in the table");
        for (offset, version) in (0u8..).zip(versions.min..=versions.max) {
            let body = body(key, version, &mut Source::new(&values));
            seeds.push([&[number, offset], &body[..]].concat());
        }
    }
    seeds
}
