//! `laminarmq cluster ca`.

use clap::{Args, ValueEnum};
use laminarmq_control::authorities::{AuthorityRequest, AuthorityState, ListedAuthority};
use laminarmq_control::messages::Request;
use laminarmq_security::tls::utc;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{self, Out};
use serde_json::json;

use super::moves::Control;
use super::{BrokerArgs, JsonArgs, confirm};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq cluster ca > trusted.pem     what clients must trust, as PEM
  laminarmq cluster ca list
  laminarmq cluster ca rotate            adds a new authority, which signs nothing yet
  laminarmq cluster ca activate          the nodes change to it, and delete the old key

To replace the authority without a failed request, run `rotate`, give all clients the new output of `laminarmq cluster ca`, which
has both authorities, and then run `activate`. Open connections are not affected.";

#[derive(Debug, Args)]
pub(super) struct AuthorityArgs {
    /// What to do
    #[arg(value_enum, default_value = "print")]
    action: Action,
    /// With `rotate`: discard a new authority that has not been activated
    #[arg(long)]
    replace: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    json: JsonArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Action {
    /// Print the certificates that clients must trust
    #[value(alias = "show")]
    Print,
    /// List the authorities, and when they expire
    #[value(alias = "ls")]
    List,
    /// Add a new authority to those that clients must trust
    Rotate,
    /// Let the new authority sign, and retire the old one
    Activate,
}

impl AuthorityArgs {
    pub(super) fn json(&self) -> bool {
        self.json.json
    }
}

pub(super) async fn run(args: AuthorityArgs) -> Result<(), Failure> {
    if args.replace && args.action != Action::Rotate {
        return Err(Failure::usage("--replace belongs to `cluster ca rotate`"));
    }
    let client = args.brokers.connect().await?;
    let mut control = Control::open(&client).await?;
    let mut all: Vec<ListedAuthority> = control
        .call(Request::Authority(AuthorityRequest::List))
        .await?;
    let change = match args.action {
        Action::Print | Action::List => None,
        Action::Rotate => Some(rotation(&all, &args)?),
        Action::Activate => Some(activation(&all, &args)?),
    };
    if let Some(change) = change {
        all = control.call(Request::Authority(change)).await?;
    }
    print(&all, &args)
}

fn find(all: &[ListedAuthority], state: AuthorityState) -> Option<&ListedAuthority> {
    all.iter().find(|it| it.state == state)
}

fn rotation(all: &[ListedAuthority], args: &AuthorityArgs) -> Result<AuthorityRequest, Failure> {
    if find(all, AuthorityState::Next).is_some() && !args.replace {
        return Err(Failure::failed("a new authority is already waiting").hint(
            "run `laminarmq cluster ca activate` once the clients trust it, or discard it with `rotate --replace`",
        ));
    }
    let highest = all.iter().map(|it| it.number).max().unwrap_or(0);
    let number = highest.saturating_add(1);
    Ok(AuthorityRequest::Rotate { number })
}

fn activation(all: &[ListedAuthority], args: &AuthorityArgs) -> Result<AuthorityRequest, Failure> {
    let Some(next) = find(all, AuthorityState::Next) else {
        // An activation that was interrupted is finished.
        let unfinished = find(all, AuthorityState::Previous).and(find(all, AuthorityState::Active));
        return (unfinished.map(|it| AuthorityRequest::Activate { number: it.number })).ok_or_else(
            || {
                Failure::failed("there is no new authority")
                    .hint("add one with `laminarmq cluster ca rotate`")
            },
        );
    };
    let consequence = format!(
        "clients that do not trust {} will no longer connect",
        next.subject
    );
    if !args.yes && !confirm::ask(&format!("The {consequence}. Activate it?")) {
        return Err(Failure::failed("nothing was changed").hint(format_args!(
            "{consequence}; once all have the output of `laminarmq cluster ca`, repeat the command with --yes"
        )));
    }
    Ok(AuthorityRequest::Activate {
        number: next.number,
    })
}

fn name(state: AuthorityState) -> &'static str {
    match state {
        AuthorityState::Active => "active",
        AuthorityState::Next => "next",
        AuthorityState::Previous => "previous",
    }
}

fn print(all: &[ListedAuthority], args: &AuthorityArgs) -> Result<(), Failure> {
    let mut out = Out::stdout();
    if args.json() {
        let all = all.iter().map(|authority| {
            json!({
                "number": authority.number,
                "state": name(authority.state),
                "subject": authority.subject,
                "expires_ms": authority.expires.saturating_mul(1000),
                "certificate": authority.certificate,
            })
        });
        out.json(&json!({ "authorities": all.collect::<Vec<_>>() }))?;
        return out.flush();
    }
    if args.action == Action::Print {
        (all.iter().flat_map(|it| it.certificate.lines())).try_for_each(|line| out.line(line))?;
        return out.flush();
    }
    let mut table = Table::new(&[
        ("NUMBER", Align::Right),
        ("STATE", Align::Left),
        ("EXPIRES", Align::Left),
        ("SUBJECT", Align::Left),
    ]);
    for it in all {
        let state = name(it.state).to_owned();
        table.row([
            it.number.to_string(),
            state,
            utc(it.expires),
            it.subject.clone(),
        ]);
    }
    out.table(&table)?;
    out.flush()?;
    if find(all, AuthorityState::Next).is_some() {
        output::note(
            "next: give all clients the output of `laminarmq cluster ca`, then run `laminarmq cluster ca activate`",
        );
    } else if find(all, AuthorityState::Previous).is_some() {
        output::note("next: run `laminarmq cluster ca activate` to retire the previous authority");
    } else if args.action == Action::Activate {
        output::note(
            "the old authority is retired; give the clients the output of `laminarmq cluster ca` again, so that they stop trusting it",
        );
    }
    Ok(())
}
