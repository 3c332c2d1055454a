//! Blocking work in virtual time: a job waits for the delay of its disk, and then runs at once.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bursar_net::tasks::Group;
use bursar_net::{Blocking, Job, Worker};
use tokio::sync::mpsc;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::runtime::random::RandomStream;

/// The delays of blocking jobs on a machine. Clones refer to the same machine.
#[derive(Clone)]
pub struct JobDelays {
    rng: Arc<Mutex<RandomStream>>,
    default_max_ms: u64,
    delays: watch::Sender<ActiveDelays>,
}

/// A fault that delays blocking jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobDelay {
    /// Each new job takes up to this many milliseconds.
    WithinMs(u64),
    /// No new job starts.
    Hanging,
}

/// Identifies a delay that is in effect.
#[derive(Debug)]
pub struct JobDelayId(u64);

#[derive(Debug, Default)]
struct ActiveDelays {
    next: u64,
    in_effect: BTreeMap<u64, JobDelay>,
}

impl JobDelays {
    /// Each job takes a random time of up to `default_max_ms` milliseconds.
    pub fn new(default_max_ms: u64, rng: RandomStream) -> Self {
        Self { rng: Arc::new(Mutex::new(rng)), default_max_ms, delays: watch::Sender::default() }
    }

    /// Delays jobs until [`release`](Self::release). If there are several delays, the longest counts.
    pub fn delay(&self, delay: JobDelay) -> JobDelayId {
        let mut number = 0;
        self.delays.send_modify(|delays| {
            number = delays.next;
            delays.next += 1;
            delays.in_effect.insert(number, delay);
        });
        JobDelayId(number)
    }

    pub fn release(&self, JobDelayId(number): JobDelayId) {
        self.delays.send_modify(|delays| {
            delays.in_effect.remove(&number);
        });
    }

    pub fn release_all(&self) {
        self.delays.send_modify(|delays| delays.in_effect.clear());
    }

    /// Waits for the duration of one job.
    async fn wait(&self) {
        let mut delays = self.delays.subscribe();
        let within_ms = {
            let delays = delays.wait_for(|delays| !delays.is_hanging()).await.expect("`self` holds the sender");
            delays.within_ms().max(self.default_max_ms)
        };
        let drawn = self.rng.lock().unwrap_or_else(PoisonError::into_inner).within(0..=within_ms);
        // A sleep of zero returns at once. Yield anyway, because other tasks would run beside a real thread, too.
        tokio::task::yield_now().await;
        sleep(Duration::from_millis(drawn)).await;
    }
}

impl ActiveDelays {
    fn is_hanging(&self) -> bool {
        self.in_effect.values().any(|delay| *delay == JobDelay::Hanging)
    }

    fn within_ms(&self) -> u64 {
        let within_ms = |delay: &JobDelay| if let JobDelay::WithinMs(within_ms) = delay { *within_ms } else { 0 };
        self.in_effect.values().map(within_ms).max().unwrap_or(0)
    }
}

/// [`Blocking`] for a process. Its jobs are tasks of the process, and end with it.
#[derive(Clone, Debug)]
pub struct HostBlocking {
    process: Group,
    job_delays: JobDelays,
}

impl HostBlocking {
    /// `process` is the task group of the process.
    pub fn new(process: Group, job_delays: JobDelays) -> Self {
        Self { process, job_delays }
    }
}

impl Blocking for HostBlocking {
    fn spawn(&self, job: Job) {
        let job_delays = self.job_delays.clone();
        self.process.spawn(async move {
            job_delays.wait().await;
            job();
        });
    }

    fn worker(&self, _name: &str) -> Arc<dyn Worker> {
        let (jobs, mut submitted) = mpsc::unbounded_channel::<Job>();
        let job_delays = self.job_delays.clone();
        self.process.spawn(async move {
            while let Some(job) = submitted.recv().await {
                job_delays.wait().await;
                job();
            }
        });
        Arc::new(HostWorker { jobs })
    }
}

/// Runs jobs one after the other in a task. The task ends after the last job once the worker is dropped, or when a job panics.
struct HostWorker {
    jobs: mpsc::UnboundedSender<Job>,
}

impl Worker for HostWorker {
    fn submit(&self, job: Job) {
        // After a panic the receiver is gone. The job is dropped here, which notifies its submitter.
        let _ = self.jobs.send(job);
    }
}

impl fmt::Debug for JobDelays {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.delays.borrow().fmt(formatter)
    }
}

#[cfg(test)]
mod tests {
    use bursar_net::JobLost;
    use tokio::time::{Instant, timeout};

    use super::*;
    use crate::runtime::random::RandomStreams;

    fn blocking(default_max_ms: u64) -> (Group, JobDelays, HostBlocking) {
        let (process, job_delays) = (Group::new(), JobDelays::new(default_max_ms, RandomStreams::of_seed(7).stream("pace")));
        (process.clone(), job_delays.clone(), HostBlocking::new(process, job_delays))
    }

    #[tokio::test(start_paused = true)]
    async fn worker_runs_jobs_in_order_of_submission() {
        let (_, _, blocking) = blocking(50);
        let begun = Instant::now();
        let worker = blocking.worker("ordered");
        let executed = Arc::new(Mutex::new(Vec::new()));
        for number in 0..100 {
            let executed = Arc::clone(&executed);
            worker.submit(Box::new(move || executed.lock().unwrap().push(number)));
        }
        worker.run(|| ()).await.unwrap();
        assert_eq!(*executed.lock().unwrap(), (0..100).collect::<Vec<_>>());
        assert!(begun.elapsed() > Duration::from_secs(1), "{:?}", begun.elapsed());
    }

    #[tokio::test(start_paused = true)]
    async fn independent_jobs_may_finish_in_any_order() {
        let (_, _, blocking) = blocking(50);
        let (executed, mut order) = mpsc::unbounded_channel();
        for number in 0..100 {
            let executed = executed.clone();
            blocking.spawn(Box::new(move || executed.send(number).unwrap()));
        }
        drop(executed);
        let mut numbers = Vec::new();
        order.recv_many(&mut numbers, 1).await;
        while order.recv_many(&mut numbers, 100).await > 0 {}
        assert_ne!(numbers, (0..100).collect::<Vec<_>>());
        numbers.sort_unstable();
        assert_eq!(numbers, (0..100).collect::<Vec<_>>());
    }

    #[tokio::test(start_paused = true)]
    async fn pending_job_is_lost_with_its_process() {
        let (process, job_delays, blocking) = blocking(0);
        let hanging = job_delays.delay(JobDelay::Hanging);
        let lost = blocking.worker("lost");
        let (done, lost) = (lost.clone(), async move { (&*lost as &dyn Worker).run(|| 1).await });
        let ended = tokio::spawn(lost);
        assert!(timeout(Duration::from_secs(3_600), std::future::pending::<()>()).await.is_err());
        assert!(!ended.is_finished(), "the disk hangs");
        process.end();
        assert_eq!(ended.await.unwrap(), Err(JobLost));
        job_delays.release(hanging);
        assert_eq!(done.run(|| 1).await, Err(JobLost), "the process has ended");
    }

    #[tokio::test(start_paused = true)]
    async fn hanging_job_finishes_after_all_hangs_have_ended() {
        let (_, job_delays, blocking) = blocking(0);
        let (first, second) = (job_delays.delay(JobDelay::Hanging), job_delays.delay(JobDelay::Hanging));
        let begun = Instant::now();
        let waited = tokio::spawn(async move { (&blocking as &dyn Blocking).run(|| 7).await });
        sleep(Duration::from_secs(30)).await;
        job_delays.release(second);
        sleep(Duration::from_secs(30)).await;
        job_delays.release(first);
        assert_eq!(waited.await.unwrap(), Ok(7));
        assert_eq!(begun.elapsed(), Duration::from_secs(60));
    }

    #[tokio::test(start_paused = true)]
    async fn longest_delay_counts_and_each_ends_independently() {
        let (_, job_delays, blocking) = blocking(1);
        let longest = async || {
            let mut longest = Duration::ZERO;
            for _ in 0..50 {
                let begun = Instant::now();
                (&blocking as &dyn Blocking).run(|| ()).await.unwrap();
                longest = longest.max(begun.elapsed());
            }
            longest.as_millis()
        };
        let (long, short) = (job_delays.delay(JobDelay::WithinMs(1_000)), job_delays.delay(JobDelay::WithinMs(100)));
        assert!((500..=1_000).contains(&longest().await));
        job_delays.release(long);
        assert!((50..=100).contains(&longest().await));
        job_delays.release(short);
        assert!(longest().await <= 1);
        let _ = job_delays.delay(JobDelay::WithinMs(1_000));
        job_delays.release_all();
        assert!(longest().await <= 1);
    }

    #[tokio::test(start_paused = true)]
    async fn worker_stops_after_a_panic() {
        let (_, _, blocking) = blocking(1);
        let worker = blocking.worker("panicking");
        assert_eq!(worker.run(|| panic!("injected")).await, Err::<(), _>(JobLost));
        assert_eq!(worker.run(|| 1).await, Err(JobLost));
    }
}
