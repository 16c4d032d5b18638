use std::time::Duration;

use async_std::{future::timeout, task};
use futures_util::{FutureExt, future::join_all};
use proptest::prelude::*;

use super::*;

const MIB: u64 = 1 << 20;
/// The smallest possible budget.
const BUDGET: u64 = LEAST_BUDGET;

fn limits() -> Arc<Limits> {
    Arc::default()
}

fn short_deadline() -> Deadline {
    Deadline::within(Duration::from_millis(20))
}

fn long_deadline() -> Deadline {
    Deadline::within(Duration::from_mins(1))
}

fn request(limits: &Arc<Limits>) -> Arc<Permit> {
    limits.admit(long_deadline()).now_or_never().unwrap().unwrap()
}

fn reserve(permit: &Arc<Permit>, bytes: u64) -> Result<Memory, Failure> {
    let mut memory = permit.memory();
    task::block_on(memory.grow(bytes, short_deadline())).map(|()| memory)
}

#[test]
fn dropped_permits_and_memory_are_free_again() {
    let limits = limits();
    let permit = request(&limits);
    let memory = reserve(&permit, 3 * MIB).unwrap();
    assert_eq!(limits.usage(), Usage { requests: 1, memory: 3 * MIB });
    drop((memory, permit));
    assert_eq!(limits.usage(), Usage::default());
}

#[test]
fn only_one_request_at_a_time_uses_the_second_half() {
    let limits = limits();
    let [first, second, third] = [(); 3].map(|()| request(&limits));
    let _half = reserve(&first, BUDGET / 2).unwrap();
    let large = reserve(&second, BUDGET / 4).unwrap();
    let refused = reserve(&third, 1).unwrap_err();
    assert_eq!(refused.reason, Reason::Overload);
    assert!(refused.message.contains("fanout.memory_budget"), "{refused}");
    drop((large, second));
    assert!(reserve(&third, 1).is_ok());
}

#[test]
fn more_than_the_budget_is_refused_at_once() {
    let limits = limits();
    let mut memory = request(&limits).memory();
    let refused = memory.grow(BUDGET + 1, long_deadline()).now_or_never().unwrap().unwrap_err();
    assert_eq!(refused.reason, Reason::TooLarge);
}

#[test]
fn a_request_that_waits_for_the_second_half_also_gets_memory_that_is_free_again() {
    let limits = limits();
    let [first, second, third] = [(); 3].map(|()| request(&limits));
    let held = reserve(&first, BUDGET / 2).unwrap();
    let second_half = reserve(&second, BUDGET / 4).unwrap();
    task::block_on(async {
        let mut memory = third.memory();
        let mut waits = Box::pin(memory.grow(MIB, long_deadline()));
        assert!(futures_util::poll!(&mut waits).is_pending());
        drop(held);
        waits.await.unwrap();
    });
    drop(second_half);
}

#[test]
fn while_an_answer_is_sent_only_its_size_is_reserved() {
    let limits = limits();
    let [first, second] = [(); 2].map(|()| request(&limits));
    let memory = reserve(&first, BUDGET * 3 / 4).unwrap();
    let parts = memory.hold(vec![vec![0; 1000].into(), vec![0; 24].into()]);
    drop(first);
    assert_eq!(limits.usage(), Usage { requests: 2, memory: 1024 });
    assert!(reserve(&second, BUDGET * 3 / 4).is_ok());
    drop((parts, second));
    assert_eq!(limits.usage(), Usage::default());
}

/// Reads several answers at once. Each answer needs more and more memory while it is read. Then it keeps a quarter of
/// this memory until all answers are read.
async fn read_all(permit: Arc<Permit>, answers: Vec<u64>) -> Result<(), Failure> {
    let read = answers.into_iter().map(|size| {
        let mut memory = permit.memory();
        task::spawn(async move {
            for part in 1..=4 {
                memory.grow(size * part / 4, long_deadline()).await?;
                task::yield_now().await;
            }
            memory.shrink(size / 4);
            Ok(memory)
        })
    });
    join_all(read.collect::<Vec<_>>()).await.into_iter().collect::<Result<Vec<_>, _>>().map(drop)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]
    #[test]
    fn requests_never_block_each_other_and_stay_within_the_budget(
        // Each request fits into the second half by itself.
        requests in prop::collection::vec(prop::collection::vec(0u64..=4 * MIB, 1..12), 1..8),
    ) {
        let limits = limits();
        let all = requests.into_iter().map(|answers| read_all(request(&limits), answers)).map(task::spawn);
        let all = join_all(all.collect::<Vec<_>>());
        let watched = Arc::clone(&limits);
        let watch = task::spawn(async move {
            loop {
                assert!(watched.usage().memory <= BUDGET);
                task::sleep(Duration::from_micros(50)).await;
            }
        });
        let ended = task::block_on(timeout(Duration::from_secs(20), all));
        prop_assert!(ended.expect("requests block each other").into_iter().all(|read| read.is_ok()));
        task::block_on(watch.cancel());
        prop_assert_eq!(limits.usage(), Usage::default());
    }
}

#[test]
fn a_node_that_we_left_less_than_half_of_the_time_is_not_to_blame() {
    let span = Duration::from_millis(30);
    let reason = |our_delay| {
        let deadline = Deadline::within(span).delayed(our_delay);
        let never = deadline.limit("reading the body", std::future::pending::<()>());
        task::block_on(never).unwrap_err().reason
    };
    assert_eq!(reason(span / 3), Reason::Deadline);
    assert_eq!(reason(span * 2 / 3), Reason::Overload);
}

#[test]
fn a_request_with_two_reservations_does_not_wait_for_itself() {
    let limits = Arc::new(Limits::default());
    limits.set_budget(BUDGET);
    let (other, permit) = (limits.unlimited(), limits.unlimited());
    let mut all = [(other.memory(), BUDGET / 2), (permit.memory(), BUDGET / 4), (permit.memory(), BUDGET / 4)];
    for (memory, bytes) in &mut all {
        assert!(matches!(memory.need(*bytes, long_deadline()).now_or_never(), Some(Ok(()))));
    }
}
