//! Changes of several topics, each of which needs its own permit.

use super::error_codes::change_error;
use laminarmq_broker_services::ChangeError;
use laminarmq_kafka::ErrorCode;

/// Error code and message.
pub(super) type Refused = (ErrorCode, String);

/// Passes the permits to `change` at once, unless there are none. Returns one result per permit or denial, in order.
pub(super) async fn change_permitted<P, T, E, F>(
    permits: impl ExactSizeIterator<Item = Result<P, Refused>>,
    change: impl FnOnce(Vec<P>) -> F,
    refusal: impl Fn(E) -> Refused,
) -> Vec<Result<T, Refused>>
where
    F: Future<Output = Result<Vec<Result<T, E>>, ChangeError>>,
{
    // Before the permits are asked for, because each of them is a line of the audit log.
    if let Err(error) = ChangeError::check_count(permits.len(), "topics") {
        let refused = (0..permits.len()).map(|_| Err(change_error(&error)));
        return refused.collect();
    }
    let mut permitted = Vec::new();
    let verdicts: Vec<_> = permits
        .map(|verdict| verdict.map(|permit| permitted.push(permit)))
        .collect();
    let results = if permitted.is_empty() {
        Ok(Vec::new())
    } else {
        change(permitted).await
    };
    let mut results = results.map(Vec::into_iter);
    let result = |verdict: Result<(), Refused>| {
        verdict?;
        let results = results.as_mut().map_err(|error| change_error(error))?;
        results.next().expect("one per permit").map_err(&refusal)
    };
    verdicts.into_iter().map(result).collect()
}
