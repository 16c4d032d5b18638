//! Counts the open connections of a server, and closes an idle one if a new one needs its place.

use std::{
    future::poll_fn,
    pin::pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::Poll,
    time::{Duration, Instant},
};

use async_std::task;
use event_listener::{Event, IntoNotification};
use futures_util::FutureExt;

use super::options::Connections;

/// The slots of a server. The limit is an argument of [`Slots::take`], because it can change.
#[derive(Default)]
pub(super) struct Slots {
    /// How many are in use, and how many connections were closed for others.
    metrics: Connections,
    /// How long a connection has to be idle before it may be closed.
    min_idle: Duration,
    /// Connections that may be closed listen to this. It tells the one that has listened longest.
    close: Event,
}

/// The slot of one connection, free again when it is dropped.
pub(super) struct Slot {
    slots: Arc<Slots>,
    phase: Mutex<Phase>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The client has sent no complete head since then.
    Idle(Instant),
    /// The app makes an answer.
    Answering,
    /// The answer is complete, but not sent to its end.
    Answered,
}

/// Exists until the app's answer is complete.
pub(super) struct Answering(Arc<Slot>);

impl Slots {
    pub(super) fn new(metrics: Connections, min_idle: Duration) -> Self {
        Self { metrics, min_idle, close: Event::new() }
    }

    /// Takes a slot if less than `max` are in use, or if an idle connection can be closed.
    pub(super) fn take(self: &Arc<Self>, max: usize) -> Option<Slot> {
        let is_full = usize::try_from(self.metrics.open.get()).is_ok_and(|open| open >= max);
        if is_full && !self.close_idle() {
            return None;
        }
        self.metrics.open.inc();
        Some(Slot { slots: Arc::clone(self), phase: Mutex::new(Phase::Idle(Instant::now())) })
    }

    /// Closes the connection that is idle longest. Returns false if there is none.
    pub(super) fn close_idle(&self) -> bool {
        self.close.notify(1.additional()) > 0
    }
}

impl Slot {
    /// Runs a connection until it ends, or until it is closed for another.
    pub(super) async fn run(&self, connection: impl Future<Output = ()>) {
        let mut connection = pin!(connection);
        let (mut phase, mut closed) = (Phase::Answering, None);
        poll_fn(|cx| {
            // First the connection, so that a request that has arrived is read and not lost.
            if connection.as_mut().poll(cx).is_ready() {
                return Poll::Ready(());
            }
            let now = *self.phase();
            if phase != now {
                phase = now;
                // Dropping a listener that was told to close tells the next one instead.
                closed = matches!(phase, Phase::Idle(_)).then(|| self.closed_for_another().boxed());
            }
            closed.as_mut().map_or(Poll::Pending, |closed| closed.poll_unpin(cx))
        })
        .await;
    }

    async fn closed_for_another(&self) {
        task::sleep(self.slots.min_idle).await;
        self.slots.close.listen().await;
        self.slots.metrics.evicted.inc();
    }

    /// A request has come. It is in progress until the returned guard is dropped and the answer is sent.
    pub(super) fn begin(self: &Arc<Self>) -> Answering {
        *self.phase() = Phase::Answering;
        Answering(Arc::clone(self))
    }

    /// Everything that was written is sent.
    pub(super) fn flushed(&self) {
        let mut phase = self.phase();
        if *phase == Phase::Answered {
            *phase = Phase::Idle(Instant::now());
        }
    }

    /// Whether no request is in progress.
    pub(super) fn is_idle(&self) -> bool {
        matches!(*self.phase(), Phase::Idle(_))
    }

    fn phase(&self) -> MutexGuard<'_, Phase> {
        self.phase.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.slots.metrics.open.dec();
    }
}

impl Drop for Answering {
    fn drop(&mut self) {
        *self.0.phase() = Phase::Answered;
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    fn take(slots: &Arc<Slots>, max: usize) -> Option<Arc<Slot>> {
        slots.take(max).map(Arc::new)
    }

    /// Whether the connection was closed. `run` is its future, which ends then. This polls it once.
    fn is_closed(run: &mut (impl Future<Output = ()> + Unpin)) -> bool {
        run.now_or_never().is_some()
    }

    #[test]
    fn the_connection_that_is_idle_longest_is_closed() {
        let slots = Arc::default();
        let [first, second] = [(); 2].map(|()| take(&slots, 2).unwrap());
        let [mut first_run, mut second_run] = [&first, &second].map(|slot| Box::pin(slot.run(pending())));
        assert!(!is_closed(&mut first_run) && !is_closed(&mut second_run));
        // The first gets a request and answers it, so the second is idle longer.
        drop(first.begin());
        first.flushed();
        assert!(!is_closed(&mut first_run));
        let _new = take(&slots, 2).unwrap();
        assert!(!is_closed(&mut first_run) && is_closed(&mut second_run));
    }

    #[test]
    fn if_a_request_arrives_at_the_last_moment_another_idle_connection_is_closed() {
        let slots = Arc::default();
        let [late, idle] = [(); 2].map(|()| take(&slots, 2).unwrap());
        let mut begun = None;
        let mut polls = 0;
        let request_on_second_poll = poll_fn(|_| {
            polls += 1;
            begun = (polls == 2).then(|| late.begin());
            Poll::Pending
        });
        let [mut idle_run, mut late_run] =
            [idle.run(pending()).boxed_local(), late.run(request_on_second_poll).boxed_local()];
        assert!(!is_closed(&mut late_run) && !is_closed(&mut idle_run));
        let _new = take(&slots, 2).unwrap();
        assert!(!is_closed(&mut late_run) && is_closed(&mut idle_run));
    }

    #[test]
    fn a_busy_connection_is_never_closed_for_a_new_one() {
        let slots = Arc::default();
        let busy = take(&slots, 1).unwrap();
        let _answering = busy.begin();
        let mut run = Box::pin(busy.run(pending()));
        assert!(!is_closed(&mut run));
        assert!(take(&slots, 1).is_none());
    }
}
