//! The indexed authorizer against a model that visits every ACL.

use super::*;
use crate::{
    Acl, AclCommand, AclEntry, Applied, CLUSTER_RESOURCE, Command, Image, MetadataState,
    ResourcePattern, SecurityCommand,
};
use laminarmq_types::access::{
    Denied, Operation, PatternType, Permission, Principal, ResourceType,
};
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::ids::NodeId;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

const ADDRESSES: [&str; 5] = [
    "10.0.0.1",
    "::ffff:10.0.0.1",
    "10.0.1.9",
    "192.0.2.1",
    "2001:db8::1",
];

/// Each with the positions of the addresses that it matches.
const HOSTS: [(&str, &[usize]); 10] = [
    ("*", &[0, 1, 2, 3, 4]),
    ("10.0.0.1", &[0, 1]),
    ("::ffff:10.0.1.9", &[2]),
    ("10.0.0.77/24", &[0, 1]),
    ("::ffff:10.0.0.0/112", &[0, 1, 2]),
    ("0.0.0.0/0", &[0, 1, 2, 3]),
    ("::/0", &[4]),
    ("2001:db8:0:0:0:0:0:1", &[4]),
    ("2001:db9::/32", &[]),
    ("localhost", &[]),
];

const NAMES: [&str; 9] = ["*", "a", "aa", "aab", "ab", "aba", "abb", "b", "ba"];

fn any_acl() -> impl Strategy<Value = Acl> {
    use ResourceType::{Cluster, Group, Topic};
    let pattern = (
        select(&[Topic, Topic, Topic, Group, Cluster][..]),
        select(PatternType::ALL),
        select(&NAMES[..]),
    );
    let entry = (
        select(&["User:u", "User:u", "User:*", "User:ANONYMOUS", "Group:u"][..]),
        prop_oneof![Just(HOSTS[0]), select(&HOSTS[..])],
        select(&Operation::ALL[..11]),
        select(&[Permission::Allow, Permission::Allow, Permission::Deny][..]),
    );
    (pattern, entry).prop_map(|((resource_type, pattern_type, name), entry)| Acl {
        pattern: ResourcePattern {
            resource_type,
            pattern_type,
            name: match (resource_type, name) {
                (Cluster, "a" | "b") => CLUSTER_RESOURCE.to_owned(),
                _ => name.to_owned(),
            },
        },
        entry: AclEntry {
            principal: entry.0.to_owned(),
            host: entry.1.0.to_owned(),
            operation: entry.2,
            permission: entry.3,
        },
    })
}

pub(super) fn image_after(commands: impl IntoIterator<Item = AclCommand>) -> Image {
    let (mut state, mut image) = (MetadataState::new(), Image::default());
    let level = FeatureLevel::SUPPORTED.0;
    state.apply(Command::FinalizeLevel { level });
    for command in commands {
        let applied = state.apply(Command::Security(SecurityCommand::Acls(command)));
        assert!(matches!(applied, Applied::Security(Ok(()))), "{applied:?}");
        image.set_security(&state);
    }
    image
}

/// The ACLs that apply to one user at one address, and all ACLs if the resources without one are open.
struct Model(Vec<Acl>, Option<Vec<Acl>>);

impl Model {
    fn of(acls: &[Acl], principal: &Principal, address: usize) -> Self {
        let applies = |Acl { entry, .. }: &&Acl| {
            let (_, matched) = HOSTS.iter().find(|it| it.0 == entry.host).unwrap();
            matched.contains(&address)
                && (entry.principal == "User:*" || entry.principal == principal.to_string())
        };
        Self(acls.iter().filter(applies).cloned().collect(), None)
    }

    fn grants(&self, wanted: Operation, kind: ResourceType, name: &str) -> bool {
        use Operation::{All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
        let matches = |pattern: &ResourcePattern| {
            pattern.resource_type == kind
                && match pattern.pattern_type {
                    PatternType::Literal => pattern.name == name || pattern.name == "*",
                    PatternType::Prefixed => name.starts_with(&pattern.name),
                }
        };
        let mut is_allowed = self
            .1
            .as_ref()
            .is_some_and(|all| !all.iter().any(|acl| matches(&acl.pattern)));
        for Acl { pattern, entry } in &self.0 {
            if !matches(pattern) {
                continue;
            }
            let is_named = entry.operation == wanted || entry.operation == All;
            let is_implied = matches!(
                (entry.operation, wanted),
                (Read | Write | Delete | Alter, Describe) | (AlterConfigs, DescribeConfigs)
            );
            match entry.permission {
                Permission::Deny if is_named => return false,
                Permission::Deny => {}
                Permission::Allow => is_allowed |= is_named || is_implied,
            }
        }
        is_allowed
    }

    fn allows(&self, wanted: Operation, kind: ResourceType, name: &str) -> bool {
        let can_write = |name: &str| self.grants(Operation::Write, ResourceType::Topic, name);
        let other_way = match (kind, wanted) {
            (ResourceType::Topic, Operation::Create | Operation::Delete) => {
                self.grants(wanted, ResourceType::Cluster, CLUSTER_RESOURCE)
            }
            // No pattern contains a z.
            (ResourceType::Cluster, Operation::IdempotentWrite) => {
                let mut names = NAMES.iter().chain(&[""]);
                names.any(|it| can_write(it) || can_write(&format!("{it}z")))
            }
            _ => false,
        };
        other_way || self.grants(wanted, kind, name)
    }
}

fn compare<R: Resource + Copy>(image: &Image, subject: Subject<'_>, model: &Model, resource: R) {
    let mut authorizer = Authorizer::new(Enforcement::Enforce, ["admin".to_owned()].into());
    if model.1.is_some() {
        authorizer.allow_resources_without_acls();
    }
    let (index, name) = (image.acl_index(), resource.name());
    macro_rules! verdicts {
        ($($op:ident),+) => {
            [$((Operation::$op, permitted(&authorizer.authorize(index, subject, op::$op, resource)))),+]
        };
    }
    let first = verdicts!(Read, Write, Create, Delete, Alter, Describe, ClusterAction);
    let rest = verdicts!(DescribeConfigs, AlterConfigs, IdempotentWrite);
    let listed = authorizer.operations(index, subject, &resource);
    for (operation, is_allowed) in first.into_iter().chain(rest) {
        let case = (subject, operation, R::TYPE, name);
        let expected = model.allows(operation, R::TYPE, name);
        assert_eq!(is_allowed, expected, "{case:?}");
        let reason = authorizer.explain(image, subject, operation, (R::TYPE, name));
        assert_eq!(reason.allows(), expected, "{case:?} {reason:?}");
        if let Reason::Rule(acl) = reason {
            assert!(model.0.contains(&acl), "{case:?} {acl:?}");
        }
        let exists = Operations::ALL.on(R::TYPE).contains(operation);
        let is_granted = model.grants(operation, R::TYPE, name);
        assert_eq!(listed.contains(operation), exists && is_granted, "{case:?}");
    }
    let trim = authorizer.authorize(index, subject, op::DeleteRecords, resource);
    assert_eq!(
        permitted(&trim),
        model.grants(Operation::Delete, R::TYPE, name)
    );
}

fn permitted<P>(verdict: &Verdict<P>) -> bool {
    matches!(verdict, Verdict::Allowed(_))
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 300,
        rng_seed: RngSeed::Fixed(36),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn index_decides_as_the_model(
        mut acls in prop::collection::vec(any_acl(), 0..60),
        deleted in 0..4_usize,
        address in 0..ADDRESSES.len(),
        is_open in any::<bool>(),
    ) {
        let deleted = acls[..deleted.min(acls.len())].to_vec();
        let image = image_after([AclCommand::Create(acls.clone()), AclCommand::Delete(deleted.clone())]);
        acls.retain(|it| !deleted.contains(it));
        for principal in &[Principal::User("u".into()), Principal::Anonymous] {
            let mut model = Model::of(&acls, principal, address);
            model.1 = is_open.then(|| acls.clone());
            let subject = Subject { principal, address: ADDRESSES[address].parse().ok() };
            compare(&image, subject, &model, Cluster);
            for name in NAMES.into_iter().chain(["", "abc", "ac", "c"]) {
                compare(&image, subject, &model, Topic(name));
                compare(&image, subject, &model, Group(name));
            }
        }
    }
}

#[test]
fn principals_and_modes_decide_before_the_acls() {
    let node = NodeId::new(1).unwrap();
    let user = |name: &str| Principal::User(name.into());
    // For the modes off, log and enforce.
    let cases = [
        (Principal::Broker, "AAA"),
        (Principal::Node(node), "AAA"),
        (Principal::Operator(node), "AAA"),
        (user("admin"), "AAA"),
        (user("Admin"), "ATD"),
        (user("laminarmq-node-1"), "ATD"),
        (Principal::Anonymous, "ATD"),
        (Principal::Candidate, "DDD"),
    ];
    for (principal, expected) in &cases {
        let modes = [Enforcement::Off, Enforcement::Log, Enforcement::Enforce];
        let verdicts = modes.map(|mode| {
            let authorizer = Authorizer::new(mode, ["admin".to_owned()].into());
            let address = None;
            let subject = Subject { principal, address };
            match authorizer.authorize(&AclIndex::default(), subject, op::Alter, Cluster) {
                Verdict::Allowed(_) => 'A',
                Verdict::Tolerated(..) => 'T',
                Verdict::Denied(_) => 'D',
            }
        });
        assert_eq!(String::from_iter(verdicts), *expected, "{principal}");
    }
}

#[test]
fn denial_is_one_short_line() {
    let name = format!("a\n\u{1b}[2J{}", "€".repeat(10_000));
    let denied = Denied::new(
        &Principal::User("u\r".into()),
        Operation::Read,
        ResourceType::Topic,
        &name,
    );
    let text = denied.to_string();
    assert!(text.starts_with(r"User:u\r lacks the right Read on Topic:a\n"));
    assert!(
        text.len() < 400 && !text.contains(char::is_control),
        "{text}"
    );
}
