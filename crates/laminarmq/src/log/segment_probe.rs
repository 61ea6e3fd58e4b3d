//! Reads the headers and the footer of a stored segment before recovery, and checks whether they match the store.
//!
//! A footer is in one of three states:
//!
//! - It *fits* the store: the length is the same, and the store's last chunk is the one that the footer names. Each
//!   chunk header contains the checksum of the previous one, so this verifies all of them.
//! - The store is longer than the footer says, or has lost data. The footer still proves which records were
//!   durable.
//! - It is *stale*: written before a truncation and restored by a third party, or left by a crash while an empty
//!   segment was recreated. The chunk at the position of one of its entries, or the file header if it has no
//!   entries, is valid but a different one. Such a footer proves nothing.

use super::open::io_in;
use crate::env::{LogFile, SegmentEnv};
use crate::error::{Damage, OpenError, shows_damage};
use crate::format::{
    CHUNK_HEADER_LENGTH, ChunkHeader, FILE_HEADER_LENGTH, FileHeader, Footer, chunk,
    file_header::FoundHeader,
};
use crate::limits::RECOVERY_ENTRIES_MAX;
use crate::record::Recovery;
use crate::segment::{Lenient, Scan, Segment, scan};

/// What opening a log does if durable records cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnDamage {
    Fail,
    /// See [`Log::open_damaged`](crate::Log::open_damaged).
    Keep,
}

/// A stored segment, as described by its headers and its footer.
pub(crate) struct SegmentProbe<F> {
    pub(crate) segment: Segment<F>,
    /// Whether the store has a file header.
    pub(crate) has_header: bool,
    pub(crate) footer: Option<Footer>,
    /// Length of the store in bytes.
    pub(crate) stored: u64,
    /// Whether the footer fits the store, so that the segment needs no scan.
    pub(crate) trusted: bool,
    /// Whether the file header was written and is corrupt. Only with [`OnDamage::Keep`].
    pub(crate) has_corrupt_header: bool,
    /// Whether a scan found only zeros after the last record: preallocated and never used.
    pub(crate) is_unused: bool,
}

impl<F: LogFile> SegmentProbe<F> {
    /// Records below this index were durable.
    pub(crate) fn mark(&self) -> u64 {
        let by_footer = self
            .footer
            .map_or(0, |footer| self.segment.base().saturating_add(footer.count));
        if self.has_header {
            // A sparse store was synced before it got its name.
            let header = &self.segment.header;
            let by_count =
                (header.sparse > 0).then(|| header.base_index + u64::from(header.sparse));
            by_footer
                .max(header.durable_index)
                .max(by_count.unwrap_or(0))
        } else {
            by_footer
        }
    }

    pub(crate) async fn scan(
        &self,
        on_damage: OnDamage,
        recovery: &mut Recovery,
    ) -> Result<Scan, OpenError> {
        let base = self.segment.base();
        let framing = self.segment.framing;
        recovery.bytes_scanned += self.stored;
        let header_crc = self.has_header.then_some(self.segment.header_crc);
        let scanned = match on_damage {
            OnDamage::Fail => {
                scan(
                    &self.segment.files.store,
                    base,
                    framing,
                    header_crc,
                    RECOVERY_ENTRIES_MAX,
                )
                .await
            }
            OnDamage::Keep => {
                scan(
                    &self.lenient(),
                    base,
                    framing,
                    header_crc,
                    RECOVERY_ENTRIES_MAX,
                )
                .await
            }
        };
        scanned.map_err(io_in("scan", base))
    }

    /// How many of the `later` base indices are those of segments that were [merged](crate::SegmentRewrite::absorb) into this one.
    pub(crate) async fn absorbed(&self, later: &[u64]) -> Result<usize, OpenError> {
        let header = &self.segment.header;
        let inside = later.partition_point(|base| header.bases().contains(base));
        if inside == 0 {
            return Ok(0);
        }
        // The header is no proof: a damaged segment keeps it when it is truncated.
        let scan = self.scan(OnDamage::Keep, &mut Recovery::default()).await?;
        let records = scan.count + scan.summary.skipped;
        Ok(if records == u64::from(header.sparse) {
            inside
        } else {
            0
        })
    }

    pub(crate) fn lenient(&self) -> Lenient<'_, F> {
        Lenient {
            file: &self.segment.files.store,
            length: self.stored,
        }
    }
}

/// Opens the files of one segment and reads their headers and footer. `previous` and `next` are the base indices of
/// the adjacent segments.
#[expect(clippy::too_many_lines, reason = "older than the limit")]
pub(crate) async fn find<E: SegmentEnv>(
    env: &mut E,
    base: u64,
    previous: Option<u64>,
    next: Option<u64>,
    on_damage: OnDamage,
) -> Result<SegmentProbe<E::File>, OpenError> {
    let files = env.open(base).await.map_err(io_in("open", base))?;
    let stored = files.store.len();
    let length = usize::try_from(stored)
        .unwrap_or(usize::MAX)
        .min(FILE_HEADER_LENGTH);
    let keeps = on_damage == OnDamage::Keep;
    let is_kept = |error: &std::io::Error| keeps && shows_damage(error);
    let bytes = match files.store.read_at(0, length).await {
        Err(error) if is_kept(&error) => vec![0xff; length].into(),
        read => read.map_err(io_in("read", base))?,
    };
    let decoded = FileHeader::decode(&bytes, env.value_checksum().kind());
    let decoded = decoded.map_err(|source| OpenError::Format {
        segment: base,
        source,
    })?;
    let damaged = |what| {
        Err(Damage {
            segment: base,
            index: base,
            position: 0,
            what,
        }
        .into())
    };
    let is_written = !matches!(decoded, FoundHeader::Unwritten);
    let (header, header_crc) = match decoded {
        FoundHeader::Whole(header, crc) if header.base_index == base => (header, Some(crc)),
        FoundHeader::Whole(..) if !keeps => return damaged("the file belongs to another segment"),
        FoundHeader::Damaged if !keeps => return damaged("the file header is corrupt"),
        // The header that the file would get if it were written now.
        _ => {
            let created_ms = env.now_ms();
            let previous_base = previous.unwrap_or(base);
            (
                FileHeader {
                    base_index: base,
                    created_ms,
                    durable_index: base,
                    previous_base,
                    checksum: env.value_checksum().kind(),
                    compacted: 0,
                    sparse: 0,
                },
                None,
            )
        }
    };
    let has_header = header_crc.is_some();
    let values = env.value_checksum();
    let segment_of = |files| match header_crc {
        Some(crc) => Segment::found(files, header, crc, values),
        None => Segment::new(files, header, values),
    };
    let mut segment = segment_of(files);
    assert_eq!(
        segment.framing.seed,
        chunk::seed(base),
        "the seed is that of the file's name"
    );
    let mut footer = match segment.read_footer(has_header).await {
        Err(error) if is_kept(&error) => None,
        read => read.map_err(io_in("read", base))?,
    };
    let mut trusted = false;
    footer = footer.filter(|said| base.checked_add(said.count).is_some());
    if let Some(said) = footer.filter(|_| has_header) {
        segment.set_sealed(&said);
        let agreement = match compare(&segment, &said, stored).await {
            Err(error) if is_kept(&error) => Agreement::Differs,
            compared => compared.map_err(io_in("read", base))?,
        };
        match agreement {
            Agreement::Fits => trusted = next.is_none_or(|next| segment.end() == next),
            Agreement::Differs => {}
            Agreement::Stale => footer = None,
        }
        if !trusted {
            segment = segment_of(segment.files);
        }
    }
    Ok(SegmentProbe {
        segment,
        has_header,
        footer,
        stored,
        trusted,
        has_corrupt_header: is_written && !has_header,
        is_unused: false,
    })
}

enum Agreement {
    Fits,
    Differs,
    Stale,
}

/// Compares a footer with the last chunk that it names, or with the last record that the index has and that is
/// complete in the store, or with the file header if the footer counts no records.
async fn compare<F: LogFile>(
    segment: &Segment<F>,
    footer: &Footer,
    stored: u64,
) -> std::io::Result<Agreement> {
    let store = &segment.files.store;
    let seed = segment.framing.seed;
    if footer.count == 0 {
        // Without a chunk it names the file header, which is a different one if the segment was recreated since.
        return Ok(if footer.last_chunk_crc != segment.header_crc {
            Agreement::Stale
        } else if footer.store_length == stored {
            Agreement::Fits
        } else {
            Agreement::Differs
        });
    }
    if stored >= footer.store_length {
        let at = footer.last_chunk_at;
        let end_of_header = at.checked_add(CHUNK_HEADER_LENGTH as u64);
        if end_of_header.is_none_or(|end| end > stored) {
            return Ok(Agreement::Differs);
        }
        let bytes = store.read_at(at, CHUNK_HEADER_LENGTH).await?;
        return Ok(match ChunkHeader::decode(&bytes, seed) {
            None => Agreement::Differs,
            Some((_, crc)) if crc != footer.last_chunk_crc => Agreement::Stale,
            Some((header, _)) => {
                let is_end = header.is_last() && at + header.stored_length() == stored;
                if is_end && footer.store_length == stored {
                    Agreement::Fits
                } else {
                    Agreement::Differs
                }
            }
        });
    }
    if segment.framing.is_sparse {
        return Ok(Agreement::Differs);
    }
    // An unreadable index is rebuilt; the footer has its own checksum.
    let base = segment.base();
    let view = segment.view();
    let begins_inside = view.partition_point(base, segment.end(), |entry| entry.position < stored);
    let Ok(inside) = begins_inside.await else {
        return Ok(Agreement::Differs);
    };
    // The last of them is truncated.
    let Some(index) = inside.checked_sub(2).filter(|index| *index >= base) else {
        return Ok(Agreement::Differs);
    };
    let Ok(entry) = view.entry(index).await else {
        return Ok(Agreement::Differs);
    };
    if entry.position + CHUNK_HEADER_LENGTH as u64 > stored {
        return Ok(Agreement::Differs);
    }
    let bytes = store.read_at(entry.position, CHUNK_HEADER_LENGTH).await?;
    let Some((header, _)) = ChunkHeader::decode(&bytes, seed) else {
        return Ok(Agreement::Differs);
    };
    let is_whole = header.is_first() && header.is_last();
    let same = header.index == index
        && (header.key, header.term) == (entry.key, entry.term)
        && (!is_whole
            || (u64::from(header.length), header.checksum) == (entry.length, entry.checksum));
    Ok(if same {
        Agreement::Differs
    } else {
        Agreement::Stale
    })
}
