//! Delegation tokens: clients that are not authenticated cannot have them.

use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::{
    CreateDelegationTokenResponse, DescribeDelegationTokenResponse, ExpireDelegationTokenResponse,
    RenewDelegationTokenResponse,
};

const NOT_ALLOWED: ErrorCode = ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED;

pub(in crate::kafka) fn create() -> CreateDelegationTokenResponse {
    CreateDelegationTokenResponse {
        error_code: NOT_ALLOWED,
        ..CreateDelegationTokenResponse::default()
    }
}

pub(in crate::kafka) fn renew() -> RenewDelegationTokenResponse {
    RenewDelegationTokenResponse {
        error_code: NOT_ALLOWED,
        ..RenewDelegationTokenResponse::default()
    }
}

pub(in crate::kafka) fn expire() -> ExpireDelegationTokenResponse {
    ExpireDelegationTokenResponse {
        error_code: NOT_ALLOWED,
        ..ExpireDelegationTokenResponse::default()
    }
}

pub(in crate::kafka) fn describe() -> DescribeDelegationTokenResponse {
    DescribeDelegationTokenResponse {
        error_code: NOT_ALLOWED,
        ..DescribeDelegationTokenResponse::default()
    }
}
