//! CRC-32C of a few bytes, computed with the processor's instruction for it. A general library selects the best
//! implementation on each call, which costs more than the checksum of a header.
//!
//! The `unsafe` code is sound because the instruction is used only after a check that the processor supports it.

#![allow(
    unsafe_code,
    reason = "the checksum of 12 bytes takes 3 ns instead of 8, that of a header 5 instead of 11"
)]

use std::arch::is_x86_feature_detected;
use std::arch::x86_64::{_mm_crc32_u8, _mm_crc32_u16, _mm_crc32_u32, _mm_crc32_u64};

/// Maximum length in bytes for which this is the fastest implementation: the instruction processes eight bytes at a
/// time, sequentially.
pub(super) const SHORT_BYTES: usize = 256;

/// The same for continuing a checksum, for which the library first builds a state of several hundred bytes.
pub(super) const SHORT_APPEND_BYTES: usize = 512;

/// CRC-32C of bytes that have the checksum `crc`, followed by `bytes`, if the processor supports the instruction.
#[inline]
pub(super) fn crc32c(crc: u32, bytes: &[u8]) -> Option<u32> {
    if !is_x86_feature_detected!("sse4.2") {
        return None;
    }
    // SAFETY: the processor supports the instruction that the function needs.
    Some(unsafe { by_instruction(crc, bytes) })
}

/// As [`crc32c`], for a length that is known at compile time, which saves the handling of a remainder.
#[inline]
pub(super) fn crc32c_array<const N: usize>(bytes: &[u8; N]) -> Option<u32> {
    if !is_x86_feature_detected!("sse4.2") {
        return None;
    }
    // SAFETY: the processor supports the instruction that the function needs.
    Some(unsafe { array_by_instruction(bytes) })
}

#[target_feature(enable = "sse4.2")]
fn array_by_instruction<const N: usize>(bytes: &[u8; N]) -> u32 {
    by_instruction(0, bytes)
}

// Each step depends on the previous one, so the remaining bytes are processed in as few steps as possible.
#[target_feature(enable = "sse4.2")]
#[inline]
fn by_instruction(crc: u32, bytes: &[u8]) -> u32 {
    let (words, rest) = bytes.as_chunks::<8>();
    let mut crc = u64::from(!crc);
    for word in words {
        crc = _mm_crc32_u64(crc, u64::from_le_bytes(*word));
    }
    // The instruction sets the upper half to zero.
    let mut crc = (crc & 0xffff_ffff) as u32;
    let (four, rest) = rest.as_chunks::<4>();
    if let [four] = four {
        crc = _mm_crc32_u32(crc, u32::from_le_bytes(*four));
    }
    let (two, rest) = rest.as_chunks::<2>();
    if let [two] = two {
        crc = _mm_crc32_u16(crc, u16::from_le_bytes(*two));
    }
    if let [byte] = rest {
        crc = _mm_crc32_u8(crc, *byte);
    }
    !crc
}
