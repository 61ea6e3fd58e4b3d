//! The encodings of questions, verdicts and markers between nodes. They are described in `docs/formats/peer-frames.md`. Decoding
//! returns `None` for invalid input.

use super::{
    Ending, Join, Outcome, Participant, Producer, Protocol, Question, Transaction,
    TransactionError, TransactionRef, Verdict,
};
use bytes::BufMut;
use laminarmq_kafka::Uuid;
use laminarmq_replica::wire::{Cursor, Decode};

/// By their number on the wire, from 2.
const ERRORS: [TransactionError; 10] = [
    TransactionError::NotCoordinator,
    TransactionError::Loading,
    TransactionError::Concurrent,
    TransactionError::Fenced,
    TransactionError::UnknownProducer,
    TransactionError::InvalidState,
    TransactionError::Timeout,
    TransactionError::Id,
    TransactionError::TooManyIds,
    TransactionError::TooManyPartitions,
];

pub fn put_text(out: &mut Vec<u8>, text: &str) {
    out.put_u16_le(
        u16::try_from(text.len()).expect("the length of an id is validated in requests"),
    );
    out.put_slice(text.as_bytes());
}

pub fn text(input: &mut Cursor<'_>) -> Option<String> {
    String::from_utf8(input.short_bytes().ok()?.to_vec()).ok()
}

fn whole<T>(bytes: &[u8], decode: impl FnOnce(&mut Cursor<'_>) -> Option<T>) -> Option<T> {
    let mut input = Cursor::new(bytes);
    decode(&mut input).filter(|_| input.remaining() == 0)
}

impl Producer {
    pub fn encode(self, out: &mut Vec<u8>) {
        out.put_i64_le(self.id);
        out.put_i16_le(self.epoch);
    }

    pub fn decode(input: &mut Cursor<'_>) -> Option<Self> {
        Some(Self {
            id: input.i64().ok().filter(|id| *id >= 0)?,
            epoch: i16::try_from(input.u16().ok()?).ok()?,
        })
    }
}

impl Participant {
    pub fn encode(self, out: &mut Vec<u8>) {
        out.put_slice(&self.topic.0);
        out.put_i32_le(self.partition);
    }

    pub fn decode(input: &mut Cursor<'_>) -> Option<Self> {
        Some(Self {
            topic: Uuid(input.array().ok()?),
            partition: input.i32().ok()?,
        })
    }
}

impl Question {
    pub fn encode(&self) -> Vec<u8> {
        let mut out = vec![match self {
            Self::Join(join) => u8::from(join.protocol == Protocol::Version2),
            Self::Resolve(_) => 2,
            Self::Abort(_) => 3,
        }];
        out.put_u32_le(self.coordinator());
        match self {
            Self::Join(join) => {
                put_text(&mut out, &join.transactional_id);
                join.producer.encode(&mut out);
                join.participant.encode(&mut out);
            }
            Self::Resolve(it) | Self::Abort(it) => {
                out.put_i64_le(it.producer_id);
                out.put_u64_le(it.number);
            }
        }
        out
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        whole(bytes, |input| {
            let kind = input.u8().ok()?;
            let coordinator = input.u32().ok()?;
            if let Some(protocol) = [Protocol::Classic, Protocol::Version2].get(usize::from(kind)) {
                return Some(Self::Join(Join {
                    transactional_id: text(input)?,
                    coordinator,
                    producer: Producer::decode(input)?,
                    participant: Participant::decode(input)?,
                    protocol: *protocol,
                }));
            }
            let transaction = TransactionRef {
                producer_id: input.i64().ok().filter(|id| *id >= 0)?,
                number: input.u64().ok()?,
                coordinator,
            };
            match kind {
                2 => Some(Self::Resolve(transaction)),
                3 => Some(Self::Abort(transaction)),
                _ => None,
            }
        })
    }
}

fn put_ending(out: &mut Vec<u8>, it: &Ending) {
    out.put_i64_le(it.producer_id);
    out.put_i16_le(it.producer_epoch);
    out.put_u64_le(it.number);
    out.put_u8(u8::from(it.outcome == Outcome::Commit));
    out.put_i64_le(it.decided_ms);
}

fn ending(input: &mut Cursor<'_>) -> Option<Ending> {
    let producer = Producer::decode(input)?;
    Some(Ending {
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        number: input.u64().ok()?,
        outcome: *[Outcome::Abort, Outcome::Commit].get(usize::from(input.u8().ok()?))?,
        decided_ms: input.i64().ok()?,
    })
}

pub fn encode_ending(participant: Participant, it: &Ending) -> Vec<u8> {
    let mut out = Vec::new();
    participant.encode(&mut out);
    put_ending(&mut out, it);
    out
}

pub fn decode_ending(bytes: &[u8]) -> Option<(Participant, Ending)> {
    whole(bytes, |input| {
        Some((Participant::decode(input)?, ending(input)?))
    })
}

pub fn encode_verdict(verdict: &Result<Verdict, TransactionError>) -> Vec<u8> {
    let mut out = Vec::new();
    match verdict {
        Ok(Verdict::Open(it)) => {
            out.put_u8(0);
            out.put_i64_le(it.producer_id);
            out.put_i16_le(it.producer_epoch);
            out.put_u64_le(it.number);
            out.put_u32_le(it.coordinator);
            out.put_i64_le(it.started_ms);
        }
        Ok(Verdict::Ended(it)) => {
            out.put_u8(1);
            put_ending(&mut out, it);
        }
        Err(error) => {
            let number = (2..).zip(ERRORS).find(|(_, it)| it == error);
            out.put_u8(number.expect("every error has a number").0);
        }
    }
    out
}

pub fn decode_verdict(bytes: &[u8]) -> Option<Result<Verdict, TransactionError>> {
    whole(bytes, |input| match input.u8().ok()? {
        0 => {
            let producer = Producer::decode(input)?;
            Some(Ok(Verdict::Open(Transaction {
                producer_id: producer.id,
                producer_epoch: producer.epoch,
                number: input.u64().ok()?,
                coordinator: input.u32().ok()?,
                started_ms: input.i64().ok()?,
            })))
        }
        1 => Some(Ok(Verdict::Ended(ending(input)?))),
        number => ERRORS.get(usize::from(number - 2)).copied().map(Err),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARTICIPANT: Participant = Participant {
        topic: Uuid([7; 16]),
        partition: 3,
    };
    const ENDING: Ending = Ending {
        producer_id: 5,
        producer_epoch: 6,
        number: 7,
        outcome: Outcome::Commit,
        decided_ms: 8,
    };

    fn round_trips<T: PartialEq + std::fmt::Debug>(
        value: T,
        mut bytes: Vec<u8>,
        decode: impl Fn(&[u8]) -> Option<T>,
    ) {
        for cut in 0..bytes.len() {
            assert_eq!(decode(&bytes[..cut]), None);
        }
        assert_eq!(decode(&bytes), Some(value));
        bytes.push(0);
        assert_eq!(decode(&bytes), None);
    }

    #[test]
    fn messages_round_trip_and_have_an_exact_length() {
        let open = Transaction {
            producer_id: 1,
            producer_epoch: 2,
            number: 3,
            coordinator: 4,
            started_ms: 5,
        };
        let verdicts = [Ok(Verdict::Open(open)), Ok(Verdict::Ended(ENDING))];
        for verdict in verdicts.into_iter().chain(ERRORS.map(Err)) {
            round_trips(verdict, encode_verdict(&verdict), decode_verdict);
        }
        let join = |protocol| {
            Question::Join(Join {
                transactional_id: "ä".to_owned(),
                coordinator: 2,
                producer: Producer { id: 9, epoch: 1 },
                participant: PARTICIPANT,
                protocol,
            })
        };
        let it = TransactionRef::from(&open);
        for question in [
            join(Protocol::Classic),
            join(Protocol::Version2),
            Question::Resolve(it),
            Question::Abort(it),
        ] {
            round_trips(question.clone(), question.encode(), Question::decode);
        }
        round_trips(
            (PARTICIPANT, ENDING),
            encode_ending(PARTICIPANT, &ENDING),
            decode_ending,
        );
    }
}
