//! Which calls of the operator get a fault. `CALLS=2/4` chooses the second of each four, so four runs try them all.
//! Without it, or with `CALLS=all`, one run does.

/// The calls `first`, `first + step` and so on, counted from 1.
#[derive(Clone, Copy, Debug)]
pub struct Share {
    pub first: usize,
    pub step: usize,
}

impl Share {
    /// The share that the environment asks for.
    pub fn chosen() -> Share {
        let Some(text) = std::env::var("CALLS").ok().filter(|text| text != "all") else {
            return Share { first: 1, step: 1 };
        };
        let numbers = text.split_once('/').and_then(|(first, step)| first.parse().ok().zip(step.parse().ok()));
        let share = numbers.map(|(first, step)| Share { first, step }).filter(|it| (1..=it.step).contains(&it.first));
        share.unwrap_or_else(|| panic!("CALLS={text}: write `all`, or a share such as 2/4"))
    }

    /// Whether it has the call with this number.
    pub fn has(self, at: usize) -> bool {
        at % self.step == self.first % self.step
    }

    /// The part of it that falls to `worker`, counted from 0, of so many `workers`.
    pub fn part(self, worker: usize, workers: usize) -> Share {
        Share { first: self.first + worker * self.step, step: self.step * workers }
    }
}
