//! Asks the broker about denials that can never match. Kafka does not know, and then there are none to show.

use std::collections::BTreeSet;

use laminarmq_client::Client;
use laminarmq_control::explain::{ExplainRequest, Rule};
use laminarmq_control::messages::Request;
use laminarmq_text::failure::Failure;
use laminarmq_text::output;
use serde::de::DeserializeOwned;

use super::rule::{self, Acl};
use crate::brokers::control;

async fn ask<T: DeserializeOwned>(client: &Client, request: ExplainRequest) -> Option<T> {
    if !control::is_available(client).await.ok()? {
        return None;
    }
    control::ask(client, &Request::Explain(request)).await.ok()
}

fn title(acl: &Acl) -> String {
    let operation = rule::operation_word(acl.operation);
    format!(
        "the denial of {operation} on {} for `{}` can never match",
        acl.pattern.text(),
        acl.principal
    )
}

/// Fails before the first ACL is created, and in a dry run too.
pub(super) async fn reject(client: &Client, acls: &[Acl]) -> Result<(), Failure> {
    // Each request takes a connection, and a flaw is in the user or in the resource.
    let mut users = BTreeSet::new();
    let mut patterns = BTreeSet::new();
    for acl in acls.iter().filter(|it| it.denies()) {
        let has_new_user = users.insert(&acl.principal);
        if !patterns.insert(&acl.pattern) && !has_new_user {
            continue;
        }
        let reason: Option<String> = ask(client, ExplainRequest::Flaw(acl.into()))
            .await
            .flatten();
        if let Some(reason) = reason {
            return Err(Failure::failed(title(acl)).hint(reason));
        }
    }
    Ok(())
}

/// Warns about those of these stored ACLs.
pub(super) async fn warn(client: &Client, acls: &[Acl]) {
    if !acls.iter().any(Acl::denies) {
        return;
    }
    let stored: Option<Vec<(Rule, String)>> = ask(client, ExplainRequest::StoredFlaws).await;
    for (rule, reason) in stored.unwrap_or_default() {
        let acl = Acl::from(rule);
        if acls.contains(&acl) {
            output::warn(format_args!("{}: {reason}", title(&acl)));
        }
    }
}
