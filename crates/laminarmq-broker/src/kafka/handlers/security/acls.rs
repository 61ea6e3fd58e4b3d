//! DescribeAcls, CreateAcls and DeleteAcls: there is no authorizer.

use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::create_acls::AclCreationResult;
use laminarmq_kafka::messages::delete_acls::DeleteAclsFilterResult;
use laminarmq_kafka::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse,
    DescribeAclsResponse,
};

const DISABLED: ErrorCode = ErrorCode::SECURITY_DISABLED;

fn reason() -> Option<String> {
    Some("this broker has no authorizer: every client may do everything".to_owned())
}

pub(in crate::kafka) fn describe() -> DescribeAclsResponse {
    DescribeAclsResponse {
        error_code: DISABLED,
        error_message: reason(),
        ..DescribeAclsResponse::default()
    }
}

pub(in crate::kafka) fn create(request: &CreateAclsRequest) -> CreateAclsResponse {
    let result = |_| AclCreationResult {
        error_code: DISABLED,
        error_message: reason(),
    };
    CreateAclsResponse {
        results: request.creations.iter().map(result).collect(),
        ..CreateAclsResponse::default()
    }
}

pub(in crate::kafka) fn delete(request: &DeleteAclsRequest) -> DeleteAclsResponse {
    let result = |_| DeleteAclsFilterResult {
        error_code: DISABLED,
        error_message: reason(),
        matching_acls: Vec::new(),
    };
    DeleteAclsResponse {
        filter_results: request.filters.iter().map(result).collect(),
        ..DeleteAclsResponse::default()
    }
}
