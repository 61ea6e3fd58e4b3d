//! Lists, creates and deletes ACLs.
