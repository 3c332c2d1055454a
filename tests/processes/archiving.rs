//! Archives on the disks of storage servers: their life, moves and accidents.

mod archive_accidents;
mod archive_adoption;
mod archive_balance;
mod archive_kills;
mod archives;
