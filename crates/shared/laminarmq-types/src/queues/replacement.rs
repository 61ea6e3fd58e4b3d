//! The producer ids of batches that replace a job or a dead letter. Logs store them, so they never change.
//!
//! Each job and each letter has one such id, and a partition takes only one batch with it. So the batch itself records the
//! replacement: it counts exactly if the batch is committed, and a repetition stores nothing.
//!
//! ```text
//! 0x200, then 52 bits   the offset of a job in the same partition
//! 0x201, then 52 bits   a hash of the place of a dead letter
//! ```
//!
//! The ids of Kafka's producers count up from 0, and those of the HTTP API start at 2^62.

use laminarmq_kafka::Uuid;
use laminarmq_replica::Offset;
use laminarmq_replica::queues::IdHash;

const PLACE_BITS: u32 = 52;
const PLACE_MASK: i64 = (1 << PLACE_BITS) - 1;
const OF_JOB: i64 = 0x200;
const OF_LETTER: i64 = 0x201;

pub fn producer_for_job(offset: i64) -> i64 {
    (OF_JOB << PLACE_BITS) | (offset & PLACE_MASK)
}

/// `topic` is the id of the topic that has the letter.
pub fn producer_for_letter(topic: Uuid, partition: i32, offset: i64) -> i64 {
    let place = [
        topic.0.as_slice(),
        &partition.to_be_bytes(),
        &offset.to_be_bytes(),
    ];
    let hash = IdHash::of(&place.concat()).to_bytes();
    let first_half = *hash.first_chunk().expect("a hash has 16 bytes");
    (OF_LETTER << PLACE_BITS) | (i64::from_be_bytes(first_half) & PLACE_MASK)
}

/// Whether the batch of this producer replaces a job or a letter.
#[inline]
pub fn is_replacing(producer: i64) -> bool {
    matches!(producer >> PLACE_BITS, OF_JOB | OF_LETTER)
}

/// The job that the batch of this producer replaces in its own partition.
#[inline]
pub fn replaced_job(producer: i64) -> Option<Offset> {
    (producer >> PLACE_BITS == OF_JOB).then(|| Offset((producer & PLACE_MASK).cast_unsigned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_producer_for_a_job_names_a_job() {
        let of_letter = producer_for_letter(Uuid([7; 16]), 0, 17);
        assert_eq!(producer_for_job(17), (1 << 61) + 17);
        assert_eq!(replaced_job(producer_for_job(17)), Some(Offset(17)));
        assert!(is_replacing(of_letter) && replaced_job(of_letter).is_none());
        assert_ne!(of_letter, producer_for_letter(Uuid([8; 16]), 0, 17));
        for other in [-1, 0, 17, 1 << 62, i64::MAX] {
            assert!(!is_replacing(other), "{other}");
        }
    }
}
