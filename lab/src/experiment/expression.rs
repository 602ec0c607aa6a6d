//! Expectations: comparisons of measurements, such as `staleness.rate < 0.001` or `lost.count == 0
//! and convergence.all_s <= 10`.
//!
//! `or` binds weakest, then `and`, then `not`, then a comparison (`< <= > >= == !=`) of sums and
//! products. A name is a metric, an axis, or one of `n`, `r`, `w` and `nodes`. `5%` is a number.
//! `20ms` and `5s` are times, converted to the unit of the metric beside them (`units`).
//!
//! Invariants: a missing measurement makes an expectation unknown, never true or false. A lower
//! bound (`>= x`) never proves that something is smaller.

use std::fmt;

mod describe;
mod lexer;
mod parser;
#[cfg(test)]
mod tests;
mod units;

use driftkv_judge::Verdict;

/// A parsed expectation.
#[derive(Clone, Debug, PartialEq)]
pub struct Expression {
    text: String,
    root: Node,
}

/// Why a text is not a valid expectation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("character {place}: {why}")]
pub struct ExpressionError {
    /// The position of the character where it goes wrong, from 1.
    pub place: usize,
    /// What is wrong there.
    pub why: String,
}

impl ExpressionError {
    fn new(place: usize, why: impl Into<String>) -> Self {
        Self { place, why: why.into() }
    }
}

/// A measured number, or a lower bound of it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Known {
    /// The number, or its lower bound.
    pub value: f64,
    /// Whether `value` is only a lower bound.
    pub is_at_least: bool,
}

#[derive(Clone, Debug, PartialEq)]
enum Node {
    Or(Box<Node>, Box<Node>),
    And(Box<Node>, Box<Node>),
    Not(Box<Node>),
    Compare(Term, Comparison, Term),
}

#[derive(Clone, Debug, PartialEq)]
enum Term {
    Number(f64),
    /// A time whose unit depends on the metric beside it. `units` replaces every one by a number.
    Time {
        ms: f64,
        place: usize,
        text: String,
    },
    Name(String),
    Operation(Box<Term>, char, Box<Term>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Comparison {
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    Equal,
    NotEqual,
}

impl Expression {
    /// Parses an expectation. An error says what is wrong and at which character.
    pub fn parse(text: &str) -> Result<Self, ExpressionError> {
        Ok(Self { text: text.trim().to_owned(), root: parser::parse(text)? })
    }

    /// Whether the expectation holds. `look_up` returns the value of a name, or `None` if it was
    /// not measured.
    pub fn judge(&self, look_up: &impl Fn(&str) -> Option<Known>) -> Verdict {
        match self.root.is_true(look_up) {
            Some(true) => Verdict::Holds,
            Some(false) => Verdict::Violated,
            None => Verdict::Unknown,
        }
    }

    /// The names in the expectation, each once, in the order of the text.
    pub fn names(&self) -> Vec<&str> {
        let mut names = Vec::new();
        self.root.add_names(&mut names);
        names
    }
}

impl fmt::Display for Expression {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.text)
    }
}

impl Node {
    /// Evaluates with Kleene's three-valued logic, where `None` means unknown.
    fn is_true(&self, look_up: &impl Fn(&str) -> Option<Known>) -> Option<bool> {
        match self {
            Self::Or(a, b) => match (a.is_true(look_up), b.is_true(look_up)) {
                (Some(true), _) | (_, Some(true)) => Some(true),
                (Some(false), Some(false)) => Some(false),
                _ => None,
            },
            Self::And(a, b) => match (a.is_true(look_up), b.is_true(look_up)) {
                (Some(false), _) | (_, Some(false)) => Some(false),
                (Some(true), Some(true)) => Some(true),
                _ => None,
            },
            Self::Not(inner) => inner.is_true(look_up).map(|is_true| !is_true),
            Self::Compare(a, comparison, b) => comparison.is_true(a.value(look_up)?, b.value(look_up)?),
        }
    }

    fn add_names<'a>(&'a self, names: &mut Vec<&'a str>) {
        match self {
            Self::Or(a, b) | Self::And(a, b) => {
                a.add_names(names);
                b.add_names(names);
            }
            Self::Not(inner) => inner.add_names(names),
            Self::Compare(a, _, b) => {
                a.add_names(names);
                b.add_names(names);
            }
        }
    }
}

impl Term {
    fn value(&self, look_up: &impl Fn(&str) -> Option<Known>) -> Option<Known> {
        match self {
            Self::Number(value) => Some(Known { value: *value, is_at_least: false }),
            Self::Time { .. } => None,
            Self::Name(name) => look_up(name),
            Self::Operation(a, operator, b) => operate(a.value(look_up)?, *operator, b.value(look_up)?),
        }
    }

    fn add_names<'a>(&'a self, names: &mut Vec<&'a str>) {
        match self {
            Self::Number(_) | Self::Time { .. } => {}
            Self::Name(name) if names.contains(&name.as_str()) => {}
            Self::Name(name) => names.push(name),
            Self::Operation(a, _, b) => {
                a.add_names(names);
                b.add_names(names);
            }
        }
    }
}

/// Computes `a operator b`. If one side is a lower bound, the result is a lower bound where that is
/// certain. Otherwise it is unknown (`None`), like a division by zero.
fn operate(a: Known, operator: char, b: Known) -> Option<Known> {
    let is_at_least = a.is_at_least || b.is_at_least;
    let (value, keeps_bound) = match operator {
        '+' => (a.value + b.value, true),
        '-' => (a.value - b.value, !b.is_at_least),
        '*' => (a.value * b.value, a.value >= 0.0 && b.value >= 0.0),
        _ if b.value == 0.0 => return None,
        _ => (a.value / b.value, b.value > 0.0 && !b.is_at_least),
    };
    (!is_at_least || keeps_bound).then_some(Known { value, is_at_least })
}

impl Comparison {
    fn is_true(self, a: Known, b: Known) -> Option<bool> {
        let (x, y) = (a.value, b.value);
        match (a.is_at_least, b.is_at_least) {
            (false, false) => Some(match self {
                Self::Less => x < y,
                Self::LessOrEqual => x <= y,
                Self::Greater => x > y,
                Self::GreaterOrEqual => x >= y,
                Self::Equal => x == y,
                Self::NotEqual => x != y,
            }),
            (true, false) => self.is_true_of_bound(x, y),
            (false, true) => self.mirrored().is_true_of_bound(y, x),
            (true, true) => None,
        }
    }

    /// Compares a number that is `x` or more with `y`.
    fn is_true_of_bound(self, x: f64, y: f64) -> Option<bool> {
        match self {
            Self::Less => (x >= y).then_some(false),
            Self::LessOrEqual => (x > y).then_some(false),
            Self::Greater => (x > y).then_some(true),
            Self::GreaterOrEqual => (x >= y).then_some(true),
            Self::Equal => (x > y).then_some(false),
            Self::NotEqual => (x > y).then_some(true),
        }
    }

    fn mirrored(self) -> Self {
        match self {
            Self::Less => Self::Greater,
            Self::LessOrEqual => Self::GreaterOrEqual,
            Self::Greater => Self::Less,
            Self::GreaterOrEqual => Self::LessOrEqual,
            equal => equal,
        }
    }
}
