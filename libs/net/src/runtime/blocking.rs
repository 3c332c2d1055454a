//! Blocking work: disk I/O, password hashing, large encodings.

use std::any::Any;
use std::sync::{Arc, LazyLock, mpsc};
use std::thread;

use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

pub type Job = Box<dyn FnOnce() + Send>;

/// Runs blocking work outside the async tasks.
pub trait Blocking: Send + Sync + 'static {
    /// Runs `job` independently, in no order with other jobs.
    fn spawn(&self, job: Job);

    /// Creates a worker; `name` appears in logs and debuggers.
    fn worker(&self, name: &str) -> Arc<dyn Worker>;
}

/// Runs its jobs one after another, in the order of submission.
///
/// A panicking job ends the worker. Later jobs relied on its effect, so they are dropped without being run. Submitting never
/// waits, so the submitter must limit the number of queued jobs. If other code waits for a notification from a job, the job must
/// catch its own panics to deliver it.
pub trait Worker: Send + Sync + 'static {
    /// Queues `job` after all earlier ones.
    fn submit(&self, job: Job);
}

/// The job panicked, or was dropped because an earlier job panicked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("blocking job lost: this job or an earlier one on the same worker panicked")]
pub struct JobLost;

/// The message of a panic.
pub fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no message")
}

impl dyn Blocking + '_ {
    /// Runs `work` and returns its result. Dropping the future does not stop work that has begun.
    pub async fn run<T, F>(&self, work: F) -> Result<T, JobLost>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        let (job, value) = job_with_value(work);
        self.spawn(job);
        value.await.map_err(|_| JobLost)
    }
}

impl dyn Worker + '_ {
    /// Runs `work` after all earlier jobs and returns its result. Dropping the future does not cancel it.
    pub async fn run<T, F>(&self, work: F) -> Result<T, JobLost>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        let (job, value) = job_with_value(work);
        self.submit(job);
        value.await.map_err(|_| JobLost)
    }
}

fn job_with_value<T, F>(work: F) -> (Job, oneshot::Receiver<T>)
where
    T: Send + 'static,
    F: FnOnce() -> T + Send + 'static,
{
    let (sender, receiver) = oneshot::channel();
    let job = Box::new(move || {
        // The caller may have stopped waiting.
        let _ = sender.send(work());
    });
    (job, receiver)
}

/// Real threads: tokio's blocking pool for single jobs, a dedicated thread for each worker.
#[derive(Clone, Copy, Debug, Default)]
pub struct ThreadBlocking;

impl Blocking for ThreadBlocking {
    fn spawn(&self, job: Job) {
        tokio::task::spawn_blocking(job);
    }

    fn worker(&self, name: &str) -> Arc<dyn Worker> {
        Arc::new(ThreadWorker::start(name))
    }
}

/// A detached thread for each running job. Work on a hanging disk may never end, and must neither delay other jobs nor keep the
/// process from exiting. The submitter must limit the number of concurrent jobs. As with [`ThreadBlocking`], a job waits for a
/// running thread if the system refuses another, and the submitter panics if there is none.
#[derive(Clone, Copy, Debug, Default)]
pub struct DetachedThreads;

/// Reuses idle threads, because a transfer submits thousands of jobs per second. A static is never dropped, so nothing waits for
/// these threads at the exit.
static DETACHED: LazyLock<Runtime> = LazyLock::new(|| {
    let built = Builder::new_current_thread().thread_name("detached").max_blocking_threads(usize::MAX).build();
    built.expect("a runtime without I/O needs no resources")
});

impl Blocking for DetachedThreads {
    fn spawn(&self, job: Job) {
        DETACHED.spawn_blocking(job);
    }

    fn worker(&self, name: &str) -> Arc<dyn Worker> {
        Arc::new(ThreadWorker::start(name))
    }
}

/// A thread that ends after its last job once the worker is dropped.
struct ThreadWorker {
    jobs: mpsc::Sender<Job>,
}

impl ThreadWorker {
    fn start(name: &str) -> Self {
        let (jobs, submitted) = mpsc::channel::<Job>();
        thread::Builder::new()
            .name(name.to_owned())
            .spawn(move || {
                for job in submitted {
                    job();
                }
            })
            .expect("cannot start a thread");
        Self { jobs }
    }
}

impl Worker for ThreadWorker {
    fn submit(&self, job: Job) {
        // After a panic the receiver is gone: the job is dropped with its result sender, and the caller gets an error.
        let _ = self.jobs.send(job);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn worker_runs_jobs_in_order_of_submission() {
        let worker = ThreadBlocking.worker("ordered");
        let (seen, order) = mpsc::channel();
        for number in 0..1000 {
            let seen = seen.clone();
            worker.submit(Box::new(move || seen.send(number).unwrap()));
        }
        worker.run(|| ()).await.unwrap();
        drop(seen);
        assert_eq!(order.iter().collect::<Vec<_>>(), (0..1000).collect::<Vec<_>>());
    }

    #[tokio::test]
    async fn dropped_worker_finishes_its_submitted_jobs() {
        let worker = ThreadBlocking.worker("dropped");
        let (done, finished) = oneshot::channel();
        worker.submit(Box::new(|| done.send(7).unwrap()));
        drop(worker);
        assert_eq!(finished.await, Ok(7));
    }

    #[tokio::test]
    async fn worker_runs_nothing_after_a_panic() {
        let worker = ThreadBlocking.worker("panicking");
        let lost = worker.run(|| panic!("injected")).await;
        assert_eq!(lost, Err::<(), _>(JobLost));
        assert_eq!(worker.run(|| 1).await, Err(JobLost));
    }

    #[test]
    fn panic_message_is_extracted() {
        let message_of = |work: fn()| panic_message(std::panic::catch_unwind(work).unwrap_err().as_ref()).to_owned();
        assert_eq!(message_of(|| panic!("injected")), "injected");
        assert_eq!(message_of(|| panic!("injected {}", 7)), "injected 7");
        assert_eq!(message_of(|| std::panic::panic_any(7)), "no message");
    }

    #[tokio::test]
    async fn single_job_returns_its_value() {
        for blocking in [&ThreadBlocking as &dyn Blocking, &DetachedThreads] {
            assert_eq!(blocking.run(|| 6 * 7).await, Ok(42));
        }
    }

    #[tokio::test]
    async fn hanging_detached_threads_delay_no_other_job() {
        // More than the default limit of tokio's blocking pool.
        let hanging: Vec<_> = (0..600)
            .map(|_| {
                let (release, held) = mpsc::channel::<()>();
                DetachedThreads.spawn(Box::new(move || _ = held.recv()));
                release
            })
            .collect();
        assert_eq!((&DetachedThreads as &dyn Blocking).run(|| 6 * 7).await, Ok(42));
        drop(hanging);
    }

    #[test]
    fn hanging_detached_thread_does_not_block_shutdown() {
        let (release, held) = mpsc::channel::<()>();
        let (ended, seen) = mpsc::channel();
        let runtime = Builder::new_current_thread().build().unwrap();
        runtime.block_on(async {
            DetachedThreads.spawn(Box::new(move || ended.send(held.recv().is_err()).unwrap()));
        });
        drop(runtime);
        assert!(seen.try_recv().is_err(), "the job ended early");
        drop(release);
        assert_eq!(seen.recv(), Ok(true));
    }
}
