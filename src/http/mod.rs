//! hyper 1 under tide ([`serve`]) and under surf ([`HyperClient`]), and rustls under both ([`Identity`], [`Trust`]). It
//! knows nothing of matrices.
//!
//! tide and surf speak `http_types`. hyper owns the sockets, the parsing and the framing. Bodies stream both ways, so
//! neither side holds more than a frame of them.

mod client;
mod connection;
mod convert;
mod encoding;
mod options;
mod pem;
mod server;
mod slots;
mod tls;

use futures_util::{AsyncRead, AsyncWrite};

pub use futures_rustls::rustls;

pub use client::{CertificateName, ConnectTimeout, HyperClient, SentStatus, WireError, WireErrorKind};
pub(crate) use client::{Wire, open};
pub(crate) use convert::authorize;
#[cfg(feature = "page")]
pub(crate) use encoding::accepted;
pub(crate) use encoding::{Encoding, accept_compressed, unpacked};
pub use options::{Connections, ServeOptions};
pub(crate) use pem::certificates_alone;
pub use server::serve;
pub use tls::{Identity, IdentityError, Trust};
pub(crate) use tls::{is_certificate_for, names_in_certificate};

/// A TCP stream, or TLS over it.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Sync + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Stream for T {}

pub(crate) type BoxStream = Box<dyn Stream>;

pub use crate::earlier::http::*;
