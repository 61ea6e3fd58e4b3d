//! `laminarmq man-pages`: one man page per command, generated from the definition of the command line.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use clap::{Args, Command, CommandFactory as _};
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};
use laminarmq_text::failure::Failure;

use super::{Cli, version};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq man-pages /usr/local/share/man/man1

The Debian package installs these pages.";

#[derive(Debug, Args)]
pub(super) struct ManPagesArgs {
    /// Directory to write the pages to; created if missing
    #[arg(value_name = "DIR")]
    directory: PathBuf,
}

pub(super) fn run(args: &ManPagesArgs) -> Result<(), Failure> {
    let directory = &args.directory;
    fs::create_dir_all(directory).map_err(|error| cannot_write(directory, &error))?;
    for (name, page) in pages() {
        let path = directory.join(name);
        fs::write(&path, page).map_err(|error| cannot_write(&path, &error))?;
    }
    Ok(())
}

fn cannot_write(path: &Path, error: &io::Error) -> Failure {
    Failure::failed(format_args!("cannot write {}: {error}", path.display()))
        .hint("name a directory that you can write to")
}

/// The file names and contents of the pages of all commands that `--help` shows.
fn pages() -> Vec<(String, Vec<u8>)> {
    let mut root = Cli::command();
    // Sets the full names of the commands: `laminarmq-topic-create`.
    root.build();
    let mut pages = Vec::new();
    let mut commands = vec![root];
    while let Some(command) = commands.pop() {
        let below = command.get_subcommands().filter(|one| !one.is_hide_set());
        commands.extend(below.cloned());
        pages.push(page(command));
    }
    pages
}

fn page(command: Command) -> (String, Vec<u8>) {
    let examples = command.get_after_help().map(ToString::to_string);
    // The title of a section of its own replaces the one of the text.
    let man = Man::new(command.after_help(None::<&'static str>))
        .source(format!("laminarmq {}", version::VERSION))
        .manual("laminarmq manual");
    let mut page = Vec::new();
    man.render(&mut page)
        .expect("writing to memory always succeeds");
    if let Some(text) = examples {
        let text = text.strip_prefix("Examples:\n").unwrap_or(&text);
        let mut section = Roff::new();
        section.control("SH", ["EXAMPLES"]).control("nf", []);
        for line in text.lines() {
            section.text([roman(line)]);
        }
        section.control("fi", []);
        page.extend(section.to_roff().into_bytes());
    }
    (man.get_filename(), page)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn every_command_has_a_page_with_its_flags() {
        let pages: BTreeMap<_, _> = pages().into_iter().collect();
        let mut root = Cli::command();
        root.build();
        let mut commands = vec![&root];
        let mut flags = 0;
        while let Some(command) = commands.pop() {
            commands.extend(command.get_subcommands().filter(|one| !one.is_hide_set()));
            let name = command.get_display_name().unwrap_or("laminarmq");
            let page = &pages[&format!("{name}.1")];
            let page = String::from_utf8_lossy(page).replace('\\', "");
            for flag in command.get_arguments().filter(|flag| !flag.is_hide_set()) {
                let Some(flag) = flag.get_long() else {
                    continue;
                };
                assert!(page.contains(&format!("--{flag}")), "{name}: --{flag}");
                flags += 1;
            }
        }
        assert!(flags > 100, "{flags}");
        let create = String::from_utf8_lossy(&pages["laminarmq-topic-create.1"]);
        assert!(create.contains(".SH EXAMPLES\n.nf\n"), "{create}");
    }
}
