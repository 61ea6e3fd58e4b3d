//! The offsets of a group of either kind.

use crate::{ClientError, Coordinator, SHARE, ShareOffsets, TopicOffsets};

pub(super) enum Progress {
    Consumers(TopicOffsets),
    Share(ShareOffsets),
}

impl Progress {
    pub(super) async fn fetch(
        coordinator: &Coordinator,
        protocol_type: &str,
    ) -> Result<Self, ClientError> {
        match protocol_type {
            SHARE => coordinator.share_offsets().await.map(Self::Share),
            _ => coordinator.committed(None).await.map(Self::Consumers),
        }
    }

    /// The offsets before which the group has finished all records.
    pub(super) fn offsets(&self) -> &TopicOffsets {
        match self {
            Self::Consumers(committed) => committed,
            Self::Share(share) => &share.start,
        }
    }

    pub(super) fn share(&self) -> Option<&ShareOffsets> {
        match self {
            Self::Consumers(_) => None,
            Self::Share(share) => Some(share),
        }
    }
}
