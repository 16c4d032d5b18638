//! Certificates and private keys in PEM files.
//!
//! People give us the files of their nodes, so this takes what Go takes, which is more than the reader of rustls does: header
//! lines in a section, any label that ends with `PRIVATE KEY`, a key whose format is not that of its label, and damage in
//! sections that are not needed. No error repeats anything of the text, which may be a private key.

use base64::{
    Engine,
    alphabet::STANDARD,
    engine::{GeneralPurpose, GeneralPurposeConfig},
};
use futures_rustls::{
    pki_types::{CertificateDer, PrivateKeyDer},
    rustls::server::ParsedCertificate,
};
use memchr::memmem;

const BASE64: GeneralPurpose =
    GeneralPurpose::new(&STANDARD, GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true));

/// The certificates of a text, at least one.
///
/// Unlike a node, this refuses a damaged one. We read files while they are renewed, and half a chain must not replace a whole one.
pub(super) fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let found: Option<Vec<_>> = sections(pem, |label| label == "CERTIFICATE").into_iter().collect();
    match found {
        Some(found) if found.is_empty() => Err("there is no certificate in the file, which has to be PEM".into()),
        Some(found) => Ok(found.into_iter().map(CertificateDer::from).collect()),
        None => Err("the file is not PEM: a section in it is cut off or garbled".into()),
    }
}

/// The certificates of a text as PEM, without anything else that it has.
pub(crate) fn certificates_alone(pem: &[u8]) -> Result<String, String> {
    let section = |certificate: &CertificateDer<'_>| {
        let lines: String = certificate.chunks(48).map(|line| BASE64.encode(line) + "\n").collect();
        format!("-----BEGIN CERTIFICATE-----\n{lines}-----END CERTIFICATE-----\n")
    };
    Ok(certificates(pem)?.iter().map(section).collect())
}

/// The first private key of a text that is not encrypted.
pub(super) fn private_key(pem: &[u8]) -> Option<PrivateKeyDer<'static>> {
    let keys = sections(pem, |label| label.ends_with("PRIVATE KEY") && !label.starts_with("ENCRYPTED"));
    keys.into_iter().flatten().find_map(|key| key.try_into().ok())
}

/// An elliptic-curve key with its public half, which is taken from `certificate`. That half is optional, and Java leaves it out.
/// Go computes it, but ring needs it, and then checks that both halves belong together.
pub(super) fn with_public_half(
    key: &PrivateKeyDer<'_>,
    certificate: &CertificateDer<'_>,
) -> Option<PrivateKeyDer<'static>> {
    let (key, public) = (key.secret_der(), ParsedCertificate::try_from(certificate).ok()?.subject_public_key_info());
    // The sizes of P-256 and P-384. With them, each length below fits into one byte.
    [32_u8, 48].into_iter().find_map(|size| {
        // RFC 5915: the version 1, the private number, and in the field [1] the point, as a string of bits.
        let (start, point_size) = ([0x02, 1, 1, 0x04, size], 2 * size + 1);
        let private = key.get(memmem::find(key, &start)?..)?.get(..start.len() + usize::from(size))?;
        let point = public.get(public.len().checked_sub(point_size.into())?..)?;
        let fields = [private, &[0xa1, point_size + 3, 0x03, point_size + 1, 0], point].concat();
        let length = u8::try_from(fields.len()).ok()?;
        let head: &[u8] = if length < 0x80 { &[0x30, length] } else { &[0x30, 0x81, length] };
        Some(PrivateKeyDer::Sec1([head, &fields].concat().into()))
    })
}

/// The contents of each section with a wanted label, or `None` if it is damaged.
fn sections(pem: &[u8], is_wanted: fn(&str) -> bool) -> Vec<Option<Vec<u8>>> {
    let text = String::from_utf8_lossy(pem);
    let mut lines = text.trim_start_matches('\u{feff}').split(['\r', '\n']).map(str::trim).peekable();
    let mut found = Vec::new();
    while let Some(line) = lines.next() {
        let label = line.strip_prefix("-----BEGIN ").and_then(|rest| rest.strip_suffix("-----"));
        let Some(label) = label.filter(|label| is_wanted(label)) else { continue };
        let inside = std::iter::from_fn(|| lines.next_if(|line| !line.starts_with("-----")));
        let encoded: String = inside.filter(|line| !line.contains(':')).flat_map(str::split_whitespace).collect();
        let has_end = lines.next_if(|line| *line == format!("-----END {label}-----")).is_some();
        found.push(BASE64.decode(encoded).ok().filter(|_| has_end));
    }
    found
}
