//! Measures how much of one text is still in another.
//!
//! A text counts as its words and its pairs of neighbouring words. So reformatting it or moving its parts changes little,
//! while another text in the same language shares few pairs.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hasher};

/// A hook has no time to compare larger files.
pub(crate) const MAX_COMPARED_BYTES: usize = 256 << 10;

/// How often a text has each word or pair, by hash.
#[derive(Debug, Default)]
pub(crate) struct Words(HashMap<u64, usize>);

impl Words {
    /// Finds none in a file that's binary or too large.
    pub(crate) fn count(text: &[u8]) -> Self {
        let mut counts = HashMap::new();
        if text.len() > MAX_COMPARED_BYTES || is_binary(text) {
            return Self(counts);
        }

        let mut previous = 0_u64;
        let words = text.split(|byte| byte.is_ascii() && !byte.is_ascii_alphanumeric());
        for word in words.filter(|word| !word.is_empty()) {
            let mut hasher = DefaultHasher::new();
            hasher.write(word);
            let hash = hasher.finish();

            *counts.entry(hash).or_default() += 1;
            if previous != 0 {
                *counts.entry(previous.rotate_left(1) ^ hash).or_default() += 1;
            }
            previous = hash;
        }
        Self(counts)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn without(mut self, other: &Self) -> Self {
        self.0.retain(|key, count| {
            *count = count.saturating_sub(other.get(*key));
            *count > 0
        });
        self
    }

    pub(crate) fn add(&mut self, other: Self) {
        for (key, count) in other.0 {
            *self.0.entry(key).or_default() += count;
        }
    }

    /// Whether `other` has at least this percentage of them. That's never true if there are none.
    pub(crate) fn survive_in(&self, other: &Self, percent: usize) -> bool {
        let total: usize = self.0.values().sum();
        let shared: usize = self.0.iter().map(|(key, count)| other.get(*key).min(*count)).sum();
        total > 0 && shared * 100 >= total * percent
    }

    fn get(&self, key: u64) -> usize {
        self.0.get(&key).copied().unwrap_or_default()
    }
}

pub(crate) fn is_binary(content: &[u8]) -> bool {
    content.contains(&0)
}

/// Returns the parts in which two texts differ. Most edits are small, so that saves counting the rest.
pub(crate) fn strip_common_ends<'a>(mut one: &'a [u8], mut other: &'a [u8]) -> [&'a [u8]; 2] {
    for step in [256, 1] {
        while let Some(start) = one.get(..step)
            && let Some(rest) = other.strip_prefix(start)
        {
            one = &one[step..];
            other = rest;
        }
    }

    for step in [256, 1] {
        while let Some(kept) = one.len().checked_sub(step)
            && let Some(rest) = other.strip_suffix(&one[kept..])
        {
            one = &one[..kept];
            other = rest;
        }
    }
    [one, other]
}
