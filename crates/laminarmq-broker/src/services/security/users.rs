//! Lists and changes users.
