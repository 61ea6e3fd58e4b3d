//! Commands of other tools have the results of those tools.
