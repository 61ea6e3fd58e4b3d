//! Request metrics, by API.

use super::{SECONDS, counters, registered};
use laminarmq_kafka::api::supported_apis;
use laminarmq_kafka::{ApiKey, ErrorCode};
use prometheus::{Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, Registry};
use std::time::Duration;

/// Label of error codes without a name.
const OTHER: &str = "OTHER";

#[derive(Debug)]
pub struct RequestMetrics {
    /// Indexed by API key; `None` for APIs that are not supported.
    apis: Vec<Option<Api>>,
    errors: IntCounterVec,
}

#[derive(Debug)]
struct Api {
    received: IntCounter,
    seconds: Histogram,
}

impl RequestMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        let received = counters(
            registry,
            "laminarmq_requests_total",
            "Requests received.",
            &["api"],
        );
        let options = HistogramOpts::new(
            "laminarmq_request_duration_seconds",
            "Time from receiving the last byte of a request to writing the last byte of its response. \
             Includes the time for which a fetch waits for records.",
        );
        let seconds = registered(
            registry,
            HistogramVec::new(options.buckets(SECONDS.to_vec()), &["api"]),
        );
        let mut apis = Vec::new();
        for range in supported_apis() {
            let number = index(range.api).expect("a served API has a number that is not negative");
            if apis.len() <= number {
                apis.resize_with(number + 1, || None);
            }
            let name = [range.api.name()];
            apis[number] = Some(Api {
                received: received.with_label_values(&name),
                seconds: seconds.with_label_values(&name),
            });
        }
        Self {
            apis,
            errors: counters(
                registry,
                "laminarmq_request_errors_total",
                "Error codes in responses; those of the request, of each topic and of each partition are counted individually.",
                &["api", "error"],
            ),
        }
    }

    fn api(&self, api: ApiKey) -> Option<&Api> {
        self.apis.get(index(api)?)?.as_ref()
    }

    pub fn received(&self, api: ApiKey) {
        if let Some(api) = self.api(api) {
            api.received.inc();
        }
    }

    pub fn answered(&self, api: ApiKey, took: Duration) {
        if let Some(api) = self.api(api) {
            api.seconds.observe(took.as_secs_f64());
        }
    }

    /// Counts the error code of a response, unless it is `NONE`.
    pub fn code(&self, api: ApiKey, code: ErrorCode) {
        if !code.is_none() {
            let error = code.name().unwrap_or(OTHER);
            self.errors.with_label_values(&[api.name(), error]).inc();
        }
    }
}

fn index(api: ApiKey) -> Option<usize> {
    usize::try_from(api.number()).ok()
}
