//! OAUTHBEARER, with a provider in this process.

use super::*;
use laminarmq_broker::{Broker, Env, OAuthConfig};
use laminarmq_security::oauth::testing::Signer;
use serde_json::json;
use std::sync::{Arc, Mutex};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::TcpListener;

const OAUTH: Mechanism = Mechanism::OAuthBearer;

fn token(signer: &Signer, user: &str, lifetime_seconds: i64) -> String {
    let exp = Env::system().now_ms() / 1000 + lifetime_seconds;
    signer.sign(&json!({"iss": "provider", "aud": "kafka", "client_id": user, "exp": exp}))
}

fn oauth(jwks: &str) -> OAuthConfig {
    OAuthConfig {
        jwks: jwks.to_owned(),
        issuer: "provider".to_owned(),
        audience: "kafka".to_owned(),
        user_claim: "client_id".to_owned(),
        ca: None,
    }
}

async fn with_keys(jwks: &str) -> Secured {
    Secured::start_with(SaslPlaintext, |config| {
        config.security.oauth = Some(oauth(jwks));
        config.security.external_admin = true;
    })
    .await
}

async fn log_in(node: &Secured, token: &str) -> Result<i64, (ErrorCode, String)> {
    node.connect().await.log_in(OAUTH, "", token).await
}

#[tokio::test]
async fn a_token_names_the_user_and_the_end_of_the_session() {
    let (signer, file) = (Signer::new("one"), tempfile::NamedTempFile::new().unwrap());
    std::fs::write(&file, signer.jwks()).unwrap();
    let node = with_keys(file.path().to_str().unwrap()).await;
    let mut client = node.connect().await;
    let lifetime = client
        .log_in(OAUTH, "", &token(&signer, "admin", 600))
        .await;
    assert!((500_000..=600_000).contains(&lifetime.unwrap()));
    client.create("orders", 1, &[]).await;
    let renewed = client
        .log_in(OAUTH, "", &token(&signer, "admin", 6000))
        .await;
    assert!(renewed.unwrap() > 600_000);

    let invalid = Err((FAILED, r#"{"status":"invalid_token"}"#.to_owned()));
    for (user, lifetime) in [("shop", -1), ("", 600), ("laminarmq-node-1", 600)] {
        assert_eq!(
            log_in(&node, &token(&signer, user, lifetime)).await,
            invalid
        );
    }
    let other = client.log_in(OAUTH, "", &token(&signer, "shop", 600)).await;
    assert_eq!(other, invalid);

    let config = node.config.clone();
    crate::common::stop(node.broker).await;
    std::fs::write(&file, "{}").unwrap();
    let error = Broker::start(config).await.unwrap_err().to_string();
    assert!(error.contains("--oauth-jwks"), "{error}");
}

#[tokio::test]
async fn new_keys_are_downloaded_and_stay_while_the_provider_is_down() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/keys", listener.local_addr().unwrap());
    let (served, mut requests) = tokio::sync::watch::channel(());
    let keys = Arc::new(Mutex::new(None::<String>));
    let published = Arc::clone(&keys);
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let mut lines = BufReader::new(socket).lines();
            while (lines.next_line().await.unwrap()).is_some_and(|it| !it.is_empty()) {}
            let body = published.lock().unwrap().clone();
            served.send_replace(());
            if let Some(body) = body {
                let response = format!("HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{body}");
                let _ = lines.get_mut().write_all(response.as_bytes()).await;
            }
        }
    });
    let node = with_keys(&url).await;
    in_time("a download", requests.changed()).await.unwrap();

    let signer = Signer::new("one");
    *keys.lock().unwrap() = Some(signer.jwks());
    let trying = async {
        // Without keys the broker closes the connection, so that the client retries.
        loop {
            let mut client = node.connect().await;
            client.handshake(1, OAUTH.name()).await;
            let message = sasl::oauth_bearer::encode(&Secret::new(token(&signer, "shop", 600)));
            let auth_bytes = message.into();
            client
                .send(2, &SaslAuthenticateRequest { auth_bytes })
                .await;
            if client.receive_frame().await.is_some() {
                return assert!(is_served(&mut client).await);
            }
        }
    };
    in_time("the keys", trying).await;

    let next = Signer::new("two");
    *keys.lock().unwrap() = Some(next.jwks());
    assert!(log_in(&node, &token(&next, "shop", 600)).await.is_ok());
    *keys.lock().unwrap() = None;
    assert!(log_in(&node, &token(&signer, "shop", 600)).await.is_err());
    assert!(log_in(&node, &token(&next, "shop", 600)).await.is_ok());
    node.stop().await;
}

#[tokio::test]
async fn a_token_does_not_log_in_as_a_built_in_user() {
    let signer = Signer::new("one");
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, signer.jwks()).unwrap();
    let oauth = oauth(file.path().to_str().unwrap());
    let node =
        Secured::start_with(SaslPlaintext, |config| config.security.oauth = Some(oauth)).await;
    for (user, step) in [("admin", "--external-admin"), ("ANONYMOUS", "another name")] {
        let login = log_in(&node, &token(&signer, user, 600)).await;
        assert!(login.is_err_and(|(_, message)| message.contains(step)));
    }
    node.stop().await;
}
