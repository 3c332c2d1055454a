//! New versions on machines and devices, and the data of released ones.

mod devices;
mod program_switch;
mod released;
mod upgrade;
mod upgrade_failures;
mod upgrade_from_release;
mod upgrade_manual;
mod upgrade_outages;
mod versions;
