//! The metadata and the assignments of consumers with the classic protocol (protocol type `consumer`). Numbers are big-endian.
//!
//! ```text
//! subscription   i16 version, list of topics, bytes user data; from version 1 partitions, from 2 i32 generation, from 3 text rack
//! assignment     i16 version, partitions, bytes user data
//! partitions     list of (text topic, list of i32)
//! ```

use super::catalog::Catalog;
use super::consumer_record::Partitions;
use super::record::OffsetKey;
use bytes::{BufMut, Bytes};
use std::collections::BTreeSet;

/// The protocol type of consumers.
pub(super) const CONSUMER: &str = "consumer";

/// Partition numbers by the name of the topic.
type Named<'a> = Vec<(&'a str, Vec<i32>)>;

pub(super) struct Subscription<'a> {
    pub(super) topics: Vec<&'a str>,
    /// The partitions that a cooperative consumer keeps while it joins.
    pub(super) owned: Partitions,
    pub(super) rack: Option<&'a str>,
}

struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        self.0.split_off(..length)
    }

    fn i16(&mut self) -> Option<i16> {
        Some(i16::from_be_bytes(self.take(2)?.try_into().ok()?))
    }

    fn i32(&mut self) -> Option<i32> {
        Some(i32::from_be_bytes(self.take(4)?.try_into().ok()?))
    }

    fn version(&mut self) -> Option<i16> {
        self.i16().filter(|it| *it >= 0)
    }

    fn text(&mut self) -> Option<&'a str> {
        let length = usize::try_from(self.i16()?).ok()?;
        std::str::from_utf8(self.take(length)?).ok()
    }

    /// Null is empty.
    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.i32()?).unwrap_or(0);
        self.take(length)
    }

    /// Each element takes at least two bytes, so an invalid count fails at the end of the input.
    fn list<T>(&mut self, element: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        (0..u32::try_from(self.i32()?).ok()?)
            .map(|_| element(self))
            .collect()
    }

    fn partitions(&mut self) -> Option<Named<'a>> {
        self.list(|input| Some((input.text()?, input.list(Self::i32)?)))
    }
}

/// Leaves out the partitions that do not exist.
fn by_id(named: Named<'_>, catalog: &dyn Catalog) -> Partitions {
    let known = named
        .into_iter()
        .filter_map(|(name, numbers)| Some((catalog.shape(name)?, numbers)));
    let keys = known.flat_map(|(shape, numbers)| {
        let numbers = numbers.into_iter().filter(move |number| shape.has(*number));
        numbers.map(move |partition| OffsetKey {
            topic: shape.id,
            partition,
        })
    });
    keys.collect()
}

/// Returns the subscribed topics; `None` if the metadata is not a valid subscription.
pub(super) fn topics(metadata: &[u8]) -> Option<Vec<&str>> {
    let mut input = Input(metadata);
    input.version()?;
    input.list(Input::text)
}

/// Some clients raise the version without adding its fields, so those after the topics may be missing.
pub(super) fn decode_subscription<'a>(
    metadata: &'a [u8],
    catalog: &dyn Catalog,
) -> Option<Subscription<'a>> {
    let mut input = Input(metadata);
    let version = input.version()?;
    let topics = input.list(Input::text)?;
    let owned = input
        .bytes()
        .filter(|_| version >= 1)
        .and_then(|_| input.partitions());
    let rack = input
        .i32()
        .filter(|_| version >= 3)
        .and_then(|_| input.text());
    Some(Subscription {
        topics,
        owned: by_id(owned.unwrap_or_default(), catalog),
        rack: rack.filter(|it| !it.is_empty()),
    })
}

/// `None` if the assignment is invalid or has user data, which only the assignor of the clients understands.
pub(super) fn decode_assignment(assignment: &[u8], catalog: &dyn Catalog) -> Option<Partitions> {
    if assignment.is_empty() {
        return Some(Partitions::new());
    }
    let mut input = Input(assignment);
    input.version()?;
    let named = input.partitions()?;
    input
        .bytes()
        .unwrap_or_default()
        .is_empty()
        .then(|| by_id(named, catalog))
}

/// The partition numbers of an assignment, by topic. An invalid assignment has none.
pub fn assigned_partitions(assignment: &[u8]) -> Vec<(&str, Vec<i32>)> {
    let mut input = Input(assignment);
    input
        .version()
        .and_then(|_| input.partitions())
        .unwrap_or_default()
}

/// Encodes version 0, which all clients read.
fn encode<T>(elements: &[T], put: impl Fn(&mut Vec<u8>, &T)) -> Bytes {
    let mut out = vec![0, 0];
    put_list(&mut out, elements, put);
    out.put_i32(-1);
    out.into()
}

fn put_list<T>(out: &mut Vec<u8>, elements: &[T], put: impl Fn(&mut Vec<u8>, &T)) {
    out.put_i32(i32::try_from(elements.len()).expect("the size of a group is limited"));
    elements.iter().for_each(|it| put(out, it));
}

fn put_text(out: &mut Vec<u8>, text: &str) {
    out.put_i16(i16::try_from(text.len()).expect("the length of names is validated in requests"));
    out.put_slice(text.as_bytes());
}

pub(super) fn encode_subscription(topics: &[&String]) -> Bytes {
    encode(topics, |out, topic| put_text(out, topic))
}

/// The keys are in ascending order. Deleted topics are left out.
pub(super) fn encode_assignment<'a>(
    keys: impl Iterator<Item = &'a OffsetKey>,
    catalog: &dyn Catalog,
) -> Bytes {
    let keys: Vec<_> = keys.collect();
    let topics = keys.chunk_by(|a, b| a.topic == b.topic);
    let topics: Vec<_> = topics
        .filter_map(|keys| Some((catalog.name_of(keys[0].topic)?, keys)))
        .collect();
    encode(&topics, |out, (name, keys)| {
        put_text(out, name);
        put_list(out, keys, |out, key| out.put_i32(key.partition));
    })
}

/// Whether two consumers are subscribed to the same topics. Metadata that is not a valid
/// subscription is compared as bytes.
pub(super) fn same_topics(one: &[u8], other: &[u8]) -> bool {
    match (topics(one), topics(other)) {
        (Some(mut one), Some(mut other)) => {
            one.sort_unstable();
            other.sort_unstable();
            one == other
        }
        _ => one == other,
    }
}

/// Whether the consumer joined with a partition that none of the assignments has. A cooperative assignor leaves such a partition
/// for the next rebalance, which this consumer starts when it has given it up.
pub(super) fn owned_unassigned<'a>(
    metadata: &'a [u8],
    assignments: impl Iterator<Item = &'a [u8]>,
) -> bool {
    let pairs = |named: Option<Named<'a>>| {
        named
            .into_iter()
            .flatten()
            .flat_map(|(topic, numbers)| numbers.into_iter().map(move |number| (topic, number)))
    };
    let mut input = Input(metadata);
    let has_owned = input.version().is_some_and(|it| it >= 1)
        && input.list(Input::text).is_some()
        && input.bytes().is_some();
    let mut owned = BTreeSet::from_iter(pairs(has_owned.then(|| input.partitions()).flatten()));
    for mut input in assignments.map(Input) {
        if owned.is_empty() {
            break;
        }
        pairs(input.version().and_then(|_| input.partitions()))
            .for_each(|it| _ = owned.remove(&it));
    }
    !owned.is_empty()
}

/// Encodes the metadata of a consumer.
#[cfg(test)]
pub(super) fn of_topics(topics: &[&str], user_data: &[u8]) -> Vec<u8> {
    let mut out = vec![0, 1];
    out.extend(i32::try_from(topics.len()).unwrap().to_be_bytes());
    for topic in topics {
        out.extend(i16::try_from(topic.len()).unwrap().to_be_bytes());
        out.extend(topic.as_bytes());
    }
    out.extend(i32::try_from(user_data.len()).unwrap().to_be_bytes());
    out.extend(user_data);
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn topics_are_decoded_before_user_data() {
        let metadata = of_topics(&["a", "orders"], b"owned");
        assert_eq!(topics(&metadata), Some(vec!["a", "orders"]));
        assert_eq!(topics(&of_topics(&[], b"")), Some(vec![]));
        assert!(same_topics(&metadata, &of_topics(&["orders", "a"], b"")));
        assert!(!same_topics(&metadata, &of_topics(&["orders"], b"owned")));
    }

    #[test]
    fn invalid_subscriptions_are_compared_as_bytes() {
        for wrong in [
            &b""[..],
            b"\0",
            b"\xff\xff\0\0\0\0",
            b"\0\0\xff\xff\xff\xff",
            b"\0\0\0\0\0\x01\0\x05ab",
        ] {
            assert_eq!(topics(wrong), None, "{wrong:?}");
        }
        assert!(same_topics(b"x", b"x") && !same_topics(b"x", b"y"));
        assert!(!same_topics(b"x", &of_topics(&[], b"")));
    }

    proptest! {
        #[test]
        fn no_bytes_panic(bytes: Vec<u8>) {
            let _ = topics(&bytes);
        }
    }
}
