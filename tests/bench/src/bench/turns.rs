//! Compares things that take turns. The speed of a shared machine changes within minutes, so only the loops
//! of one round can be compared. A result is the median of the ratios of all rounds.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;

/// What each round measured: first for the base, then for what is compared with it.
pub struct Turns<T>(Vec<Vec<T>>);

/// One figure of both sides.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Comparison {
    /// The median of the base.
    pub base: f64,
    /// The median of the other side.
    pub other: f64,
    /// The median of the other side divided by the base, round by round.
    pub ratio: f64,
    /// The lowest of these ratios.
    pub ratio_min: f64,
    /// The highest of these ratios.
    pub ratio_max: f64,
}

impl<T> Turns<T> {
    /// Calls `measure` once a round with 0 for the base, and once with 1. The side that begins alternates.
    pub async fn take(rounds: u32, measure: impl AsyncFnMut(usize) -> T) -> Turns<T> {
        Turns::take_among(2, rounds, measure).await
    }

    /// The same for any number of sides. The first two change places, so each follows the others equally often.
    pub async fn take_among(sides: usize, rounds: u32, mut measure: impl AsyncFnMut(usize) -> T) -> Turns<T> {
        let mut all = Vec::new();
        for round in 0..rounds.max(1) {
            let mut measured = BTreeMap::new();
            for turn in 0..sides {
                let side = if round % 2 == 1 && turn < 2 { 1 - turn } else { turn };
                measured.insert(side, measure(side).await);
            }
            all.push(measured.into_values().collect());
        }
        Turns(all)
    }

    /// Compares one figure.
    pub fn compare(&self, figure: impl Fn(&T) -> f64) -> Comparison {
        self.compare_sides([0, 1], figure)
    }

    /// Compares one figure of two sides, of which the first is the base.
    pub fn compare_sides(&self, sides: [usize; 2], figure: impl Fn(&T) -> f64) -> Comparison {
        let sorted = |of: &dyn Fn(&Vec<T>) -> f64| {
            let mut all: Vec<f64> = self.0.iter().map(of).collect();
            all.sort_by(f64::total_cmp);
            all
        };
        let [base, other] = sides.map(|side| median(&sorted(&|round| figure(&round[side]))));
        let ratios = sorted(&|round| figure(&round[sides[1]]) / figure(&round[sides[0]]));
        Comparison { base, other, ratio: median(&ratios), ratio_min: ratios[0], ratio_max: ratios[ratios.len() - 1] }
    }
}

fn median(sorted: &[f64]) -> f64 {
    f64::midpoint(sorted[(sorted.len() - 1) / 2], sorted[sorted.len() / 2])
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Comparison { base, other, ratio, ratio_min, ratio_max }, digits) = (self, f.precision().unwrap_or(1));
        write!(f, "{base:.digits$} and {other:.digits$}, ratio {ratio:.2} ({ratio_min:.2} to {ratio_max:.2})")
    }
}

#[cfg(test)]
mod tests {
    use super::{Comparison, Turns};

    #[tokio::test]
    async fn a_machine_that_slows_down_between_rounds_changes_no_ratio() {
        let mut order = Vec::new();
        let turns = Turns::take(3, async |side| {
            let slowness = [1.0, 5.0, 2.0][order.len() / 2];
            order.push(side);
            [10.0, 30.0][side] * slowness
        });
        let compared = turns.await.compare(|cost| *cost);
        assert_eq!(compared, Comparison { base: 20.0, other: 60.0, ratio: 3.0, ratio_min: 3.0, ratio_max: 3.0 });
        assert_eq!(order, [0, 1, 1, 0, 0, 1]);
    }
}
