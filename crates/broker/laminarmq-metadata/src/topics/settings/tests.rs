use super::*;

fn resolve(pairs: &[(&str, &str)]) -> Result<TopicSettings, SettingError> {
    let pairs = pairs
        .iter()
        .map(|(k, v)| ((*k).to_owned(), Some((*v).to_owned())));
    TopicSettings::resolve(&collect_pairs(pairs)?, TopicDefaults::default())
}

#[test]
fn settings_override_the_defaults() {
    let settings = resolve(&[
        ("flush", "os"),
        ("segment.bytes", "1048576"),
        ("max.message.bytes", "2000000"),
        ("message.timestamp.type", "LogAppendTime"),
        ("message.timestamp.after.max.ms", "9223372036854775807"),
        ("cleanup.policy", "Delete, compact"),
        ("min.cleanable.dirty.ratio", "0.25"),
        ("min.compaction.lag.ms", "10"),
        ("max.compaction.lag.ms", "6000"),
        ("delete.retention.ms", "0"),
        ("compression.type", "producer"),
        ("min.insync.replicas", "2"),
        ("retention.ms", "5000"),
        ("retention.bytes", "-1"),
        ("segment.ms", "7000"),
    ]);
    let want = TopicSettings {
        flush: Flush::Os,
        segment_bytes: 1 << 20,
        max_message_bytes: 2_000_000,
        timestamp_type: TimestampType::LogAppend,
        timestamp_after_max_ms: None,
        timestamp_before_max_ms: None,
        compression: CompressionSettings::default(),
        min_insync_replicas: 2,
        retention: Retention {
            age_ms: Some(5000),
            bytes: None,
            segment_age_ms: Some(7000),
            is_suspended: false,
            fitted_segment_bytes: None,
            rolls_without_append: false,
            local: LocalRetention::default(),
        },
        cleanup: CleanupPolicy::DeleteCompact,
        compaction: CompactionSettings {
            min_dirty_millionths: 250_000,
            min_lag_ms: 10,
            max_lag_ms: 6000,
            delete_retention_ms: 0,
        },
        schema_validation: SchemaValidation::None,
        queue: QueueSettings::default(),
        restore: None,
        mirror: None,
        is_backed_up: true,
        tiering: TieringSettings::default(),
        is_expiry_suspended: false,
    };
    assert_eq!(settings, Ok(want));
    let defaults = TopicDefaults {
        flush: Flush::Os,
        min_insync_replicas: 3,
        ..TopicDefaults::default()
    };
    let resolved = TopicSettings::resolve(&BTreeMap::new(), defaults);
    assert_eq!(resolved, Ok(TopicSettings::of_defaults(defaults)));
}

#[test]
fn described_configs_can_be_set_again() {
    let given = [("flush", "os"), ("message.timestamp.type", "LogAppendTime")];
    let settings = resolve(&given).unwrap();
    let given = given.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let described: BTreeMap<_, _> = settings
        .describe(
            &given.into(),
            TopicDefaults::default(),
            &DynamicConfigs::default(),
        )
        .into_iter()
        .map(|described| (described.name.to_owned(), described.value))
        .collect();
    assert_eq!(
        TopicSettings::resolve(&described, TopicDefaults::default()),
        Ok(settings)
    );
}

#[test]
fn unsupported_value_error_names_the_config() {
    for (name, value, part) in [
        ("retention.ms", "-2", "-1, or a number from 0"),
        ("retention.bytes", "1.5", "-1, or a number from 0"),
        ("segment.ms", "0", "a number from 1"),
        ("cleanup.policy", "compress", "\"delete\", \"compact\" or"),
        ("min.cleanable.dirty.ratio", "2", "a number from 0 to 1"),
        ("max.compaction.lag.ms", "0", "a number from 1"),
        ("segment.bytes", "10", "a number from 1024"),
        ("segment.bytes", "many", "a number from 1024"),
        ("max.message.bytes", "4294967296", "a number from 61"),
        ("min.insync.replicas", "0", "a number from 1"),
        ("min.insync.replicas", "2147483648", "a number from 1"),
        ("flush", "never", "\"sync\" or \"os\""),
        ("message.timestamp.after.max.ms", "-1", "a number from 0"),
        ("compression.type", "none", "uncompressed"),
        ("compression.gzip.level", "0", "from 1 to 9"),
        ("preallocate", "1", "true"),
        (
            "leader.replication.throttled.replicas",
            "0:1,2",
            "PARTITION:NODE",
        ),
        ("local.retention.ms", "-3", "a number from -2"),
        ("message.timestamp.type", "now", "CreateTime"),
        ("unclean.thing", "1", "unknown topic config"),
    ] {
        let error = resolve(&[(name, value)]).unwrap_err().to_string();
        assert!(error.contains(part) && error.contains(name), "{error}");
    }
}

#[test]
fn duplicate_or_empty_configs_are_rejected() {
    assert_eq!(
        resolve(&[("flush", "os"), ("flush", "os")]),
        Err(SettingError::Twice("flush".to_owned()))
    );
    let none = [("flush".to_owned(), None)];
    let error = collect_pairs(none.into_iter()).unwrap_err();
    assert_eq!(
        error,
        SettingError::NoValue {
            name: "flush".to_owned()
        }
    );
    let many: Vec<_> = (0..65)
        .map(|n| (format!("k{n}"), Some(String::new())))
        .collect();
    assert_eq!(
        collect_pairs(many.into_iter()),
        Err(SettingError::TooMany(65))
    );
}

#[test]
fn cleanup_policy_determines_the_retention() {
    let limits = [
        ("retention.ms", "5"),
        ("retention.bytes", "6"),
        ("segment.ms", "70"),
    ];
    let in_effect = |policy: &str, max_lag: &str| {
        let cleanup = [
            ("cleanup.policy", policy),
            ("max.compaction.lag.ms", max_lag),
        ];
        let settings = resolve(&[&limits[..], &cleanup].concat()).unwrap();
        let retention = settings.retention_in_effect();
        (retention.age_ms, retention.bytes, retention.segment_age_ms)
    };
    assert_eq!(in_effect("delete", "60"), (Some(5), Some(6), Some(70)));
    assert_eq!(in_effect("compact", "60"), (None, None, Some(60)));
    assert_eq!(
        in_effect("compact,delete", "80"),
        (Some(5), Some(6), Some(70))
    );
    assert_eq!(in_effect("", "60"), (None, None, Some(70)));
    let error = resolve(&[
        ("max.compaction.lag.ms", "5"),
        ("min.compaction.lag.ms", "6"),
    ]);
    let error = error.unwrap_err().to_string();
    assert!(error.contains("at most max.compaction.lag.ms"), "{error}");
}

#[test]
fn config_table_is_sorted_and_documented() {
    assert!(TOPIC_CONFIGS.is_sorted_by(|a, b| a.name < b.name));
    for setting in TOPIC_CONFIGS {
        assert!(setting.documentation.ends_with('.'), "{}", setting.name);
        assert!(setting.documentation.len() > 20, "{}", setting.name);
    }
}

#[test]
fn spaces_around_value_are_ignored() {
    let settings = resolve(&[("segment.bytes", " 4096\t"), ("preallocate", "False ")]).unwrap();
    assert_eq!(settings.segment_bytes, 4096);
}

#[test]
fn a_flush_limit_means_sync_unless_the_topic_sets_flush() {
    let flush = |pairs: &[(&str, &str)]| {
        let defaults = TopicDefaults {
            flush: Flush::Os,
            ..TopicDefaults::default()
        };
        TopicSettings::resolve(&owned(pairs), defaults)
            .unwrap()
            .flush
    };
    assert_eq!(flush(&[("flush.messages", "1")]), Flush::Sync);
    assert_eq!(flush(&[("flush.ms", values::NO_LIMIT)]), Flush::Os);
    assert_eq!(flush(&[("flush.ms", "5"), ("flush", "os")]), Flush::Os);
}

fn owned(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    let pair = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    pairs.iter().map(pair).collect()
}

#[test]
fn dynamic_configs_do_not_endanger_existing_topics() {
    let of_all = owned(&[
        ("log.retention.ms", "1"),
        ("log.retention.bytes", "2"),
        ("log.cleaner.min.compaction.lag.ms", "50"),
    ]);
    let dynamic = DynamicConfigs {
        of_all: of_all.into(),
        ..DynamicConfigs::default()
    };
    let resolve = |name, pairs| {
        dynamic
            .for_topic(name)
            .resolve(&owned(pairs), TopicDefaults::default())
            .unwrap()
    };
    let topic = resolve("t", &[("max.compaction.lag.ms", "5")]);
    assert_eq!(
        (topic.retention.age_ms, topic.retention.bytes),
        (None, Some(2))
    );
    assert_eq!(topic.compaction.max_lag_ms, 50);
    assert_eq!(resolve("__consumer_offsets", &[]).retention.bytes, None);
}

#[test]
fn the_documentation_lists_every_config() {
    let page = std::fs::read_to_string(
        laminarmq_testkit::workspace_root().join("docs/reference/topic-and-broker-configs.md"),
    )
    .unwrap();
    let described = TopicSettings::of_node(TopicDefaults::default(), &DynamicConfigs::default());
    let row = |(setting, described): (&Setting, Described)| {
        let dynamic = find_dynamic(setting.node_name)
            .map_or(String::new(), |it| format!("`{}`", it.node_name));
        let default = described.value.replace(values::NO_LIMIT, "no limit");
        let text = setting.documentation.replace('"', "`");
        format!("| `{}` | {default} | {text} | {dynamic} |\n", setting.name)
    };
    let table: String = TOPIC_CONFIGS
        .iter()
        .zip(described)
        .filter(|(setting, _)| !setting.documentation.contains("Has no effect"))
        .map(row)
        .collect();
    assert!(
        page.contains(&table),
        "docs/reference/topic-and-broker-configs.md needs these rows:\n{table}"
    );
    assert!(TOPIC_CONFIGS.iter().all(|it| page.contains(it.name)));
    assert!(THREAD_CONFIGS.iter().all(|it| page.contains(it.name)));
}

#[test]
fn described_value_lists_all_sources() {
    let defaults = TopicDefaults {
        flush: Flush::Os,
        ..TopicDefaults::default()
    };
    let given = BTreeMap::from([("max.message.bytes".to_owned(), "2000".to_owned())]);
    let settings = TopicSettings::resolve(&given, defaults).unwrap();
    let described = settings.describe(&given, defaults, &DynamicConfigs::default());
    let find = |name: &str| described.iter().find(|d| d.name == name).unwrap();
    let places = |name: &str| {
        let synonyms = find(name).synonyms.iter();
        synonyms
            .map(|s| (s.name, s.value.as_str(), s.source))
            .collect::<Vec<_>>()
    };
    let default = limits::BATCH_BYTES_DEFAULT.to_string();
    assert_eq!(
        places("max.message.bytes"),
        [
            ("max.message.bytes", "2000", Source::Topic),
            ("message.max.bytes", default.as_str(), Source::Default)
        ]
    );
    assert_eq!(find("max.message.bytes").source, Source::Topic);
    assert_eq!(find("max.message.bytes").value, "2000");
    assert_eq!(
        places("flush"),
        [
            ("flush", "os", Source::Node),
            ("flush", "sync", Source::Default)
        ]
    );
    assert_eq!(find("flush").source, Source::Node);
    assert_eq!(
        places("segment.bytes"),
        [("log.segment.bytes", "1073741824", Source::Default)]
    );
    assert_eq!(find("segment.bytes").source, Source::Default);
}

#[test]
fn default_retention_is_stored_with_new_topic() {
    let week = TopicDefaults::default();
    let day = TopicDefaults {
        retention_ms: Some(86_400_000),
        ..week
    };
    let fixed = |given: &[(&str, &str)], defaults: TopicDefaults| {
        let given = given
            .iter()
            .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()));
        let mut pairs: BTreeMap<_, _> = given.collect();
        defaults.fix(&mut pairs);
        pairs
    };
    let describe = |given: &BTreeMap<_, _>, defaults| {
        let settings = TopicSettings::resolve(given, defaults).unwrap();
        let described = settings.describe(given, defaults, &DynamicConfigs::default());
        let found = described.into_iter().find(|d| d.name == "retention.ms");
        found.map(|d| (d.value, d.source)).unwrap()
    };
    let of_a_week = fixed(&[], week);
    let value = |ms: &str, source| (ms.to_owned(), source);
    assert_eq!(
        describe(&of_a_week, week),
        value("604800000", Source::Default)
    );
    // The node is restarted with another default.
    assert_eq!(describe(&of_a_week, day), value("604800000", Source::Topic));
    assert_eq!(
        describe(&fixed(&[], day), day),
        value("86400000", Source::Node)
    );
    let unlimited = fixed(&[("retention.ms", "-1")], day);
    assert_eq!(describe(&unlimited, day), value("-1", Source::Topic));
    // A topic that was created before the default existed.
    assert_eq!(
        describe(&BTreeMap::new(), day),
        value("-1", Source::Default)
    );
    let none = TopicDefaults {
        retention_ms: None,
        ..week
    };
    assert_eq!(fixed(&[], none), BTreeMap::new());
    // The topic gets the default if it had another value before.
    let mut after = BTreeMap::new();
    day.fix_again(&BTreeMap::new(), &mut after);
    assert_eq!(after, BTreeMap::new());
    day.fix_again(&unlimited, &mut after);
    assert_eq!(after, fixed(&[], day));
}

#[test]
fn min_insync_replicas_above_replicas_means_all() {
    let settings = resolve(&[("min.insync.replicas", "3")]).unwrap();
    assert_eq!([1, 2, 3, 4].map(|n| settings.min_in_sync(n)), [1, 2, 3, 3]);
}

#[test]
fn defaults_are_accepted() {
    let defaults = TopicDefaults::default();
    let described = TopicSettings::of_defaults(defaults).describe(
        &BTreeMap::new(),
        defaults,
        &DynamicConfigs::default(),
    );
    for Described { name, value, .. } in described {
        assert_eq!(
            resolve(&[(name, &value)]),
            Ok(TopicSettings::of_defaults(defaults))
        );
    }
}

#[test]
fn all_kafka_topic_configs_are_described() {
    let described =
        TopicSettings::describe_node(TopicDefaults::default(), &DynamicConfigs::default());
    assert!(described.iter().all(|described| !described.name.is_empty()));
    let of_kafka = [
        "cleanup.policy",
        "compression.gzip.level",
        "compression.type",
        "compression.zstd.level",
        "delete.retention.ms",
        "file.delete.delay.ms",
        "flush.messages",
        "flush.ms",
        "follower.replication.throttled.replicas",
        "index.interval.bytes",
        "leader.replication.throttled.replicas",
        "local.retention.bytes",
        "local.retention.ms",
        "max.compaction.lag.ms",
        "max.message.bytes",
        "message.timestamp.after.max.ms",
        "message.timestamp.before.max.ms",
        "message.timestamp.difference.max.ms",
        "message.timestamp.type",
        "min.cleanable.dirty.ratio",
        "min.compaction.lag.ms",
        "min.insync.replicas",
        "preallocate",
        "remote.log.copy.disable",
        "remote.log.delete.on.disable",
        "remote.storage.enable",
        "retention.bytes",
        "retention.ms",
        "segment.bytes",
        "segment.index.bytes",
        "segment.jitter.ms",
        "segment.ms",
        "unclean.leader.election.enable",
    ];
    for name in of_kafka {
        assert!(find(name).is_some(), "{name}");
    }
}

#[test]
fn delayed_records_do_not_expire_before_they_are_due() {
    for (is_queue, age_ms) in [("false", 75), ("true", 5)] {
        let settings = resolve(&[
            ("retention.ms", "5"),
            ("queue.delay.max.ms", "70"),
            ("queue.enable", is_queue),
        ]);
        assert_eq!(settings.unwrap().retention_in_effect().age_ms, Some(age_ms));
    }
}

#[test]
fn segments_fit_the_disk_and_the_retention_unless_their_size_is_set() {
    const MIB: u64 = 1 << 20;
    let size = |pairs: &[(&str, &str)], disk_bytes| {
        let pairs = pairs
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let settings = TopicSettings::resolve(&pairs.collect(), TopicDefaults::default());
        settings.unwrap().segment_bytes_on(disk_bytes) / MIB
    };
    assert_eq!(
        [0, 1 << 40, 10 << 30, 24 * MIB].map(|disk| size(&[], disk)),
        [1024, 1024, 80, 1]
    );
    let created_queue = [("queue.enable", "true"), ("segment.bytes", "16777216")];
    assert_eq!(
        [1 << 40, 256 * MIB].map(|disk| size(&created_queue, disk)),
        [16, 2]
    );
    let retention = ("retention.bytes", "104857600");
    assert_eq!(size(&[retention], 1 << 40), 25);
    assert_eq!(
        size(&[retention, ("cleanup.policy", "compact")], 1 << 40),
        1024
    );
    assert_eq!(
        size(&[retention, ("segment.bytes", "536870912")], 24 * MIB),
        512
    );
}
