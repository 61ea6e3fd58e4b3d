//! Requests about join tokens and the keys of nodes.

use crate::cluster::control::ControlError;
use crate::cluster::control::tokens::TokenRequest;
use crate::services::RequestContext;
use serde_json::Value;

pub(crate) async fn handle(
    _context: RequestContext<'_>,
    request: TokenRequest,
) -> Result<Value, ControlError> {
    match request {}
}
