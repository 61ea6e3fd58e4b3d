//! Reads a file once without writing, so that a file with invalid lines is rejected as a whole: records cannot be taken
//! back.

use laminarmq_client::{Refused, Summary};
use laminarmq_input::chunk::Chunk;
use laminarmq_text::failure::Failure;
use laminarmq_text::input::Input;
use laminarmq_text::output::progress::{Progress, Unit};

use super::outcome::{End, Outcome};
use super::reading::Reading;
use crate::interrupt::Interrupt;

/// The check ends after this many invalid lines: the file probably has another format.
const INVALID_MAX: usize = 100;

/// Parses `first`, which was read earlier, and the rest of `input`. An error is the outcome of the import.
pub(super) async fn run(
    mut input: Input,
    mut first: Option<Chunk>,
    reading: &mut Reading,
    interrupt: &mut Interrupt,
) -> Result<(), Box<Outcome>> {
    let progress = Progress::new("checking", Unit::Bytes, input.length().unwrap_or(0));
    let mut refused = Vec::new();
    let end = loop {
        let chunk = match first.take() {
            Some(chunk) => Ok(Some(chunk)),
            None => tokio::select! {
                () = interrupt.wait() => Err(Failure::failed("interrupted")),
                chunk = input.next() => chunk,
            },
        };
        let chunk = match chunk {
            Ok(Some(chunk)) => chunk,
            Ok(None) => break (!refused.is_empty()).then_some(End::Invalid { is_complete: true }),
            Err(failure) => break Some(End::Unreadable(failure)),
        };
        progress.set(chunk.position);
        let invalid = (chunk.first..).zip(&chunk.lines).filter_map(|(tag, line)| {
            let error = reading.parse(&chunk, tag, line).err()?;
            Some(Refused { tag, error })
        });
        let space = INVALID_MAX - refused.len();
        refused.extend(invalid.take(space));
        if refused.len() == INVALID_MAX {
            break Some(End::Invalid { is_complete: false });
        }
    };
    progress.finish();
    let Some(end) = end else { return Ok(()) };
    Err(Box::new(Outcome {
        end,
        next_line: reading.first_line,
        summary: Summary {
            refused_count: refused.len() as u64,
            refused,
            ..Summary::default()
        },
    }))
}
