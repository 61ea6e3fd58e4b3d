//! Lines and tables that are collected before they are written, because their destination is decided later.

use std::fmt::Display;

use super::Out;
use super::shown::{self, Keep};
use super::table::Table;
use crate::failure::Failure;

#[derive(Debug)]
enum Part {
    Line(String),
    Table(Table),
}

/// Human-readable output. Control characters in it are escaped.
#[derive(Debug, Default)]
pub struct Page {
    parts: Vec<Part>,
}

impl Page {
    pub fn line(&mut self, line: impl Display) {
        let line = shown::text(&line.to_string(), Keep::Nothing).into_owned();
        self.parts.push(Part::Line(line));
    }

    pub fn table(&mut self, table: Table) {
        self.parts.push(Part::Table(table));
    }

    /// Adds an empty line, unless nothing precedes it.
    pub fn paragraph(&mut self) {
        if !self.parts.is_empty() {
            self.line("");
        }
    }

    pub fn print(&self, out: &mut Out) -> Result<(), Failure> {
        self.parts.iter().try_for_each(|part| match part {
            Part::Line(line) => out.line(line),
            Part::Table(table) => out.table(table),
        })
    }

    /// All lines, with no cell truncated.
    pub fn lines(&self) -> Vec<String> {
        let lines = self.parts.iter().flat_map(|part| match part {
            Part::Line(line) => vec![line.clone()],
            Part::Table(table) => table.lines_within(usize::MAX),
        });
        lines.collect()
    }
}
