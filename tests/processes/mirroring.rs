//! Second copies of archives at another site.

mod mirrors;
mod mirrors_failback;
mod mirrors_measured;
mod mirrors_promotion;
mod mirrors_repair;
