//! `laminarmq cluster token`. The command makes the token itself, and sends the cluster only what verifies it.

use std::time::Duration;

use clap::{Args, Subcommand};
use laminarmq_control::messages::Request;
use laminarmq_control::tokens::{
    PublicKey, TOKEN_LIFETIME_MAX, TokenInfo, TokenRequest, TokenVerifier,
};
use laminarmq_security::node::Pass;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{self, Out};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::moves::{self, Control};
use super::{BrokerArgs, JsonArgs};
use crate::values::quantity::parse_duration;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq cluster token > token         then, on another machine:
  laminarmq serve --secure --join 10.0.0.1:9094 --join-token-file token
  laminarmq cluster token list
  laminarmq cluster token revoke 3f9a1c0b77de

A node needs a token once: when it joins, after the loss of its disk, and when its cluster is being secured. Until the token
expires, anyone who has it can become a node, and read all data.";

const LIST_EXAMPLES: &str = "\
Examples:
  laminarmq cluster token list";

const REVOKE_EXAMPLES: &str = "\
Examples:
  laminarmq cluster token revoke 3f9a1c0b77de

The nodes that have joined with it stay; `laminarmq cluster remove` removes one.";

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(super) struct TokenArgs {
    #[command(subcommand)]
    command: Option<TokenCommand>,
    /// How long nodes can join with the token, at most 30d
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = parse_lifetime)]
    expires: Duration,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct Common {
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    json: JsonArgs,
}

#[derive(Debug, Subcommand)]
enum TokenCommand {
    /// List the ids of the valid tokens, and of the cluster secret
    #[command(after_help = LIST_EXAMPLES, alias = "ls")]
    List(Common),
    /// Make a token or the cluster secret invalid
    #[command(after_help = REVOKE_EXAMPLES)]
    Revoke {
        /// The id from `laminarmq cluster token list`
        id: String,
        #[command(flatten)]
        common: Common,
    },
}

fn parse_lifetime(text: &str) -> Result<Duration, String> {
    match parse_duration(text)? {
        it if it.is_zero() || it > TOKEN_LIFETIME_MAX => {
            Err("a token expires after more than 0s and at most 30d".to_owned())
        }
        it => Ok(it),
    }
}

impl TokenArgs {
    pub(super) fn json(&self) -> bool {
        match &self.command {
            None => self.common.json.json,
            Some(TokenCommand::List(common) | TokenCommand::Revoke { common, .. }) => {
                common.json.json
            }
        }
    }
}

impl Common {
    async fn call<T: DeserializeOwned>(&self, request: TokenRequest) -> Result<T, Failure> {
        let mut control = Control::open(&self.brokers.connect().await?).await?;
        control.call(Request::Token(request)).await
    }
}

pub(super) async fn run(args: TokenArgs) -> Result<(), Failure> {
    match &args.command {
        None => create(&args.common, args.expires).await,
        Some(TokenCommand::List(common)) => list(common).await,
        Some(TokenCommand::Revoke { id, common }) => revoke(common, id).await,
    }
}

async fn create(common: &Common, lifetime: Duration) -> Result<(), Failure> {
    let (pass, token) = Pass::generate();
    let request = TokenRequest::Add {
        verifier: TokenVerifier {
            public: PublicKey(pass.verifier().public),
            confirmation_key: pass.verifier().confirmation_key,
        },
        lifetime_ms: u64::try_from(lifetime.as_millis()).expect("at most TOKEN_LIFETIME_MAX"),
    };
    let info: TokenInfo = common.call(request).await?;
    let value =
        json!({ "id": info.id, "expires_in_ms": info.expires_in_ms, "token": token.expose() });
    moves::print(common.json.json, &value, token.expose())?;
    output::note(format_args!(
        "the token {} expires {}; until then, anyone who has it can join with `laminarmq serve --secure --join HOST:PORT \
         --join-token-file FILE`",
        info.id,
        expiry(&info)
    ));
    Ok(())
}

async fn list(common: &Common) -> Result<(), Failure> {
    let tokens: Vec<TokenInfo> = common.call(TokenRequest::List).await?;
    let kind = |token: &TokenInfo| token.expires_in_ms.map_or("cluster secret", |_| "token");
    let mut out = Out::stdout();
    if common.json.json {
        for it in &tokens {
            out.json(&json!({ "id": it.id, "kind": kind(it), "expires_in_ms": it.expires_in_ms }))?;
        }
    } else if tokens.is_empty() {
        output::note("no token is valid; `laminarmq cluster token` prints a new one");
    } else {
        let columns = ["ID", "KIND", "EXPIRES"].map(|it| (it, Align::Left));
        let mut table = Table::new(&columns);
        for it in &tokens {
            table.row([it.id.clone(), kind(it).to_owned(), expiry(it)]);
        }
        out.table(&table)?;
    }
    out.flush()
}

async fn revoke(common: &Common, id: &str) -> Result<(), Failure> {
    // A whole token has its id in the second place. The rest must not be sent.
    let id = id.trim().split('-').nth(1).unwrap_or(id.trim());
    let id = id.chars().take(64).collect();
    let info: TokenInfo = common.call(TokenRequest::Revoke { id }).await?;
    moves::print(
        common.json.json,
        &json!({ "id": info.id, "revoked": true }),
        format_args!("revoked {}", info.id),
    )
}

fn expiry(token: &TokenInfo) -> String {
    let Some(seconds) = token.expires_in_ms.map(|it| it.div_ceil(1000)) else {
        return "never".to_owned();
    };
    let units = [(86_400, 'd'), (3600, 'h'), (60, 'm'), (1, 's')];
    let mut rest = seconds;
    let parts = units.into_iter().filter_map(|(length, unit)| {
        let count = rest / length;
        rest %= length;
        (count > 0).then(|| format!("{count}{unit}"))
    });
    format!("in {}", parts.take(2).collect::<Vec<_>>().join(" "))
}
