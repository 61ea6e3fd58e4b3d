//! Resolves the arguments of a system call to objects of the model.

use super::{Done, Machine};
use crate::power_cut::disk::{Entry, Inode, ROOT};
use crate::strace::Call;

impl Machine {
    /// Resolves a path below the root to a directory and the path relative to it. `None` if it is outside the
    /// root.
    pub(super) fn path(
        &self,
        call: &Call,
        directory: Option<usize>,
        path: usize,
    ) -> Done<Option<(Inode, String)>> {
        let path = call.arguments.get(path).ok_or("it has no path")?;
        let path = str::from_utf8(&path.bytes).map_err(|_| "the path is not valid UTF-8")?;
        let found = if path.starts_with('/') {
            self.below_root(path).map(|rest| (ROOT, rest.to_owned()))
        } else {
            let base = directory.and_then(|at| call.arguments.get(at)?.descriptor.as_ref());
            match base {
                // The program was started in the root directory.
                None => Some((ROOT, path.to_owned())),
                Some(base) if base.number.is_none() => self
                    .below_root(&base.target)
                    .map(|cwd| (ROOT, format!("{cwd}/{path}"))),
                Some(_) => self
                    .opened(call, directory.expect("there is a descriptor"))?
                    .map(|open| (self.open[open].inode, path.to_owned())),
            }
        };
        match found {
            Some((_, path)) if path.split('/').any(|part| part == ".." || part == ".") => {
                Err("a path with dots is not modelled")
            }
            found => Ok(found),
        }
    }

    /// The part of a path after the root.
    pub(super) fn below_root<'a>(&self, path: &'a str) -> Option<&'a str> {
        let rest = path.strip_prefix(&self.root)?;
        (rest.is_empty() || rest.starts_with('/')).then_some(rest)
    }

    pub(super) fn found(&self, (directory, path): &(Inode, String)) -> Done<Option<Inode>> {
        Ok(self.disk.find_from(*directory, path))
    }

    /// Also follows the names that calls in progress remove.
    pub(super) fn found_or_vanishing(&self, (directory, path): &(Inode, String)) -> Option<Inode> {
        let mut parts = path.split('/').filter(|part| !part.is_empty());
        parts.try_fold(*directory, |at, part| {
            self.disk.entry(at, part).or_else(|| {
                let mut names = self.vanishing.values();
                let (_, inode) = names.find(|((parent, name), _)| *parent == at && name == part)?;
                Some(*inode)
            })
        })
    }

    pub(super) fn existing(&self, path: &(Inode, String)) -> Done<Inode> {
        self.found(path)?.ok_or("the model does not have this path")
    }

    /// The parent directory and the name in it.
    pub(super) fn name(&self, (directory, path): &(Inode, String)) -> Done<Entry> {
        let path = path.trim_end_matches('/');
        let (parent, name) = path.rsplit_once('/').unwrap_or(("", path));
        let parent = self.disk.find_from(*directory, parent);
        let parent = parent.ok_or("the model does not have this directory")?;
        Ok((parent, name.to_owned()))
    }

    /// The open file description of a descriptor, if its file is below the root.
    pub(super) fn opened(&self, call: &Call, argument: usize) -> Done<Option<usize>> {
        let given = call.arguments.get(argument).ok_or("it has no descriptor")?;
        // A closed descriptor, or -1.
        let Some(given) = &given.descriptor else {
            return Ok(None);
        };
        let number = given.number.ok_or("it has no descriptor")?;
        let known = self.descriptors.get(&number).copied();
        match (known, self.below_root(&given.target)) {
            (Some(_), None) => {
                Err("the descriptor is below the root in the model, but not in the trace")
            }
            (None, Some(_)) => Err("the descriptor is below the root, but not in the model"),
            _ => Ok(known),
        }
    }

    pub(super) fn is_below_root(&self, call: &Call, argument: usize) -> Done<bool> {
        Ok(!call.arguments.is_empty() && self.opened(call, argument)?.is_some())
    }
}

/// The index of the path argument of a call without a directory argument.
pub(super) fn call_path(call: &Call) -> usize {
    usize::from(call.name == "symlink")
}

pub(super) fn descriptor(call: &Call, argument: usize) -> Done<i32> {
    let given = call.arguments.get(argument);
    let given = given.and_then(|given| given.descriptor.as_ref()?.number);
    given.ok_or("it has no descriptor")
}

pub(super) fn text_of(call: &Call, argument: usize) -> Done<&str> {
    let given = call.arguments.get(argument);
    Ok(&given.ok_or("it has too few arguments")?.text)
}

pub(super) fn number_of(call: &Call, argument: usize) -> Done<usize> {
    let text = text_of(call, argument)?;
    text.parse().map_err(|_| "an argument is not a number")
}

pub(super) fn returned(call: &Call) -> Done<usize> {
    let result = call.result.ok_or("it did not return")?;
    usize::try_from(result).map_err(|_| "it failed")
}
