//! Asks for what the command line lacks.

use std::{
    io::{self, IsTerminal},
    path::PathBuf,
};

use super::SetupError;
use crate::{arguments::additions::parse_host, service::host_name};

/// `existing` is the host of the node, if the machine has one.
pub(super) fn host(given: Option<&str>, existing: Option<&str>) -> Result<String, SetupError> {
    match (given, existing) {
        (Some(given), Some(existing)) if !given.eq_ignore_ascii_case(existing) => {
            Err(SetupError::OtherAddress { given: given.to_owned(), existing: existing.to_owned() })
        }
        (Some(host), _) | (None, Some(host)) => Ok(host.to_owned()),
        (None, None) => {
            let default = host_name();
            let question = format!("Name or IP address at which devices reach this machine [{default}]:");
            ask("--address HOST", &question, |answer| parse_host(if answer.is_empty() { &default } else { answer }))
        }
    }
}

pub(super) fn store_point() -> Result<PathBuf, SetupError> {
    ask("--store-point PATH", "Directory for the backups, for example /mnt/disk-1:", |answer| match answer.starts_with('/') {
        true => Ok(answer.into()),
        false => Err("must be a path that begins with /".to_owned()),
    })
}

/// Repeats the question until the answer is valid. Without a terminal, `option` is required.
fn ask<T>(option: &'static str, question: &str, parse: impl Fn(&str) -> Result<T, String>) -> Result<T, SetupError> {
    if !io::stdin().is_terminal() {
        return Err(SetupError::Missing(option));
    }
    loop {
        eprint!("{question} ");
        let Some(Ok(answer)) = io::stdin().lines().next() else { return Err(SetupError::Missing(option)) };
        match parse(answer.trim()) {
            Ok(value) => return Ok(value),
            Err(fault) => eprintln!("The answer {fault}."),
        }
    }
}
