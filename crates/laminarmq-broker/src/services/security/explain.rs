//! Names the rule that decides a request.

use crate::cluster::control::ControlError;
use crate::cluster::control::explain::ExplainRequest;
use crate::services::RequestContext;
use serde_json::Value;

pub(crate) async fn handle(
    _context: RequestContext<'_>,
    request: ExplainRequest,
) -> Result<Value, ControlError> {
    match request {}
}
