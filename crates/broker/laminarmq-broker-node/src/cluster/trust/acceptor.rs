//! Decides about a TLS connection to the port for nodes, before anything else is read from it.

use super::messages::{KnownKeys, read_short, write_short};
use super::state::{Credential, Trust};
use laminarmq_metadata::{FormerKey, NodeKeys};
use laminarmq_security::Stream;
use laminarmq_security::node::{
    Binding, Confirmation, Greeting, NodeKey, Proof, Verdict, Verifier,
};
use laminarmq_types::access::PublicKey;
use laminarmq_types::ids::NodeId;
use std::io;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

/// Who may send a request.
#[derive(Debug, Clone, Copy)]
pub enum Visitor {
    Node(NodeId),
    /// Its key is not registered, and it has proved the pass.
    Candidate {
        key: PublicKey,
        pass: PublicKey,
    },
}

#[derive(Debug)]
pub enum Admitted {
    /// The hello that follows must name a node for which the credential is valid.
    Link(Stream, Credential),
    Request(Stream, Visitor),
    /// With the id that it has claimed for a link.
    No(Option<NodeId>),
}

/// The public key of a pass whose proof is valid, and the response to that.
type Proved = (PublicKey, Confirmation);

impl Trust {
    /// Has no deadline of its own.
    pub async fn accept(&self, socket: TcpStream) -> io::Result<Admitted> {
        let stand_in = || self.stand_in.get_or_init(NodeKey::generate);
        let own = self.key.as_ref().unwrap_or_else(stand_in);
        let channel = own.accept(socket).await?;
        let mut stream = channel.stream;
        let key = PublicKey(channel.peer);
        let greeting = read_short(&mut stream, Greeting::decode).await?;
        let proved = self.verify(&greeting.proofs, &channel.binding);
        let accepted = Verdict::Accepted(proved.ok().map(|it| it.1)).encode();
        let pass = proved.map(|it| it.0);
        let verdict = match greeting.link_from {
            Some(_) => match self.link_credential(key, pass) {
                Ok(credential) => {
                    write_short(&mut stream, &accepted).await?;
                    return Ok(Admitted::Link(stream, credential));
                }
                Err(verdict) => verdict,
            },
            None => match self.visitor(key, pass) {
                Ok(visitor) => {
                    write_short(&mut stream, &accepted).await?;
                    return Ok(Admitted::Request(stream, visitor));
                }
                Err(verdict) => verdict,
            },
        };
        // The other end need not wait for it.
        let _ = write_short(&mut stream, &verdict.encode()).await;
        let _ = stream.shutdown().await;
        let claimed = greeting.link_from.map(u32::from);
        Ok(Admitted::No(claimed.and_then(NodeId::from_number)))
    }

    fn link_credential(
        &self,
        key: PublicKey,
        pass: Result<PublicKey, Verdict>,
    ) -> Result<Credential, Verdict> {
        let has_secret = self.own_secret().is_some_and(|it| pass == Ok(it.public));
        self.with(|known| match known.book.fate_of(&key) {
            _ if self.key.is_none() => Err(Verdict::NotSecured),
            Some(FormerKey::Removed) => Err(Verdict::Removed),
            Some(FormerKey::Replaced) => Err(Verdict::Replaced(known.book.revision)),
            None if has_secret && known.is_founding() => Ok(Credential::Founder(key)),
            None if known.book.node_of(&key).is_some() || !known.requires_tls() => {
                Ok(Credential::Key(key))
            }
            None => Err(Verdict::Unknown),
        })
    }

    fn visitor(
        &self,
        key: PublicKey,
        pass: Result<PublicKey, Verdict>,
    ) -> Result<Visitor, Verdict> {
        match self.with(|it| (it.book.node_of(&key), it.book.fate_of(&key))) {
            (Some(node), _) => Ok(Visitor::Node(node)),
            (None, Some(FormerKey::Removed)) => Err(Verdict::Removed),
            (None, _) => pass.map(|pass| Visitor::Candidate { key, pass }),
        }
    }

    /// Returns the first valid proof.
    fn verify(&self, proofs: &[Proof], binding: &Binding) -> Result<Proved, Verdict> {
        let passes = self.passes.lock().expect("no holder panics").clone();
        let is_empty = |it: &NodeKeys| it.tokens().next().is_none() && it.secret().is_none();
        let mut verdict = match &passes {
            None if !proofs.is_empty() && !self.founds_with_secret() => Verdict::NotReady,
            Some(it) if self.key.is_none() && is_empty(it) => Verdict::NotSecured,
            _ => Verdict::Unknown,
        };
        for proof in proofs {
            let public = PublicKey(proof.public);
            let Some((verifier, expires_ms)) = self.find(passes.as_deref(), public) else {
                continue;
            };
            let now_ms = u64::try_from(self.env.now_ms()).unwrap_or(u64::MAX);
            match verifier.confirm(proof, binding) {
                Some(_) if expires_ms.is_some_and(|it| it <= now_ms) => verdict = Verdict::Expired,
                Some(confirmation) => return Ok((public, confirmation)),
                None => {}
            }
        }
        Err(verdict)
    }

    fn founds_with_secret(&self) -> bool {
        self.secret.is_some() && self.with(KnownKeys::is_founding)
    }

    /// Returns the verifier of a pass, and its expiry.
    fn find(
        &self,
        passes: Option<&NodeKeys>,
        public: PublicKey,
    ) -> Option<(Verifier, Option<u64>)> {
        // The founders need the secret before the metadata can have it.
        let own = self.own_secret().filter(|_| self.founds_with_secret());
        let own = own.filter(|key| !passes.is_some_and(|passes| passes.is_retired(&key.public)));
        let stored = passes.and_then(NodeKeys::secret).copied();
        let secret = own.into_iter().chain(stored).find(|it| it.public == public);
        let token = || passes?.token(&public);
        let (verifier, expires_ms) = match secret {
            Some(secret) => (secret, None),
            None => token().map(|it| (it.verifier, Some(it.expires_ms)))?,
        };
        let verifier = Verifier {
            public: verifier.public.0,
            confirmation_key: verifier.confirmation_key,
        };
        Some((verifier, expires_ms))
    }
}
