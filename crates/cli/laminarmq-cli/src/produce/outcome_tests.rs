use clap::{Args as _, FromArgMatches as _};
use laminarmq_client::{ClientError, Unwritten, Written};
use laminarmq_kafka::ErrorCode;

use super::*;

fn args(typed: &[&str]) -> ProduceArgs {
    let command = ProduceArgs::augment_args(clap::Command::new("produce"));
    let matches = command.try_get_matches_from([&["produce", "t"], typed].concat());
    ProduceArgs::from_arg_matches(&matches.expect("good flags")).expect("good flags")
}

/// The error message of an import that wrote `records` records.
fn text(typed: &[&str], end: End, next_line: u64, summary: Summary) -> Option<String> {
    let outcome = Outcome {
        end,
        next_line,
        summary,
    };
    let failure = outcome.failure(&args(typed), true)?;
    failure.render(false)
}

fn refused(tags: &[u64]) -> Summary {
    let refused = tags.iter().map(|&tag| Refused {
        tag,
        error: ClientError::RecordTooLarge { bytes: 9 },
    });
    Summary {
        refused_count: tags.len() as u64,
        refused: refused.collect(),
        ..Summary::default()
    }
}

#[test]
fn success_has_no_error_text() {
    assert_eq!(text(&[], End::Input, 4, Summary::default()), None);
}

#[test]
fn a_refused_line_is_named_with_the_one_to_go_on_with() {
    let stopped = text(&[], End::Refused, 8, refused(&[7])).expect("a failure");
    assert_eq!(
        stopped,
        "error: 1 line was rejected: line 7: a record of 9 bytes exceeds the maximum batch size: \
         all other lines up to 7 are written; continue with --from-line 8; --on-error skip continues after such lines"
    );
    let many: Vec<u64> = (1..=7).collect();
    let skipped = text(&["--on-error", "skip"], End::Input, 99, refused(&many));
    let skipped = skipped.expect("a failure");
    assert!(skipped.starts_with("error: 7 lines were rejected: line 1: "));
    assert!(
        skipped.ends_with("; and 2 more: all other lines are written"),
        "{skipped}"
    );
}

#[test]
fn failed_partition_reports_possible_duplicates() {
    let failure = |tag| Unwritten {
        tag: Some(tag),
        error: ClientError::refused("x", ErrorCode::NOT_LEADER_OR_FOLLOWER, None),
    };
    let summary = Summary {
        partitions: vec![written(0, 10, None), written(1, 4, None)],
        failures: vec![failure(11), failure(20)],
        ..Summary::default()
    };
    let stopped = text(&[], End::Broken, 30, summary).expect("a failure");
    assert!(
        stopped.starts_with("error: stopped at line 11: x: "),
        "{stopped}"
    );
    assert!(
        stopped.ends_with("continue with --from-line 11, which writes up to 4 records again"),
        "{stopped}"
    );
}

#[test]
fn unreadable_input_keeps_its_own_hint() {
    let broken = || End::Unreadable(Failure::failed("broken").hint("mend it"));
    let later = text(&[], broken(), 3, Summary::default());
    let want = "error: broken: mend it; all lines up to 2 are written; continue with --from-line 3";
    assert_eq!(later.as_deref(), Some(want));
    let at_once = text(&[], broken(), 1, Summary::default());
    assert_eq!(
        at_once.as_deref(),
        Some("error: broken: mend it; nothing was written")
    );
}

fn written(partition: i32, records: u64, offsets: Option<(i64, i64)>) -> Written {
    Written {
        duplicates: Duplicates::default(),
        partition,
        records,
        offsets,
    }
}

#[test]
fn summary_lists_partitions_and_offsets() {
    let text = |acks, partitions: &[Written]| {
        let summary = Summary {
            partitions: partitions.to_vec(),
            ..Summary::default()
        };
        describe("record", "t", acks, &summary)
    };
    assert_eq!(text(Acks::All, &[]), "wrote 0 records to `t`");
    assert_eq!(
        text(Acks::All, &[written(0, 1, Some((7, 7)))]),
        "wrote 1 record to `t`: partition 0 offset 7"
    );
    assert_eq!(
        text(Acks::Leader, &[written(2, 3, Some((0, 2)))]),
        "wrote 3 records to `t`: partition 2 offsets 0 to 2"
    );
    assert_eq!(
        text(
            Acks::All,
            &[written(0, 1, Some((0, 0))), written(1, 2, None)]
        ),
        "wrote 3 records to `t` in 2 partitions"
    );
    assert_eq!(
        text(Acks::None, &[written(0, 1, None)]),
        "sent 1 record to `t`: partition 0 (acks=0: not acknowledged)"
    );
}
