//! Compares the passwords of existing users with the declared ones. Either of two different ones may be the one that has leaked, so
//! `--set-passwords` decides.

use std::collections::BTreeSet;

use laminarmq_admin::{Admin, users};

use super::{Action, Options, Plan, reason};
use crate::apply::file::access::{Access, Password};
use crate::apply::state::State;

/// SCRAM-SHA-256 and SCRAM-SHA-512.
const MECHANISMS: usize = 2;

pub(super) async fn compare(
    plan: &mut Plan,
    admin: &Admin,
    state: &State,
    declared: &Access,
    options: Options,
) {
    let Ok(present) = &state.users else {
        return;
    };
    let mut passwords = Vec::new();
    for (name, user) in declared
        .users
        .iter()
        .filter(|(name, _)| present.contains_key(*name))
    {
        // A deployment may set a variable only for the run that creates the user. A file that is gone may be a failed rotation.
        let needs_file =
            !options.only_compares && matches!(user.password, Some(Password::File(..)));
        match user.password.as_ref().map(|source| source.read()) {
            Some(Ok(password)) => passwords.push((name.as_str(), password)),
            Some(Err(failure)) if needs_file => plan.conflicts.push(format!(
                "{}, so the password of user `{name}` cannot be compared; to keep it, declare none",
                reason(failure)
            )),
            Some(Err(_)) => plan.warnings.push(format!(
                "user `{name}` keeps its password, which is not compared, because the declared one cannot be read"
            )),
            None => {}
        }
    }
    if passwords.is_empty() {
        return;
    }
    let passwords = Vec::from_iter(passwords.iter().map(|(name, password)| (*name, password)));
    let uncompared = match users::with_other_passwords(admin, &passwords).await {
        Ok(Some(users)) => {
            return plan.conflicts.extend(users.iter().map(|user| {
                format!(
                    "user `{user}` has another password than the declared one; to replace it, add --set-passwords, \
                     or else declare the password that it has"
                )
            }));
        }
        Ok(None) => String::from("only laminarmq can compare them, from feature level 27 on"),
        Err(error) if error.retriable() => return plan.conflicts.push(reason(error)),
        Err(error) => reason(error),
    };
    plan.warnings.push(format!(
        "existing users keep their passwords, which may differ from the declared ones: {uncompared}"
    ));
}

/// For `--set-passwords`: leaves out the users that have the declared password for each mechanism, so that the plan shows whose
/// connections end. Without a comparison, all passwords are set.
pub(super) async fn skip_unchanged(
    plan: &mut Plan,
    admin: &Admin,
    state: &State,
    declared: &Access,
) {
    let Ok(present) = &state.users else {
        return;
    };
    let is_complete = |name: &str| present.get(name).is_some_and(|it| it.len() == MECHANISMS);
    let existing = declared.users.iter().filter(|(name, _)| is_complete(name));
    let passwords =
        Vec::from_iter(existing.filter_map(|(name, user)| {
            Some((name.as_str(), user.password.as_ref()?.read().ok()?))
        }));
    let mut same = Vec::from_iter(passwords.iter().map(|(name, password)| (*name, password)));
    let Ok(Some(differing)) = users::with_other_passwords(admin, &same).await else {
        return;
    };
    same.retain(|(name, _)| !differing.contains(*name));
    let same = BTreeSet::from_iter(same.into_iter().map(|(name, _)| name));
    plan.steps.retain(|step| {
        !matches!(step.action, Action::Password(_)) || !same.contains(step.name.as_str())
    });
}
