//! Appends records.

use std::fmt::Debug;
use std::hash::Hasher;
use std::ops::Deref;
use std::time::Duration;

use futures_core::Stream;
use num_traits::{CheckedSub, FromPrimitive, ToPrimitive, Unsigned};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::metadata::Serialized;
use super::segment::{SegmentError, SegmentStorageProvider, collect, next, next_index};
use super::{LogError, MetaWithIdx, Record, SegmentedLog, SegmentedLogError};
use crate::common::cache::Cache;
use crate::common::serde_compat::SerializationProvider;
use crate::common::split::SplitAt;
use crate::env::system_about_now_ms;
use crate::limits::{MAPPED_APPEND_BYTES_MAX, RECORD_BYTES_CEILING};
use crate::log::RecordWriter;
use crate::record::Append;
use crate::storage::Storage;
use crate::storage::commit_log::CommitLog;

impl<S, M, H, Idx, SERP, SSP, C> SegmentedLog<S, M, H, Idx, S::Size, SERP, SSP, C>
where
    S: Storage,
    M: Serialize,
    H: Hasher + Default,
    Idx: Unsigned + CheckedSub + FromPrimitive + ToPrimitive + Ord + Copy,
    SERP: SerializationProvider,
    SSP: SegmentStorageProvider<S, Idx>,
    C: Cache<usize, ()>,
    C::Error: Debug,
{
    /// Appends a record whose value is in memory, and returns its index.
    ///
    /// # Errors
    ///
    /// As [`CommitLog::append`].
    pub async fn append_record_with_contiguous_bytes<X>(
        &mut self,
        record: &Record<M, Idx, X>,
    ) -> Result<Idx, LogError<S, SERP, C>>
    where
        X: Deref<Target = [u8]>,
    {
        let index = self.check_index(record.metadata.index)?;
        let metadata = Serialized::of::<M, SERP, _>(&record.metadata.metadata)?;
        if self.append_whole_now(&metadata, &record.value) {
            return Ok(index);
        }
        // A future is moved before it is polled, so rare work is not part of it.
        if self.write_segment().is_maxed() {
            Box::pin(self.append_whole_rotated(&metadata, &record.value)).await?;
        } else {
            self.append_whole(&metadata, &record.value).await?;
        }
        Ok(index)
    }

    /// As [`Self::append_whole`], if the write segment is full.
    #[cold]
    async fn append_whole_rotated(
        &mut self,
        metadata: &Serialized<SERP::SerializedBytes>,
        value: &[u8],
    ) -> Result<(), LogError<S, SERP, C>> {
        let rotated = self.make_room().await?;
        let appended = self.append_whole(metadata, value).await;
        self.undo_rotation(rotated, appended.is_err()).await?;
        appended
    }

    /// Returns the index of the next record, and checks that it is the `wanted` one, if any.
    fn check_index(&self, wanted: Option<Idx>) -> Result<Idx, LogError<S, SERP, C>> {
        if self.log.poisoned().is_some() {
            return Err(SegmentedLogError::WriteSegmentLost);
        }
        let next = next_index::<Idx, _, _>(self.log.end_index())?;
        if wanted.is_some_and(|wanted| wanted != next) {
            return Err(SegmentError::InvalidAppendIdx.into());
        }
        Ok(next)
    }

    /// Rotates if the write segment is full; returns whether it did.
    async fn make_room(&mut self) -> Result<bool, LogError<S, SERP, C>> {
        if !self.write_segment().is_maxed() {
            return Ok(false);
        }
        // Checked before a segment is created, because a new one would be as full.
        if self.write_segment().count == 0 || self.is_maxed_when_empty() {
            return Err(SegmentError::SegmentMaxed.into());
        }
        Box::pin(self.roll()).await?;
        Ok(true)
    }

    fn is_maxed_when_empty(&self) -> bool {
        let limits = self.write_segment().files.store.limits();
        limits.store == 0 || limits.index <= super::index::INDEX_BASE_MARKER_LENGTH as u64
    }

    /// Undoes the rotation at the start of an append that failed.
    async fn undo_rotation(
        &mut self,
        rotated: bool,
        failed: bool,
    ) -> Result<(), LogError<S, SERP, C>> {
        if !rotated {
            return Ok(());
        }
        let before = self.read_segment_count() - 1;
        if !failed || self.log.poisoned().is_some() {
            return self.keep_index_of(before).await;
        }
        let end = self.log.end_index();
        let cut = Box::pin(self.log.cut_segment(before, end)).await;
        cut.map_err(|error| SegmentedLogError::of_truncate(error, self.aside()))
    }

    fn head(&self, flags: u8) -> Append<'static> {
        Append {
            flags,
            key: self.log.last_key(),
            timestamp: system_about_now_ms(),
            ..Append::default()
        }
    }

    /// As [`Self::append_whole`], if the storage can append without a system call, the record is valid, and the
    /// write segment is neither full nor empty. Returns whether the record was appended.
    #[inline(always)]
    fn append_whole_now(
        &mut self,
        metadata: &Serialized<SERP::SerializedBytes>,
        value: &[u8],
    ) -> bool {
        let segment = self.write_segment();
        let stored = metadata.stored_len() + value.len() as u64;
        if segment.is_maxed() || stored > segment.stored_bytes_max().min(RECORD_BYTES_CEILING) {
            return false;
        }
        let [prefix, bytes] = metadata.pieces();
        let all = [prefix, bytes, value];
        let alone = [value];
        let record = Append {
            flags: metadata.flags(),
            key: segment.summary.last_key,
            timestamp: system_about_now_ms(),
            value: if bytes.is_empty() { &alone } else { &all },
            ..Append::default()
        };
        self.log.append_now(&record)
    }

    #[inline]
    async fn append_whole(
        &mut self,
        metadata: &Serialized<SERP::SerializedBytes>,
        value: &[u8],
    ) -> Result<(), LogError<S, SERP, C>> {
        let stored = metadata.stored_len() + value.len() as u64;
        if stored
            > self
                .write_segment()
                .stored_bytes_max()
                .min(RECORD_BYTES_CEILING)
        {
            return Err(SegmentError::unexpected_length().into());
        }
        let head = self.head(metadata.flags());
        let [prefix, bytes] = metadata.pieces();
        let all = [prefix, bytes, value];
        let alone = [value];
        let value = if bytes.is_empty() { &alone[..] } else { &all };
        let appended = self.log.append(Append { value, ..head }).await;
        appended.map_err(|error| SegmentedLogError::of_append(error, self.aside()))?;
        Ok(())
    }

    /// Collects a short value, so that it is appended like a contiguous one, and streams any other.
    async fn append_streamed<X, XBuf, XE>(
        &mut self,
        metadata: &Serialized<SERP::SerializedBytes>,
        stream: &mut X,
    ) -> Result<(), LogError<S, SERP, C>>
    where
        X: Stream<Item = Result<XBuf, XE>> + Unpin,
        XBuf: Deref<Target = [u8]>,
    {
        let limit = self.write_segment().stored_bytes_max();
        let mut value = self.log.take_buffer();
        while let Some(item) = next(stream).await {
            let fits =
                |buf: &XBuf| metadata.stored_len() + (value.len() + buf.len()) as u64 <= limit;
            let Some(buf) = item.ok().filter(fits) else {
                return Err(SegmentError::unexpected_length().into());
            };
            if value.len() + buf.len() > MAPPED_APPEND_BYTES_MAX {
                return Box::pin(self.append_pieces(metadata, &value, buf, stream)).await;
            }
            value.extend_from_slice(&buf);
        }
        if !self.append_whole_now(metadata, &value) {
            self.append_whole(metadata, &value).await?;
        }
        self.log.give_back_buffer(value);
        Ok(())
    }

    /// Appends the `collected` bytes, the `latest` item of a stream, and its further items as they arrive.
    async fn append_pieces<X, XBuf, XE>(
        &mut self,
        metadata: &Serialized<SERP::SerializedBytes>,
        collected: &[u8],
        latest: XBuf,
        stream: &mut X,
    ) -> Result<(), LogError<S, SERP, C>>
    where
        X: Stream<Item = Result<XBuf, XE>> + Unpin,
        XBuf: Deref<Target = [u8]>,
    {
        let limit = self.write_segment().stored_bytes_max();
        let aside = self.aside().clone();
        let failed = |error| SegmentedLogError::of_append(error, &aside);
        let head = self.head(metadata.flags());
        let pieces = metadata.pieces();
        let value = &pieces[..];
        let writer = self.log.record_writer(Append { value, ..head }).await;
        let mut writer = writer.map_err(failed)?;
        writer.write(collected).await.map_err(failed)?;
        writer.write(&latest).await.map_err(failed)?;
        // The stream may need this buffer for its next item.
        drop(latest);
        while let Some(item) = next(stream).await {
            let fits = |buf: &XBuf| {
                let length = writer.value_len().checked_add(buf.len() as u64);
                length.is_some_and(|length| length <= limit)
            };
            match item {
                Ok(buf) if fits(&buf) => writer.write(&buf).await.map_err(failed)?,
                Ok(_) | Err(_) => return give_up(writer).await.map_err(failed)?,
            }
        }
        writer.finish().await.map_err(failed)?;
        Ok(())
    }
}

/// Restores the state before the append, and returns the reason of the failure.
async fn give_up<E, SE, SDE, CE>(
    writer: RecordWriter<'_, E>,
) -> Result<Result<(), SegmentedLogError<SE, SDE, CE>>, crate::error::AppendError>
where
    E: crate::env::SegmentEnv,
    SE: From<crate::common::stream::StreamUnexpectedLength>,
{
    writer.abort().await?;
    Ok(Err(SegmentError::unexpected_length().into()))
}

impl<S, M, H, Idx, SERP, SSP, C> CommitLog<MetaWithIdx<M, Idx>, S::Content>
    for SegmentedLog<S, M, H, Idx, S::Size, SERP, SSP, C>
where
    S: Storage,
    S::Content: SplitAt<u8>,
    M: Default + Serialize + DeserializeOwned,
    H: Hasher + Default,
    Idx: Unsigned + CheckedSub + FromPrimitive + ToPrimitive + Ord + Copy + Serialize,
    SERP: SerializationProvider,
    SSP: SegmentStorageProvider<S, Idx>,
    C: Cache<usize, ()>,
    C::Error: Debug,
{
    type Error = LogError<S, SERP, C>;

    /// Appends a record whose value comes from a stream, and returns its index. The value is written in chunks of
    /// 256 KiB as it arrives and is never kept in memory as a whole, unless the storage's content [cannot be
    /// joined](SplitAt::JOINS).
    ///
    /// # Errors
    ///
    /// [`SegmentError::InvalidAppendIdx`] if the metadata has an index other than the next one;
    /// `StreamUnexpectedLength` as an error of the storage if the stream yields an error, or more than
    /// `max_store_size - store.size + max_store_overflow`; any error of the storage. The log is then unchanged,
    /// unless it stopped: every later change then fails with [`SegmentedLogError::WriteSegmentLost`].
    async fn append<X, XBuf, XE>(
        &mut self,
        record: Record<M, Idx, X>,
    ) -> Result<Self::Idx, Self::Error>
    where
        X: Stream<Item = Result<XBuf, XE>> + Unpin,
        XBuf: Deref<Target = [u8]>,
    {
        let index = self.check_index(record.metadata.index)?;
        let metadata = Serialized::of::<M, SERP, _>(&record.metadata.metadata)?;
        let mut stream = record.value;
        let rotated = self.write_segment().is_maxed() && Box::pin(self.make_room()).await?;
        let appended = if S::Content::JOINS {
            self.append_streamed(&metadata, &mut stream).await
        } else {
            match collect(stream, self.write_segment().stored_bytes_max()).await {
                Some(value) => self.append_whole(&metadata, &value).await,
                None => Err(SegmentError::unexpected_length().into()),
            }
        };
        if rotated {
            Box::pin(self.undo_rotation(rotated, appended.is_err())).await?;
        }
        appended.map(|()| index)
    }

    async fn remove_expired(
        &mut self,
        expiry_duration: Duration,
    ) -> Result<Self::Idx, Self::Error> {
        self.remove_expired_segments(expiry_duration).await
    }
}
