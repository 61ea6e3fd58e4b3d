use super::assert_says;
use crate::tls::{Certificate, PrincipalRules, SubjectFlaw, subject_flaw};
use rcgen::{CertificateParams, DistinguishedName, DnType, DnValue, KeyPair};

#[test]
fn a_subject_is_rendered_as_java_does() {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    let email = DnType::CustomDnType(vec![1, 2, 840, 113_549, 1, 9, 1]);
    let parts = [
        (
            DnType::CountryName,
            DnValue::PrintableString("DE".try_into().unwrap()),
        ),
        (
            DnType::OrganizationName,
            DnValue::BmpString("Bär, Inc.".try_into().unwrap()),
        ),
        (DnType::CommonName, " a+b=\"c\" \0#d ".into()),
        (email, DnValue::Ia5String("a@b".try_into().unwrap())),
    ];
    for (kind, value) in parts {
        params.distinguished_name.push(kind, value);
    }
    let signed = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
    assert_eq!(
        Certificate::parse(signed.der()).unwrap().subject,
        r#"1.2.840.113549.1.9.1=#1603614062,CN=\ a\+b\=\"c\" \00\#d\ ,O=Bär\, Inc.,C=DE"#
    );
}

#[test]
fn rules_give_the_users_that_they_give_in_kafka() {
    let several = "RULE:^CN=(.*?),OU=apps.*$/$1/,\n  RULE:^cn=(.*)$/$1/U ,, RULE:^CN=(.*?),O=(.*?)$/$1@$2/L,DEFAULT,";
    let cases = [
        ("DEFAULT", "CN=a,O=b", Some("CN=a,O=b")),
        ("DEFAULT", "", None),
        (several, "CN=Shop,OU=apps,O=x", Some("Shop")),
        (several, "CN=Ann,O=Corp", Some("ann@corp")),
        (several, "O=Corp", Some("O=Corp")),
        ("RULE:CN=(a)/$1/", "CN=a,O=b", None),
        ("RULE:CN=a|O=b/x/", "CN=admin", None),
        ("RULE:CN=(.*)/$1_svc$12/U", "CN=a", Some("A_SVCA2")),
        (r"RULE:CN=(.*)/$1$2\$\//", "CN=a", Some("a$2$/")),
        (
            r"RULE:CN=spiffe:\/\/(?<id>.*)/${id}/",
            "CN=spiffe://a",
            Some("a"),
        ),
        (r"RULE:CN=(\w+)/$1/", "CN=ädmin", None),
        (
            r"RULE:\QCN=a.\E([\d\p{Lower}]+)\>/$1/",
            "CN=a.b1>",
            Some("b1"),
        ),
        ("RULE:CN=(x)?.*/$1/", "CN=a", None),
        ("RULE:.*/x/", "CN=a", Some("xx")),
    ];
    for (rules, subject, user) in cases {
        let found = PrincipalRules::parse(rules).unwrap().user(subject);
        assert_eq!(found.as_deref().ok(), user, "{rules} for {subject}");
    }
}

#[test]
fn invalid_rules_are_rejected_with_their_place() {
    let cases = [
        (" ", "rule 1 starts with neither"),
        ("DEFAULT,default", "rule 2 starts with neither"),
        ("RULE:CN=(.*)/$1", "no / after its replacement"),
        ("RULE:CN=(.*)/$1/LU", "followed by 'U'"),
        ("RULE:a)|(b/x/", "invalid pattern"),
        ("RULE:(?!a).*/x/", "look-around"),
        ("RULE:.*/$1/", "names no group"),
    ];
    for (rules, words) in cases {
        assert_says(PrincipalRules::parse(rules), words);
    }
}

#[test]
fn subjects_as_tools_print_them_are_recognized() {
    for (name, flaw) in [
        ("CN=shop, O=Example", SubjectFlaw::Spaces),
        ("O = Example, CN = shop", SubjectFlaw::Spaces),
        ("/O=Example/CN=shop", SubjectFlaw::Slashes),
        ("CN=shop,O=\"Example, Inc.\"", SubjectFlaw::Quoting),
        ("CN=shop,O=Example, Inc.", SubjectFlaw::Quoting),
        ("EMAILADDRESS=a@b,CN=shop", SubjectFlaw::Keyword),
        ("subject=CN=shop", SubjectFlaw::Keyword),
        ("cn=shop", SubjectFlaw::Keyword),
    ] {
        assert_eq!(subject_flaw(name), Some(flaw), "{name}");
    }
    for name in [
        "shop",
        "Doe, Jane",
        "c2hvcA==",
        "c2hv/c==",
        "CN=*.example.com",
        "CN=a b+UID=7,O=c",
        r#"1.2.840.113549.1.9.1=#1603614062,CN=\ a\+b\=\"c\" \00\#d\ ,O=Bär\, Inc.,C=DE"#,
    ] {
        assert_eq!(subject_flaw(name), None, "{name}");
    }
}
