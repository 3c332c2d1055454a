//! Replaces the system calls for randomness and time, so that they depend on the seed.
//!
//! Libraries call the operating system directly: the standard library for the keys of its hash maps, tokio for the seed of
//! `select!`, ring for keys, hyper for its `date:` header. They all use five functions of the C library, and a program that
//! defines functions of the same names overrides them. On the thread of a simulation these functions return values from the seed
//! and virtual time. On all other threads, and outside of simulations, they call the C library.
#![allow(unsafe_code, reason = "replacements for functions of the C library take raw pointers")]

use std::cell::Cell;
use std::ffi::{CStr, c_int, c_long, c_void};
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use libc::{clockid_t, size_t, ssize_t, timespec, timeval};

/// The wall clock time at which every simulation begins, in seconds since 1970: 2026-01-01T00:00:00Z.
pub const EPOCH_SECONDS: u64 = 1_767_225_600;

/// The monotonic clock at the beginning of a simulation, in seconds. Not zero, so that durations can be subtracted.
const MONOTONIC_SECONDS: u64 = 1_000_000;

const TUNABLES: &str = "GLIBC_TUNABLES";
/// The allocator keeps more of the freed memory for reuse, which makes runs a tenth faster.
const ALLOCATOR: &str =
    "glibc.malloc.tcache_count=1000:glibc.malloc.trim_threshold=1073741824:glibc.malloc.mmap_threshold=33554432";

thread_local! {
    // Plain cells without destructors, because they may be accessed at any time in the life of a thread.
    static ARMED: Cell<bool> = const { Cell::new(false) };
    static RANDOM: Cell<u64> = const { Cell::new(0) };
    static NOW_NANOSECONDS: Cell<u64> = const { Cell::new(0) };
}

/// While this guard exists, randomness and time of the calling thread depend on the seed.
#[derive(Debug)]
#[must_use = "dropping it restores the system's randomness and time"]
pub struct Armed(());

/// Makes randomness and time of the calling thread depend on `seed`, beginning at virtual time zero.
pub fn arm(seed: u64) -> Armed {
    RANDOM.set(seed);
    NOW_NANOSECONDS.set(0);
    ARMED.set(true);
    Armed(())
}

impl Drop for Armed {
    fn drop(&mut self) {
        ARMED.set(false);
    }
}

/// Sets the virtual time of the calling thread, as the time since the simulation began.
pub fn set_elapsed(elapsed: Duration) {
    NOW_NANOSECONDS.set(u64::try_from(elapsed.as_nanos()).unwrap_or(u64::MAX));
}

/// Returns the CPU time that this process has used so far.
pub fn processor_time() -> Duration {
    let mut time = timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is writable.
    unsafe { clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &raw mut time) };
    Duration::new(time.tv_sec.cast_unsigned(), u32::try_from(time.tv_nsec).unwrap_or_default())
}

/// Restarts this process without address space randomization and with fixed settings of the allocator, unless it has both already,
/// because some libraries order data by address. Returns only if the addresses are fixed, or on an error.
pub fn fix_addresses() -> io::Result<()> {
    const QUERY: libc::c_ulong = 0xffff_ffff;
    // SAFETY: personality(2) takes and returns plain numbers, and touches no memory.
    let fixed = unsafe {
        let current = libc::personality(QUERY);
        if current & libc::ADDR_NO_RANDOMIZE != 0 && std::env::var_os(TUNABLES).is_some_and(|found| found == ALLOCATOR) {
            return Ok(());
        }
        libc::personality((current | libc::ADDR_NO_RANDOMIZE) as libc::c_ulong)
    };
    if fixed == -1 {
        return Err(io::Error::last_os_error());
    }
    let mut arguments = std::env::args_os();
    let name = arguments.next().unwrap_or_default();
    Err(Command::new("/proc/self/exe").arg0(name).args(arguments).env(TUNABLES, ALLOCATOR).exec())
}

/// Kills the child process that `command` starts as soon as the calling thread ends.
pub fn end_with_this_thread(command: &mut tokio::process::Command) {
    let parent = std::process::id();
    let bind = move || {
        // SAFETY: prctl(2) with these takes plain numbers, and touches no memory.
        if unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL) } == -1 {
            return Err(io::Error::last_os_error());
        }
        // SAFETY: getppid(2) takes nothing and cannot fail.
        let is_orphan = unsafe { libc::getppid() }.cast_unsigned() != parent;
        // The parent may have ended before `prctl`.
        if is_orphan { Err(io::Error::from_raw_os_error(libc::ESRCH)) } else { Ok(()) }
    };
    // SAFETY: between fork and exec nothing is allocated or locked: two calls of the kernel, and errors of plain numbers.
    unsafe { command.pre_exec(bind) };
}

/// SplitMix64 (Steele, Lea and Flood 2014). Every seed produces its own sequence.
fn next_word() -> u64 {
    let state = RANDOM.get().wrapping_add(0x9e37_79b9_7f4a_7c15);
    RANDOM.set(state);
    let mixed = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

/// # Safety
/// `buffer` must have room for `length` bytes.
unsafe fn fill(buffer: *mut u8, length: usize) {
    if length == 0 {
        return;
    }
    // SAFETY: the caller guarantees the length, and no other reference exists during the call.
    let bytes = unsafe { std::slice::from_raw_parts_mut(buffer, length) };
    for chunk in bytes.chunks_mut(8) {
        chunk.copy_from_slice(&next_word().to_le_bytes()[..chunk.len()]);
    }
}

/// Looks up the function of the C library that our own function of the same name overrides. Caches the address.
macro_rules! real {
    ($name:literal as $signature:ty) => {{
        static FOUND: AtomicUsize = AtomicUsize::new(0);
        let name: &CStr = $name;
        let mut address = FOUND.load(Ordering::Relaxed);
        if address == 0 {
            // SAFETY: the name ends in a zero byte.
            address = unsafe { libc::dlsym(libc::RTLD_NEXT, name.as_ptr()) } as usize;
            assert_ne!(address, 0, "the C library has {name:?}");
            FOUND.store(address, Ordering::Relaxed);
        }
        // SAFETY: the C library documents the function of this name with this signature.
        unsafe { std::mem::transmute::<usize, $signature>(address) }
    }};
}

/// # Safety
/// As getrandom(2): `buffer` must have room for `length` bytes.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut c_void, length: size_t, flags: u32) -> ssize_t {
    if ARMED.get() {
        // SAFETY: the caller's contract.
        unsafe { fill(buffer.cast(), length) };
        return length.cast_signed();
    }
    let real = real!(c"getrandom" as unsafe extern "C" fn(*mut c_void, size_t, u32) -> ssize_t);
    // SAFETY: the caller's contract, passed on.
    unsafe { real(buffer, length, flags) }
}

/// # Safety
/// As getentropy(3): `buffer` must have room for `length` bytes.
#[unsafe(no_mangle)]
unsafe extern "C" fn getentropy(buffer: *mut c_void, length: size_t) -> c_int {
    if ARMED.get() {
        // SAFETY: the caller's contract.
        unsafe { fill(buffer.cast(), length) };
        return 0;
    }
    let real = real!(c"getentropy" as unsafe extern "C" fn(*mut c_void, size_t) -> c_int);
    // SAFETY: the caller's contract, passed on.
    unsafe { real(buffer, length) }
}

/// # Safety
/// As syscall(2): the arguments must be valid for the system call.
#[unsafe(no_mangle)]
unsafe extern "C" fn syscall(
    number: c_long,
    first: c_long,
    second: c_long,
    third: c_long,
    fourth: c_long,
    fifth: c_long,
    sixth: c_long,
) -> c_long {
    if number == libc::SYS_getrandom && ARMED.get() {
        // SAFETY: the caller's contract: these are the buffer and its length.
        unsafe { fill(first as *mut u8, second as usize) };
        return second;
    }
    type Syscall = unsafe extern "C" fn(c_long, c_long, c_long, c_long, c_long, c_long, c_long) -> c_long;
    let real = real!(c"syscall" as Syscall);
    // SAFETY: the caller's contract, passed on. Arguments that the caller did not pass are never read.
    unsafe { real(number, first, second, third, fourth, fifth, sixth) }
}

/// # Safety
/// As clock_gettime(2): `time` must be writable.
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    if let Some(shown) = virtual_time(clock) {
        // SAFETY: the caller's contract.
        unsafe { time.write(timespec { tv_sec: shown.as_secs().cast_signed(), tv_nsec: shown.subsec_nanos().into() }) };
        return 0;
    }
    let real = real!(c"clock_gettime" as unsafe extern "C" fn(clockid_t, *mut timespec) -> c_int);
    // SAFETY: the caller's contract, passed on.
    unsafe { real(clock, time) }
}

/// # Safety
/// As gettimeofday(2): `time` must be writable.
#[unsafe(no_mangle)]
unsafe extern "C" fn gettimeofday(time: *mut timeval, zone: *mut c_void) -> c_int {
    if let Some(shown) = virtual_time(libc::CLOCK_REALTIME) {
        // SAFETY: the caller's contract.
        unsafe { time.write(timeval { tv_sec: shown.as_secs().cast_signed(), tv_usec: shown.subsec_micros().into() }) };
        return 0;
    }
    let real = real!(c"gettimeofday" as unsafe extern "C" fn(*mut timeval, *mut c_void) -> c_int);
    // SAFETY: the caller's contract, passed on.
    unsafe { real(time, zone) }
}

/// Returns the virtual time of `clock`. CPU time clocks stay real, because they are only used for measurements.
fn virtual_time(clock: clockid_t) -> Option<Duration> {
    if !ARMED.get() {
        return None;
    }
    let origin = match clock {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI => EPOCH_SECONDS,
        libc::CLOCK_MONOTONIC | libc::CLOCK_MONOTONIC_RAW | libc::CLOCK_MONOTONIC_COARSE | libc::CLOCK_BOOTTIME => {
            MONOTONIC_SECONDS
        }
        _ => return None,
    };
    Some(Duration::from_secs(origin) + Duration::from_nanos(NOW_NANOSECONDS.get()))
}

#[cfg(test)]
mod tests {
    use std::time::{Instant, SystemTime, UNIX_EPOCH};

    use bursar_net::{Entropy, SystemEntropy};

    use super::*;

    fn drawn() -> [u8; 32] {
        (&SystemEntropy::new() as &dyn Entropy).array()
    }

    #[test]
    fn only_the_simulation_thread_draws_from_the_seed() {
        let of_seed = |seed| {
            let _armed = arm(seed);
            let other_thread = std::thread::spawn(drawn).join().unwrap();
            (drawn(), other_thread)
        };
        let (first, first_other_thread) = of_seed(7);
        let (second, second_other_thread) = of_seed(7);
        assert_eq!(first, second);
        assert_ne!(first_other_thread, second_other_thread);
        assert_ne!(of_seed(8).0, first);
        assert_ne!(drawn(), drawn(), "after the guard was dropped");
    }

    #[test]
    fn simulation_thread_sees_virtual_time() {
        let began = Instant::now();
        {
            let _armed = arm(7);
            let midnight = Duration::from_secs(EPOCH_SECONDS);
            let (start, started_at) = (Instant::now(), SystemTime::now());
            assert_eq!(started_at.duration_since(UNIX_EPOCH).unwrap(), midnight);
            set_elapsed(Duration::from_millis(1_500));
            assert_eq!(start.elapsed(), Duration::from_millis(1_500));
            assert_eq!(SystemTime::now().duration_since(started_at).unwrap(), Duration::from_millis(1_500));
        }
        assert!(began.elapsed() < Duration::from_secs(1_000), "the system clock is restored");
    }
}
