//! TLS 1.2 and 1.3 by rustls: which certificates are accepted, and which one is shown.

use std::{
    fmt, io,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, SystemTime},
};

use async_std::task;
use futures_rustls::{
    pki_types::{CertificateDer, ServerName, UnixTime},
    rustls::{
        AlertDescription, CertificateError, ClientConfig, DigitallySignedStruct, Error, InconsistentKeys,
        InvalidMessage, RootCertStore, ServerConfig, SignatureScheme,
        client::{
            VerifierBuilderError, WebPkiServerVerifier,
            danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
            verify_server_name,
        },
        server::ParsedCertificate,
    },
};

use super::pem::{certificates, private_key, with_public_half};

/// The keys that ring can use. Nodes also take P-521 and RSA keys of other sizes.
const KINDS_OF_KEYS: &str = "RSA with 2048 to 4096 bits, ECDSA with P-256 or P-384, or Ed25519";

/// Browsers and Go's clients ignore the common name, too. `openssl x509 -req` makes such certificates by default.
const NO_NAMES: &str = "the certificate names no host in its subjectAltName; the common name (CN) does not count";

/// Most names of a certificate in an error message.
const MAX_NAMES: usize = 3;

/// The certificate that a server shows.
#[derive(Clone, Debug)]
pub struct Identity {
    /// The certificate and its key, for the handshakes.
    pub config: Arc<ServerConfig>,
    /// Why clients will refuse it now: it has expired, or is not valid yet.
    pub warning: Option<String>,
}

/// Which of the two texts is wrong, and why. Nothing of them is repeated.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    /// The certificate chain.
    #[error("{0}")]
    Certificate(String),
    /// The private key.
    #[error("{0}")]
    Key(String),
}

impl Identity {
    /// Reads a certificate chain, the server's own first, and its key (PKCS#8, PKCS#1 or SEC1), both as PEM.
    pub fn from_pem(chain: &[u8], key: &[u8]) -> Result<Self, IdentityError> {
        let chain = certificates(chain).map_err(IdentityError::Certificate)?;
        let no_key = "there is no private key in the file, which has to be PEM with an unencrypted key \
                      (PKCS#8, PKCS#1 or SEC1)";
        let key = private_key(key).ok_or_else(|| IdentityError::Key(no_key.into()))?;
        let warning = date_warning(&chain);
        let with = |key| ServerConfig::builder().with_no_client_auth().with_single_cert(chain.clone(), key);
        let completed = chain.first().and_then(|own| with_public_half(&key, own));
        let config = with(key).or_else(|error| completed.and_then(|key| with(key).ok()).ok_or(error));
        Ok(Self { config: Arc::new(config.map_err(in_words)?), warning })
    }
}

/// Whether the first certificate of `chain`, a PEM text, is for this name or address.
pub(crate) fn is_certificate_for(chain: &[u8], host: &str) -> bool {
    compare_name(chain, host) == Some(Ok(()))
}

/// The names and addresses in the first certificate of `chain`. rustls tells them only when it refuses another name.
pub(crate) fn names_in_certificate(chain: &[u8]) -> Vec<String> {
    match compare_name(chain, "no.such.host.invalid") {
        Some(Err(Error::InvalidCertificate(CertificateError::NotValidForNameContext { presented, .. }))) => {
            presented.iter().filter_map(|name| bare(name)).collect()
        }
        _ => Vec::new(),
    }
}

fn compare_name(chain: &[u8], host: &str) -> Option<Result<(), Error>> {
    let chain = certificates(chain).ok()?;
    Some(verify_server_name(&ParsedCertificate::try_from(chain.first()?).ok()?, &server_name(host)?))
}

fn server_name(host: &str) -> Option<ServerName<'_>> {
    host.trim_matches(['[', ']']).try_into().ok()
}

fn in_words(error: Error) -> IdentityError {
    match error {
        Error::InvalidCertificate(error) => IdentityError::Certificate(of_certificate(&error)),
        Error::InconsistentKeys(InconsistentKeys::KeyMismatch) => {
            IdentityError::Key("the key is not that of the certificate".into())
        }
        _ => IdentityError::Key(format!(
            "the key can't be used; it has to be that of the certificate, and {KINDS_OF_KEYS}"
        )),
    }
}

/// rustls does not tell the dates of a certificate. But it checks them first when it verifies one, here with the
/// certificate itself as the root.
fn date_warning(chain: &[CertificateDer<'_>]) -> Option<String> {
    let own = chain.first()?;
    let mut roots = RootCertStore::empty();
    roots.add(own.clone().into_owned()).ok()?;
    let verifier = WebPkiServerVerifier::builder(Arc::new(roots)).build().ok()?;
    let name = ServerName::try_from("localhost").ok()?;
    match verifier.verify_server_cert(own, &[], &name, &[], UnixTime::now()) {
        Err(Error::InvalidCertificate(error)) if is_about_time(&error) => Some(of_certificate(&error)),
        _ => None,
    }
}

/// Which certificates a client accepts: those that the system's roots have signed, and further ones. A call takes its
/// `Trust` from the extensions of the request. If there is none, only the system's roots count.
#[derive(Clone, Debug, Default)]
pub struct Trust {
    /// Certificates besides the system's roots.
    further: Vec<CertificateDer<'static>>,
    /// Made by the first call that needs it, because it reads the system's roots.
    client: Arc<Mutex<Option<Arc<ClientConfig>>>>,
}

type Client = Result<Arc<ClientConfig>, VerifierBuilderError>;

impl PartialEq for Trust {
    fn eq(&self, other: &Self) -> bool {
        self.further == other.further
    }
}

impl Trust {
    /// The certificates of a PEM text, and the system's roots. The error says why the text can't be used.
    pub fn with_roots(pem: &[u8]) -> Result<Self, String> {
        let further = certificates(pem)?;
        let mut roots = RootCertStore::empty();
        for (number, certificate) in (1..).zip(&further) {
            let failed = |error| format!("certificate {number} of the file can't be a root: {error}");
            roots.add(certificate.clone()).map_err(failed)?;
        }
        Ok(Self { further, client: Arc::default() })
    }

    /// Also accepts the first certificate of `chain`, a PEM text.
    pub(crate) fn with_pinned(&self, chain: &[u8]) -> Self {
        let own = certificates(chain).into_iter().flatten().take(1);
        Self { further: self.further.iter().cloned().chain(own).collect(), client: Arc::default() }
    }

    /// Whether a server that shows `chain`, a PEM text, would be accepted as `host`. Blocks.
    pub(crate) fn check(&self, chain: &[u8], host: &str) -> Result<(), Refusal> {
        let refusal = |why| Refusal { why, needs_root: false };
        let chain = certificates(chain).map_err(refusal)?;
        let name = server_name(host).ok_or_else(|| refusal(format!("no certificate can be for {host}")))?;
        if has_unusable_key(&chain[0]) {
            return Err(refusal(format!("the key of the certificate has to be {KINDS_OF_KEYS}")));
        }
        let verifier = verifier(self.further.clone());
        let verifier = verifier.map_err(|error| Refusal { why: error.to_string(), needs_root: true })?;
        let verdict = verifier.verify_server_cert(&chain[0], &chain[1..], &name, &[], UnixTime::now());
        verdict.map(drop).map_err(|error| {
            use CertificateError::{BadSignature, Other, UnknownIssuer};
            let needs_root = match &error {
                // A self-signed certificate of `openssl req -x509`.
                Error::InvalidCertificate(Other(error)) => error.to_string() == "CaUsedAsEndEntity",
                error => matches!(error, Error::InvalidCertificate(UnknownIssuer | BadSignature)),
            };
            Refusal { why: of_tls(&error), needs_root }
        })
    }

    /// The configuration for a handshake.
    pub(super) async fn client(&self) -> Client {
        let Self { further, client } = self.clone();
        let made = move || {
            let mut client = client.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some(known) = &*client {
                return Ok(Arc::clone(known));
            }
            Ok(Arc::clone(client.insert(client_with(further)?)))
        };
        task::spawn_blocking(made).await
    }

    /// Reads the system's roots again before the next handshake. Call this if a certificate has no trusted root: somebody
    /// may have installed that root since.
    pub(super) fn read_again(&self) {
        *self.client.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }
}

/// The key of a server is first used in a handshake, so the check of its certificate does not notice one that ring can't use. Its
/// size tells: P-521 and short RSA keys lie between P-384, with 120 bytes, and RSA with 2048 bits, with 292 or more.
fn has_unusable_key(certificate: &CertificateDer<'_>) -> bool {
    ParsedCertificate::try_from(certificate).is_ok_and(|own| (121..292).contains(&own.subject_public_key_info().len()))
}

/// Why a certificate is not accepted.
pub(crate) struct Refusal {
    pub(crate) why: String,
    /// Whether another root certificate may help.
    pub(crate) needs_root: bool,
}

fn client_with(further: Vec<CertificateDer<'static>>) -> Client {
    let builder = ClientConfig::builder().dangerous().with_custom_certificate_verifier(Arc::new(verifier(further)?));
    Ok(Arc::new(builder.with_no_client_auth()))
}

fn verifier(further: Vec<CertificateDer<'static>>) -> Result<RootsOrPinned, VerifierBuilderError> {
    let system = rustls_native_certs::load_native_certs();
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(system.certs);
    if roots.is_empty() {
        log::warn!("the system has no root certificates; errors: {:?}", system.errors);
    }
    roots.add_parsable_certificates(further.iter().cloned());
    let roots = WebPkiServerVerifier::builder(Arc::new(roots)).build()?;
    Ok(RootsOrPinned { roots, pinned: further })
}

/// Accepts certificates that the roots have signed, and also the certificates in `tls.ca_file` themselves. The host
/// must match, and the certificate must be valid at this time.
///
/// webpki refuses a root as the certificate of a server. But `openssl req -x509` makes one certificate that is both.
#[derive(Debug)]
struct RootsOrPinned {
    roots: Arc<WebPkiServerVerifier>,
    pinned: Vec<CertificateDer<'static>>,
}

/// webpki checks the time first. So any other error means that the time is right.
fn is_about_time(error: &CertificateError) -> bool {
    use CertificateError::{Expired, ExpiredContext, NotValidYetContext};
    matches!(error, Expired | ExpiredContext { .. } | NotValidYetContext { .. })
}

impl ServerCertVerifier for RootsOrPinned {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verdict = self.roots.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now);
        match &verdict {
            Err(Error::InvalidCertificate(error)) if !is_about_time(error) && self.pinned.contains(end_entity) => {
                verify_server_name(&ParsedCertificate::try_from(end_entity)?, server_name)?;
                Ok(ServerCertVerified::assertion())
            }
            _ => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.roots.verify_tls12_signature(message, cert, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.roots.verify_tls13_signature(message, cert, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.roots.supported_verify_schemes()
    }
}

/// Why a handshake failed.
pub(super) fn broken_handshake(error: &io::Error) -> String {
    match (of_io(error), error.kind()) {
        (Some(text), _) => text,
        (None, io::ErrorKind::UnexpectedEof) => {
            "the connection closed within the handshake; the port may not speak TLS".into()
        }
        (None, _) => format!("the connection broke within the handshake: {error}"),
    }
}

/// Whether a handshake failed only because no trusted root has signed the certificate.
pub(super) fn has_unknown_root(error: &io::Error) -> bool {
    let error = error.get_ref().and_then(|error| error.downcast_ref());
    matches!(error, Some(Error::InvalidCertificate(CertificateError::UnknownIssuer)))
}

/// What rustls says inside an error of its stream.
pub(super) fn of_io(error: &io::Error) -> Option<String> {
    error.get_ref()?.downcast_ref().map(of_tls)
}

fn of_tls(error: &Error) -> String {
    match error {
        Error::InvalidCertificate(error) => of_certificate(error),
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            "the answer is not TLS; the port may speak plain HTTP".into()
        }
        Error::AlertReceived(AlertDescription::HandshakeFailure) => {
            format!("{error}; the key of its certificate has to be {KINDS_OF_KEYS}")
        }
        other => other.to_string(),
    }
}

/// What is wrong with a certificate.
fn of_certificate(error: &CertificateError) -> String {
    match error {
        CertificateError::ExpiredContext { not_after, .. } => {
            format!("the certificate expired at {}", date(*not_after))
        }
        CertificateError::NotValidYetContext { not_before, .. } => {
            format!("the certificate is not valid before {}", date(*not_before))
        }
        CertificateError::UnknownIssuer => "the certificate is not signed by a trusted root".into(),
        CertificateError::NotValidForNameContext { presented, .. } if presented.is_empty() => NO_NAMES.into(),
        CertificateError::NotValidForNameContext { expected, presented } => {
            format!(
                "the certificate is for {}, not {}; use one of its names in the URL",
                names(presented),
                expected.to_str()
            )
        }
        // A certificate of version 1 has no extensions. rustls has no variant for this error of webpki.
        CertificateError::Other(error) if error.to_string() == "UnsupportedCertVersion" => NO_NAMES.into(),
        // Mostly `CaUsedAsEndEntity`, for a certificate that `openssl req -x509` made.
        CertificateError::Other(error) => {
            format!("the certificate is not accepted ({error}); if it is self-signed, tls.ca_file has to name it")
        }
        other => format!("the certificate is not accepted: {other}"),
    }
}

/// webpki writes a name as `DnsName("a.example")` or `IpAddress(127.0.0.1)`.
fn bare(name: &str) -> Option<String> {
    name.split(['(', ')', '"']).filter(|part| !part.is_empty()).nth(1).map(str::to_owned)
}

fn names(presented: &[String]) -> String {
    let text: Vec<_> = presented.iter().filter_map(|name| bare(name)).take(MAX_NAMES).collect();
    match presented.len().saturating_sub(MAX_NAMES) {
        _ if text.is_empty() => "no host at all".into(),
        0 => text.join(", "),
        more => format!("{} and {more} more", text.join(", ")),
    }
}

/// A certificate can't name a year after 9999, so this can't overflow.
fn date(at: UnixTime) -> impl fmt::Display {
    humantime::format_rfc3339_seconds(SystemTime::UNIX_EPOCH + Duration::from_secs(at.as_secs()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn at_most_three_names_are_shown_without_their_type() {
        let dns = |name: &str| format!("DnsName({name:?})");
        assert_eq!(names(&[dns("a.example"), "IpAddress(127.0.0.1)".into()]), "a.example, 127.0.0.1");
        let many: Vec<_> = (0..5).map(|number| dns(&number.to_string())).collect();
        assert_eq!(names(&many), "0, 1, 2 and 2 more");
        assert_eq!(names(&[]), "no host at all");
    }
}
