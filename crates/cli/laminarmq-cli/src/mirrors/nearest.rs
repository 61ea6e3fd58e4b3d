//! Replaces the configs of a source that laminarmq cannot express by the nearest values that delete nothing.

use laminarmq_client::{Client, ClientError, Topic};
use laminarmq_control::mirrors::Remark;

use crate::topic_config::{Configs, RETAINING, TopicConfig};

/// With these, a topic deletes no record. They also stand in for the configs that a source does not reveal.
pub(super) const KEEPING_ALL: [(&str, &str); 3] = [
    ("cleanup.policy", "delete"),
    ("retention.bytes", "-1"),
    ("retention.ms", "-1"),
];

pub(super) struct Nearest {
    pub(super) config: TopicConfig,
    /// Topics with the same configs have the same remarks.
    pub(super) remarks: Vec<Remark>,
}

pub(super) async fn read(source: &Client, topic: &Topic) -> Result<Nearest, ClientError> {
    let mut config = TopicConfig::of(source, topic).await?;
    let original = config.configs.clone();
    express(&mut config.configs);
    let replaced = original.iter().filter_map(|(name, value)| {
        let new = config.configs.get(name).map_or("the default of the target", String::as_str);
        (new != value).then(|| format!("topics that have {name}={value} in the source are mirrored with {new}, which deletes no more"))
    });
    let unrevealed = (!original.contains_key("retention.ms")).then(|| {
        "the source does not reveal the retention of its topics, so their mirrors keep all records; to limit that, set retention.ms in \
         the target"
            .to_owned()
    });
    let remarks = replaced.chain(unrevealed).map(Remark::note).collect();
    Ok(Nearest { config, remarks })
}

pub(super) fn keep_all(configs: &mut Configs) {
    configs.retain(|name, _| !RETAINING.contains(&name.as_str()));
    configs.extend(KEEPING_ALL.map(|(name, value)| (name.to_owned(), value.to_owned())));
}

fn express(configs: &mut Configs) {
    let is_known =
        |item: &str| ["compact", "delete"].contains(&item.trim().to_ascii_lowercase().as_str());
    if configs
        .get("cleanup.policy")
        .is_some_and(|policy| !policy.split(',').all(is_known))
    {
        keep_all(configs);
    }
    let number = |text: &String| text.trim().parse::<i64>().ok();
    let mut replace = |name: &str, lowest: i64, nearest: &dyn Fn(Option<i64>) -> i64| {
        let value = configs.get_mut(name)?;
        if number(value).is_none_or(|number| number < lowest) {
            *value = nearest(number(value)).to_string();
        }
        number(value)
    };
    replace("retention.bytes", -1, &|_| -1);
    replace("retention.ms", -1, &|_| -1);
    replace("delete.retention.ms", 0, &|_| i64::MAX);
    let lag_min = replace("min.compaction.lag.ms", 0, &|old| {
        old.map_or(i64::MAX, |_| 0)
    })
    .unwrap_or(0)
    .max(1);
    replace("max.compaction.lag.ms", lag_min, &|old| {
        old.filter(|old| *old >= 0).map_or(i64::MAX, |_| lag_min)
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topic_config::configs;

    #[test]
    fn value_that_laminarmq_lacks_becomes_one_that_deletes_no_more() {
        let unlimited = "cleanup.policy=delete retention.bytes=-1 retention.ms=-1";
        let usual = "cleanup.policy=Compact,delete retention.ms=0 delete.retention.ms=0";
        for (source, expected) in [
            (usual, usual),
            (
                "delete.retention.ms=-1",
                "delete.retention.ms=9223372036854775807",
            ),
            (
                "retention.bytes=18446744073709551615 retention.ms=-2",
                "retention.bytes=-1 retention.ms=-1",
            ),
            ("cleanup.policy=none retention.ms=5", unlimited),
            ("cleanup.policy= retention.bytes=5", unlimited),
            (
                "min.compaction.lag.ms=9 max.compaction.lag.ms=0",
                "min.compaction.lag.ms=9 max.compaction.lag.ms=9",
            ),
            (
                "min.compaction.lag.ms=-1 max.compaction.lag.ms=-1",
                "min.compaction.lag.ms=0 max.compaction.lag.ms=9223372036854775807",
            ),
        ] {
            let mut found = configs(source);
            express(&mut found);
            assert_eq!(found, configs(expected), "{source}");
        }
    }
}
