//! Named points in the code where a crash is most critical.
//!
//! A simulation is notified at each point and may end the process there (`crate::fault_injector::FaultInjector`, only with the
//! feature `simulation`). In production builds a point has no effect.

/// Marks a point in the code with a unique name, and optional numbers for the simulation.
#[cfg(not(feature = "simulation"))]
#[macro_export]
macro_rules! point {
    ($name:literal $(, $number:expr)*) => {
        // Type-check the arguments without evaluating them.
        if false {
            let _numbers: &[u64] = &[$($number),*];
        }
    };
}

/// Marks a point in the code with a unique name, and optional numbers for the simulation.
#[cfg(feature = "simulation")]
#[macro_export]
macro_rules! point {
    ($name:literal $(, $number:expr)*) => {
        $crate::fault_injector::pass($name, &[$($number),*])
    };
}
