use super::*;
use crate::checkpoint::decode_state;
use crate::host::StateMachine;
use crate::{Command, MetadataState, SecurityCommand, SecurityState};
use laminarmq_types::features::FeatureLevel;

/// A seeded sequence of choices.
pub(in crate::security) struct Numbers(pub(in crate::security) u64);

impl Numbers {
    pub(in crate::security) fn pick<T: Copy>(&mut self, values: &[T]) -> T {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        values[usize::try_from(self.0 >> 40).unwrap() % values.len()]
    }

    fn maybe<T>(&mut self, value: T) -> Option<T> {
        self.pick(&[true, false]).then_some(value)
    }

    fn acl(&mut self) -> Acl {
        Acl {
            pattern: ResourcePattern {
                resource_type: self.pick(&[ResourceType::Topic, ResourceType::Group]),
                pattern_type: self.pick(PatternType::ALL),
                name: self.pick(&["*", "a", "ab"]).to_owned(),
            },
            entry: AclEntry {
                principal: self.pick(&["User:*", "User:a", "User:ab"]).to_owned(),
                host: self.pick(&["*", "::1"]).to_owned(),
                operation: self.pick(&[Operation::All, Operation::Read]),
                permission: self.pick(Permission::ALL),
            },
        }
    }

    fn filter(&mut self) -> AclFilter {
        let Acl { pattern, entry } = self.acl();
        let only = PatternFilter::Only(pattern.pattern_type);
        AclFilter {
            resource_type: self.maybe(pattern.resource_type),
            pattern: self.pick(&[PatternFilter::Any, PatternFilter::Match, only]),
            name: self.maybe(pattern.name),
            principal: self.maybe(entry.principal),
            host: self.maybe(entry.host),
            operation: self.maybe(entry.operation),
            permission: self.maybe(entry.permission),
        }
    }
}

pub(in crate::security) fn from_hex(text: &str) -> Vec<u8> {
    let digits = text.replace(' ', "");
    let byte = |at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap();
    (0..digits.len()).step_by(2).map(byte).collect()
}

/// Writes a checkpoint of the whole metadata with this part, and reads it.
pub(in crate::security) fn reopened(security: &SecurityState) -> SecurityState {
    let (mut state, level) = (MetadataState::new(), FeatureLevel::SUPPORTED.0);
    state.apply(Command::FinalizeLevel { level });
    state.security = security.clone();
    let read = decode_state(&state.cursor()).unwrap().security;
    assert_eq!(&read, security);
    read
}

fn topic(pattern_type: PatternType, name: &str) -> Acl {
    Acl {
        pattern: ResourcePattern {
            resource_type: ResourceType::Topic,
            pattern_type,
            name: name.to_owned(),
        },
        entry: AclEntry {
            principal: "User:u".to_owned(),
            host: "*".to_owned(),
            operation: Operation::Describe,
            permission: Permission::Allow,
        },
    }
}

#[test]
fn commands_keep_their_format() {
    let acl = topic(PatternType::Prefixed, "t");
    let one = "01000000 02 04 0100 74 0600 557365723a75 0100 2a 08 03";
    assert_eq!(acl.bytes(), from_hex(one).len() - 4);
    for (command, kind) in [
        (AclCommand::Create(vec![acl.clone()]), "01"),
        (AclCommand::Delete(vec![acl]), "02"),
    ] {
        let (bytes, mut out) = (from_hex(&format!("{kind} {one}")), Encoder(Vec::new()));
        command.encode(&mut out);
        assert_eq!(out.0, bytes);
        assert_eq!(AclCommand::decode(&mut Decoder(&bytes)), Ok(command));
        assert!((0..bytes.len()).all(|it| AclCommand::decode(&mut Decoder(&bytes[..it])).is_err()));
    }
    let any_type = from_hex(&format!("01 {}", one.replace(" 02 04", " 01 04")));
    assert!(AclCommand::decode(&mut Decoder(&any_type)).is_err());
}

#[test]
fn filters_select_by_name_as_in_kafka() {
    use PatternFilter::{Any, Match, Only};
    use PatternType::{Literal, Prefixed};
    let patterns = [
        (Literal, "*"),
        (Literal, "a"),
        (Literal, "ab"),
        (Prefixed, "a"),
        (Prefixed, "ab"),
        (Prefixed, "abc"),
    ];
    for (pattern, name, expected) in [
        (Any, None, "111111"),
        (Match, None, "111111"),
        (Only(Literal), None, "111000"),
        (Any, Some("ab"), "001010"),
        (Match, Some("ab"), "101110"),
        (Only(Prefixed), Some("ab"), "000010"),
        (Only(Literal), Some("*"), "100000"),
        (Any, Some(""), "000000"),
    ] {
        let filter = AclFilter {
            pattern,
            name: name.map(str::to_owned),
            ..AclFilter::default()
        };
        let acls = patterns.iter().map(|(of, name)| topic(*of, name));
        let found = acls.map(|it| {
            if filter.selects(&it.pattern, &it.entry) {
                '1'
            } else {
                '0'
            }
        });
        assert_eq!(found.collect::<String>(), expected, "{filter:?}");
    }
}

#[test]
fn acls_follow_a_model_across_checkpoints() {
    for seed in 0..10 {
        let (mut numbers, mut state) = (Numbers(seed), SecurityState::default());
        let mut model = BTreeSet::new();
        for _ in 0..100 {
            let acls: Vec<_> = (0..numbers.pick(&[0, 1, 9]))
                .map(|_| numbers.acl())
                .collect();
            let command = if numbers.pick(&[true, false]) {
                model.extend(acls.iter().cloned());
                AclCommand::Create(acls)
            } else {
                model.retain(|it| !acls.contains(it));
                AclCommand::Delete(acls)
            };
            state.apply(SecurityCommand::Acls(command)).unwrap();
            if numbers.pick(&[true, false, false]) {
                state = reopened(&state);
            }
            let size = (model.len(), model.iter().map(Acl::bytes).sum());
            assert_eq!(
                (state.acls.count(), state.acls.bytes()),
                size,
                "seed {seed}"
            );
            for filter in [AclFilter::default(), numbers.filter(), numbers.filter()] {
                let all = model.iter().map(|it| (&it.pattern, &it.entry));
                let expected = all.filter(|it| filter.selects(it.0, it.1));
                let found = state
                    .acls
                    .candidates(&filter)
                    .filter(|it| filter.selects(it.0, it.1));
                assert!(found.eq(expected), "seed {seed}: {filter:?}");
            }
        }
    }
}

#[test]
fn a_command_beyond_a_limit_changes_nothing() {
    let large = ACLS_BYTES_MAX / topic(PatternType::Literal, &"0".repeat(1000)).bytes();
    for (width, fitting) in [(1, ACLS_MAX), (1000, large)] {
        let acl = |it: usize| topic(PatternType::Literal, &format!("{it:0width$}"));
        let create =
            |numbers: std::ops::Range<usize>| AclCommand::Create(numbers.map(acl).collect());
        let mut acls = Acls::default();
        acls.apply(create(0..fitting - 1)).unwrap();
        let rejected = acls.apply(create(fitting..fitting + 2));
        assert!(matches!(rejected, Err(SecurityRejection::Full { .. })));
        assert_eq!(acls.count(), fitting - 1);
        assert_eq!(acls.apply(create(fitting - 3..fitting)), Ok(()));
    }
}
