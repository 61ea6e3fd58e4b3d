//! The load generator: `laminarmq bench`, which is the same for the broker and for the limit programs.

use std::net::SocketAddr;
use std::process::{Command, Stdio};

use laminarmq_testkit::laminarmq;
use serde_json::Value;

use crate::report::Measure;

/// The parameters of one run.
#[derive(Debug, Clone, Copy)]
pub struct Load {
    /// Number of records.
    pub records: u64,
    /// Size of each record's value in bytes.
    pub record_bytes: u64,
    /// Number of records per batch.
    pub batch_records: u64,
    /// Number of batches in flight.
    pub in_flight: u64,
    /// Records per second; `None`: as fast as possible.
    pub rate: Option<u64>,
}

/// The parameters that all runs of a comparison share.
#[derive(Debug, Clone, Copy, clap::Args)]
pub struct Batches {
    /// Size of each value in bytes.
    #[arg(long, default_value_t = 1024)]
    pub record_bytes: u64,
    /// Number of records per batch.
    #[arg(long, default_value_t = 1000)]
    pub batch_records: u64,
    /// Number of batches in flight.
    #[arg(long, default_value_t = 5)]
    pub in_flight: u64,
}

impl Batches {
    /// A load with this number of records, as fast as possible.
    #[must_use]
    pub fn load(&self, records: u64) -> Load {
        Load {
            records,
            record_bytes: self.record_bytes,
            batch_records: self.batch_records,
            in_flight: self.in_flight,
            rate: None,
        }
    }
}

/// The result of a run.
#[derive(Debug, Clone)]
pub struct Run {
    /// The measurement.
    pub measure: Measure,
    /// Number of bytes in the measurement.
    pub bytes: u64,
    /// The guarantee of an acknowledgement.
    pub meaning: String,
}

impl Load {
    /// Produces into a new topic; all records are read back and compared.
    ///
    /// # Errors
    /// If the generator fails, or the records that it reads back differ.
    pub fn produce(&self, broker: SocketAddr, flush: &str) -> Result<Run, String> {
        let mut command = self.command();
        command.args([
            "--mode",
            "produce",
            "--acks",
            "all",
            "--flush",
            flush,
            "--brokers",
            &broker.to_string(),
        ]);
        let report = run(&mut command)?;
        read_back(&report)?;
        measured(&report, "produced", "value_bytes", "latency_us")
    }

    /// Produces into an existing topic, and keeps the topic.
    ///
    /// # Errors
    /// As [`Self::produce`].
    pub fn fill(&self, broker: SocketAddr, topic: &str) -> Result<Run, String> {
        let mut command = self.command();
        command.args(["--mode", "produce", "--acks", "all", "--topic", topic]);
        command.args(["--brokers", &broker.to_string()]);
        let report = run(&mut command)?;
        read_back(&report)?;
        measured(&report, "produced", "value_bytes", "latency_us")
    }

    /// Sends the same frames to a limit program.
    ///
    /// # Errors
    /// If the generator fails.
    pub fn sink(&self, limit: SocketAddr) -> Result<Run, String> {
        let mut command = self.command();
        command.args(["--raw-sink", &limit.to_string()]);
        measured(&run(&mut command)?, "produced", "value_bytes", "latency_us")
    }

    fn command(&self) -> Command {
        let mut command = laminarmq();
        command.args([
            "bench",
            "--json",
            "--producers",
            "1",
            "--consumers",
            "1",
            "--partitions",
            "1",
        ]);
        command.args(["--records", &self.records.to_string()]);
        command.args(["--record-size", &self.record_bytes.to_string()]);
        command.args(["--batch-size", &self.batch_records.to_string()]);
        command.args(["--in-flight", &self.in_flight.to_string()]);
        if let Some(rate) = self.rate {
            command.args(["--rate", &rate.to_string()]);
        }
        command
    }
}

fn run(command: &mut Command) -> Result<Value, String> {
    let shown = format!("{command:?}");
    let done = command
        .stdin(Stdio::null())
        .output()
        .map_err(|error| format!("{shown}: {error}"))?;
    let stderr = String::from_utf8_lossy(&done.stderr);
    if !done.status.success() {
        return Err(format!("{shown}: {}: {stderr}", done.status));
    }
    serde_json::from_slice(&done.stdout)
        .map_err(|error| format!("{shown} printed no JSON: {error}"))
}

fn read_back(report: &Value) -> Result<(), String> {
    if report["read_back"]["ok"] == true {
        Ok(())
    } else {
        Err(format!(
            "the records that were read back differ: {}",
            report["read_back"]
        ))
    }
}

fn measured(report: &Value, part: &str, bytes: &str, latency: &str) -> Result<Run, String> {
    let found = &report[part];
    let missing = || format!("no {part} in {report}");
    let bytes = found[bytes].as_u64().ok_or_else(missing)?;
    let seconds = found["seconds"].as_f64().ok_or_else(missing)?;
    let latency = &found[latency];
    let latency = latency["p50"].as_f64().zip(latency["p99"].as_f64());
    #[expect(
        clippy::cast_precision_loss,
        reason = "a rate needs no more than 52 bits"
    )]
    let rate = bytes as f64 / seconds;
    let meaning = report["ack_means"].as_str().unwrap_or_default().to_owned();
    Ok(Run {
        measure: Measure { rate, latency },
        bytes,
        meaning,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_report_is_read() {
        let report = json!({
            "ack_means": "on disk",
            "produced": {"value_bytes": 3000, "seconds": 2.0, "latency_us": {"p50": 5, "p99": 7}},
            "raw_read": {"bytes": 10, "seconds": 4.0},
            "read_back": {"ok": true},
        });
        let run =
            measured(&report, "produced", "value_bytes", "latency_us").expect("a complete report");
        assert_eq!(
            run.measure,
            Measure {
                rate: 1500.0,
                latency: Some((5.0, 7.0))
            }
        );
        assert_eq!((run.bytes, run.meaning.as_str()), (3000, "on disk"));
        let run = measured(&report, "raw_read", "bytes", "").expect("a complete report");
        assert_eq!(
            run.measure,
            Measure {
                rate: 2.5,
                latency: None
            }
        );
        assert!(measured(&report, "consumed", "batch_bytes", "").is_err());
        read_back(&report).expect("ok");
        read_back(&json!({"read_back": {"ok": false}})).expect_err("not ok");
        read_back(&json!({})).expect_err("missing");
    }
}
