//! Creates the administrator, the users of the settings, and the login of commands on this machine.
//!
//! - A node of a cluster has registered its address by now, so it has applied every command that was committed before its start.
//! - A generated password is durable before its credentials are proposed. A file whose password is not valid is removed.

mod operator;

use crate::startup::StartError;
use crate::startup::blocking::blocking;
use crate::startup::secured::{is_pipe, read_admin_password};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::base::supervisor::Supervisor;
use laminarmq_broker_node::disk::data_dir::DataDir;
use laminarmq_broker_node::limits::REGISTER_RETRY_WAIT;
use laminarmq_broker_services::NodeContext;
use laminarmq_broker_services::security::logins::configured::{self, is_marked};
use laminarmq_broker_services::security::logins::{credentials_of, hash_of};
use laminarmq_broker_services::security::removed_users;
use laminarmq_metadata::{
    ADMIN, Applied, Command, CredentialChanges, Credentials, ScramCredential, ScramMechanism,
    SecurityCommand, SecurityRejection, UserCommand, Users,
};
use laminarmq_security::sasl::scram::Credential;
use laminarmq_security::{Secret, random, write_private};
use laminarmq_types::ShardError;
use std::path::Path;
use std::sync::Arc;

const HOW_TO_CHANGE: &str = "`laminarmq user password admin` sets another one";

pub(super) async fn prepare(
    tasks: &mut Supervisor,
    node: &Arc<NodeContext>,
    _dir: &Arc<DataDir>,
) -> Result<(), StartError> {
    if node.config.has_sasl() {
        if users(node).decoy_key().is_none() {
            commit(node, UserCommand::SetDecoyKey(random())).await?;
        }
        if !users(node).has_first_admin() {
            create_admin(node).await?;
        }
        store_configured(node).await?;
        tasks.spawn("removed users", removed_users::delete(Arc::clone(node)));
        let node = Arc::clone(node);
        blocking(move || {
            configured::load(&node);
            check_password_files(&node)
        })
        .await?;
    }
    operator::prepare(node).await
}

fn users(node: &NodeContext) -> Arc<Users> {
    Arc::clone(&node.image().security().users)
}

async fn create_admin(node: &NodeContext) -> Result<(), StartError> {
    let given = node.config.security.admin_password_file.clone();
    let generated = node.config.generated_password_file();
    let configured = node.config.security.users.0.get(ADMIN).cloned();
    let credentials = blocking(move || {
        let password = match (configured, given) {
            (Some(password), _) => password,
            (None, Some(path)) => read_admin_password(&path)?,
            (None, None) => generate(&generated)?,
        };
        Ok(credentials_of(&password))
    });
    commit(node, UserCommand::FirstAdmin(credentials.await?)).await
}

async fn store_configured(node: &NodeContext) -> Result<(), StartError> {
    let mut has_adopted = false;
    for (name, password) in node.config.security.users.0.clone() {
        let stored = users(node).get(&name).cloned().unwrap_or_default();
        has_adopted |= !stored.is_empty() && !stored.values().any(is_marked);
        let changes = blocking(move || Ok(changes_for(&stored, &password))).await?;
        if !changes.is_empty() {
            tracing::info!(user = name, "storing a user of the settings");
            commit(node, UserCommand::Alter { name, changes }).await?;
        }
    }
    if has_adopted {
        warn_about_unknown_origins(&users(node));
    }
    Ok(())
}

/// Takes milliseconds. If a credential has this password, those with another one were set on purpose, and stay.
fn changes_for(stored: &Credentials, password: &Secret) -> CredentialChanges {
    let mut matching = stored.clone();
    matching.retain(|mechanism, credential| verifies(*mechanism, credential, password));
    let is_outdated = |mechanism: &ScramMechanism| match matching.get(mechanism) {
        Some(credential) => !is_marked(credential),
        None => matching.is_empty(),
    };
    let outdated = ScramMechanism::ALL.into_iter().filter(is_outdated);
    outdated
        .map(|mechanism| (mechanism, Some(configured::marked(mechanism, password))))
        .collect()
}

/// Releases up to 0.4.0 stored the users of the settings like all others.
fn warn_about_unknown_origins(users: &Users) {
    let unmarked = users
        .iter()
        .filter(|(name, credentials)| &***name != ADMIN && !credentials.values().any(is_marked));
    let others = unmarked.count();
    if others > 0 {
        tracing::warn!(
            others,
            "users that the settings do not name can log in too; if one was removed from the settings before this version, \
             find it with `laminarmq user list`, and run `laminarmq user delete`"
        );
    }
}

/// Keeps the password of an interrupted start, whose proposal may still be committed.
fn generate(path: &Path) -> Result<Secret, StartError> {
    if let Ok(password) = Secret::read(path) {
        return Ok(password);
    }
    let password = Secret::generate();
    save(path, &Secret::new(format!("{}\n", password.expose())))?;
    Ok(password)
}

fn check_password_files(node: &NodeContext) -> Result<(), StartError> {
    let users = users(node);
    let is_valid = |password: &Secret| {
        users
            .get(ADMIN)
            .is_some_and(|stored| matches(stored, password))
    };
    let given = node.config.security.admin_password_file.as_deref();
    match given.filter(|it| !is_pipe(it)).map(Secret::read) {
        Some(Ok(password)) if !is_valid(&password) => tracing::warn!(
            "ignoring --admin-password-file: it sets only the first password of a cluster, and admin has a different one; \
             {HOW_TO_CHANGE}"
        ),
        Some(Err(error)) => {
            tracing::warn!(%error, "--admin-password-file is not needed any more; remove the flag");
        }
        Some(Ok(_)) | None => {}
    }
    let path = node.config.generated_password_file();
    let is_given = given.is_some_and(|it| it.canonicalize().ok() == path.canonicalize().ok());
    if !is_given && Secret::read(&path).is_ok_and(|it| !is_valid(&it)) {
        std::fs::remove_file(&path).map_err(|error| cannot("remove", &path, &error))?;
        tracing::info!(
            path = %path.display(),
            "removed a password that admin does not have: another node has set the first one, or it was changed; {HOW_TO_CHANGE}"
        );
    }
    Ok(())
}

/// Takes milliseconds.
fn matches(credentials: &Credentials, password: &Secret) -> bool {
    (credentials.iter()).any(|(mechanism, stored)| verifies(*mechanism, stored, password))
}

fn verifies(mechanism: ScramMechanism, stored: &ScramCredential, password: &Secret) -> bool {
    let credential = Credential {
        hash: hash_of(mechanism),
        iterations: stored.iterations,
        salt: stored.salt.clone(),
        stored_key: stored.stored_key.clone(),
        server_key: stored.server_key.clone(),
    };
    credential.verify_password(password.expose())
}

fn save(path: &Path, content: &Secret) -> Result<(), StartError> {
    write_private(path, content.expose().as_bytes()).map_err(|error| cannot("write", path, &error))
}

fn cannot(what: &str, path: &Path, error: &std::io::Error) -> StartError {
    StartError::Security(format!(
        "cannot {what} {}: {error}; check the permissions and the free space of the data directory",
        path.display()
    ))
}

/// Retries until the command is applied on this node. Each of these commands may be repeated.
async fn commit(node: &NodeContext, command: UserCommand) -> Result<(), StartError> {
    let command = Command::Security(SecurityCommand::Users(command));
    loop {
        match node.controller.propose(command.clone()).await {
            // A conflict means that another node, or an earlier attempt, has created the administrator.
            Ok(Applied::Security(Ok(()) | Err(SecurityRejection::Conflict(_)))) => return Ok(()),
            Ok(Applied::Security(Err(rejection))) => {
                return Err(StartError::Security(format!(
                    "cannot create the first users: {rejection}"
                )));
            }
            Err(error @ (ShardError::Closing | ShardError::Failed)) => {
                return Err(StartError::Controller(error.into()));
            }
            Err(error) => {
                tracing::info!(%error, "waiting to create the first users; check that a majority of the nodes is running");
            }
            // Another node returned a wrong log index.
            Ok(_) => {}
        }
        pause(REGISTER_RETRY_WAIT).await;
    }
}
