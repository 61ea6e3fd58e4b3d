//! Translates TLS, logins and authorization. As in Kafka, a setting has no effect unless a listener has its protocol.

use laminarmq_broker::{AclMode, SecurityProtocol};

use super::given::{Given, Value};
use super::listeners::Listeners;
use super::translation::Translation;
use super::users;
use crate::config::security::parse_users;

const AUTHORIZERS: [&str; 3] = [
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "kafka.security.authorizer.AclAuthorizer",
    "kafka.security.auth.SimpleAclAuthorizer",
];
const JWKS: &str = "sasl.oauthbearer.jwks.endpoint.url";

pub(super) fn translate(
    given: &Given,
    listeners: &Listeners<'_>,
    is_own: &dyn Fn(&str) -> bool,
    out: &mut Translation,
) -> Result<(), String> {
    let key_store =
        pem_file("ssl.keystore", given)?.filter(|_| listeners.any(SecurityProtocol::has_tls));
    out.copy("tls-cert", key_store);
    out.copy("tls-key", key_store);
    let has_certificates = translate_client_certificates(given, listeners, is_own, out)?;
    check_mechanisms(given, is_own)?;
    let has_sasl = listeners.any(SecurityProtocol::has_sasl);
    if has_sasl {
        translate_sasl(given, out)?;
        users::translate(given, listeners, out)?;
    } else if let Some(users) = given.first_of(&["client.users", "sasl.jaas.config"]) {
        out.warnings
            .push(users.problem(
                "these users are not created, because none of Kafka's listeners has SASL",
            ));
    }
    let has_logins = has_sasl || has_certificates;
    let Some(authorizer) = given.get("authorizer.class.name") else {
        if let Some(from) = listeners
            .listen_from
            .filter(|_| has_logins && !is_own("secure"))
        {
            out.set("acl-mode", "log", from);
        }
        return Ok(());
    };
    if !AUTHORIZERS.contains(&authorizer.text.as_str()) {
        return Err(authorizer.problem("only Kafka's own authorizers are supported"));
    }
    let allows_all = given
        .get("allow.everyone.if.no.acl.found")
        .filter(|it| it.text.eq_ignore_ascii_case("true"));
    let trusts_anonymous = given.get("super.users").is_some_and(|users| {
        users
            .text
            .split(';')
            .any(|user| user.trim() == "User:ANONYMOUS")
    });
    if let Some(value) =
        allows_all.filter(|_| has_logins && is_own("secure") && !is_own("acl-mode"))
    {
        return Err(value.problem(
            "it would open a broker with `secure` to all users; remove it, or set `acl-mode`",
        ));
    }
    if has_logins {
        enforce_acls(authorizer, given, out);
        if let Some(value) = allows_all {
            out.set("acl-mode", AclMode::AllowIfNone.name(), value);
        }
    } else if is_own("secure") && (allows_all.is_some() || trusts_anonymous) {
        out.warnings.push(
            authorizer.problem("ignored, because `secure` enforces the ACLs for all clients"),
        );
    } else if trusts_anonymous {
        enforce_acls(authorizer, given, out);
        out.warnings.push(authorizer.problem("every client may do everything, because no listener has logins and User:ANONYMOUS is a super user"));
    } else if allows_all.is_some() {
        // Such a broker rejects each new ACL, so it allows nothing that Kafka would deny.
        out.warnings.push(authorizer.problem("every client may do everything, and ACLs cannot be created, because no listener has logins"));
    } else {
        return Err(authorizer.problem(
            "ACLs apply only if a listener has logins; add one with SASL, or remove this setting",
        ));
    }
    Ok(())
}

fn enforce_acls(authorizer: &Value, given: &Given, out: &mut Translation) {
    out.set("acl-mode", "enforce", authorizer);
    // Kafka has no super user by default, not even `admin`.
    match given.get("super.users") {
        Some(users) => {
            out.set("super-users", &users.text, users);
            // In Kafka, the name stands for every kind of login.
            if parse_users(&users.text).is_ok_and(|names| names.contains("admin")) {
                out.set("external-admin", "true", users);
            }
        }
        None => out.set("super-users", "", authorizer),
    }
}

fn pem_file<'a>(store: &str, given: &'a Given) -> Result<Option<&'a Value>, String> {
    let is_pem = given
        .get(&format!("{store}.type"))
        .is_some_and(|it| it.has("PEM"));
    match given.get(&format!("{store}.location")) {
        Some(location) if !is_pem => Err(location.problem(format_args!(
            "JKS and PKCS#12 are not supported; convert the file as docs/operations/security.md describes, and set {store}.type=PEM"
        ))),
        location => Ok(location),
    }
}

/// Returns whether clients log in with certificates.
fn translate_client_certificates(
    given: &Given,
    listeners: &Listeners<'_>,
    is_own: &dyn Fn(&str) -> bool,
    out: &mut Translation,
) -> Result<bool, String> {
    let Some(demand) = given
        .get("ssl.client.auth")
        .filter(|it| !it.text.eq_ignore_ascii_case("none"))
    else {
        return Ok(false);
    };
    if !demand.text.eq_ignore_ascii_case("required") {
        return Err(demand.problem("only `required` and `none` are supported"));
    }
    if !listeners.any(|it| it == SecurityProtocol::Ssl) && !is_own("security") {
        out.warnings
            .push(demand.problem("it has no effect, because no listener has the protocol SSL"));
        return Ok(false);
    }
    let authorities = pem_file("ssl.truststore", given)?;
    if authorities.is_none() && !is_own("tls-client-ca") {
        return Err(
            demand.problem("name the authorities of the clients in ssl.truststore.location")
        );
    }
    out.copy("tls-client-ca", authorities);
    out.copy(
        "tls-principal-rules",
        given.get("ssl.principal.mapping.rules"),
    );
    Ok(true)
}

fn check_mechanisms(given: &Given, is_own: &dyn Fn(&str) -> bool) -> Result<(), String> {
    for (_, list) in given
        .iter()
        .filter(|(name, _)| name.ends_with("sasl.enabled.mechanisms"))
    {
        for mechanism in list.items() {
            match mechanism.to_ascii_uppercase().as_str() {
                "PLAIN" | "SCRAM-SHA-256" | "SCRAM-SHA-512" => {}
                "OAUTHBEARER" if given.get(JWKS).is_some() || is_own("oauth-jwks") => {}
                "OAUTHBEARER" => {
                    return Err(list.problem(format_args!(
                        "OAUTHBEARER needs signed tokens, and their keys in {JWKS}"
                    )));
                }
                _ => {
                    return Err(list.problem(
                        "only PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER are supported",
                    ));
                }
            }
        }
    }
    Ok(())
}

fn translate_sasl(given: &Given, out: &mut Translation) -> Result<(), String> {
    if let Some(value) = given.get("connections.max.reauth.ms")
        && let milliseconds @ 1.. = value.number()?
    {
        out.set("session-max", format!("{milliseconds}ms"), value);
    }
    if let Some(keys) = given.get(JWKS) {
        out.set(
            "oauth-jwks",
            keys.text
                .trim_start_matches("file://")
                .trim_start_matches("file:"),
            keys,
        );
    }
    out.copy(
        "oauth-issuer",
        given.get("sasl.oauthbearer.expected.issuer"),
    );
    out.copy(
        "oauth-audience",
        given.get("sasl.oauthbearer.expected.audience"),
    );
    out.copy(
        "oauth-user-claim",
        given.get("sasl.oauthbearer.sub.claim.name"),
    );
    Ok(())
}
