//! Another daemon that has a history, and how it is asked.

use std::{
    pin::pin,
    sync::atomic::{AtomicBool, Ordering},
};

use async_std::future::timeout;
use bytesize::ByteSize;
use futures_util::AsyncReadExt;
use serde::de::DeserializeOwned;
use surf::http::{Method, Response};

use crate::{
    nodes::{AskedFor, Caller, Endpoint, Own, Snapshot, own_timeout},
    session::Role,
};

/// Another daemon may take so many times as long as a node: it asks nodes for one series after the other.
const PATIENCE: u32 = 10;

/// Most bytes that are read of what another daemon has recorded.
const LARGEST: u64 = 64 << 20;

/// A method, and a body of JSON.
pub(crate) type Sent = (Method, Vec<u8>);

pub(crate) const GET: Sent = (Method::Get, Vec::new());

/// Another daemon.
#[derive(Debug)]
pub(crate) struct Other {
    /// The entry of the node on its host.
    node: String,
    /// Its address.
    pub(crate) name: String,
    /// How much time its history covers, milliseconds. `None` if it can't record.
    pub(crate) recorded_ms: Option<i64>,
    /// It did not answer in time. The next search finds out whether it still runs.
    hangs: AtomicBool,
}

/// Why another daemon has not told something.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NotTold {
    #[error("it does not answer")]
    Silent,
    #[error("it refuses the session of this daemon; both need the cluster's key in auth.signing_key_file")]
    Refused,
    #[error("it answers with status {0}")]
    Status(u16),
    #[error("its answer is larger than {}, the most that is read of another daemon", ByteSize(LARGEST))]
    TooLarge,
    #[error("this version can't read its answer")]
    Unreadable,
}

impl Other {
    pub(crate) fn new(node: String, name: String, recorded_ms: Option<i64>) -> Self {
        Self { node, name, recorded_ms, hangs: AtomicBool::default() }
    }

    /// Where it is asked. `None` if its node is not a member of the cluster any more: then no session may go there.
    fn endpoint(&self, snapshot: &Snapshot) -> Option<Endpoint> {
        snapshot.daemon_beside(snapshot.whole().peers.iter().find(|peer| peer.name == self.node)?)
    }

    /// Sends a request of this daemon itself, for something that the other one has ready. Returns the body of a successful answer.
    pub(crate) async fn exchange(&self, own: &Own, sent: Sent, target: (&str, &str)) -> Result<Vec<u8>, NotTold> {
        let (snapshot, caller) = (&own.snapshot, own.caller(Role::Full));
        let (daemon, within) = (self.endpoint(snapshot).ok_or(NotTold::Silent)?, own_timeout(&snapshot.config));
        let answer = snapshot.send_to_daemon(&daemon, sent, target, (&caller, AskedFor::Daemon), within).await;
        body(snapshot, answer.ok_or(NotTold::Silent)?).await
    }

    /// The same for a GET of JSON.
    pub(crate) async fn get<T: DeserializeOwned>(&self, own: &Own, target: (&str, &str)) -> Result<T, NotTold> {
        serde_json::from_slice(&self.exchange(own, GET, target).await?).map_err(|_| NotTold::Unreadable)
    }

    /// Waits long if the daemon has much to do, but not if it hangs.
    pub(super) async fn send(
        &self,
        snapshot: &Snapshot,
        sent: Sent,
        target: (&str, &str),
        asked: (&Caller, AskedFor),
    ) -> Option<Response> {
        let daemon = self.endpoint(snapshot).filter(|_| !self.hangs.load(Ordering::Relaxed))?;
        let within = snapshot.timeout() / 2;
        let mut answer = pin!(snapshot.send_to_daemon(&daemon, sent, target, asked, snapshot.timeout() * PATIENCE));
        loop {
            if let Ok(answer) = timeout(within, answer.as_mut()).await {
                return answer;
            }
            if !snapshot.client.is_reachable(&daemon, within).await {
                self.hangs.store(true, Ordering::Relaxed);
                return None;
            }
        }
    }
}

/// The body of another daemon's successful answer.
pub(super) async fn body(snapshot: &Snapshot, mut answer: Response) -> Result<Vec<u8>, NotTold> {
    match answer.status().into() {
        200..300 => {}
        401 | 403 => return Err(NotTold::Refused),
        status => return Err(NotTold::Status(status)),
    }
    let (mut body, mut json) = (answer.take_body().take(LARGEST + 1), Vec::new());
    match timeout(own_timeout(&snapshot.config), body.read_to_end(&mut json)).await {
        Ok(Ok(length)) if length as u64 > LARGEST => Err(NotTold::TooLarge),
        Ok(Ok(_)) => Ok(json),
        _ => Err(NotTold::Silent),
    }
}
