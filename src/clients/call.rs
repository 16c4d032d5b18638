//! What is kept of a request and of its reply, in all protocols.

use std::{borrow::Cow, net::IpAddr};

use super::wanted::Wanted;

/// The command of a request that can't be named without the risk of showing a secret.
pub(super) const UNKNOWN: &str = "unknown";

/// Keys are cut after so many bytes. S3 allows 1,024, and DynamoDB 2,048.
pub(super) const MAX_KEY: usize = 4096;

#[derive(Clone, Debug, Default)]
pub(super) struct Request {
    pub(super) command: Cow<'static, str>,
    /// Written like the owner of a stored key, such as `s3://bucket/object`.
    pub(super) key: Option<Vec<u8>>,
    pub(super) bytes: u64,
    pub(super) expects: Expects,
    /// Whether it waits until there is something to read, so that its time says nothing about the node.
    pub(super) blocks: bool,
    pub(super) protocol: Protocol,
    /// The last address in `X-Forwarded-For`.
    pub(super) forwarded_for: Option<IpAddr>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Protocol {
    #[default]
    Redis,
    /// A Redis command as one line of words, which any text can look like. It has a key only if Redis has accepted it.
    Inline,
    /// DynamoDB or SQS.
    Aws,
    SignedS3,
    /// Without any mark of AWS. Its path is a key only if the reply comes from S3.
    PlainHttp,
}

impl Protocol {
    pub(super) fn is_http(self) -> bool {
        !matches!(self, Self::Redis | Self::Inline)
    }
}

/// How the reply to a request differs from the usual single one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Expects {
    #[default]
    Reply,
    /// So many replies, and a subscriber's messages can come between them.
    AmongMessages(u32),
    /// The replies to the commands of a transaction.
    Results,
    /// A head that tells the length of a body, but no body.
    HeadOnly,
}

impl Request {
    /// A request counts once, however many keys it has: for the first one that is wanted, or else for its first one.
    pub(super) fn offer_key(&mut self, key: &[u8], wanted: Option<&Wanted>) {
        let is_better = |old: &Vec<u8>| wanted.is_some_and(|wanted| !wanted.matches(old) && wanted.matches(key));
        if self.key.as_ref().is_none_or(is_better) {
            self.key = Some(key[..key.len().min(MAX_KEY)].to_vec());
        }
    }

    pub(super) fn memory(&self) -> usize {
        self.key.as_ref().map_or(0, Vec::len)
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Reply {
    pub(super) bytes: u64,
    pub(super) kind: ReplyKind,
    pub(super) is_of_s3: IsOfS3,
}

/// What the head of a reply tells of its server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum IsOfS3 {
    #[default]
    No,
    /// Web servers send such replies, too.
    Perhaps,
    Yes,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum ReplyKind {
    #[default]
    Data,
    Error,
    /// `+OK`, which no read gets.
    Ok,
    /// `+QUEUED`: the real reply is a part of that to `EXEC`.
    Queued,
    /// A list that does not exist. For `EXEC`, it means that the transaction has failed.
    NoList,
    /// A list that begins like a message to a subscriber.
    LikeMessage,
    /// Its start is not in the capture.
    Unseen,
}

/// The bytes are not in the protocol.
#[derive(Clone, Copy, Debug)]
pub(super) struct Invalid;

/// `None` if more bytes are needed.
pub(super) type Step<T> = Result<Option<T>, Invalid>;

/// What a reader makes of lost bytes.
pub(super) enum Loss<T> {
    /// They were all inside of a value, so reading goes on. They may have completed a message.
    Skipped(Option<T>),
    /// Nobody knows where the next message begins. Enough may be known of the one that was begun.
    Lost(Option<T>),
}
