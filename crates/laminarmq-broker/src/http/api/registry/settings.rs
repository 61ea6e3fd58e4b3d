//! `/config` and `/mode`, of the registry or of a subject.

use super::Failure;
use super::query::{self, Query};
use super::view::{Reply, reply};
use crate::http::api::Call;
use crate::services::schemas::change;
use crate::services::security::access::{Cluster, op};
use axum::body::Body;
use laminarmq_schema::registry::{Applied, Error, Mode, Registry, Settings};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Config,
    Mode,
}

#[derive(Deserialize)]
struct Update {
    compatibility: Option<String>,
    normalize: Option<bool>,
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
    let (kind, subject) = (
        if kind == "mode" {
            Kind::Mode
        } else {
            Kind::Config
        },
        subject.map(query::subject).transpose()?,
    );
    match (method, subject) {
        ("GET", None) => {}
        ("GET", Some(subject)) => call.permit_subject(op::Describe, subject)?,
        (_, None) => _ = call.context().permit(op::AlterConfigs, Cluster)?,
        (_, Some(subject)) => call.permit_subject(op::AlterConfigs, subject)?,
    }
    let shown = match method {
        "GET" => kind.show(call.registry(|it| kind.get(it, subject, query)).await?),
        "PUT" => {
            put(
                call,
                kind,
                subject,
                query::json(call, body).await?.0,
                query.flag("force"),
            )
            .await?
        }
        _ => {
            let name = subject.map(str::to_owned);
            let action = match kind {
                Kind::Config => "reset config",
                Kind::Mode => "reset mode",
            };
            kind.show(
                edit(call, subject, action, move |registry| {
                    let own = registry.own_settings(name.as_deref());
                    (name.is_none() || kind.without(own) != own)
                        .then(|| kind.without(own))
                        .ok_or_else(|| Error::UnknownSubject(name.clone().unwrap_or_default()))
                })
                .await?,
            )
        }
    };
    reply(&shown)
}

impl Kind {
    fn without(self, settings: Settings) -> Settings {
        match self {
            Self::Config => Settings {
                mode: settings.mode,
                ..Settings::default()
            },
            Self::Mode => Settings {
                mode: None,
                ..settings
            },
        }
    }

    fn get(
        self,
        registry: &Registry,
        subject: Option<&str>,
        query: &Query,
    ) -> Result<Settings, Error> {
        let own = registry.own_settings(subject);
        match self {
            _ if subject.is_none() || query.flag("defaultToGlobal") || self.without(own) != own => {
                Ok(registry.settings(subject))
            }
            Self::Config => Err(Error::NoCompatibility),
            Self::Mode => Err(Error::NoMode),
        }
    }

    fn show(self, settings: Settings) -> Value {
        match (
            self,
            settings.compatibility.unwrap_or_default(),
            settings.normalize,
        ) {
            (Self::Mode, ..) => json!({ "mode": settings.mode.unwrap_or_default() }),
            (Self::Config, level, None) => json!({ "compatibilityLevel": level }),
            (Self::Config, level, Some(normalize)) => {
                json!({ "compatibilityLevel": level, "normalize": normalize })
            }
        }
    }
}

fn named<T: DeserializeOwned>(name: &str) -> Option<T> {
    serde_json::from_value(name.trim().to_uppercase().into()).ok()
}

async fn put(
    call: &Call,
    kind: Kind,
    subject: Option<&str>,
    update: Update,
    is_forced: bool,
) -> Result<Value, Failure> {
    let name = subject.map(str::to_owned);
    if kind == Kind::Mode {
        let mode: Mode = update
            .mode
            .as_deref()
            .and_then(named)
            .ok_or(Error::InvalidMode)?;
        let given = json!({ "mode": mode });
        edit(call, subject, &format!("set {given}"), move |registry| {
            let own = registry.own_settings(name.as_deref());
            match mode == Mode::Import
                && own.mode != Some(mode)
                && !is_forced
                && registry.has_versions(name.as_deref())
            {
                true => Err(Error::NotPermitted(
                    "there are schemas already; add force=true to import beside them",
                )),
                false => Ok(Settings {
                    mode: Some(mode),
                    ..own
                }),
            }
        })
        .await?;
        return Ok(given);
    }
    let (compatibility, normalize) = (
        update
            .compatibility
            .map(|it| named(&it).ok_or(Error::InvalidCompatibility))
            .transpose()?,
        update.normalize,
    );
    if compatibility.is_none() && normalize.is_none() {
        return Err(Error::NotPermitted("only compatibility and normalize can be set").into());
    }
    let given = [
        ("compatibility", json!(compatibility)),
        ("normalize", json!(normalize)),
    ];
    let given: Value = given.into_iter().filter(|it| !it.1.is_null()).collect();
    edit(call, subject, &format!("set {given}"), move |registry| {
        let own = registry.own_settings(name.as_deref());
        Ok(Settings {
            compatibility: compatibility.or(own.compatibility),
            normalize: normalize.or(own.normalize),
            ..own
        })
    })
    .await?;
    Ok(given)
}

/// Returns the settings before the change.
async fn edit(
    call: &Call,
    subject: Option<&str>,
    action: &str,
    new: impl Fn(&Registry) -> Result<Settings, Error> + Send + Sync + 'static,
) -> Result<Settings, Failure> {
    let name = subject.map(str::to_owned);
    let applied = change(call.context(), subject, action, move |catalog| {
        let registry = catalog.read();
        registry.plan_settings(name.as_deref(), new(&registry)?, catalog.bytes_max())
    });
    let Applied::Configured { before } = applied.await? else {
        unreachable!("the outcome of a change of settings")
    };
    Ok(before)
}
