//! Sends the cases and checks the responses.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use laminarmq_kafka::api::AnyResponse;
use laminarmq_kafka::{ApiKey, Reader, ResponseHeader};
use laminarmq_testkit::Wire;

use super::{Case, Class, valid_requests};

/// Response timeout for a valid request.
const VALID_TIMEOUT: Duration = Duration::from_secs(60);
/// Response timeout for a mutated request, which may ask for a wait of hours.
const MUTATED_TIMEOUT: Duration = Duration::from_millis(300);

/// The outcome of a case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// A valid response with the correlation id of the case: a handler has processed the request.
    Response,
    /// The broker closed the connection.
    Closed,
    /// No response on an open connection: acks=0, or a long wait.
    NoResponse,
}

/// The number of cases per outcome, for one API and version.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tally {
    /// Valid requests with a response.
    pub valid: usize,
    /// Mutated requests.
    pub mutated: usize,
    /// Mutated requests with a response from the handler of this API and version.
    pub responses: usize,
    /// Mutated requests for which the connection was closed.
    pub closed: usize,
    /// Mutated requests without a response on an open connection.
    pub pending: usize,
}

/// The counts by API and version.
pub type Tallies = BTreeMap<(ApiKey, i16), Tally>;

impl Tally {
    fn count(&mut self, class: Class, outcome: Outcome) {
        if class == Class::Valid {
            self.valid += 1;
            return;
        }
        self.mutated += 1;
        match outcome {
            // If the header was changed, another handler may have sent the response.
            Outcome::Response => {
                self.responses += usize::from(matches!(class, Class::Body | Class::Batch));
            }
            Outcome::Closed => self.closed += 1,
            Outcome::NoResponse => self.pending += 1,
        }
    }

    /// The sum of two tallies.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            valid: self.valid + other.valid,
            mutated: self.mutated + other.mutated,
            responses: self.responses + other.responses,
            closed: self.closed + other.closed,
            pending: self.pending + other.pending,
        }
    }
}

/// Sends cases over one connection until the broker closes it, then over a new one.
#[derive(Debug)]
pub struct Prober {
    addr: SocketAddr,
    wire: Option<Wire>,
    correlation: i32,
    /// A valid request after each case: its response shows that the case has been processed.
    sentinel: Vec<u8>,
}

impl Prober {
    /// Creates a prober without a connection.
    #[must_use]
    pub fn new(addr: SocketAddr) -> Self {
        let mut sentinels = valid_requests(ApiKey::ApiVersions, 0, "");
        let sentinel = sentinels
            .pop()
            .expect("ApiVersions has valid requests")
            .to_vec();
        Self {
            addr,
            wire: None,
            correlation: 1,
            sentinel,
        }
    }

    /// Sends a case and counts its outcome.
    ///
    /// # Errors
    /// If the broker violates the protocol: it refuses connections, sends no response to a valid request, or
    /// sends an invalid response.
    pub fn probe(&mut self, case: Case, tallies: &mut Tallies) -> Result<(), String> {
        let (api, version, class) = (case.api, case.version, case.class);
        let bytes = case.bytes.clone();
        let outcome = self.outcome(case).map_err(|error| {
            let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
            format!("{} {version}, {class:?}: {error}\n{hex}", api.name())
        })?;
        if class == Class::Valid && outcome != Outcome::Response {
            return Err(format!(
                "{} {version}: no response to a valid request: {outcome:?}",
                api.name()
            ));
        }
        tallies
            .entry((api, version))
            .or_default()
            .count(class, outcome);
        Ok(())
    }

    fn outcome(&mut self, mut case: Case) -> Result<Outcome, String> {
        let correlation = self.correlation;
        self.correlation = correlation.wrapping_add(2);
        let after = correlation.wrapping_add(1);
        case.set_correlation(correlation);
        self.sentinel[8..12].copy_from_slice(&after.to_be_bytes());

        let mut wire = match self.wire.take() {
            Some(wire) => wire,
            None => Wire::connect(self.addr, VALID_TIMEOUT)
                .map_err(|error| format!("cannot connect: {error}"))?,
        };
        let timeout = if case.class == Class::Valid {
            VALID_TIMEOUT
        } else {
            MUTATED_TIMEOUT
        };
        wire.set_read_timeout(timeout)
            .map_err(|error| error.to_string())?;
        if wire
            .send_raw(&[&case.bytes[..], &self.sentinel].concat())
            .is_err()
        {
            return Ok(Outcome::Closed);
        }
        if case.class == Class::Framing && wire.finish_sending().is_err() {
            return Ok(Outcome::Closed);
        }

        let mut outcome = Outcome::NoResponse;
        loop {
            let frame = match wire.receive_frame() {
                Ok(Some(frame)) => frame,
                Err(error) if error.kind() == ErrorKind::TimedOut => return Ok(outcome),
                // The connection was closed, with a reset if the broker had not read all bytes.
                Ok(None) | Err(_) => {
                    return Ok(if outcome == Outcome::NoResponse {
                        Outcome::Closed
                    } else {
                        outcome
                    });
                }
            };
            let answered = frame
                .get(..4)
                .and_then(|id| id.try_into().ok())
                .map(i32::from_be_bytes);
            match case.class {
                Class::Valid | Class::Body | Class::Batch if answered == Some(correlation) => {
                    well_formed(frame, case.api, case.version)?;
                    outcome = Outcome::Response;
                }
                _ if answered == Some(after) => {
                    self.wire = Some(wire);
                    return Ok(outcome);
                }
                Class::Header | Class::Framing => outcome = Outcome::Response,
                Class::Valid | Class::Body | Class::Batch => {
                    return Err(format!(
                        "received a response to {answered:?}, expected {correlation}"
                    ));
                }
            }
        }
    }
}

fn well_formed(frame: Bytes, api: ApiKey, version: i16) -> Result<(), String> {
    let mut reader = Reader::new(frame);
    let header = ResponseHeader::decode(&mut reader, api, version);
    header.map_err(|error| format!("not a response header: {error}"))?;
    let response = AnyResponse::decode(api, version, &mut reader);
    response.map_err(|error| format!("not a response: {error}"))?;
    Ok(())
}
