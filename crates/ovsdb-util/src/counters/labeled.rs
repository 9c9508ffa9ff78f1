//! Counters with a fixed set of labels.

use std::marker::PhantomData;

use crate::counters::Counter;

/// The label of a counter: an enum with a fixed set of values.
pub trait CounterLabel: Copy + PartialEq + 'static {
    /// All labels, each at its own [index](CounterLabel::index).
    const ALL: &'static [Self];

    /// Returns the label's index in [`ALL`](CounterLabel::ALL).
    fn index(self) -> usize;

    /// Returns the label's name: lower case letters, digits, and underscores or spaces.
    fn name(self) -> &'static str;
}

/// One counter per label.
#[derive(Debug)]
pub struct LabeledCounters<K> {
    counters: Box<[Counter]>,
    label: PhantomData<fn(K)>,
}

impl<K: CounterLabel> Default for LabeledCounters<K> {
    fn default() -> Self {
        LabeledCounters {
            counters: K::ALL.iter().map(|_| Counter::new()).collect(),
            label: PhantomData,
        }
    }
}

impl<K: CounterLabel> LabeledCounters<K> {
    /// Adds one to a label's counter.
    pub fn count(&self, label: K) {
        if let Some(counter) = self.counters.get(label.index()) {
            counter.increment();
        }
    }

    pub fn get(&self, label: K) -> u64 {
        self.counters.get(label.index()).map_or(0, Counter::get)
    }

    pub fn all(&self) -> impl Iterator<Item = (K, u64)> {
        let counts = self.counters.iter().map(Counter::get);
        K::ALL.iter().copied().zip(counts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Clone, Copy, PartialEq)]
    enum Coin {
        Head,
        Tail,
    }

    impl CounterLabel for Coin {
        const ALL: &'static [Coin] = &[Coin::Head, Coin::Tail];

        fn index(self) -> usize {
            self as usize
        }

        fn name(self) -> &'static str {
            match self {
                Coin::Head => "head",
                Coin::Tail => "tail",
            }
        }
    }

    #[test]
    fn each_label_has_its_own_count() {
        let coins = LabeledCounters::default();
        coins.count(Coin::Tail);
        coins.count(Coin::Tail);
        assert_eq!(coins.get(Coin::Head), 0);
        let all: Vec<_> = coins.all().map(|(coin, n)| (coin.name(), n)).collect();
        assert_eq!(all, [("head", 0), ("tail", 2)]);
    }
}
