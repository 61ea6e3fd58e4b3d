//! `/config` and `/mode`, of the registry or of a subject.

use axum::body::Body;
use laminarmq_schema::registry::{Applied, Error, Mode, Registry, Settings};
use serde::Deserialize;
use serde_json::{Value, json};

use super::failure::Failure;
use super::query::{self, Query};
use super::update::{Update, named};
use super::view::{Reply, reply};
use crate::api::call::Call;
use laminarmq_broker_services::schemas::change;
use laminarmq_broker_services::security::access::{Cluster, op};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Config,
    Mode,
}

#[derive(Deserialize)]
struct NewMode {
    mode: Option<String>,
}

pub(super) async fn handle(
    call: &Call,
    method: &str,
    kind: &str,
    subject: Option<&str>,
    query: &Query,
    body: Body,
) -> Reply {
    let kind = if kind == "mode" {
        Kind::Mode
    } else {
        Kind::Config
    };
    let subject = subject.map(query::subject).transpose()?;
    match (method, subject) {
        ("GET", None) => {}
        ("GET", Some(subject)) => call.permit_subject(op::Describe, subject)?,
        (_, None) => _ = call.context().permit(op::AlterConfigs, Cluster)?,
        (_, Some(subject)) => call.permit_subject(op::AlterConfigs, subject)?,
    }
    match (method, kind) {
        ("GET", _) => {
            let settings = call.registry(|registry| kind.get(registry, subject, query));
            reply(&kind.show(&settings.await?))
        }
        ("PUT", Kind::Config) => set_config(call, subject, body).await,
        ("PUT", Kind::Mode) => set_mode(call, subject, query, body).await,
        _ => reset(call, kind, subject).await,
    }
}

impl Kind {
    fn without(self, settings: &Settings) -> Settings {
        match self {
            Self::Config => Settings {
                mode: settings.mode,
                ..Settings::default()
            },
            Self::Mode => Settings {
                mode: None,
                ..settings.clone()
            },
        }
    }

    fn get(
        self,
        registry: &Registry,
        subject: Option<&str>,
        query: &Query,
    ) -> Result<Settings, Error> {
        let effective = registry.settings(subject);
        if subject.is_none() || query.flag("defaultToGlobal") {
            return Ok(effective);
        }
        let own = registry.own_settings(subject);
        match self {
            // A copy of the subject's config must not fix the rules that it inherits.
            _ if self.without(&own) != own => Ok(effective.with_extended(own.extended())),
            Self::Config => Err(Error::NoCompatibility),
            Self::Mode => Err(Error::NoMode),
        }
    }

    fn show(self, settings: &Settings) -> Value {
        if self == Self::Mode {
            return json!({ "mode": settings.mode.unwrap_or_default() });
        }
        let mut shown = json!(settings.extended());
        shown["compatibilityLevel"] = json!(settings.compatibility.unwrap_or_default());
        shown["normalize"] = json!(settings.normalize);
        if let Some(members) = shown.as_object_mut() {
            members.retain(|_, value| !value.is_null());
        }
        shown
    }
}

async fn set_config(call: &Call, subject: Option<&str>, body: Body) -> Reply {
    let (members, _memory) = query::json(call, body).await?;
    let update = Update::parse(&members)?;
    if let Some(target) = update.alias() {
        if subject.is_none() {
            return Err(Error::NotPermitted("only a subject can have an alias").into());
        }
        call.permit_subject(op::Describe, target)?;
    }
    let given = update.to_json();
    edit(
        call,
        subject,
        &update.summary(),
        move |registry, subject| Ok(update.apply(registry.own_settings(subject))),
    )
    .await?;
    reply(&given)
}

async fn set_mode(call: &Call, subject: Option<&str>, query: &Query, body: Body) -> Reply {
    let (NewMode { mode }, _) = query::json(call, body).await?;
    let mode: Mode = mode.as_deref().and_then(named).ok_or(Error::InvalidMode)?;
    let is_forced = query.flag("force");
    let given = json!({ "mode": mode });
    let action = format!("set {given}");
    edit(call, subject, &action, move |registry, subject| {
        let own = registry.own_settings(subject);
        let begins_import = mode == Mode::Import && own.mode != Some(mode);
        if begins_import && !is_forced && registry.has_versions(subject) {
            return Err(Error::NotPermitted(
                "there are schemas already; add force=true to import beside them",
            ));
        }
        Ok(Settings {
            mode: Some(mode),
            ..own
        })
    })
    .await?;
    reply(&given)
}

async fn reset(call: &Call, kind: Kind, subject: Option<&str>) -> Reply {
    let action = match kind {
        Kind::Config => "reset config",
        Kind::Mode => "reset mode",
    };
    let before = edit(call, subject, action, move |registry, subject| {
        let own = registry.own_settings(subject);
        let rest = kind.without(&own);
        match subject {
            Some(name) if rest == own => Err(Error::UnknownSubject(name.to_owned())),
            _ => Ok(rest),
        }
    });
    reply(&kind.show(&before.await?))
}

/// Returns the settings before the change.
async fn edit(
    call: &Call,
    subject: Option<&str>,
    action: &str,
    new: impl Fn(&Registry, Option<&str>) -> Result<Settings, Error> + Send + Sync + 'static,
) -> Result<Settings, Failure> {
    let name = subject.map(str::to_owned);
    let applied = change(call.context(), subject, action, move |catalog| {
        let registry = catalog.read();
        let settings = new(&registry, name.as_deref())?;
        registry.plan_settings(name.as_deref(), settings, catalog.bytes_max())
    });
    let Applied::Configured { before } = applied.await? else {
        unreachable!("the outcome of a change of settings")
    };
    Ok(before)
}
