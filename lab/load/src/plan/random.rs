//! The seeded random generator of a plan, xoshiro256++. It draws the same numbers on every machine,
//! and each purpose has a stream of its own.

use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng, SeedableRng};

/// A seeded random generator.
#[derive(Clone, Debug)]
pub struct Random(Xoshiro256PlusPlus);

impl Random {
    /// The generator for one purpose. Different streams of one seed are independent.
    pub fn new(seed: u64, stream: u64) -> Self {
        let mut bytes = [0; 32];
        let mut mixer = Xoshiro256PlusPlus::seed_from_u64(seed);
        let words = [mixer.next_u64(), mixer.next_u64() ^ stream, mixer.next_u64(), mixer.next_u64()];
        for (chunk, word) in bytes.chunks_exact_mut(8).zip(words) {
            chunk.copy_from_slice(&word.to_le_bytes());
        }
        let mut random = Self(Xoshiro256PlusPlus::from_seed(bytes));
        // Neighbouring streams differ in only a few bits of their state. Some steps spread the
        // difference.
        for _ in 0..16 {
            random.bits();
        }
        random
    }

    /// 64 random bits.
    pub fn bits(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// A number from 0 up to, but not including, 1.
    pub fn unit(&mut self) -> f64 {
        (self.bits() >> 11) as f64 / (1_u64 << 53) as f64
    }

    /// A number from 0 up to, but not including, `end`. Returns 0 if `end` is 0.
    pub fn below(&mut self, end: u64) -> u64 {
        // The bias is at most end / 2^64.
        ((u128::from(self.bits()) * u128::from(end)) >> 64) as u64
    }
}
