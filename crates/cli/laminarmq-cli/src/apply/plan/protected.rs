//! The users, ACLs and quotas that stay although no file declares them: those of the broker, of a mirror and of the caller.

use std::collections::BTreeSet;

use laminarmq_admin::acls::{
    self, Acl, CLUSTER, CLUSTER_NAME, Operation, Pattern, TOPIC, principal,
};
use laminarmq_admin::quotas::Name;
use laminarmq_admin::{ClientError, Missing};
use laminarmq_control::explain::{Question, Reason};
use laminarmq_control::mirrors::GRANTS_TOPIC;
use laminarmq_text::failure::Failure;

use super::caller::Caller;
use super::{Options, Session};
use crate::apply::file::Declared;
use crate::apply::state::{State, question};
use crate::mirrors::grants::Mirrored;

pub(super) struct Protected {
    pub(super) caller: Option<Caller>,
    /// Empty unless the plan prunes.
    pub(super) users: BTreeSet<String>,
    /// A mirror would create them again.
    pub(super) mirrored: Mirrored,
}

impl Protected {
    pub(super) async fn read(
        session: &Session,
        state: &State,
        declared: &Declared,
        options: Options,
    ) -> Result<Self, Failure> {
        let mut protected = Self {
            caller: Caller::read(session, state).await,
            users: BTreeSet::new(),
            mirrored: mirrored(session, state, options).await?,
        };
        if !options.prunes {
            return Ok(protected);
        }
        let Some(caller) = &protected.caller else {
            let failure = Failure::failed(
                "--prune cannot tell which user runs this command, and might lock it out",
            );
            return Err(failure.hint("log in with a password"));
        };
        protected.users.insert(caller.name.clone());
        let present = state.acls.iter().flatten().flatten();
        for acl in
            present.filter(|acl| is_of_cluster(acl, state) || protected.mirrored.has_acl(acl))
        {
            protected.users.extend(acl.user().map(str::to_owned));
        }
        for user in names(state) {
            let is_open =
                !declared.access.users.contains_key(&user) && !protected.users.contains(&user);
            if is_open
                && (state.is_of_broker(&user) || is_super_user(session, state, &user).await?)
            {
                protected.users.insert(user);
            }
        }
        Ok(protected)
    }
}

/// Only brokers need `cluster-action`, and only a mirror needs its list of grants. Those of Kafka often have it as a part of `all`.
fn is_of_cluster(acl: &Acl, state: &State) -> bool {
    let is_of_mirror = acl.pattern == Pattern::literal(TOPIC, GRANTS_TOPIC);
    let action = Operation::ClusterAction as i8;
    let is_of_broker = acl.pattern.resource_type == CLUSTER
        && (acl.operation == action || (!state.has_control && acl.includes(action)));
    !acl.denies() && (is_of_mirror || is_of_broker)
}

/// Of all that have a password, an ACL or a quota.
fn names(state: &State) -> BTreeSet<String> {
    let mut names = BTreeSet::from_iter(state.users.iter().flat_map(|users| users.keys().cloned()));
    let present = state.acls.iter().flatten().flatten();
    names.extend(present.filter_map(|acl| acl.user().map(str::to_owned)));
    let quotas = state.quotas.iter().flatten();
    names.extend(quotas.filter_map(|quota| quota.entity.user.as_ref().and_then(Name::exact)));
    names
}

async fn is_super_user(session: &Session, state: &State, user: &str) -> Result<bool, ClientError> {
    if !state.has_control || !matches!(state.acls, Ok(Some(_))) || user == acls::WILDCARD {
        return Ok(false);
    }
    let question = Question {
        principal: Some(principal(user)),
        ..question(Operation::Describe, CLUSTER, CLUSTER_NAME)
    };
    Ok(acls::explain(&session.admin, question).await?.reason == Reason::SuperUser)
}

async fn mirrored(session: &Session, state: &State, options: Options) -> Result<Mirrored, Failure> {
    let read = async {
        // The list of all topics omits it silently if the caller may not describe it.
        if options.prunes && state.has_control {
            session.admin.topic(GRANTS_TOPIC, Missing::Refuse).await?;
        } else if !state.has_mirrored_grants {
            return Ok(Mirrored::default());
        }
        Mirrored::read(&session.client).await
    };
    match read.await {
        Err(ClientError::NoSuchTopic(_)) => Ok(Mirrored::default()),
        Err(error) if error.is_denied() && !options.prunes => Ok(Mirrored::default()),
        read => read.map_err(|error| {
            Failure::from(error).also("that topic says which ACLs and quotas belong to a mirror")
        }),
    }
}
