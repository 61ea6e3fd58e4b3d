//! The queues of one worker, and the order in which it asks them.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// Maximum number of queues of one worker.
pub const QUEUES_MAX: usize = 32;
pub const WEIGHT_MAX: u32 = 1000;

/// As text: `urgent,mails` for a strict order, or `urgent:5,mails:1` for weights, of which a missing one is 1.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Priorities {
    /// At least one, with different names.
    queues: Vec<(String, u32)>,
    is_weighted: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidPriorities {
    #[error("name 1 to {QUEUES_MAX} queues, separated by commas, as in urgent,mails")]
    List,
    #[error("the weight of a queue is a number from 1 to {WEIGHT_MAX}, as in urgent:5,mails:1")]
    Weight,
    #[error("the queue {0:?} is named twice")]
    Twice(String),
}

impl Priorities {
    /// In the order in which they were given.
    pub fn names(&self) -> impl ExactSizeIterator<Item = &str> + Clone {
        self.queues.iter().map(|(name, _)| name.as_str())
    }

    /// The order for one request, as indexes of [`Self::names`]. With weights, each next queue is drawn from the remaining ones.
    pub fn order(&self, mut random: impl FnMut() -> u64) -> Vec<usize> {
        let mut order = Vec::from_iter(0..self.queues.len());
        if !self.is_weighted {
            return order;
        }
        let weight = |index: &usize| u64::from(self.queues[*index].1);
        for place in 0..order.len() {
            let drawn = random() % order[place..].iter().map(weight).sum::<u64>();
            let mut sum = 0;
            let chosen = order[place..].iter().position(|index| {
                sum += weight(index);
                drawn < sum
            });
            order.swap(place, place + chosen.expect("it is below the sum"));
        }
        order
    }
}

impl FromStr for Priorities {
    type Err = InvalidPriorities;

    fn from_str(text: &str) -> Result<Self, InvalidPriorities> {
        let mut queues = Vec::<(String, u32)>::new();
        for item in text.split(',') {
            let (name, weight) = item.split_once(':').unwrap_or((item, "1"));
            let name = name.trim();
            if name.is_empty() || queues.len() == QUEUES_MAX {
                return Err(InvalidPriorities::List);
            }
            if queues.iter().any(|(other, _)| other == name) {
                return Err(InvalidPriorities::Twice(name.to_owned()));
            }
            match weight.trim().parse() {
                Ok(weight @ 1..=WEIGHT_MAX) => queues.push((name.to_owned(), weight)),
                _ => return Err(InvalidPriorities::Weight),
            }
        }
        Ok(Self {
            queues,
            is_weighted: text.contains(':'),
        })
    }
}

impl fmt::Display for Priorities {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let items = self.queues.iter().map(|(name, weight)| {
            if self.is_weighted {
                format!("{name}:{weight}")
            } else {
                name.clone()
            }
        });
        f.write_str(&Vec::from_iter(items).join(","))
    }
}

impl TryFrom<String> for Priorities {
    type Error = InvalidPriorities;

    fn try_from(text: String) -> Result<Self, InvalidPriorities> {
        text.parse()
    }
}

impl From<Priorities> for String {
    fn from(priorities: Priorities) -> Self {
        priorities.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_comes_first_in_proportion_to_its_weight() {
        let firsts = |text: &str| {
            let priorities: Priorities = text.parse().unwrap();
            Vec::from_iter((0..6).map(|drawn| priorities.order(|| drawn)[0]))
        };
        assert_eq!(firsts("urgent, mails"), [0; 6]);
        assert_eq!(firsts("urgent:5,mails"), [0, 0, 0, 0, 0, 1]);
        assert_eq!(firsts("a:1,b:3,c:2"), [0, 1, 1, 1, 2, 2]);
    }

    #[test]
    fn invalid_lists_are_rejected() {
        for text in ["", "a,", "a,a", "a:0", "a:x", "a:1001", ":1"] {
            assert!(text.parse::<Priorities>().is_err(), "{text}");
        }
    }
}
