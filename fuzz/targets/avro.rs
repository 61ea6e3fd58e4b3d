#![no_main]

use laminarmq_fuzz::schemas::check;
use laminarmq_schema::Format;

libfuzzer_sys::fuzz_target!(|input: &[u8]| check(Format::Avro, input));
