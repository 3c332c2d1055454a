//! The connection to the storage server of an archive. It follows the archive when it moves.

use std::{fmt::Display, path::PathBuf, sync::Arc, time::Duration};

use bursar_archives::{ArchiveClient, ClientError, Endpoint};
use bursar_device::DeviceClient;
use bursar_domain::ServerId;
use bursar_net::{
    ClusterId, DialError, DiskFiles, SystemClock, SystemEntropy, TcpNetwork, TlsTransport,
    shell::{quoted, quoted_path},
};
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode, SignedTicket};
use bursar_wire::{
    archives::{Archive, ArchiveTicket, TicketAccess},
    wording::sentence,
};
use clap::Args;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::{CommandContext, lookup::ArchiveReference, tickets::TicketSource};
use crate::{
    Console,
    commands::devices::explain_device_error,
    failure::{Exit, Failure, Next},
    offline_format,
    options::Format,
    output,
    session::{
        Session,
        polling::{PAUSE_MAX, PAUSE_MIN},
    },
};

/// How long a request is repeated after its first refusal, unless `--timeout` is set.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

/// The arguments that name an archive, and the credentials for it.
#[derive(Args, Clone, Debug)]
pub struct ArchiveAccess {
    /// GUID or ID of the archive, or its device: a name, or device:ID; omitted with --ticket-file or --device-dir
    #[arg(required_unless_present_any = ["ticket_file", "device_dir"])]
    archive: Option<String>,
    /// ID or name of the destination, if the device has archives in several; its ID with --device-dir
    #[arg(long)]
    destination: Option<String>,
    /// Ticket from `bursar archive ticket`, instead of an authority node and a login
    #[arg(long, value_name = "FILE", conflicts_with_all = ["destination", "device_dir", "stale"])]
    ticket_file: Option<PathBuf>,
    /// Directory of an enrolled device, instead of a login; for put, objects and delete. Creates its archive if necessary
    #[arg(long, value_name = "DIRECTORY", requires = "destination", conflicts_with = "stale")]
    device_dir: Option<PathBuf>,
    /// Allow stale reads when there is no quorum
    #[arg(long)]
    stale: bool,
}

impl ArchiveAccess {
    /// The arguments after ARCHIVE. If an option names the archive, the parser has taken the first of them for ARCHIVE.
    pub(super) fn operands(&mut self, parsed: impl IntoIterator<Item = String>) -> Vec<String> {
        let is_named_by_option = self.ticket_file.is_some() || self.device_dir.is_some();
        self.archive.take_if(|_| is_named_by_option).into_iter().chain(parsed).collect()
    }

    /// These arguments as text for another command.
    pub(super) fn arguments(&self) -> String {
        let given = [
            self.archive.as_deref().map(|archive| format!(" {}", quoted(archive))),
            self.ticket_file.as_deref().map(|file| format!(" --ticket-file {}", quoted_path(file))),
            self.device_dir.as_deref().map(|directory| format!(" --device-dir {}", quoted_path(directory))),
            self.destination.as_deref().map(|destination| format!(" --destination {}", quoted(destination))),
        ];
        given.into_iter().flatten().collect()
    }

    /// Like [`arguments`](Self::arguments), for a command that needs a login.
    pub(super) fn of_operator(&self) -> Option<String> {
        self.archive.as_ref().map(|_| self.arguments())
    }

    /// Finds the archive. The first request gets a ticket and connects.
    pub(super) async fn open(self, access: TicketAccess, context: CommandContext<'_>) -> Result<Connection<'_>, Failure> {
        let CommandContext { options, needed, environment } = context;
        let (mut format, mut timeout) = (offline_format(options, environment), options.timeout.map(Duration::from_secs));
        let source = match (self.archive, self.ticket_file, self.device_dir) {
            (Some(archive), None, None) => {
                let session = Session::open_for(needed, options, environment).await?;
                (format, timeout) = (session.format, session.timeout);
                TicketSource::of_operator(&session, &ArchiveReference { archive, destination: self.destination }, self.stale)
                    .await?
            }
            (None, Some(file), None) => TicketSource::of_file(&file)?,
            (None, None, Some(directory)) => {
                let Some(destination) = self.destination.and_then(|destination| destination.parse().ok()) else {
                    let message = "With --device-dir, --destination must be an ID: a device cannot look up names.";
                    return Err(Failure::usage(message, "bursar destination list"));
                };
                let client = DeviceClient::open(&directory, Arc::new(DiskFiles), Arc::new(SystemEntropy::new()));
                TicketSource::Device { client: Box::new(client.map_err(explain_device_error)?), destination }
            }
            _ => return Err(Failure::usage("Omit ARCHIVE: --ticket-file or --device-dir names the archive.", Next::Help)),
        };
        let retry_timeout = timeout.unwrap_or(RETRY_TIMEOUT);
        Ok(Connection { console: &mut environment.console, format, source, access, retry_timeout, connected: None })
    }

    /// Like [`open`](Self::open), for reading the contents of objects.
    pub(super) async fn open_to_restore(self, context: CommandContext<'_>) -> Result<Connection<'_>, Failure> {
        if self.device_dir.is_some() {
            let failure = Failure::usage("A device can back up, but cannot read its objects.", Next::Help);
            return Err(failure.with_hint("Log in as a user with the permission cpd.restore, or use --ticket-file."));
        }
        self.open(TicketAccess::Restore, context).await
    }
}

const UNREACHABLE: &str = "the server is unreachable";

pub(super) struct Connection<'c> {
    pub console: &'c mut Console,
    format: Format,
    source: TicketSource,
    /// The access of the next ticket.
    pub access: TicketAccess,
    retry_timeout: Duration,
    /// The client, with the ticket that it uses.
    connected: Option<(ArchiveClient, ArchiveTicket)>,
}

impl<'c> Connection<'c> {
    /// For a command that has a session. Without `retry_timeout`, it has that of the other commands.
    pub fn of_operator(
        session: &'c mut Session<'_>,
        archive: &Archive,
        access: TicketAccess,
        retry_timeout: Option<Duration>,
    ) -> Self {
        let source = TicketSource::Operator { client: session.client.clone(), archive: archive.id, stale: false };
        let retry_timeout = retry_timeout.or(session.timeout).unwrap_or(RETRY_TIMEOUT);
        Self { format: session.format, console: session.console, source, access, retry_timeout, connected: None }
    }

    pub async fn archive(&self) -> Option<Archive> {
        self.source.archive().await
    }

    /// Sends a request, and repeats it for a limited time while a new ticket or a pause can help. `action` is for messages, for
    /// instance `list the objects`.
    pub async fn request<T>(
        &mut self,
        action: &str,
        mut send: impl AsyncFnMut(&mut ArchiveClient, &mut Console) -> Result<T, ClientError>,
    ) -> Result<T, Failure> {
        let (mut retries, mut absences) = (Retries { timeout: self.retry_timeout, since: None, pause: PAUSE_MIN }, 0);
        loop {
            let (mut client, ticket) = match self.connected.take() {
                Some(connected) => connected,
                None => match self.connect(retries.since.is_some()).await? {
                    Ok(connected) => connected,
                    Err(_) if retries.wait(action, UNREACHABLE, self.console).await? => continue,
                    Err(failure) => return Err(failure),
                },
            };
            let error = match send(&mut client, self.console).await {
                Ok(value) => {
                    self.connected = Some((client, ticket));
                    return Ok(value);
                }
                Err(error) => error,
            };
            // The first refusal usually means that the archive has just moved.
            absences += u32::from(error.code() == Some(ArchiveRefusalCode::ArchiveNotHere));
            if absences > 1
                && let Some(Archive { guid, home, .. }) = self.source.missing_archive().await
            {
                let store_point = home.store_point_name.unwrap_or_else(|| home.store_point.to_string());
                let message = format!(
                    "Cannot {action}: the directory {} is missing on store point “{store_point}”. (archive_not_here)",
                    home.directory
                );
                return Err(Failure::new(Exit::Conflict, message, format!("bursar archive show {guid}")).with_hint(
                    "Bring the directory back. If a move has left a copy behind, the server repairs the archive by itself.",
                ));
            }
            let is_file = matches!(self.source, TicketSource::File(_));
            let cause = match error.code() {
                Some(code) => {
                    (code == ArchiveRefusalCode::ServerBusy || (needs_new_ticket(code) && !is_file)).then(|| code.name())
                }
                None => is_connection_failure(&error).then_some(UNREACHABLE),
            };
            match cause {
                Some(cause) if retries.wait(action, cause, self.console).await? => {}
                _ => return Err(self.explain(action, &ticket, &error)),
            }
        }
    }

    pub fn show(&mut self, document: &impl Serialize, text: impl FnOnce() -> String) -> Result<(), Failure> {
        match self.format {
            Format::Json => self.console.line(&output::json(document)),
            Format::Table => self.console.text(&text()),
        }
    }

    /// The inner error can end by itself. While a server restarts, the authority may refuse tickets for it.
    async fn connect(&self, is_retry: bool) -> Result<Result<(ArchiveClient, ArchiveTicket), Failure>, Failure> {
        let ticket = match self.source.ticket(self.access).await {
            Err(failure) if is_retry && failure.exit == Exit::Conflict => return Ok(Err(failure)),
            ticket => ticket?,
        };
        let invalid = |error: &dyn Display| Failure::new(Exit::Failed, format!("Cannot use the ticket: {error}."), Next::Help);
        let addresses = ticket.addresses.iter().map(|address| address.parse().map_err(|error| invalid(&error)));
        let endpoint = Endpoint {
            addresses: addresses.collect::<Result<_, _>>()?,
            cluster: ClusterId::new(&ticket.cluster).map_err(|error| invalid(&error))?,
            server: ServerId(ticket.server),
            authorities_pem: ticket.ca_certificates.clone(),
        };
        let (transport, signed) =
            (TlsTransport::new(Arc::new(SystemClock)), SignedTicket::new(ticket.ticket.expose().to_owned()));
        match ArchiveClient::connect(Arc::new(TcpNetwork), &transport, endpoint, signed).await {
            Ok(client) => Ok(Ok((client, ticket))),
            Err(error) => {
                let failure = self.explain(&format!("connect to server {}", ticket.server), &ticket, &error);
                if is_connection_failure(&error) { Ok(Err(failure)) } else { Err(failure) }
            }
        }
    }

    fn explain(&self, action: &str, ticket: &ArchiveTicket, error: &ClientError) -> Failure {
        let message = format!("Cannot {action}: {error}.");
        match error {
            ClientError::Refused(refusal) => {
                let (is_file, code) = (matches!(self.source, TicketSource::File(_)), refusal.code);
                let next = if is_file && (needs_new_ticket(code) || exit_for(code) == Exit::Authentication) {
                    format!("bursar archive ticket {} --access {} --out FILE", ticket.guid, self.access.as_str())
                } else if matches!(code, ArchiveRefusalCode::ObjectExists | ArchiveRefusalCode::ObjectNotFound) {
                    format!("bursar archive objects {}", ticket.guid)
                } else {
                    format!("bursar archive show {}", ticket.guid)
                };
                refused(action, refusal, next)
            }
            ClientError::Local(_) => Failure::new(Exit::Failed, message, Next::Help),
            ClientError::Corrupted { .. } => {
                Failure::new(Exit::Failed, message, format!("bursar archive verify {}", ticket.guid))
            }
            _ => Failure::new(Exit::Failed, message, format!("bursar server show {}", ticket.server)),
        }
    }
}

/// The repetitions of one request.
struct Retries {
    timeout: Duration,
    /// The time of the first failure.
    since: Option<Instant>,
    pause: Duration,
}

impl Retries {
    /// Pauses before the next attempt. Returns `false` if the time is up.
    async fn wait(&mut self, action: &str, cause: &str, console: &mut Console) -> Result<bool, Failure> {
        match self.since {
            _ if self.timeout.is_zero() => return Ok(false),
            Some(since) if since.elapsed() >= self.timeout => return Ok(false),
            Some(_) => {}
            None => {
                self.since = Some(Instant::now());
                console.eprintln(&format!("cannot {action} now ({cause}), retrying for up to {} s", self.timeout.as_secs()))?;
            }
        }
        sleep(self.pause).await;
        self.pause = (self.pause * 2).min(PAUSE_MAX);
        Ok(true)
    }
}

/// Whether the server may be restarting. A certificate that is refused stays so.
fn is_connection_failure(error: &ClientError) -> bool {
    matches!(error, ClientError::Connection(_))
        || matches!(error, ClientError::Dial(error) if !matches!(error, DialError::Tls { .. }))
}

/// A refusal with its reason and its remedy.
pub(super) fn refused(action: &str, ArchiveRefusal { code, detail }: &ArchiveRefusal, next: impl Into<Next>) -> Failure {
    let message = format!("Cannot {action}: {detail}. ({})", code.name());
    Failure::new(exit_for(*code), message, next).with_hint(sentence(code.remedy()))
}

/// A ticket becomes invalid when the cluster key is rotated.
const fn needs_new_ticket(code: ArchiveRefusalCode) -> bool {
    use ArchiveRefusalCode as Code;
    matches!(code, Code::ArchiveMoving | Code::ArchiveNotHere | Code::TicketExpired | Code::TicketInvalid)
}

const fn exit_for(code: ArchiveRefusalCode) -> Exit {
    use ArchiveRefusalCode as Code;
    match code {
        Code::InvalidName | Code::InvalidRange | Code::ObjectTooLarge => Exit::Usage,
        Code::TicketExpired | Code::TicketInvalid | Code::AccessDenied => Exit::Authentication,
        Code::ObjectNotFound => Exit::NotFound,
        Code::InboundBackupOff
        | Code::StorePointOffline
        | Code::QuotaReached
        | Code::FreeSpaceLimit
        | Code::ArchiveMoving
        | Code::ArchiveNotHere
        | Code::ObjectExists
        | Code::TooManyObjects => Exit::Conflict,
        Code::ObjectDamaged | Code::HashMismatch | Code::InvalidRequest | Code::ServerBusy | Code::DiskError => Exit::Failed,
    }
}
