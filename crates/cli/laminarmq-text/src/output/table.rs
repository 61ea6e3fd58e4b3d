//! A plain table: upper-case headings, columns two spaces apart, no lines. Most cells are a single
//! word, so that `awk` can process the output.

use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

use super::shown::{self, Keep};

/// The alignment of a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Align {
    Left,
    Right,
}

/// Rows with headings. Every row has one cell per column.
#[derive(Debug)]
pub struct Table {
    columns: Vec<(&'static str, Align)>,
    rows: Vec<Vec<String>>,
}

impl Table {
    pub fn new(columns: &[(&'static str, Align)]) -> Self {
        Self {
            columns: columns.to_vec(),
            rows: Vec::new(),
        }
    }

    pub fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        let shown = |cell: String| shown::text(&cell, Keep::Nothing).into_owned();
        let row: Vec<String> = cells.into_iter().map(shown).collect();
        assert_eq!(row.len(), self.columns.len(), "a cell for each column");
        self.rows.push(row);
    }

    /// [`Self::lines_within`] without a maximum width.
    #[cfg(test)]
    fn lines(&self) -> Vec<String> {
        self.lines_within(usize::MAX)
    }

    /// Formats the lines, headings first, without trailing spaces. Wider cells are truncated.
    pub(super) fn lines_within(&self, widest: usize) -> Vec<String> {
        let rows = self.rows.iter();
        let cut = |row: &Vec<String>| row.iter().map(|cell| cut_off(cell, widest)).collect();
        let rows: Vec<Vec<String>> = rows.map(cut).collect();
        let widths: Vec<usize> = self
            .columns
            .iter()
            .enumerate()
            .map(|(at, (heading, _))| {
                let cells = rows.iter().map(|row| row[at].width());
                cells.max().unwrap_or(0).max(heading.len())
            })
            .collect();
        let headings = self.columns.iter().map(|(heading, _)| *heading);
        let mut lines = vec![self.line(headings, &widths)];
        for row in &rows {
            lines.push(self.line(row.iter().map(String::as_str), &widths));
        }
        lines
    }

    fn line<'a>(&self, cells: impl Iterator<Item = &'a str>, widths: &[usize]) -> String {
        let mut line = String::new();
        for ((cell, width), (_, align)) in cells.zip(widths).zip(&self.columns) {
            if !line.is_empty() {
                line.push_str("  ");
            }
            let padding = " ".repeat(width - cell.width());
            let (before, after) = match align {
                Align::Left => ("", padding.as_str()),
                Align::Right => (padding.as_str(), ""),
            };
            line.extend([before, cell, after]);
        }
        line.truncate(line.trim_end().len());
        line
    }
}

/// Truncates `cell` to this width, with an ellipsis.
pub fn cut_off(cell: &str, widest: usize) -> String {
    if cell.width() <= widest {
        return cell.to_owned();
    }
    let mut width = 0;
    let begin = cell.chars().take_while(|c| {
        width += c.width().unwrap_or(0);
        width < widest
    });
    begin.chain(['\u{2026}']).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let mut table = Table::new(&[("NAME", Align::Left), ("SIZE", Align::Right)]);
        table.row([String::from("a-long-name"), String::from("7")]);
        table.row([String::from("ä"), String::from("12345")]);
        assert_eq!(
            table.lines(),
            [
                "NAME          SIZE",
                "a-long-name      7",
                "ä            12345",
            ]
        );
    }

    #[test]
    fn text_of_others_stays_in_its_cell() {
        let mut table = Table::new(&[("NAME", Align::Left), ("N", Align::Right)]);
        let names = ["a\nb\x1b[2J", "\u{4e16}\u{754c}", &"x".repeat(300)];
        for name in names {
            table.row([name.to_owned(), String::from("1")]);
        }
        let lines = table.lines_within(12);
        assert_eq!(
            lines,
            [
                "NAME          N",
                "a\\nb\\x1b[2J   1",
                "\u{4e16}\u{754c}          1",
                "xxxxxxxxxxx\u{2026}  1",
            ]
        );
        assert!(table.lines()[3].starts_with(names[2]));
    }

    #[test]
    fn a_table_without_rows_is_its_headings() {
        let table = Table::new(&[("A", Align::Left), ("B", Align::Left)]);
        assert_eq!(table.lines(), ["A  B"]);
    }
}
