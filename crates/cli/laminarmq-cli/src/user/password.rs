//! `laminarmq user create` and `laminarmq user password`.
//!
//! Whatever can fail comes before the change, because a generated password is printed only once. Stdout gets nothing but the
//! settings, so that it can be a file for clients.

use std::fs::{File, Permissions};
use std::io;
use std::os::fd::AsFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use clap::Args;
use laminarmq_admin::spread::Nodes;
use laminarmq_admin::{acls, users};
use laminarmq_client::{Client, ClientError, SecurityError};
use laminarmq_control::SecurityProtocol;
use laminarmq_query::quoting::{shell_flag, shell_operand};
use laminarmq_security::Secret;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless, Out};
use serde_json::json;

use super::settings::{Library, MECHANISM, Settings};
use super::trust::{Trust, warn_about_host};
use crate::acl::{await_change, rule};
use crate::{BrokerArgs, JsonArgs, login};

pub(super) const CREATE_EXAMPLES: &str = "\
Examples:
  laminarmq user create shop > client.properties      for Java, and for --command-config
  laminarmq user create shop --for python
  laminarmq user create shop --for kcat > kcat.conf   then: kcat -F kcat.conf -L
  laminarmq user create shop --new-password-file FILE

A generated password is printed once, and stored nowhere. A new user may do nothing until
`laminarmq acl create` allows it. --user and --password-file are the login of this command.";

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq user password shop --for java > new.properties
  laminarmq user password shop --new-password-file FILE
  laminarmq user password admin       on the machine of a node, this needs no old password

A new password ends the connections that have used the old one. --user and --password-file are the
login of this command.";

/// A few addresses are enough for a client to find the others.
const BOOTSTRAP_ADDRESSES_MAX: usize = 5;

#[derive(Debug, Args)]
pub(crate) struct PasswordArgs {
    /// Name of the user
    #[arg(value_name = "NAME", value_parser = rule::parse_user)]
    name: String,
    /// Clap would repeat a surplus argument in its error, and here it is probably a password.
    #[arg(hide = true)]
    surplus: Vec<String>,
    /// Print the settings for this client library [default: java, or none with --new-password-file]
    #[arg(long = "for", value_name = "LIBRARY", ignore_case = true)]
    library: Option<Library>,
    /// PEM file with the authority of the brokers, for the settings [default: that of this command, or of the system]
    #[arg(long, value_name = "FILE", value_parser = login::parse_path)]
    ca_file: Option<PathBuf>,
    /// Take the password from this file, or - for stdin, instead of generating one
    #[arg(long, value_name = "FILE")]
    new_password_file: Option<PathBuf>,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verb {
    Create,
    Replace,
}

pub(super) async fn run(args: &PasswordArgs, verb: Verb) -> Result<(), Failure> {
    let name = args.name.as_str();
    let password = new_password(args)?;
    let client = connect(args).await?;
    check_existence(&client, name, verb).await?;
    let nodes = Nodes::connect(&client).await;
    let tls = client.options().security.tls.as_ref();
    let trust = Trust::choose(tls, args.ca_file.as_deref())?;
    let settings = settings(&client, &nodes, &trust, name, &password).await?;
    // A password that the caller has already must not end up in the output of a script unasked.
    let generated = args.new_password_file.is_none().then_some(Library::Java);
    let library = args.library.or(generated);
    let text = library.map(|it| settings.render(it)).transpose()?;
    if text.is_some() {
        trust.check(args.library)?;
        warn_about_host(tls, &Vec::from_iter(nodes.addresses().map(|it| &*it.host)));
    }
    let is_now_private = text.is_some() && make_stdout_private();

    users::set(&client, name, &password).await?;
    await_change(&nodes).await;
    let printed = print(args, verb, &settings, text.as_deref());
    let again = format!("laminarmq user password {}", shell_operand(name));
    printed.map_err(|_| {
        let what =
            format_args!("the password of `{name}` is set, but standard output cannot be written");
        Failure::failed(what).hint(format_args!("`{again}` generates another one"))
    })?;
    if text.is_some() && !args.json.json {
        let file = if is_now_private {
            "; only you can read the file (mode 600)"
        } else {
            ""
        };
        let done = done(name, verb);
        output::note(format_args!(
            "{done}; the password is not shown again{file}"
        ));
    }
    if text.is_some() && !login::effective(&client).protocol.has_sasl() {
        output::warn(
            Harmless::Advice,
            "this command has used a listener without passwords; the settings need the address and CA of one with SASL, which \
             `laminarmq user password` prints if --brokers names that listener",
        );
    }
    if verb == Verb::Create && !args.json.json {
        note_rights(&client, name).await;
    }
    Ok(())
}

fn new_password(args: &PasswordArgs) -> Result<Secret, Failure> {
    if !args.surplus.is_empty() {
        let what = "the only argument is the name of the user; other users of this machine could read a password there";
        return Err(
            Failure::usage(what).hint("--new-password-file FILE sets a password of your own")
        );
    }
    let read = match args.new_password_file.as_deref() {
        None => return Ok(Secret::generate()),
        Some(path) if path != Path::new("-") => Secret::read(path),
        Some(_) if args.brokers.login.reads_stdin() => {
            let what = "the login and the new password cannot both come from standard input";
            return Err(Failure::usage(what).hint("put one of them in a file"));
        }
        Some(_) => Secret::read_from(io::stdin().lock(), Path::new("standard input")),
    };
    read.map_err(|error| Failure::usage(format_args!("--new-password-file: {error}")))
}

async fn connect(args: &PasswordArgs) -> Result<Client, Failure> {
    let may_be_mistaken =
        args.brokers.login.has_password_file() && args.new_password_file.is_none();
    let connected = args.brokers.connect().await;
    connected.map_err(|failure| if may_be_mistaken && !is_about_tls(&failure) {
failure.also(format_args!(
            "--password-file is the login of this command, --new-password-file sets the password of `{}`",
            args.name
        ))
} else {
failure
})
}

fn is_about_tls(failure: &Failure) -> bool {
    match failure.cause() {
        Some(ClientError::Security { error, .. }) => matches!(**error, SecurityError::Tls(_)),
        _ => false,
    }
}

async fn check_existence(client: &Client, name: &str, verb: Verb) -> Result<(), Failure> {
    let exists = !users::describe(client, &[name]).await?.is_empty();
    match (verb, exists) {
        (Verb::Create, true) => {
            let replace = format!("laminarmq user password {}", shell_operand(name));
            let hint = format_args!("`{replace}` replaces the password");
            Err(Failure::failed(format_args!("user `{name}` already exists")).hint(hint))
        }
        (Verb::Replace, false) => Err(no_such_user(name)),
        (Verb::Create, false) | (Verb::Replace, true) => Ok(()),
    }
}

fn no_such_user(name: &str) -> Failure {
    let create = format!("laminarmq user create {}", shell_operand(name));
    let hint = format_args!("`laminarmq user list` lists the users, `{create}` creates this one");
    Failure::failed(format_args!("there is no user `{name}`")).hint(hint)
}

async fn settings<'a>(
    client: &Client,
    nodes: &Nodes,
    trust: &Trust,
    user: &'a str,
    password: &'a Secret,
) -> Result<Settings<'a>, Failure> {
    let addresses = nodes.addresses().take(BOOTSTRAP_ADDRESSES_MAX);
    let mut brokers: Vec<_> = addresses.map(ToString::to_string).collect();
    if brokers.is_empty() {
        brokers.push(client.any().await?.broker().to_string());
    }
    let login = login::effective(client);
    Ok(Settings {
        brokers,
        has_tls: login.protocol != SecurityProtocol::SaslPlaintext,
        ca_file: trust.file(),
        user,
        password: password.expose(),
    })
}

/// A shell creates the file of `> client.properties` readable for all. A file with earlier output is left as it is.
fn make_stdout_private() -> bool {
    let Ok(file) = io::stdout().as_fd().try_clone_to_owned().map(File::from) else {
        return false;
    };
    file.metadata()
        .is_ok_and(|it| it.is_file() && it.len() == 0)
        && file.set_permissions(Permissions::from_mode(0o600)).is_ok()
}

fn done(name: &str, verb: Verb) -> String {
    match verb {
        Verb::Create => format!("created user `{name}`"),
        Verb::Replace => format!("replaced the password of `{name}`"),
    }
}

fn print(
    args: &PasswordArgs,
    verb: Verb,
    settings: &Settings<'_>,
    text: Option<&str>,
) -> Result<(), Failure> {
    let mut out = Out::stdout();
    match text {
        _ if args.json.json => out.json(&json!({
            "user": settings.user,
            "created": verb == Verb::Create,
            "password": text.map(|_| settings.password),
            "brokers": settings.brokers,
            "security_protocol": settings.protocol(),
            "sasl_mechanism": MECHANISM,
            "ca_file": settings.ca_file,
            "settings": text,
        }))?,
        Some(text) => out.bytes(text.as_bytes())?,
        None => out.line(done(settings.user, verb))?,
    }
    out.flush()
}

/// ACLs of a deleted user with the same name apply again, which may be a surprise.
async fn note_rights(client: &Client, name: &str) {
    let acls = acls::list(client).await.unwrap_or_default();
    let principal = shell_flag("--principal", &rule::principal_argument(name));
    let command = |verb| format!("laminarmq acl {verb} {principal}");
    output::note(if acls.iter().any(|it| it.user() == Some(name)) {
        format!(
            "ACLs for this name exist already: `{}` lists them",
            command("list")
        )
    } else {
        format!(
            "the user needs ACLs, such as: {} --produce --topic TOPIC",
            command("create")
        )
    });
}
