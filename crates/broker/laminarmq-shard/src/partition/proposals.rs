//! The proposals of a partition whose outcome is pending.

use crate::{Ack, Output, ShardTypeConfig};
use laminarmq_replica::{Token, free_spare_capacity};
use laminarmq_types::ShardError;
use std::collections::VecDeque;

/// Who receives the outcome of a proposal.
pub(crate) enum Waiting<O: ShardTypeConfig> {
    Append {
        ack: Ack,
        reply: O::AppendReply,
        duplicates: laminarmq_replica::queues::DuplicateIds,
    },
    /// A proposal for whose commit no client waits.
    Answered,
    Command {
        reply: O::CommandReply,
    },
    Trim {
        reply: O::TrimReply,
    },
}

impl<O: ShardTypeConfig> Waiting<O> {
    /// For an entry without jobs.
    pub(crate) fn append(ack: Ack, reply: O::AppendReply) -> Self {
        Self::Append {
            ack,
            reply,
            duplicates: Box::default(),
        }
    }

    pub(super) fn refuse(self, error: ShardError, out: &mut Vec<Output<O>>) {
        match self {
            Waiting::Append { reply, .. } => out.push(Output::Appended {
                reply,
                result: Err(error),
            }),
            Waiting::Command { reply } => out.push(Output::Proposed {
                reply,
                result: Err(error),
            }),
            Waiting::Trim { reply } => out.push(Output::Trimmed {
                reply,
                result: Err(error),
            }),
            Waiting::Answered => {}
        }
    }
}

/// In the order of their tokens, in which nearly all of them end.
pub(crate) struct Proposals<O: ShardTypeConfig>(VecDeque<(Token, Waiting<O>)>);

impl<O: ShardTypeConfig> Proposals<O> {
    pub(super) const NONE: Self = Self(VecDeque::new());

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[inline]
    pub(crate) fn insert(&mut self, token: Token, waiting: Waiting<O>) {
        if self.0.back().is_none_or(|(last, _)| *last < token) {
            return self.0.push_back((token, waiting));
        }
        let position = self.0.partition_point(|(it, _)| *it < token);
        self.0.insert(position, (token, waiting));
    }

    #[inline]
    fn position(&self, token: Token) -> Option<usize> {
        match self.0.front()? {
            (first, _) if *first == token => Some(0),
            _ => self.0.binary_search_by_key(&token, |(it, _)| *it).ok(),
        }
    }

    pub(super) fn get_mut(&mut self, token: Token) -> Option<&mut Waiting<O>> {
        let position = self.position(token)?;
        Some(&mut self.0[position].1)
    }

    #[inline]
    pub(super) fn remove(&mut self, token: Token) -> Option<Waiting<O>> {
        let (_, waiting) = match self.position(token)? {
            0 => self.0.pop_front()?,
            position => self.0.remove(position)?,
        };
        if self.0.is_empty() {
            free_spare_capacity(&mut self.0);
        }
        Some(waiting)
    }

    pub(super) fn values_mut(&mut self) -> impl Iterator<Item = &mut Waiting<O>> {
        self.0.iter_mut().map(|(_, waiting)| waiting)
    }

    pub(super) fn remove_all(&mut self) -> impl Iterator<Item = Waiting<O>> + use<O> {
        let all = std::mem::take(&mut self.0);
        all.into_iter().map(|(_, waiting)| waiting)
    }
}
