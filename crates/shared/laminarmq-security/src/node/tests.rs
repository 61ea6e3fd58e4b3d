use super::*;
use crate::Secret;
use std::num::NonZeroU32;
use tokio::net::{TcpListener, TcpStream};

async fn connect(client: &NodeKey, server: &NodeKey) -> (Channel, Channel) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let socket = TcpStream::connect(listener.local_addr().unwrap()).await;
    let accepted = listener.accept().await.unwrap().0;
    let (opened, accepted) = tokio::join!(client.connect(socket.unwrap()), server.accept(accepted));
    (opened.unwrap(), accepted.unwrap())
}

#[tokio::test]
async fn a_proof_and_its_confirmation_count_on_one_connection_only() {
    let (one, two) = (NodeKey::generate(), NodeKey::generate());
    let (client, server) = connect(&NodeKey::from_text(&one.to_text()).unwrap(), &two).await;
    assert_eq!((server.peer, client.peer), (one.public(), two.public()));
    let (other, _) = connect(&one, &two).await;

    let (made, text) = Pass::generate();
    let (pass, foreign) = (Pass::from_token(&text).unwrap(), Pass::generate().0);
    let (verifier, proof) = (made.verifier(), pass.prove(&client.binding));
    let confirmation = verifier.confirm(&proof, &server.binding).unwrap();
    assert!(pass.is_confirmed(&confirmation, &client.binding));

    assert_eq!(verifier.confirm(&proof, &other.binding), None);
    assert_eq!(foreign.verifier().confirm(&proof, &server.binding), None);
    assert!(!pass.is_confirmed(&confirmation, &other.binding));
    assert!(!foreign.is_confirmed(&confirmation, &client.binding));
}

#[test]
fn wrong_files_get_their_own_errors() {
    let (pass, text) = Pass::generate();
    let read = |text: &str| Pass::from_token(&Secret::new(text)).map(|it| it.verifier().id());
    let text = text.expose();
    assert_eq!(read(&format!(" {text}\t")), Ok(pass.verifier().id()));
    assert_eq!(read("password"), Err(PassError::NoToken));
    let flipped = if text.ends_with('0') { '1' } else { '0' };
    let changed = format!("{}{flipped}", &text[..text.len() - 1]);
    for wrong in [&text[..40], &changed, &format!("{text}00"), "lmq-"] {
        assert_eq!(read(wrong), Err(PassError::Changed));
    }
    let short = Secret::new(format!(" {}", "é".repeat(SECRET_CHARACTERS_MIN - 1)));
    assert_eq!(Pass::from_secret(&short).err(), Some(PassError::Short));
    assert!(!format!("{pass:?}").contains(&text[text.len() - 64..]));
}

#[test]
fn greetings_and_verdicts_round_trip_and_have_one_length() {
    let proof = Pass::generate().0.prove(&Binding([7; 32]));
    for count in 0..=2 {
        let greeting = Greeting {
            link_from: NonZeroU32::new(count),
            proofs: vec![proof.clone(); count as usize],
        };
        let bytes = greeting.encode();
        assert_eq!(Greeting::decode(&bytes), Some(greeting));
        assert_eq!(Greeting::decode(&bytes[1..]), None);
    }
    assert_eq!(Greeting::decode(&[0; GREETING_BYTES_MAX + 96]), None);
    for verdict in [
        Verdict::Accepted(None),
        Verdict::Accepted(Some(Confirmation([9; 32]))),
        Verdict::Unknown,
        Verdict::NotReady,
        Verdict::NotSecured,
        Verdict::Expired,
        Verdict::Removed,
        Verdict::Replaced(1 << 40),
    ] {
        let bytes = verdict.encode();
        assert_eq!(Verdict::decode(&bytes), Some(verdict));
        assert_eq!(Verdict::decode(&[&bytes[..], &[0]].concat()), None);
    }
}
