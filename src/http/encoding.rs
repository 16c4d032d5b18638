//! Compressed bodies: which encoding a client wants, and how a body is packed and unpacked while it streams.

use async_compression::{
    Level,
    futures::bufread::{GzipDecoder, GzipEncoder, ZstdDecoder, ZstdEncoder},
};
use futures_util::{AsyncBufRead, AsyncRead, io::BufReader};
use tide::http::{
    Body, Headers, Request, Response,
    headers::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE},
};

use crate::words::words;

/// Fast levels, because a client waits until a whole answer is compressed. `docs/benchmarks.md` has what they make of a day of 1,024
/// ranges.
const ZSTD_LEVEL: i32 = 1;
const GZIP_LEVEL: i32 = 2;

/// Bytes that are unpacked at once.
const BUFFER: usize = 128 << 10;

words! {
    /// How a body is compressed.
    pub(crate) enum Encoding {
        /// Everybody can read it.
        Gzip = "gzip",
        /// Several times as fast.
        Zstd = "zstd",
    }
}

pub(crate) type Reader = Box<dyn AsyncRead + Send + Sync + Unpin>;

impl Encoding {
    /// Bytes that packing needs besides its input and its output. zstd needs more than gzip: a window of 512 KiB, and its tables.
    pub(crate) const MEMORY: u64 = 2 << 20;

    /// The one that a request prefers, zstd if both are equal. `None` if it prefers a plain body.
    pub(crate) fn wanted(request: &Headers) -> Option<Self> {
        let weight_of = |encoding: Self| match encoding {
            // A client that says `*` is more likely to know this one.
            Self::Gzip => accepted(request, "gzip").or_else(|| accepted(request, "*")),
            Self::Zstd => accepted(request, "zstd"),
        };
        let offers = Self::ALL.into_iter().filter_map(|encoding| Some((encoding, weight_of(encoding)?)));
        let (best, weight) = offers.max_by(|(_, a), (_, b)| a.total_cmp(b))?;
        (weight > 0.0 && Some(weight) >= accepted(request, "identity")).then_some(best)
    }

    /// Compresses while it is read. If `plain` fails, so does the result, before its end.
    pub(crate) fn pack(self, plain: impl AsyncBufRead + Send + Sync + Unpin + 'static) -> Reader {
        match self {
            Self::Gzip => Box::new(GzipEncoder::with_quality(plain, Level::Precise(GZIP_LEVEL))),
            Self::Zstd => Box::new(ZstdEncoder::with_quality(plain, Level::Precise(ZSTD_LEVEL))),
        }
    }

    /// Reads to the end of `packed`, so that a body which is cut short, or has more after its end, is an error.
    fn unpack(self, packed: Body) -> Reader {
        match self {
            Self::Gzip => {
                let mut plain = GzipDecoder::new(packed);
                plain.multiple_members(true);
                Box::new(plain)
            }
            Self::Zstd => {
                // The sender chooses the window, and with it our memory. This refuses more than 8 MiB.
                let mut plain = ZstdDecoder::new_for_http(packed);
                plain.multiple_members(true);
                Box::new(plain)
            }
        }
    }
}

/// The weight that `Accept-Encoding` gives to `name`, from 0 (refused) to 1. `None` if it does not name it.
///
/// The parser of `http_types` gives up on the whole header at a space before `q=`, which RFC 9110 allows.
pub(crate) fn accepted(request: &Headers, name: &str) -> Option<f32> {
    let mut offers = request.get(ACCEPT_ENCODING)?.iter().flat_map(|value| value.as_str().split(','));
    offers.find_map(|offer| {
        let (named, weight) = offer.split_once(';').unwrap_or((offer, "q=1"));
        let weight = weight.trim().strip_prefix(['q', 'Q']).and_then(|rest| rest.strip_prefix('=')?.parse().ok());
        let weight = weight.filter(|weight| (0.0..=1.0).contains(weight)).unwrap_or(0.0);
        named.trim().eq_ignore_ascii_case(name).then_some(weight)
    })
}

/// Lets the server compress its answer, which must then go through [`unpacked`]. This is also worth it on loopback, where a tunnel
/// can begin.
pub(crate) fn accept_compressed(request: &mut Request) {
    request.insert_header(ACCEPT_ENCODING, "zstd, gzip");
}

/// The same response with a plain body. It is unpacked while it is read, so a reader's limit applies to the unpacked size.
pub(crate) fn unpacked(mut response: Response) -> Response {
    let named = response.header(CONTENT_ENCODING).map(|name| name.as_str().trim().to_ascii_lowercase());
    let Some(encoding) = named.as_deref().and_then(Encoding::parse) else { return response };
    let (kind, plain) = (response.header(CONTENT_TYPE).cloned(), encoding.unpack(response.take_body()));
    response.set_body(Body::from_reader(BufReader::with_capacity(BUFFER, plain), None));
    // A new body brings a type of its own.
    for name in [CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE] {
        response.remove_header(name);
    }
    if let Some(kind) = kind {
        response.insert_header(CONTENT_TYPE, &kind);
    }
    response
}

#[cfg(test)]
mod tests {
    use async_std::task::block_on;
    use futures_util::{AsyncReadExt, io::Cursor};

    use super::*;

    fn packed(encoding: Encoding, plain: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        block_on(encoding.pack(Cursor::new(plain.to_vec())).read_to_end(&mut bytes)).unwrap();
        bytes
    }

    fn received(encoding: Encoding, bytes: &[u8]) -> Response {
        let mut response = Response::new(200);
        response.set_body(bytes);
        response.insert_header(CONTENT_ENCODING, encoding.as_str());
        unpacked(response)
    }

    #[test]
    fn a_client_gets_the_encoding_that_it_prefers() {
        for (header, expected) in [
            ("gzip, deflate, br, zstd", Some(Encoding::Zstd)),
            ("GZip", Some(Encoding::Gzip)),
            ("zstd ; q=0.5, gzip; Q=0.8", Some(Encoding::Gzip)),
            ("zstd;q=0, gzip", Some(Encoding::Gzip)),
            ("identity, gzip", Some(Encoding::Gzip)),
            ("*", Some(Encoding::Gzip)),
            ("*, gzip;q=0", None),
            ("identity, gzip;q=0.5", None),
            ("gzip;q=much, zstd;q=NaN", None),
            ("br, gzipped", None),
            ("", None),
        ] {
            let mut request = Request::get("http://localhost/");
            request.insert_header(ACCEPT_ENCODING, header);
            assert_eq!(Encoding::wanted(request.as_ref()), expected, "{header}");
        }
    }

    #[test]
    fn a_body_is_unpacked_as_a_whole_or_fails() {
        let plain: String = (0..1000).map(|number| format!("{number},")).collect();
        for encoding in Encoding::ALL {
            let bytes = packed(encoding, plain.as_bytes());
            assert_eq!(block_on(received(encoding, &bytes).body_string()).unwrap(), plain);
            let longer = [&bytes[..], b"and more"].concat();
            for broken in [&bytes[..bytes.len() - 1], &bytes[..bytes.len() / 2], &longer, plain.as_bytes()] {
                assert!(
                    block_on(received(encoding, broken).body_bytes()).is_err(),
                    "{encoding}, {} bytes",
                    broken.len()
                );
            }
        }
    }

    #[test]
    fn a_limit_applies_to_the_unpacked_size() {
        for encoding in Encoding::ALL {
            // 4 GiB, if it were read to its end.
            let bomb = packed(encoding, &vec![0; 4 << 20]).repeat(1 << 10);
            let (mut body, mut read) = (received(encoding, &bomb).take_body().take(5 << 20), Vec::new());
            assert_eq!(block_on(body.read_to_end(&mut read)).unwrap(), 5 << 20);
        }
    }
}
