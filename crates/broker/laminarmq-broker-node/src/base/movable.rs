//! Lets the thread that has produced a result write its response, which saves the wake-up of a thread of the runtime.
//!
//! A task whose future is [`Movable`] is a task like any other. But if it is woken within [`lend_thread`], the waking thread polls
//! it. Futures never block, so that only costs the lender the time of the poll.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Wake, Waker};
use tokio::runtime::Handle;

/// Maximum number of polls in one [`lend_thread`]. The runtime shares more among its threads.
const POLLS_MAX: usize = 8;

/// A future that is woken during its poll is polled again up to this many times. Hyper wakes its own task for each part of a body,
/// and the runtime would wake a second thread for that.
const REPEATS_MAX: usize = 2;

thread_local! {
    /// The tasks that were woken, while this thread is lent.
    static WOKEN: RefCell<Option<VecDeque<Arc<dyn Guest>>>> = const { RefCell::new(None) };
    /// Whether the future that this thread polls has asked to continue in the runtime.
    static IS_LEAVING: Cell<bool> = const { Cell::new(false) };
}

/// Runs `work`, and then the movable tasks that it has woken, for as long as `has_time` returns true. The runtime gets the others.
pub fn lend_thread(work: impl FnOnce(), has_time: impl Fn() -> bool) {
    let _loan = Loan::begin();
    work();
    for _ in 0..POLLS_MAX {
        let next = WOKEN.with_borrow_mut(|woken| woken.as_mut()?.pop_front_if(|_| has_time()));
        let Some(task) = next else { return };
        task.poll_here();
    }
}

/// Polls a future that may take long only on the threads of the runtime.
///
/// That wakes the task as a whole, so it must not be within a future that polls only its woken parts, such as `FuturesUnordered`.
pub async fn in_runtime<F: Future>(future: F) -> F::Output {
    let mut future = pin!(future);
    poll_fn(|task| {
        if WOKEN.with_borrow(Option::is_some) {
            IS_LEAVING.set(true);
            return Poll::Pending;
        }
        future.as_mut().poll(task)
    })
    .await
}

/// Its end wakes the tasks that are left, also after a panic.
struct Loan;

impl Loan {
    fn begin() -> Self {
        let earlier = WOKEN.replace(Some(VecDeque::new()));
        assert!(earlier.is_none(), "a thread is lent once at a time");
        Self
    }
}

impl Drop for Loan {
    fn drop(&mut self) {
        let left = WOKEN.take().into_iter().flatten();
        left.for_each(|task| task.wake_in_runtime());
    }
}

trait Guest: Send + Sync {
    fn poll_here(self: Arc<Self>);

    fn wake_in_runtime(&self);
}

type Work = Pin<Box<dyn Future<Output = ()> + Send>>;

/// See the module documentation. A panic of the future continues in its own task, wherever it has happened.
pub struct Movable<T> {
    task: Arc<Task>,
    waker: Waker,
    output: Arc<Mutex<Option<T>>>,
}

struct Task {
    runtime: Handle,
    state: Mutex<State>,
}

struct State {
    /// `None` during a poll, and after the end.
    work: Option<Work>,
    is_polled: bool,
    /// Set once the work has returned or panicked.
    end: Option<std::thread::Result<()>>,
    /// Wakes the task in the runtime. `None` after the [`Movable`] was dropped.
    home: Option<Waker>,
    /// It was woken during a poll, which may have missed the cause.
    is_due: bool,
}

impl<T: Send + 'static> Movable<T> {
    /// # Panics
    /// Outside of a runtime.
    pub fn new(future: impl Future<Output = T> + Send + 'static) -> Self {
        let output = Arc::new(Mutex::new(None));
        let place = Arc::clone(&output);
        let future = Box::pin(future);
        let work = async move {
            let result = future.await;
            *lock(&place) = Some(result);
        };
        let task = Arc::new(Task {
            runtime: Handle::current(),
            state: Mutex::new(State {
                work: Some(Box::pin(work)),
                is_polled: false,
                end: None,
                home: Some(Waker::noop().clone()),
                is_due: false,
            }),
        });
        Self {
            waker: Arc::clone(&task).into(),
            task,
            output,
        }
    }
}

impl<T> Future for Movable<T> {
    type Output = T;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        let mut state = lock(&self.task.state);
        if let Some(home) = &mut state.home {
            home.clone_from(context.waker());
        }
        drop(state);
        if self.task.poll(&self.waker) {
            context.waker().wake_by_ref();
        }
        let end = lock(&self.task.state).end.take();
        match end {
            None => Poll::Pending,
            Some(Ok(())) => Poll::Ready(lock(&self.output).take().expect("the work has set it")),
            Some(Err(panic)) => resume_unwind(panic),
        }
    }
}

impl<T> Drop for Movable<T> {
    fn drop(&mut self) {
        let mut state = lock(&self.task.state);
        state.home = None;
        let work = state.work.take();
        // Dropping the work may wake this task.
        drop(state);
        drop(work);
    }
}

impl State {
    /// Returns whether a poll is in progress, which then follows this wake-up.
    fn defer_wake(&mut self) -> bool {
        self.is_due |= self.is_polled;
        self.is_polled
    }
}

impl Task {
    /// Polls the work, unless another thread does. Returns whether it must be polled again.
    fn poll(&self, waker: &Waker) -> bool {
        let mut state = lock(&self.state);
        let Some(mut work) = state.work.take() else {
            state.defer_wake();
            return false;
        };
        state.is_polled = true;
        let context = &mut Context::from_waker(waker);
        for repeats in 0.. {
            drop(state);
            let polled = catch_unwind(AssertUnwindSafe(|| work.as_mut().poll(context)));
            state = lock(&self.state);
            let is_due = std::mem::take(&mut state.is_due);
            match polled {
                Ok(Poll::Pending) if state.home.is_none() => break,
                Ok(Poll::Pending) if is_due && repeats < REPEATS_MAX => continue,
                Ok(Poll::Pending) => {
                    (state.work, state.is_polled) = (Some(work), false);
                    return is_due;
                }
                Ok(Poll::Ready(())) => state.end = Some(Ok(())),
                Err(panic) => state.end = Some(Err(panic)),
            }
            break;
        }
        state.is_polled = false;
        // Dropping the work may wake this task.
        drop(state);
        false
    }
}

impl Guest for Task {
    fn poll_here(self: Arc<Self>) {
        let _runtime = self.runtime.enter();
        let is_due = self.poll(&Arc::clone(&self).into());
        if IS_LEAVING.take() || is_due || lock(&self.state).end.is_some() {
            self.wake_in_runtime();
        }
    }

    fn wake_in_runtime(&self) {
        let home = lock(&self.state).home.clone();
        home.into_iter().for_each(Waker::wake);
    }
}

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if lock(&self.state).defer_wake() {
            return;
        }
        let add = |woken: &RefCell<Option<VecDeque<Arc<dyn Guest>>>>| {
            let mut woken = woken.borrow_mut();
            let woken = woken.as_mut()?;
            let is_last =
                |last: &Arc<dyn Guest>| std::ptr::addr_eq(Arc::as_ptr(last), Arc::as_ptr(self));
            if !woken.back().is_some_and(is_last) {
                woken.push_back(Arc::<Self>::clone(self));
            }
            Some(())
        };
        // A thread that ends may wake tasks after its variables are gone.
        if WOKEN.try_with(add).ok().flatten().is_none() {
            self.wake_in_runtime();
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder panics")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::thread::{self, ThreadId};
    use tokio::sync::oneshot;
    use tokio::task::{JoinHandle, yield_now};

    /// Returns once the task waits for the sender.
    async fn waiting<T: Send + 'static>(
        then: impl Future<Output = T> + Send + 'static,
    ) -> (oneshot::Sender<()>, JoinHandle<T>) {
        let (sender, receiver) = oneshot::channel();
        let task = tokio::spawn(Movable::new(async {
            receiver.await.unwrap();
            then.await
        }));
        yield_now().await;
        (sender, task)
    }

    fn wake_from_lent_thread(sender: oneshot::Sender<()>, has_time: bool) -> ThreadId {
        let lender = thread::spawn(move || lend_thread(|| sender.send(()).unwrap(), || has_time));
        let id = lender.thread().id();
        lender.join().unwrap();
        id
    }

    #[tokio::test]
    async fn lender_polls_the_task_only_if_it_has_time() {
        for has_time in [true, false] {
            let (sender, task) = waiting(async { thread::current().id() }).await;
            let lender = wake_from_lent_thread(sender, has_time);
            assert_eq!(task.await.unwrap() == lender, has_time);
        }
    }

    #[tokio::test]
    async fn long_work_returns_to_the_runtime() {
        let (sender, task) = waiting(in_runtime(async { thread::current().id() })).await;
        wake_from_lent_thread(sender, true);
        assert_eq!(task.await.unwrap(), thread::current().id());
    }

    #[tokio::test]
    async fn panic_ends_the_task_and_not_the_lender() {
        let (sender, task) = waiting(async { panic!("in the task") }).await;
        wake_from_lent_thread(sender, true);
        assert!(task.await.unwrap_err().is_panic());
    }

    #[tokio::test]
    async fn cancellation_drops_the_future() {
        let (sender, task) = waiting(async {}).await;
        task.abort();
        assert!(task.await.unwrap_err().is_cancelled() && sender.is_closed());
    }

    #[tokio::test]
    async fn wake_during_a_lent_poll_is_not_lost() {
        let (second, waits) = oneshot::channel();
        let (entered, has_entered) = oneshot::channel();
        let (release, released) = std::sync::mpsc::sync_channel(1);
        let (first, task) = waiting(async move {
            let mut waits = pin!(waits);
            let polled = poll_fn(|task| Poll::Ready(waits.as_mut().poll(task))).await;
            assert!(polled.is_pending());
            entered.send(()).unwrap();
            released.recv().unwrap();
            // Only the earlier wake continues it.
            let mut polls = [Poll::Pending, Poll::Ready(())].into_iter();
            poll_fn(|_| polls.next().unwrap()).await;
        })
        .await;
        let lender = thread::spawn(|| wake_from_lent_thread(first, true));
        has_entered.await.unwrap();
        second.send(()).unwrap();
        release.send(()).unwrap();
        lender.join().unwrap();
        yield_now().await;
        assert!(task.is_finished());
    }
}
