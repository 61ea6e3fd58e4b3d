//! A list of buffers for vectored writes (writev), without copying.

use bytes::{Buf, Bytes};
use std::collections::VecDeque;
use std::io::IoSlice;

/// The buffers that remain to be written.
pub struct BufList {
    rest: VecDeque<Bytes>,
    remaining: usize,
}

impl BufList {
    pub fn new(buffers: Vec<Bytes>) -> Self {
        let remaining = buffers.iter().map(Bytes::len).sum();
        Self {
            rest: buffers.into(),
            remaining,
        }
    }

    /// The bytes that remain.
    pub fn into_buffers(self) -> VecDeque<Bytes> {
        self.rest
    }
}

impl Buf for BufList {
    fn remaining(&self) -> usize {
        self.remaining
    }

    fn chunk(&self) -> &[u8] {
        self.rest
            .iter()
            .find(|buffer| !buffer.is_empty())
            .map_or(&[], |buffer| buffer)
    }

    fn chunks_vectored<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let buffers = self.rest.iter().filter(|buffer| !buffer.is_empty());
        slices
            .iter_mut()
            .zip(buffers)
            .map(|(slice, buffer)| *slice = IoSlice::new(buffer))
            .count()
    }

    fn advance(&mut self, mut count: usize) {
        assert!(count <= self.remaining, "more was written than there is");
        self.remaining -= count;
        while count > 0 {
            let first = self.rest.front_mut().expect("remaining counts all buffers");
            if first.len() > count {
                first.advance(count);
                break;
            }
            count -= first.len();
            self.rest.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advance_crosses_buffer_boundaries() {
        let texts: [&'static str; 4] = ["", "abc", "", "defg"];
        let all = || {
            BufList::new(
                texts
                    .iter()
                    .map(|text| Bytes::from_static(text.as_bytes()))
                    .collect(),
            )
        };
        for first in 0..=7 {
            for second in 0..=7 - first {
                let mut buffers = all();
                buffers.advance(first);
                buffers.advance(second);
                assert_eq!(buffers.remaining(), 7 - first - second);
                let mut slices = [IoSlice::new(&[]); 8];
                let count = buffers.chunks_vectored(&mut slices);
                let rest: Vec<u8> = slices[..count].iter().flat_map(|s| s.to_vec()).collect();
                assert_eq!(rest, b"abcdefg"[first + second..]);
                assert!(rest.starts_with(buffers.chunk()));
            }
        }
    }
}
