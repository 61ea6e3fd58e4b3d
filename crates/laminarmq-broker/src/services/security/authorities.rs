//! Requests about the certificate authority of the cluster.

use crate::cluster::control::ControlError;
use crate::cluster::control::authorities::AuthorityRequest;
use crate::services::RequestContext;
use serde_json::Value;

pub(crate) async fn handle(
    _context: RequestContext<'_>,
    request: AuthorityRequest,
) -> Result<Value, ControlError> {
    match request {}
}
