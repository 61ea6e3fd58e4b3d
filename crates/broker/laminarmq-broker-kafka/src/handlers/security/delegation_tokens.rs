//! Delegation tokens: clients that are not authenticated cannot have them.

use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::{
    CreateDelegationTokenResponse, DescribeDelegationTokenResponse, ExpireDelegationTokenResponse,
    RenewDelegationTokenResponse,
};

const NOT_ALLOWED: ErrorCode = ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED;

pub(crate) fn create() -> CreateDelegationTokenResponse {
    CreateDelegationTokenResponse {
        error_code: NOT_ALLOWED,
        ..CreateDelegationTokenResponse::default()
    }
}

pub(crate) fn renew() -> RenewDelegationTokenResponse {
    RenewDelegationTokenResponse {
        error_code: NOT_ALLOWED,
        ..RenewDelegationTokenResponse::default()
    }
}

pub(crate) fn expire() -> ExpireDelegationTokenResponse {
    ExpireDelegationTokenResponse {
        error_code: NOT_ALLOWED,
        ..ExpireDelegationTokenResponse::default()
    }
}

pub(crate) fn describe() -> DescribeDelegationTokenResponse {
    DescribeDelegationTokenResponse {
        error_code: NOT_ALLOWED,
        ..DescribeDelegationTokenResponse::default()
    }
}
