//! What quotas need of the codec: the throttle time of every response.

use laminarmq_kafka::generate::{self, Source};
use laminarmq_kafka::messages::{FetchResponse, SaslAuthenticateResponse};
use laminarmq_kafka::schema::Wire;
use laminarmq_kafka::{Writer, supported_apis};

#[test]
fn throttle_time_is_read_from_its_field() {
    let response = FetchResponse {
        throttle_time_ms: 250,
        session_id: 7,
        ..FetchResponse::default()
    };
    assert_eq!(response.throttle_time_ms(), 250);
    assert_eq!(SaslAuthenticateResponse::default().throttle_time_ms(), 0);
}

#[test]
fn throttle_time_can_be_set_in_every_version() {
    for range in supported_apis() {
        for version in range.min_served..=range.max {
            let mut response = generate::response(range.api, version, &mut Source::new(&[]))
                .expect("a version of the table");
            let expected =
                format!("{response:?}").replace("throttle_time_ms: 0", "throttle_time_ms: 250");
            response.set_throttle_time_ms(250);
            assert_eq!(format!("{response:?}"), expected);
            let encoded = response.encode(&mut Writer::new(), version);
            assert_eq!(encoded, Ok(()), "{} {version}", range.api);
        }
    }
}
