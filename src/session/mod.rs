//! Sessions of the cluster. A session is a signed token (JWT) that a node creates when a user signs in, and that all
//! nodes accept.
//!
//! With the cluster's signing key, this daemon can check the sessions of its callers. It can also create a session for
//! its own requests to the nodes.

mod attempts;
mod token;

use std::{
    collections::HashMap,
    fmt,
    sync::{Mutex, PoisonError},
};

use base64::{
    Engine,
    alphabet::{STANDARD, URL_SAFE},
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
    prelude::BASE64_URL_SAFE_NO_PAD,
};
use hmac::{Hmac, KeyInit, Mac};
use jiff::Timestamp;
use serde_json::{Map, Value, json};
use sha2::Sha256;

pub(crate) use attempts::Attempts;
pub(crate) use token::node_token;

use crate::words::words;

/// The length of a signing key in bytes.
const KEY_LENGTH: usize = 64;

/// The first segment of every session: the unpadded base64url of `{"alg":"HS256","typ":"JWT"}`.
const HEADER: &str = "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9";

/// How far in the future the start of a session may be, because clocks differ a little.
const MAX_SKEW_S: i64 = 30;

/// How long this daemon's own session is valid.
const OWN_LIFETIME_S: i64 = 60;

/// Such a session is replaced this many seconds before it expires, so that it is still valid when a request arrives at the
/// node.
const MIN_REMAINING_S: i64 = 30;

/// The user of this daemon's own session, as the nodes log it.
const OWN_SUBJECT: &str = "keyviz-fanout";

words! {
    /// What a session allows.
    pub enum Role {
        /// To read the matrix.
        ReadOnly = "read_only",
        /// Everything. Nodes tell hot keys only to sessions with this role.
        Full = "full",
    }
}

/// The session is not valid. The error does not say why, so that attackers learn nothing from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the session is invalid or has expired")]
pub struct InvalidSession;

/// A key that signs the cluster's sessions. Its `Debug` output hides it.
#[derive(Clone, PartialEq, Eq)]
pub struct SigningKey([u8; KEY_LENGTH]);

/// The file has no valid key. The messages never quote the file, because it is secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotAKey {
    /// The file is not base64.
    #[error("the file must have only the key, as base64")]
    NotBase64,
    /// The key has this many bytes, which is wrong.
    #[error("the key has {0} bytes, not {KEY_LENGTH}; is it the cluster's session signing key?")]
    Length(usize),
}

impl SigningKey {
    /// Parses the content of a key file: 64 bytes as base64, with the standard or the URL alphabet, with or without
    /// padding, in one line or in several.
    pub fn parse(text: &[u8]) -> Result<Self, NotAKey> {
        // As on a node: Go's decoder skips line ends, and ignores the unused bits of the last character.
        let text = str::from_utf8(text).map_err(|_| NotAKey::NotBase64)?.trim().replace(['\r', '\n'], "");
        let config = GeneralPurposeConfig::new()
            .with_decode_padding_mode(DecodePaddingMode::Indifferent)
            .with_decode_allow_trailing_bits(true);
        let decode = |alphabet| GeneralPurpose::new(alphabet, config).decode(&text).ok();
        let bytes = decode(&STANDARD).or_else(|| decode(&URL_SAFE)).ok_or(NotAKey::NotBase64)?;
        bytes.try_into().map(Self).map_err(|bytes: Vec<u8>| NotAKey::Length(bytes.len()))
    }
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SigningKey")
    }
}

/// The signing keys of the cluster.
#[derive(Clone, PartialEq, Eq)]
pub struct Keys {
    signing: SigningKey,
    /// Only used to check sessions, not to sign new ones.
    previous: Option<SigningKey>,
}

impl Keys {
    /// New sessions are signed with `signing`. Sessions signed with either key are valid.
    pub fn new(signing: SigningKey, previous: Option<SigningKey>) -> Self {
        Self { signing, previous }
    }

    /// Checks the signature, role and time of `session`, and returns the role. `now` is in Unix seconds.
    pub fn verify(&self, session: &str, now: i64) -> Result<Role, InvalidSession> {
        let (signed, signature) = session.rsplit_once('.').ok_or(InvalidSession)?;
        let (header, claims) = signed.split_once('.').ok_or(InvalidSession)?;
        // With a fourth segment, the claims contain a dot, and decoding them fails.
        let signature = BASE64_URL_SAFE_NO_PAD.decode(signature).map_err(|_| InvalidSession)?;
        let keys = std::iter::once(&self.signing).chain(&self.previous);
        let signed_by_us = keys.fold(false, |found, key| found | is_signed(key, signed.as_bytes(), &signature));
        if header != HEADER || !signed_by_us {
            return Err(InvalidSession);
        }
        let claims = read(claims)?;
        let word = |name| claims.get(name).and_then(Value::as_str).ok_or(InvalidSession);
        let time = |name| claims.get(name).and_then(Value::as_i64).ok_or(InvalidSession);
        let (sub, role, iat, exp) = (word("sub")?, word("role")?, time("iat")?, time("exp")?);
        let in_time = iat != 0 && iat <= now.saturating_add(MAX_SKEW_S) && now < exp;
        let role = Role::parse(role);
        role.filter(|_| !sub.is_empty() && in_time).ok_or(InvalidSession)
    }

    /// Creates a session for this daemon. Returns it and the time when it expires. Times are in Unix seconds.
    pub fn mint(&self, now: i64, role: Role) -> (String, i64) {
        let exp = now.saturating_add(OWN_LIFETIME_S);
        let jti = uuid::Uuid::new_v4().simple().to_string();
        // The nodes do not need the random id `jti`.
        let claims = json!({ "sub": OWN_SUBJECT, "role": role, "iat": now, "exp": exp, "jti": jti });
        let claims = BASE64_URL_SAFE_NO_PAD.encode(claims.to_string());
        let signed = format!("{HEADER}.{claims}");
        let signature = mac(&self.signing, signed.as_bytes()).finalize().into_bytes();
        (format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature)), exp)
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Keys")
    }
}

/// Checks the sessions of callers, and keeps one session per role for this daemon's own requests to nodes.
pub struct Sessions {
    keys: Keys,
    /// This daemon's sessions, and when they expire (Unix seconds).
    own: Mutex<HashMap<Role, (String, i64)>>,
}

impl Sessions {
    /// Does not create a session yet.
    pub fn new(keys: Keys) -> Self {
        Self { keys, own: Mutex::default() }
    }

    /// The role of `session`, if it is valid now.
    pub fn verify(&self, session: &str) -> Result<Role, InvalidSession> {
        self.keys.verify(session, Timestamp::now().as_second())
    }

    /// A session for this daemon's requests to nodes. It is valid for at least 30 more seconds.
    ///
    /// The same session is returned for a while. So equal requests of different callers look equal, and can share one
    /// answer.
    pub fn own(&self, role: Role) -> String {
        self.own_at(Timestamp::now().as_second(), role)
    }

    fn own_at(&self, now: i64, role: Role) -> String {
        let mut own = self.own.lock().unwrap_or_else(PoisonError::into_inner);
        // The upper bound replaces a session that starts in the future, after the clock was set back.
        let fresh = own.remove(&role).filter(|(_, end)| (now + MIN_REMAINING_S..=now + OWN_LIFETIME_S).contains(end));
        let (session, end) = fresh.unwrap_or_else(|| self.keys.mint(now, role));
        own.insert(role, (session.clone(), end));
        session
    }
}

impl fmt::Debug for Sessions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Sessions")
    }
}

/// When `session` expires. Its signature is not checked.
pub fn expiry(session: &str) -> Option<Timestamp> {
    let claims = read(session.split('.').nth(1)?).ok()?;
    Timestamp::from_second(claims.get("exp")?.as_i64()?).ok()
}

/// The claims in the second segment of a session.
fn read(claims: &str) -> Result<Map<String, Value>, InvalidSession> {
    let claims = BASE64_URL_SAFE_NO_PAD.decode(claims).map_err(|_| InvalidSession)?;
    // Serde's derived code would accept an array here, but the nodes do not.
    serde_json::from_slice(&claims).map_err(|_| InvalidSession)
}

/// Compares in constant time.
fn is_signed(key: &SigningKey, signed: &[u8], signature: &[u8]) -> bool {
    mac(key, signed).verify_slice(signature).is_ok()
}

fn mac(key: &SigningKey, signed: &[u8]) -> Hmac<Sha256> {
    let mut mac = Hmac::<Sha256>::new((&key.0).into());
    mac.update(signed);
    mac
}

#[cfg(test)]
mod tests;
