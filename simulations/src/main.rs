//! The `bursar-simulate` command.

use std::process::ExitCode;
use std::sync::Arc;

use bursar_simulations::system::production::Production;
use bursar_simulations::tool::command::{self, Arguments};
use clap::Parser;

fn main() -> ExitCode {
    command::run(Arguments::parse(), Arc::new(Production::new()))
}
