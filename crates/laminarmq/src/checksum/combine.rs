//! The CRC-32C of two byte strings from the checksums of each.
//!
//! The libraries square a matrix for each call, which takes longer than the checksum of a batch. Here, the powers are in a table.
//! Numbers are polynomials over GF(2), modulo that of the CRC, with the coefficient of x^0 in the highest bit.

use std::sync::LazyLock;

use super::crc32c_array;

const ONE: u32 = 1 << 31;

/// Each digit of a length costs one multiplication. A small batch has one digit in this base, and any length at most three.
const BASE: usize = 2048;

/// `POWERS[place][digit]` is x to the number of bits in `digit * BASE^place` bytes.
static POWERS: LazyLock<Vec<[u32; BASE]>> = LazyLock::new(|| {
    let mut powers = vec![[ONE; BASE]; 3];
    let mut step = ONE >> 8;
    for place in &mut powers {
        for digit in 1..BASE {
            place[digit] = multiply(place[digit - 1], step);
        }
        step = multiply(place[BASE - 1], step);
    }
    powers
});

/// The checksum of bytes with the checksum `first`, followed by `second_length` bytes with the checksum `second`.
pub(super) fn crc32c_combine(first: u32, second: u32, second_length: u32) -> u32 {
    let mut shifted = first;
    let mut digits = second_length as usize;
    for powers in POWERS.iter() {
        shifted = multiply(shifted, powers[digits % BASE]);
        digits /= BASE;
        if digits == 0 {
            break;
        }
    }
    shifted ^ second
}

fn multiply(a: u32, b: u32) -> u32 {
    let product = (multiply_without_carries(a, b) << 1).to_le_bytes();
    let [overflow, rest] = [&product[..4], &product[4..]]
        .map(|half| u32::from_le_bytes(half.try_into().expect("it has four bytes")));
    // Without its two inversions, the CRC of a number is its remainder after a shift by 32 bits.
    !crc32c_array(&(!overflow).to_le_bytes()) ^ rest
}

/// Each product of integers has every fourth bit of the factors, so that its carries end in the gaps.
fn multiply_without_carries(a: u32, b: u32) -> u64 {
    let bits = |class: usize| 0x1111_1111_1111_1111_u64 << (class % 4);
    let mut product = 0;
    for class in 0..4 {
        let part = |of_a| (u64::from(a) & bits(of_a)) * (u64::from(b) & bits(4 + class - of_a));
        product |= (part(0) ^ part(1) ^ part(2) ^ part(3)) & bits(class);
    }
    product
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn result_is_that_of_the_library() {
        let lengths = [1, 1129, 2047, 2048, 2049, 1 << 22, 0x0102_0304, u32::MAX];
        for (first, second) in [(0, 0), (1, 2), (u32::MAX, 0xe306_9283), (0x8a91_36aa, 7)] {
            for length in lengths {
                let expected = ::crc32c::crc32c_combine(first, second, length as usize);
                assert_eq!(crc32c_combine(first, second, length), expected, "{length}");
            }
        }
    }
}
