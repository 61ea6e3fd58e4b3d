//! Names of topics, queues and groups on the command line.

use laminarmq_query::quoting::shell_word;

use crate::values::typed;

/// Kafka's limit for the name of a topic.
const TOPIC_BYTES_MAX: usize = 249;

/// Parses the name of a topic. White space and quotes around it are ignored: no name contains them.
pub(super) fn topic(text: &str) -> Result<String, String> {
    let name = typed::clean(text);
    if name.is_empty() {
        return Err(String::from(
            "the name of the topic is empty (is a shell variable unset?)",
        ));
    }
    let partition = name.split_once([':', '/']).map(|(_, partition)| partition);
    if let Some(partition) = partition.filter(|text| text.parse::<u32>().is_ok()) {
        return Err(format!(
            "this is no name of a topic; a partition needs -p: -p {partition}"
        ));
    }
    if name.contains('=') && !name.starts_with('=') {
        return Err(format!(
            "this is no name of a topic; a topic config needs -c: -c {}",
            shell_word(name)
        ));
    }
    Ok(name.to_owned())
}

/// Parses the name of a queue, which is also that of its topic.
pub(super) fn queue(text: &str) -> Result<String, String> {
    match typed::clean(text) {
        "" => Err(String::from(
            "the name of the queue is empty (is a shell variable unset?)",
        )),
        name if name.len() > TOPIC_BYTES_MAX => Err(format!(
            "no name of a queue has more than {TOPIC_BYTES_MAX} bytes"
        )),
        name => Ok(name.to_owned()),
    }
}

/// Parses the name of a group.
pub(super) fn group(text: &str) -> Result<String, String> {
    if text.trim().is_empty() {
        return Err(String::from(
            "the name of the group is empty (is a shell variable unset?)",
        ));
    }
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_white_space_are_not_part_of_a_topic() {
        for text in [
            "orders",
            " orders\r\n",
            "'orders'",
            "\u{201c}orders\u{201d}",
        ] {
            assert_eq!(topic(text).as_deref(), Ok("orders"), "{text:?}");
        }
        for (text, says) in [
            ("", "empty"),
            ("''", "empty"),
            ("retention=7d", "-c retention=7d"),
            ("orders:0", "-p 0"),
        ] {
            let error = topic(text).expect_err(text);
            assert!(error.contains(says), "{text}: {error}");
        }
        assert!(group(" ").is_err());
        assert_eq!(group("'a' b").as_deref(), Ok("'a' b"));
    }
}
