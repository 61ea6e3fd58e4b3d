//! `consume` with filters.
