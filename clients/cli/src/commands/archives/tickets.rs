//! The sources of tickets, and `bursar archive ticket`.

use std::path::{Path, PathBuf};

use bursar_device::DeviceClient;
use bursar_net::{DiskFiles, Files, shell::quoted_path};
use bursar_wire::{
    Client,
    archives::{Archive, ArchiveTicket, RequestTicket, TicketAccess},
    client::Change,
    query::{Consistency, ReadQuery},
};
use clap::{
    Args,
    builder::{PossibleValuesParser, TypedValueParser},
};
use serde_json::json;

use super::lookup::ArchiveReference;
use crate::{
    commands::devices::explain_device_error,
    failure::Failure,
    new_file::NewFile,
    options::VersionOptions,
    out_file::{self, OutFile},
    output,
    session::Session,
};

/// Most of a ticket file is certificates.
const TICKET_FILE_BYTES_MAX: usize = 256 * 1024;
const TICKET_HELP: &str = "bursar archive ticket --help";

pub(super) enum TicketSource {
    /// The authority, with the token of an operator.
    Operator {
        client: Client,
        archive: u64,
        stale: bool,
    },
    /// The authority, with the secret of a device. It issues only backup tickets.
    Device {
        client: Box<DeviceClient>,
        destination: u64,
    },
    File(ArchiveTicket),
}

impl TicketSource {
    pub async fn of_operator(session: &Session<'_>, archive: &ArchiveReference, stale: bool) -> Result<Self, Failure> {
        let archive = archive.find(session, &VersionOptions { stale, as_of: None }).await?.id;
        Ok(Self::Operator { client: session.client.clone(), archive, stale })
    }

    pub fn of_file(path: &Path) -> Result<Self, Failure> {
        let text = DiskFiles.read_private_text(path, TICKET_FILE_BYTES_MAX);
        let text = text.map_err(|error| Failure::usage(error.to_string(), format!("ls -l {}", quoted_path(path))))?;
        // The message of the parser could quote a secret.
        let invalid = |_| Failure::usage(format!("{} is not a ticket file.", path.display()), TICKET_HELP);
        serde_json::from_str(&text).map(Self::File).map_err(invalid)
    }

    pub async fn ticket(&self, access: TicketAccess) -> Result<ArchiveTicket, Failure> {
        match self {
            Self::Operator { client, archive, stale } => {
                let request =
                    RequestTicket { access, consistency: if *stale { Consistency::Stale } else { Consistency::default() } };
                Ok(client.post(&format!("archives/{archive}/tickets"), &request, Change::default()).await?.json()?)
            }
            Self::Device { client, destination } => client.backup_ticket(*destination).await.map_err(explain_device_error),
            Self::File(ticket) => Ok(ticket.clone()),
        }
    }

    /// What the authority says about the archive. Devices and ticket files cannot ask.
    pub async fn archive(&self) -> Option<Archive> {
        let Self::Operator { client, archive, stale } = self else { return None };
        let query = ReadQuery { consistency: stale.then_some(Consistency::Stale), ..ReadQuery::default() };
        client.get(&format!("archives/{archive}"), &query).await.ok()?.json().ok()
    }

    /// The archive, if its directory is missing.
    pub async fn missing_archive(&self) -> Option<Archive> {
        self.archive().await.filter(|archive| archive.damage.as_ref().is_some_and(|damage| damage.code == "missing"))
    }
}

/// `bursar archive ticket`
#[derive(Args, Clone, Debug)]
#[command(after_help = "A ticket is a secret, and cannot be revoked. Use it with --ticket-file.")]
pub struct SaveTicket {
    #[command(flatten)]
    archive: ArchiveReference,
    /// What the ticket allows: backup is put, objects and delete; restore is objects, get and verify; verify is objects and verify
    #[arg(long, value_parser = access_parser())]
    access: TicketAccess,
    /// New file for the ticket, readable only by its owner; - for standard output
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// Replace the file if it exists
    #[arg(long)]
    force: bool,
    /// Allow stale reads when there is no quorum
    #[arg(long)]
    stale: bool,
}

fn access_parser() -> impl TypedValueParser<Value = TicketAccess> {
    PossibleValuesParser::new(["backup", "restore", "verify"]).map(|name| match name.as_str() {
        "backup" => TicketAccess::Backup,
        "restore" => TicketAccess::Restore,
        _ => TicketAccess::Verify,
    })
}

impl SaveTicket {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let mut file = OutFile::open(&self.out, session.console, |path| NewFile::create(path, self.force))?;
        let ticket = TicketSource::of_operator(session, &self.archive, self.stale).await?.ticket(self.access).await?;
        file.write(format!("{}\n", output::json(&ticket)).as_bytes())?;
        file.finish()?;
        if !out_file::is_standard(&self.out) {
            session.console.eprintln(&format!("ticket saved in {}, readable only by its owner", self.out.display()))?;
        }
        let ArchiveTicket { access, expires_at, archive, guid, server, addresses, .. } = &ticket;
        let shown = json!({
            "archive": archive, "guid": guid, "access": access, "expires_at": expires_at, "server": server, "addresses": addresses,
        });
        session.show(&shown, || {
            output::details([
                ("archive", format!("{archive} ({guid})")),
                ("access", access.as_str().to_owned()),
                ("expires", expires_at.clone()),
                ("server", format!("{server} at {}", addresses.join(", "))),
            ])
        })
    }
}
