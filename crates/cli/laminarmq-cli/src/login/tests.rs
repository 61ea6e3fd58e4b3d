use std::ffi::OsString;

use laminarmq_security::Secret;
use laminarmq_security::sasl::Mechanism;
use laminarmq_security::sasl::scram::Hash;
use laminarmq_security::tls::Pem;
use laminarmq_security::tls::testing::Ca;

use super::*;

const MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";

fn of_file(content: impl AsRef<[u8]>) -> Result<Settings, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, content).unwrap();
    kafka_file::read(file.path()).map_err(|it| it.render(false).unwrap())
}

fn user(name: &str, password: Option<&str>) -> Settings {
    Settings {
        user: Some(name.to_owned()),
        password: password.map(|it| Password::Text(Secret::new(it))),
        ..Settings::default()
    }
}

fn layers<const N: usize>(sources: [Settings; N]) -> Layers {
    let sources = sources.into_iter().map(|it| Layers::of(it).unwrap());
    sources.fold(Layers::default(), Layers::then)
}

#[test]
fn credentials_are_read_as_java_and_librdkafka_read_them() {
    let jaas = |options: &str| format!("sasl.jaas.config={MODULE} required {options}");
    for (text, password) in [
        (jaas(r#"username="shop" password="a=b;c #d";"#), "a=b;c #d"),
        (
            jaas("username='shop' password='say \"hi\"' ;  \r\n\r\n"),
            "say \"hi\"",
        ),
        (
            jaas("\\\r\n   username = shop \\\n\tpassword=word-1;"),
            "word-1",
        ),
        (
            jaas(r#"username="shop" password="q\\"b\\\\t\\101";"#),
            "q\"b\\tA",
        ),
        (
            jaas(r#"username="shop" password="\u00e4\ud83d\ude00é";"#),
            "ä😀é",
        ),
        (
            jaas(r#"/* old */ username="shop" password="http://x" // new"#),
            "http://x",
        ),
        (
            format!(
                "\u{feff}# a comment \\\n  sasl.jaas.config : {MODULE} required username=\"shop\" password=\"x\";"
            ),
            "x",
        ),
        (
            String::from(
                "! old\nsasl.username=a\nsasl.username = shop \nsasl.password=a\\user\\\nacks=all",
            ),
            "a\\user\\",
        ),
    ] {
        assert_eq!(of_file(&text), Ok(user("shop", Some(password))), "{text}");
    }
    let latin = b"sasl.username=shop\nsasl.password=p\xe4ss";
    assert_eq!(of_file(latin), Ok(user("shop", Some("päss"))));
}

#[test]
fn stores_are_files_or_text_within_the_file() {
    let ca = Ca::new("ca");
    let client = ca.client("CN=shop");
    let inline = |pem: &str| pem.trim().replace('\n', " \\\n  ");
    let settings = of_file(format!(
        "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.certificates={}\nssl.keystore.key={}\n\
         ssl.keystore.certificate.chain={}\nssl.endpoint.identification.algorithm=\nsasl.mechanism=GSSAPI\n",
        inline(&ca.pem()),
        client.key.replace('\n', "\\n"),
        inline(&client.cert),
    ));
    let settings = settings.unwrap();
    assert_eq!(settings.verify_host, Some(false));
    let security = layers([settings]).security().unwrap();
    assert!(security.tls.is_some() && security.login.is_none());
    let settings = of_file("ssl.ca.location=/a b/ca.pem\nsasl.mechanisms=scram-sha-256\n").unwrap();
    assert_eq!(settings.ca, Some(Pem::File("/a b/ca.pem".into())));
    assert_eq!(settings.mechanism, Some(Mechanism::Scram(Hash::Sha256)));
    assert_eq!(settings.verify_host, None);
}

#[test]
fn errors_of_a_file_name_the_key_and_no_secret() {
    for (text, says) in [
        (
            format!("sasl.jaas.config={MODULE} required username=\"a\" password=\"hunter2;"),
            "`sasl.jaas.config`: want",
        ),
        (
            format!(
                "sasl.jaas.config={MODULE} required \\ \n username=\"a\" password=\"hunter2\";"
            ),
            "nothing after it",
        ),
        (
            String::from("sasl.jaas.config=hunter2.Krb5LoginModule required;"),
            "only ScramLoginModule",
        ),
        (
            String::from("security.protocol=SSL\\\nsasl.password=hunter2"),
            "`security.protocol`: want",
        ),
        (
            String::from("sasl.mechanism=GSSAPI\\\nsasl.password=hunter2"),
            "Kerberos",
        ),
        (
            String::from("\nssl.key.password=hunter2\\user"),
            "line 2 has an invalid",
        ),
        (
            String::from("config.providers=env\nsasl.password=${env:hunter2}"),
            "config providers",
        ),
        (
            String::from("-----BEGIN PRIVATE KEY-----\nhunter2"),
            "not a file of KEY=VALUE",
        ),
    ] {
        let error = of_file(&text).unwrap_err();
        assert!(
            error.contains(says) && !error.contains("hunter2"),
            "{error}"
        );
    }
}

#[test]
fn a_login_has_tls_unless_a_protocol_says_otherwise() {
    let trusting = Settings {
        ca: Some(Pem::Text(Secret::new(Ca::new("ca").pem()))),
        ..Settings::default()
    };
    let named = |protocol| Settings {
        protocol: Some(protocol),
        ..Settings::default()
    };
    let shop = || user("shop", Some("x"));
    let has = |layers: Layers| {
        let security = layers.security().unwrap();
        (security.tls.is_some(), security.login.is_some())
    };
    assert_eq!(has(layers([])), (false, false));
    // It fails where the system has no authorities.
    assert!(
        layers([shop()])
            .security()
            .map_or(true, |it| it.tls.is_some())
    );
    assert_eq!(has(layers([trusting.clone()])), (true, false));
    assert_eq!(has(layers([shop(), trusting.clone()])), (true, true));
    assert_eq!(
        has(layers([shop(), named(SecurityProtocol::SaslPlaintext)])),
        (false, true)
    );
    assert_eq!(
        has(layers([
            named(SecurityProtocol::Plaintext),
            shop(),
            trusting
        ])),
        (false, false)
    );
}

#[test]
fn only_a_command_without_credentials_is_the_operator() {
    let operator = Settings {
        protocol: Some(SecurityProtocol::SaslSsl),
        ca: Some(Pem::Text(Secret::new(Ca::new("ca").pem()))),
        ..user("operator", Some("x"))
    };
    let empty_file = tempfile::NamedTempFile::new().unwrap();
    let with = |change: &dyn Fn(&mut Settings)| {
        let mut settings = Settings::default();
        change(&mut settings);
        let mut layers = layers([settings]);
        layers.add_local(operator.clone(), true).unwrap();
        let security = layers.security().ok()?;
        assert!(security.tls.is_some());
        security.user().map(String::from)
    };
    assert_eq!(with(&|_| {}).as_deref(), Some("operator"));
    assert_eq!(
        with(&|it| *it = user("shop", Some("y"))).as_deref(),
        Some("shop")
    );
    assert_eq!(
        with(&|it| it.password = Some(Password::File("password".into()))),
        None
    );
    assert_eq!(with(&|it| it.file = Some(empty_file.path().into())), None);
    assert_eq!(with(&|it| it.protocol = Some(SecurityProtocol::Ssl)), None);
}

#[test]
fn secrets_among_the_arguments_are_rejected_without_an_echo() {
    let check = |typed: &str| {
        let words: Vec<_> = typed.split(' ').map(OsString::from).collect();
        reject_secrets(&words, &["--value"]).map_err(|it| it.render(false).unwrap())
    };
    for typed in [
        "topic list --password hunter2",
        "--password=hunter2 topic list",
        "kcat -L -X sasl.password=hunter2",
        "kcat -L -Xsasl.password=hunter2",
        "rpk topic list -X pass=hunter2",
        "consume t --consumer-property=sasl.jaas.config=hunter2",
    ] {
        let error = check(typed).unwrap_err();
        assert!(
            error.contains("--password-file") && !error.contains("hunter2"),
            "{error}"
        );
    }
    for typed in [
        "produce t --value --password",
        "produce t -H pass=1",
        "topic list --password-file f",
    ] {
        assert_eq!(check(typed), Ok(()));
    }
}
