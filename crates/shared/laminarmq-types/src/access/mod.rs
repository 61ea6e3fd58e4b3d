//! Who makes a request, and which right it needs.

mod codes;
mod denied;
mod principal;
mod public_key;

pub use codes::{Operation, PatternType, Permission, ResourceType};
pub use denied::Denied;
pub use principal::{OPERATOR_PREFIX, Principal, USER_NAME_BYTES_MAX, user_name_flaw};
pub use public_key::PublicKey;
