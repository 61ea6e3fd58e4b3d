//! `laminarmq acl explain`. A node decides, with the authorizer that decides its requests.

use std::net::IpAddr;

use clap::Args;
use laminarmq_admin::acls::{self, Acl, CLUSTER, LITERAL, Operation, Pattern, Selection};
use laminarmq_control::explain::{Explanation, Question, Reason};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;
use laminarmq_text::output::page::Page;
use serde_json::{Value, json};

use super::rule;
use super::selection::{SelectionArgs, usage};
use crate::brokers::control;
use crate::{BrokerArgs, JsonArgs, spellings};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq acl explain --principal shop --operation read --topic orders
  laminarmq acl explain --principal shop --consume --topic orders --group billing --host 10.0.0.7
  laminarmq acl explain --operation alter --cluster      about the login of this command

Without --host it decides for the address of this command. The exit code is 0 for a denial too.";

#[derive(Debug, Args)]
#[command(
    mut_arg("topic_prefix", |it| it.hide(true)),
    mut_arg("group_prefix", |it| it.hide(true)),
    mut_arg("transactional_id_prefix", |it| it.hide(true)),
    mut_arg("hosts", |it| it.help("The IP address of the client"))
)]
pub(crate) struct ExplainArgs {
    #[command(flatten)]
    selection: SelectionArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

pub(super) async fn run(args: &ExplainArgs) -> Result<(), Failure> {
    let questions = questions(&args.selection.selection())?;
    let client = args.brokers.connect().await?;
    control::require(&client, "explain its decisions").await?;
    let mut page = Page::default();
    let mut values = Vec::new();
    for question in questions {
        let explanation = acls::explain(&client, question.clone()).await?;
        let decision = Decision::new(question, explanation);
        decision.describe(&mut page);
        values.push(decision.json());
    }
    let mut out = Out::stdout();
    if args.json.json {
        values.iter().try_for_each(|it| out.json(it))?;
    } else {
        page.print(&mut out)?;
    }
    out.flush()
}

fn questions(selection: &Selection) -> Result<Vec<Question>, Failure> {
    selection
        .check_complete()
        .map_err(|incomplete| usage(&incomplete))?;
    let patterns = &selection.patterns;
    if patterns.iter().any(|it| it.pattern_type != LITERAL) {
        let hint = "name one, such as --topic orders";
        return Err(Failure::usage("a request is about a resource, not a prefix").hint(hint));
    }
    if selection.operations.contains(&Operation::All) {
        let hint = "name one, such as read or write";
        return Err(Failure::usage("no request asks for all operations").hint(hint));
    }
    let host = match &selection.hosts[..] {
        [] => Ok(None),
        [host] => host.parse::<IpAddr>().map(Some).map_err(drop),
        _ => Err(()),
    };
    let host = host.map_err(|()| Failure::usage("--host must be one IP address here"))?;
    let mut principals: Vec<_> = selection
        .users
        .iter()
        .map(|it| Some(acls::principal(it)))
        .collect();
    if principals.is_empty() {
        principals.push(None);
    }
    let mut questions = Vec::new();
    for principal in &principals {
        for pattern in patterns {
            let mut operations = selection.operations_on(pattern.resource_type);
            // A producer needs no right to create a topic that exists.
            if selection.operations.is_empty() {
                operations.retain(|it| *it != Operation::Create);
                operations.sort_by_key(|it| *it as i8);
                operations.dedup();
            }
            questions.extend(operations.into_iter().map(|operation| Question {
                principal: principal.clone(),
                host,
                operation: operation as i8,
                resource_type: pattern.resource_type,
                name: pattern.name.clone(),
            }));
        }
    }
    Ok(questions)
}

struct Decision {
    operation: String,
    resource: Pattern,
    explanation: Explanation,
}

impl Decision {
    fn new(question: Question, explanation: Explanation) -> Self {
        Self {
            operation: acls::operation_word(question.operation),
            resource: Pattern {
                resource_type: question.resource_type,
                name: question.name,
                pattern_type: LITERAL,
            },
            explanation,
        }
    }

    fn acl(&self) -> Option<Acl> {
        let Reason::Rule(it) = &self.explanation.reason else {
            return None;
        };
        Some(it.clone().into())
    }

    /// The command that would allow it, if only an ACL is missing.
    fn remedy(&self) -> Option<String> {
        let user = self.explanation.principal.strip_prefix("User:");
        let user = user.filter(|_| {
            self.explanation.reason == Reason::NoRule && !self.explanation.is_allowed
        })?;
        let principal = rule::principal_argument(user);
        let name = &self.resource.name;
        let flag = format!("--{}", self.resource.type_word());
        let resource = match self.resource.resource_type {
            CLUSTER => vec![flag],
            _ if name.starts_with('-') => vec![format!("{flag}={name}")],
            _ => vec![flag, name.clone()],
        };
        let words = [
            "acl",
            "create",
            "--principal",
            &principal,
            "--operation",
            &self.operation,
        ];
        let words = words.into_iter().chain(resource.iter().map(String::as_str));
        Some(spellings::command_line(&Vec::from_iter(
            words.map(Into::into),
        )))
    }

    fn describe(&self, page: &mut Page) {
        let Explanation {
            principal,
            host,
            is_allowed,
            is_enforced,
            reason,
        } = &self.explanation;
        let verdict = if *is_allowed { "allowed" } else { "denied" };
        let from = host.map(|it| format!(" from {it}")).unwrap_or_default();
        page.paragraph();
        page.line(format_args!(
            "{verdict}: {} on {} for {principal}{from}",
            self.operation,
            self.resource.text()
        ));
        page.line(match reason {
            Reason::AuthorizerOff => "the broker has no logins, so every client may do everything",
            Reason::SuperUser => "this is a super user, to whom ACLs do not apply",
            Reason::Rule(_) if *is_allowed => "this ACL allows it:",
            Reason::Rule(_) => "this ACL denies it, whatever others allow:",
            Reason::NoRule if *is_allowed => "a resource that decides it has no ACL, and the node runs with --acl-mode allow-if-none",
Reason::NoRule => "no ACL allows it",
        });
        if let Some(acl) = self.acl() {
            page.table(rule::table([&acl]));
        }
        if let Some(command) = self.remedy() {
            page.line(format_args!("to allow it: {command}"));
        }
        if !is_allowed && !is_enforced {
            page.line(
                "the node serves such requests anyway, and logs them: it runs with --acl-mode log",
            );
        }
    }

    fn json(&self) -> Value {
        let explanation = &self.explanation;
        json!({
            "principal": explanation.principal,
            "host": explanation.host,
            "operation": self.operation,
            "resource": self.resource.type_word(),
            "name": self.resource.name,
            "allowed": explanation.is_allowed,
            "enforced": explanation.is_enforced,
            "reason": match explanation.reason {
                Reason::AuthorizerOff => "no_logins",
                Reason::SuperUser => "super_user",
                Reason::Rule(_) => "acl",
                Reason::NoRule => "no_acl",
            },
            "acl": self.acl().as_ref().map(rule::json),
            "command": self.remedy(),
        })
    }
}
