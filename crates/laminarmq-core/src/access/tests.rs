//! The indexed authorizer against a plain model.
