//! The key of a node, and TLS 1.3 with it as a raw public key (RFC 7250). There are no names, no expiry and no resumption.

use super::seed_from_hex;
use crate::{ReadAhead, Secret, Stream, random};
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{AlwaysResolvesClientRawPublicKeys, Resumption};
use rustls::crypto::aws_lc_rs::{cipher_suite, default_provider, sign::any_eddsa_type};
use rustls::crypto::{CryptoProvider, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{AlwaysResolvesServerRawPublicKeys, NoServerSessionStorage};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{
    CertificateError, ClientConfig, ConnectionCommon, DigitallySignedStruct, DistinguishedName,
    Error, ServerConfig, SignatureScheme,
};
use std::sync::Arc;
use std::{fmt, io};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};
use zeroize::Zeroizing;

const PROTOCOL: &[u8] = b"laminarmq-node/1";
const EXPORTER_LABEL: &[u8] = b"EXPORTER-laminarmq-node-pass";

/// What precedes the 32 bytes of an Ed25519 key in its `SubjectPublicKeyInfo` (RFC 8410).
const KEY_PREFIX: [u8; 12] = [0x30, 0x2a, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 3, 0x21, 0];

/// An Ed25519 key.
pub struct NodeKey {
    seed: Zeroizing<[u8; 32]>,
    public: [u8; 32],
    acceptor: TlsAcceptor,
    connector: TlsConnector,
}

/// A value that only the two ends of one TLS connection know. A proof that covers it is useless on any other connection.
#[derive(Clone)]
pub struct Binding(pub(super) [u8; 32]);

/// A connection after the TLS handshake.
#[derive(Debug)]
pub struct Channel {
    pub stream: Stream,
    /// The other end has the private key for it. Nothing else is known about that end.
    pub peer: [u8; 32],
    pub binding: Binding,
}

impl NodeKey {
    pub fn generate() -> Self {
        Self::from_seed(Zeroizing::new(random()))
    }

    /// Reads the result of [`Self::to_text`].
    pub fn from_text(text: &Secret) -> Option<Self> {
        seed_from_hex(text.expose().trim()).map(Self::from_seed)
    }

    pub fn to_text(&self) -> Secret {
        Secret::new(hex::encode(self.seed.as_slice()))
    }

    pub fn public(&self) -> [u8; 32] {
        self.public
    }

    fn from_seed(seed: Zeroizing<[u8; 32]>) -> Self {
        let pair = key_pair(&seed);
        let public = public_key(&pair);
        let document = pair.to_pkcs8v1().expect("every key has this form");
        let signer = any_eddsa_type(&PrivatePkcs8KeyDer::from(document.as_ref()));
        let key = Arc::new(CertifiedKey::new(
            vec![[&KEY_PREFIX[..], &public].concat().into()],
            signer.expect("the same library has written it"),
        ));
        let provider = Arc::new(CryptoProvider {
            cipher_suites: vec![
                cipher_suite::TLS13_AES_128_GCM_SHA256,
                cipher_suite::TLS13_CHACHA20_POLY1305_SHA256,
            ],
            ..default_provider()
        });
        Self {
            seed,
            public,
            acceptor: Arc::new(server_config(&provider, Arc::clone(&key))).into(),
            connector: Arc::new(client_config(&provider, key)).into(),
        }
    }

    /// Has no deadline of its own.
    pub async fn accept(&self, socket: TcpStream) -> io::Result<Channel> {
        let stream = self.acceptor.accept(ReadAhead::new(socket)).await?;
        let (peer, binding) = identify(stream.get_ref().1)?;
        Ok(Channel {
            stream: Stream::tls(stream),
            peer,
            binding,
        })
    }

    /// Has no deadline of its own.
    pub async fn connect(&self, socket: TcpStream) -> io::Result<Channel> {
        let name = ServerName::from(socket.peer_addr()?.ip());
        let stream = self.connector.connect(name, ReadAhead::new(socket)).await?;
        let (peer, binding) = identify(stream.get_ref().1)?;
        Ok(Channel {
            stream: Stream::tls(stream),
            peer,
            binding,
        })
    }
}

/// Whether a handshake has failed because the other end has responded, but not as a node.
pub fn is_other_protocol(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|it| it.is::<Error>())
}

pub(super) fn key_pair(seed: &[u8; 32]) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(seed).expect("any 32 bytes are a seed")
}

pub(super) fn public_key(pair: &Ed25519KeyPair) -> [u8; 32] {
    let bytes = pair.public_key().as_ref().try_into();
    bytes.expect("the size of an Ed25519 key")
}

fn server_config(provider: &Arc<CryptoProvider>, key: Arc<CertifiedKey>) -> ServerConfig {
    let mut config = ServerConfig::builder_with_provider(Arc::clone(provider))
        .with_protocol_versions(&[&TLS13])
        .expect("the provider has suites for it")
        .with_client_cert_verifier(Arc::new(AnyKey(Arc::clone(provider))))
        .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(key)));
    config.alpn_protocols = vec![PROTOCOL.to_vec()];
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config
}

fn client_config(provider: &Arc<CryptoProvider>, key: Arc<CertifiedKey>) -> ClientConfig {
    let mut config = ClientConfig::builder_with_provider(Arc::clone(provider))
        .with_protocol_versions(&[&TLS13])
        .expect("the provider has suites for it")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyKey(Arc::clone(provider))))
        .with_client_cert_resolver(Arc::new(AlwaysResolvesClientRawPublicKeys::new(key)));
    config.alpn_protocols = vec![PROTOCOL.to_vec()];
    config.resumption = Resumption::disabled();
    config
}

fn identify<Side>(connection: &ConnectionCommon<Side>) -> io::Result<([u8; 32], Binding)> {
    let identified = || {
        if connection.alpn_protocol() != Some(PROTOCOL) {
            return Err(Error::NoApplicationProtocol);
        }
        let presented = connection.peer_certificates().and_then(<[_]>::first);
        let key = raw_key(presented.ok_or(Error::NoCertificatesPresented)?)?;
        let exported = connection.export_keying_material([0; 32], EXPORTER_LABEL, None)?;
        Ok((key, Binding(exported)))
    };
    identified().map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

fn raw_key(presented: &CertificateDer<'_>) -> Result<[u8; 32], Error> {
    let key = presented.strip_prefix(&KEY_PREFIX);
    let key = key.and_then(|it| it.try_into().ok());
    key.ok_or(CertificateError::BadEncoding.into())
}

/// Accepts each Ed25519 key that signs the handshake.
#[derive(Debug)]
struct AnyKey(Arc<CryptoProvider>);

/// The methods that the verifiers of both ends have.
macro_rules! verifies_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Err(rustls::PeerIncompatible::Tls12NotOffered.into())
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            key: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let algorithms = &self.0.signature_verification_algorithms;
            verify_tls13_signature_with_raw_key(message, &key[..].into(), signature, algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ED25519]
        }

        fn requires_raw_public_keys(&self) -> bool {
            true
        }
    };
}

impl ServerCertVerifier for AnyKey {
    fn verify_server_cert(
        &self,
        key: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        raw_key(key).map(|_| ServerCertVerified::assertion())
    }

    verifies_signatures!();
}

impl ClientCertVerifier for AnyKey {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        key: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        raw_key(key).map(|_| ClientCertVerified::assertion())
    }

    verifies_signatures!();
}

impl fmt::Debug for NodeKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "NodeKey({})", hex::encode(self.public))
    }
}

impl fmt::Debug for Binding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Binding(..)")
    }
}
