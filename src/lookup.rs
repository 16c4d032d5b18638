//! The addresses of hosts.
//!
//! The system's resolver can block a thread for 30 seconds, and can't be cancelled. So equal lookups at the same time
//! share one thread, and the number of all lookups is limited.
//!
//! A name is looked up for each connection, because the resolver does not tell how long its answer is valid. The last answer
//! is kept for the time when the name server is slow or down: that must not hide nodes that are well.

use std::{
    collections::HashMap,
    io,
    net::{IpAddr, SocketAddr, ToSocketAddrs},
    sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use async_lock::Semaphore;
use async_std::{future::timeout, task};
use url::{Host, Url};

use crate::flights::{Flight, Flights};

/// Maximum number of lookups at the same time. async-std has 500 threads for blocking work, and decoding answers needs
/// some of them, too.
const MAX_LOOKUPS: usize = 128;

/// How long a lookup is awaited if the name has known addresses. A name server that is well answers within this time, so the
/// first connection after a name has moved already goes to the new address.
const PATIENCE: Duration = Duration::from_millis(100);

/// How long addresses are used without the name server confirming them. RFC 8767 suggests one to three days.
const KEPT: Duration = Duration::from_hours(24);

/// How long an answer that came too late for its caller counts as current. Members are looked for every 30 seconds.
const CURRENT: Duration = Duration::from_mins(1);

/// How glibc and musl say that a name has no address. The standard library passes on their text, but not their code.
const NO_SUCH_NAME: [&str; 4] = [
    "Name or service not known",
    "No address associated with hostname",
    "Name does not resolve",
    "Name has no usable address",
];

/// The addresses, or why there are none.
type Addresses = Result<Arc<[SocketAddr]>, Arc<io::Error>>;

/// A host name and a port.
type Name = (String, u16);

static PERMITS: Semaphore = Semaphore::new(MAX_LOOKUPS);
static RESOLVER: LazyLock<Arc<Resolver>> =
    LazyLock::new(|| Resolver::new(|name, port| Ok((name, port).to_socket_addrs()?.collect())));

/// The addresses of the host in `url`, each with its port, in the order of the system's resolver. If the name server is slow
/// or fails, these are the last known ones. Without any, it is an error if the lookup takes longer than `within`.
pub(crate) async fn look_up(url: &Url, within: Duration) -> Addresses {
    match literal(url) {
        Some(address) => Ok(Arc::new([address])),
        None => RESOLVER.current_or_last(&name_in(url), within).await,
    }
}

/// Like [`look_up`], for a caller who reports a name server that fails.
pub(crate) async fn look_up_current(url: &Url, within: Duration) -> Addresses {
    match literal(url) {
        Some(address) => Ok(Arc::new([address])),
        None => RESOLVER.current(&name_in(url), within).await,
    }
}

fn name_in(url: &Url) -> Name {
    (url.host_str().unwrap_or_default().to_owned(), port_of(url))
}

/// The address in `url`, if it is no name.
pub(crate) fn literal(url: &Url) -> Option<SocketAddr> {
    let ip: IpAddr = match url.host()? {
        Host::Ipv4(ip) => ip.into(),
        Host::Ipv6(ip) => ip.into(),
        Host::Domain(_) => return None,
    };
    Some(SocketAddr::new(ip.to_canonical(), port_of(url)))
}

fn port_of(url: &Url) -> u16 {
    url.port_or_known_default().unwrap_or(80)
}

/// The addresses of this host's interfaces; none if the system doesn't say.
pub fn interface_addresses() -> Vec<IpAddr> {
    if_addrs::get_if_addrs().map(|all| all.iter().map(if_addrs::Interface::ip).collect()).unwrap_or_default()
}

/// Looks up a host name with a port. It blocks.
type Resolve = dyn Fn(&str, u16) -> io::Result<Arc<[SocketAddr]>> + Send + Sync;

/// The lookups that are under way, and the last answer for each name.
struct Resolver {
    resolve: Box<Resolve>,
    running: Arc<Flights<Name, Addresses>>,
    last: Mutex<HashMap<Name, Answer>>,
}

#[derive(Clone)]
struct Answer {
    addresses: Arc<[SocketAddr]>,
    at: Instant,
    took: Duration,
}

impl Resolver {
    fn new(resolve: impl Fn(&str, u16) -> io::Result<Arc<[SocketAddr]>> + Send + Sync + 'static) -> Arc<Self> {
        Arc::new(Self { resolve: Box::new(resolve), running: Arc::default(), last: Mutex::default() })
    }

    async fn current_or_last(self: &Arc<Self>, name: &Name, within: Duration) -> Addresses {
        // Most of the time must be left for connecting.
        let patience = if self.last(name).is_some() { PATIENCE.min(within / 4) } else { within };
        let found = timeout(patience, self.start(name)).await.unwrap_or_else(|_| Err(no_answer(within)));
        found.or_else(|error| self.last(name).map(|last| last.addresses).ok_or(error))
    }

    /// If the name server always needs longer than `within`, each caller gets the answer that came too late for the one before.
    async fn current(self: &Arc<Self>, name: &Name, within: Duration) -> Addresses {
        timeout(within, self.start(name)).await.unwrap_or_else(|_| {
            let late = self.last(name).filter(|last| last.took > within && last.at.elapsed() < CURRENT);
            late.map(|late| late.addresses).ok_or_else(|| no_answer(within))
        })
    }

    /// Starts a lookup on another thread, unless one of the same name is under way. It goes on if nobody waits for it.
    fn start(self: &Arc<Self>, name: &Name) -> Flight<Addresses> {
        self.running.join(name.clone(), || {
            let (resolver, name, began) = (Arc::clone(self), name.clone(), Instant::now());
            async move {
                let _permit = PERMITS.acquire().await;
                task::spawn_blocking(move || resolver.resolve_and_keep(name, began)).await
            }
        })
    }

    fn resolve_and_keep(&self, name: Name, began: Instant) -> Addresses {
        let found = (self.resolve)(&name.0, name.1);
        let mut last = self.lock();
        match &found {
            Ok(addresses) => {
                let answer = Answer { addresses: Arc::clone(addresses), at: Instant::now(), took: began.elapsed() };
                if last.insert(name, answer).is_none() {
                    // Otherwise, the names of former nodes would pile up.
                    last.retain(|_, answer| answer.at.elapsed() < KEPT);
                }
            }
            // Its address may belong to somebody else soon.
            Err(error) if NO_SUCH_NAME.iter().any(|text| error.to_string().ends_with(text)) => drop(last.remove(&name)),
            Err(_) => {}
        }
        found.map_err(Arc::new)
    }

    fn last(&self, name: &Name) -> Option<Answer> {
        self.lock().get(name).filter(|answer| answer.at.elapsed() < KEPT).cloned()
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Name, Answer>> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn no_answer(within: Duration) -> Arc<io::Error> {
    let message = format!("no answer within {}", humantime::format_duration(within));
    Arc::new(io::Error::new(io::ErrorKind::TimedOut, message))
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use futures_util::FutureExt;

    use super::*;

    const SHORT: Duration = Duration::from_millis(10);

    /// A name server that is silent until the test lets it answer.
    struct NameServer {
        resolver: Arc<Resolver>,
        answers: mpsc::Sender<Result<u8, &'static str>>,
        name: Name,
    }

    impl NameServer {
        fn new() -> Self {
            let (answers, next) = mpsc::channel::<Result<u8, &'static str>>();
            let next = Mutex::new(next);
            let resolver = Resolver::new(move |_, port| {
                let host = next.lock().unwrap().recv().unwrap_or(Err("the test is over")).map_err(io::Error::other)?;
                Ok(Arc::new([SocketAddr::from(([192, 0, 2, host], port))]))
            });
            Self { resolver, answers, name: ("n1.example".to_owned(), 80) }
        }

        /// Ends the lookup that is under way, or a new one, with the last byte of an address or with an error.
        fn answer(&self, answer: Result<u8, &'static str>) {
            let lookup = self.resolver.start(&self.name);
            self.answers.send(answer).unwrap();
            let _ = task::block_on(lookup);
        }

        fn look_up(&self) -> Option<String> {
            Some(task::block_on(self.resolver.current_or_last(&self.name, SHORT)).ok()?[0].ip().to_string())
        }
    }

    #[test]
    fn many_lookups_of_one_name_use_one_thread() {
        let server = NameServer::new();
        let lookups: Vec<_> = (0..1000).map(|_| server.resolver.start(&server.name)).collect();
        server.answer(Ok(1));
        assert!(lookups.into_iter().all(|lookup| lookup.now_or_never().is_some_and(|found| found.is_ok())));
    }

    #[test]
    fn a_late_answer_is_kept_and_a_name_that_moves_is_followed() {
        let server = NameServer::new();
        assert_eq!(server.look_up(), None);
        server.answer(Ok(1));
        assert_eq!(server.look_up().unwrap(), "192.0.2.1");
        server.answer(Ok(2));
        assert_eq!(server.look_up().unwrap(), "192.0.2.2");
    }

    #[test]
    fn an_address_outlasts_a_failure_of_the_name_server_but_not_its_name() {
        let server = NameServer::new();
        server.answer(Ok(1));
        server.answer(Err("failed to lookup address information: Temporary failure in name resolution"));
        assert_eq!(server.look_up().unwrap(), "192.0.2.1");
        server.answer(Err("failed to lookup address information: Name or service not known"));
        assert_eq!(server.look_up(), None);
    }

    #[test]
    fn a_name_server_that_is_always_slow_still_tells_the_members() {
        let server = NameServer::new();
        let current = || task::block_on(server.resolver.current(&server.name, SHORT));
        assert!(current().is_err());
        server.answer(Ok(1));
        assert_eq!(current().unwrap()[..], [SocketAddr::from(([192, 0, 2, 1], 80))]);
    }

    #[test]
    fn addresses_are_returned_and_invalid_names_are_errors() {
        let look_up = |url: &str| task::block_on(look_up(&url.parse().unwrap(), Duration::from_mins(1)));
        assert_eq!(look_up("http://127.0.0.1").unwrap()[..], [SocketAddr::from(([127, 0, 0, 1], 80))]);
        assert!(look_up("http://no-such-name.invalid").is_err());
    }
}
