//! Takes the flags of a command as the keys of a table, so that both always have the same names, units and checks.

use std::error::Error as _;
use std::marker::PhantomData;

use clap::{Arg, Args, Command};
use laminarmq_text::failure::Failure;

use super::document::{Entry, Place};
use crate::values::typed;

pub(in crate::apply) struct Flags<T> {
    command: Command,
    parsed: PhantomData<T>,
}

impl<T: Args> Default for Flags<T> {
    fn default() -> Self {
        let command = Command::new("table").no_binary_name(true);
        Self {
            command: T::augment_args(command.disable_help_flag(true)),
            parsed: PhantomData,
        }
    }
}

impl<T: Args> Flags<T> {
    /// Each with its name.
    pub(in crate::apply) fn all(&self) -> impl Iterator<Item = (&str, &Arg)> {
        let arguments = self.command.get_arguments();
        arguments.filter_map(|flag| Some((flag.get_long()?, flag)))
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.all().map(|(name, _)| name)
    }

    pub(super) fn find(&self, key: &str) -> Option<&Arg> {
        let mut all = self.all();
        let found = all.find(|(name, flag)| {
            *name == key || flag.get_all_aliases().unwrap_or_default().contains(&key)
        });
        found.map(|(_, flag)| flag)
    }

    /// The arguments for which `entry` stands, once they are checked.
    pub(super) fn arguments(&mut self, entry: &Entry) -> Result<Vec<String>, Failure> {
        let name = entry.name();
        let flag = self
            .find(&name)
            .ok_or_else(|| entry.unknown(self.names()))?;
        let arguments = if flag.get_action().takes_values() {
            let values = entry.texts()?.into_iter();
            Vec::from_iter(values.map(|value| format!("--{name}={value}")))
        } else {
            Vec::from_iter(switch(entry)?.then(|| format!("--{name}")))
        };
        let checked = self.command.try_get_matches_from_mut(&arguments);
        checked.map_err(|error| entry.invalid(reason(&error)))?;
        Ok(arguments)
    }

    pub(super) fn parse(&mut self, place: &Place, arguments: &[String]) -> Result<T, Failure> {
        let matches = self.command.try_get_matches_from_mut(arguments);
        let parsed = matches.and_then(|matches| T::from_arg_matches(&matches));
        parsed.map_err(|error| place.error(reason(&error)))
    }
}

pub(super) fn switch(entry: &Entry) -> Result<bool, Failure> {
    typed::switch(entry.text()?).ok_or_else(|| entry.invalid("it must be true or false"))
}

/// Without clap's lines about the usage of a command.
fn reason(error: &clap::Error) -> String {
    if let Some(cause) = error.source() {
        return cause.to_string();
    }
    let text = error.to_string();
    let lines = text
        .lines()
        .map(str::trim)
        .take_while(|line| !line.is_empty());
    let text = Vec::from_iter(lines).join(" ");
    text.trim_start_matches("error: ").replace("'--", "'")
}
