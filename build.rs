//! Sets the linker options of the release program on Linux. Other profiles link faster without them.

use std::{env, process::Command};

/// The first version of glibc that loads packed relocations.
const GLIBC_WITH_RELR: (u32, u32) = (2, 36);

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let is = |variable, value| env::var(variable).is_ok_and(|found| found == value);
    if !is("PROFILE", "release") || !is("CARGO_CFG_TARGET_OS", "linux") {
        return;
    }
    // Backtraces keep their lines, and the file is less than half as large.
    println!("cargo::rustc-link-arg-bin=bursar=-Wl,--compress-debug-sections=zlib");
    // The loader reads all relocations, and they stay resident: 3 MiB, or 40 KiB if they are packed.
    if env::var("HOST") == env::var("TARGET") && glibc_version() >= Some(GLIBC_WITH_RELR) {
        println!("cargo::rustc-link-arg-bin=bursar=-Wl,-z,pack-relative-relocs");
    }
}

/// `None` if this machine has another C library.
fn glibc_version() -> Option<(u32, u32)> {
    let output = Command::new("getconf").arg("GNU_LIBC_VERSION").output().ok()?;
    let mut numbers = str::from_utf8(&output.stdout).ok()?.trim().strip_prefix("glibc ")?.split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}
