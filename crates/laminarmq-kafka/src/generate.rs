//! Generates valid messages of any API and version from arbitrary bytes, for tests and fuzzers.
//!
//! The same bytes produce the same message. When they run out, the rest of the message is minimal, so
//! a test that shrinks its input also shrinks the message.

use bytes::Bytes;

use crate::schema::{Layout, Message};
use crate::{ErrorCode, Float64, Records, SecretBytes, Uuid};

pub use crate::api::{any_request as request, any_response as response};

/// Arbitrary bytes that are consumed from the front, followed by zeros.
#[derive(Debug)]
pub struct Source<'a> {
    bytes: &'a [u8],
    long_list: Option<&'a LongList>,
    lists: usize,
    /// The index in the long list, while one of its elements is generated.
    element: Option<usize>,
}

/// The shape of a message in which one list is long, and each other one has a single element.
#[derive(Debug, Clone)]
pub struct LongList {
    /// Which list is long, counted from 0 in the order in which the lists begin.
    pub number: usize,
    /// Number of its elements.
    pub len: usize,
    /// The value of all strings.
    pub name: String,
    /// The value of all ids.
    pub id: Uuid,
    /// Whether the strings and the 32-bit numbers of an element have its index. Otherwise all elements are equal.
    pub is_distinct: bool,
}

impl<'a> Source<'a> {
    /// Creates a source from these bytes.
    #[must_use]
    pub const fn new(bytes: &'a [u8]) -> Self {
        Self {
            bytes,
            long_list: None,
            lists: 0,
            element: None,
        }
    }

    /// Creates a source of messages with this shape. The bytes determine the rest.
    #[must_use]
    pub const fn with_long_list(bytes: &'a [u8], list: &'a LongList) -> Self {
        Self {
            long_list: Some(list),
            ..Self::new(bytes)
        }
    }

    /// Number of lists generated for [`Self::with_long_list`]. A long one counts with the lists of one element.
    #[must_use]
    pub const fn lists(&self) -> usize {
        self.lists
    }

    fn distinct_index(&self) -> Option<usize> {
        self.element
            .filter(|_| self.long_list.is_some_and(|list| list.is_distinct))
    }

    fn shaped_list<T: Generate>(&mut self, shape: &LongList, layout: Layout) -> Vec<T> {
        self.lists += 1;
        if self.lists != shape.number + 1 {
            return vec![T::generate(self, layout)];
        }
        let bytes = self.bytes;
        let elements = (0..shape.len).map(|index| {
            self.bytes = bytes;
            self.lists = shape.number + 1;
            self.element = Some(index);
            T::generate(self, layout)
        });
        let elements = elements.collect();
        self.element = None;
        elements
    }

    fn byte(&mut self) -> u8 {
        let Some((&first, rest)) = self.bytes.split_first() else {
            return 0;
        };
        self.bytes = rest;
        first
    }

    fn array<const N: usize>(&mut self) -> [u8; N] {
        std::array::from_fn(|_| self.byte())
    }

    /// Returns mostly small numbers, some at the limits of the type, and some of any size.
    fn number(&mut self) -> i64 {
        match self.byte() {
            kind @ 0..=127 => i64::from(kind % 16),
            128..=143 => -1,
            144..=159 => i64::MIN,
            160..=175 => i64::MAX,
            _ => i64::from_be_bytes(self.array()),
        }
    }
}

/// A type whose values can be generated from bytes, in the form that a version allows.
pub trait Generate: Sized {
    /// Generates a value.
    fn generate(source: &mut Source<'_>, layout: Layout) -> Self;
}

/// Generates a body of this version.
#[must_use]
pub fn message<M: Message + Generate>(source: &mut Source<'_>, version: i16) -> M {
    M::generate(source, crate::schema::layout::<M>(version))
}

macro_rules! numbers {
    ($($ty:ty),+) => { $(
        impl Generate for $ty {
            #[allow(
                clippy::cast_possible_truncation,
                clippy::cast_sign_loss,
                reason = "any number is valid"
            )]
            fn generate(source: &mut Source<'_>, _: Layout) -> Self {
                let number = source.number();
                let index = source.distinct_index().filter(|_| Self::BITS == 32);
                match index.and_then(|index| i64::try_from(index).ok()).unwrap_or(number) {
                    i64::MIN => Self::MIN,
                    i64::MAX => Self::MAX,
                    other => other as Self,
                }
            }
        }
    )+ };
}

numbers!(i8, i16, u16, i32, i64);

impl Generate for Float64 {
    fn generate(source: &mut Source<'_>, layout: Layout) -> Self {
        Self(f64::from(i32::generate(source, layout)) / 4.0)
    }
}

impl Generate for bool {
    fn generate(source: &mut Source<'_>, _: Layout) -> Self {
        source.byte() % 2 == 1
    }
}

impl Generate for ErrorCode {
    fn generate(source: &mut Source<'_>, layout: Layout) -> Self {
        Self(i16::generate(source, layout))
    }
}

impl Generate for Uuid {
    fn generate(source: &mut Source<'_>, _: Layout) -> Self {
        match source.long_list {
            Some(list) => list.id,
            None => Self(source.array()),
        }
    }
}

impl Generate for String {
    fn generate(source: &mut Source<'_>, _: Layout) -> Self {
        const LETTERS: [char; 8] = ['a', 'Z', '0', '-', '.', '_', 'é', '水'];
        if let Some(list) = source.long_list {
            return match source.distinct_index() {
                Some(index) => format!("{}{index:07}", list.name),
                None => list.name.clone(),
            };
        }
        // Above 127, a compact length takes two bytes.
        let len = match source.byte() {
            len @ 0..=247 => usize::from(len % 12),
            248..=255 => 126 + usize::from(source.byte() % 4),
        };
        (0..len)
            .map(|_| LETTERS[usize::from(source.byte() % 8)])
            .collect()
    }
}

impl Generate for Bytes {
    fn generate(source: &mut Source<'_>, _: Layout) -> Self {
        // Some are long enough to be referenced instead of copied.
        let len = match source.byte() {
            len @ 0..=223 => usize::from(len % 40),
            224..=255 => crate::primitives::writer::LINK_BYTES_MIN + usize::from(source.byte()),
        };
        let (a, b) = (source.byte(), source.byte());
        let bytes = [a, b].into_iter().cycle().take(len);
        bytes.collect::<Vec<_>>().into()
    }
}

impl Generate for SecretBytes {
    fn generate(source: &mut Source<'_>, layout: Layout) -> Self {
        Self(Bytes::generate(source, layout))
    }
}

impl Generate for Records {
    fn generate(source: &mut Source<'_>, layout: Layout) -> Self {
        if layout.nullable && source.byte() % 4 == 3 {
            return Self::null();
        }
        Vec::<Bytes>::generate(source, layout).into()
    }
}

impl<T: Generate> Generate for Vec<T> {
    fn generate(source: &mut Source<'_>, layout: Layout) -> Self {
        if let Some(shape) = source.long_list {
            return source.shaped_list(shape, layout);
        }
        let len = source.byte() % 4;
        (0..len).map(|_| T::generate(source, layout)).collect()
    }
}

impl<T: Generate> Generate for Option<T> {
    fn generate(source: &mut Source<'_>, layout: Layout) -> Self {
        if layout.nullable && source.byte() % 4 == 3 {
            return None;
        }
        Some(T::generate(source, layout))
    }
}
