//! The bearer token for the metrics of the nodes.

/// Most bytes of a token. Nodes set no limit, but a larger file is surely another one.
const TOKEN_MAX: usize = 64 << 10;

/// The token in a file, as a node reads its `--metricsToken`: any characters, without the white space around them.
pub(crate) fn node_token(file: &[u8]) -> Result<&str, &'static str> {
    let token = str::from_utf8(file).map_err(|_| "the token is not UTF-8")?.trim();
    if token.contains(char::is_whitespace) {
        // `openssl rand -base64 64` writes two lines. A node starts with such a token, and then refuses every request.
        return Err("the token has several words or lines, which no node accepts; give the nodes one such as that of \
                    `openssl rand -hex 32`");
    }
    let is_valid = (1..=TOKEN_MAX).contains(&token.len()) && !token.contains(|c: char| c.is_ascii_control());
    is_valid.then_some(token).ok_or("there has to be the token alone, as one line of text")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_one_word_of_any_characters() {
        assert_eq!(node_token("\u{a0}pässwort=/+\r\n".as_bytes()), Ok("pässwort=/+"));
        assert!(node_token("a".repeat(5000).as_bytes()).is_ok());
        assert!(node_token(b"first\nsecond\n").unwrap_err().contains("no node accepts"));
        for wrong in [&b"\n"[..], b"a\0b", b"\xff"] {
            assert!(node_token(wrong).is_err(), "{wrong:?}");
        }
    }
}
