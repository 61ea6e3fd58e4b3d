//! A log in ten lines: `cargo run --example embed`. If you run it again, the records of the first run are still
//! there.

use laminarmq::Stream;

fn main() -> std::io::Result<()> {
    let log = Stream::open("example-log")?;
    log.append_batch(["hello", "world"])?.wait()?; // from here on they survive a power loss
    for record in &log.reader(..log.end_index()) {
        let record = record?;
        println!(
            "{}: {}",
            record.index,
            String::from_utf8_lossy(&record.value)
        );
    }
    Ok(())
}
