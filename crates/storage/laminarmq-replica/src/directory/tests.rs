use super::*;

#[test]
fn a_directory_is_older_if_any_sign_says_so() {
    use DirectoryState::{Latest, Older, Unknown};
    let at = |incarnation, epoch| DirectoryEpoch { incarnation, epoch };
    let reply = |reported, received| Some(EpochReply { reported, received });
    let same = reply(at(0, 7), at(0, 7));
    let lower = reply(at(0, 7), at(0, 6));
    let higher = reply(at(0, 7), at(0, 8));
    let replaced = reply(at(0, 7), at(1, 1));
    let new = reply(at(1, 0), at(0, 9));
    let origin = |is_copied, was_closed| DirectoryOrigin {
        is_copied,
        was_closed,
    };
    for was_closed in [false, true] {
        let original = origin(false, was_closed);
        for replies in [[None, None], [None, same], [same, lower], [new, None]] {
            assert_eq!(original.state(replies), Latest, "{replies:?}");
        }
        for replies in [[None, higher], [higher, same], [same, replaced]] {
            assert_eq!(original.state(replies), Older, "{replies:?}");
            assert_eq!(origin(true, was_closed).state(replies), Older);
        }
    }
    assert_eq!(origin(true, false).state([same, same]), Older);
    assert_eq!(origin(true, true).state([same, None]), Unknown);
    assert_eq!(origin(true, true).state([same, lower]), Latest);
}
