//! `bursar cluster certificates`

use bursar_wire::{
    Client,
    certificates::{Certificates, MachineCertificate, RenewCertificates, RetireCa, RetireDeviceCa, RotateCa, RotateKey},
    servers::Server,
    wording::counted,
};
use clap::{ArgGroup, Args, Subcommand};

use super::find_member;
use crate::{
    failure::Failure,
    options::{ChangeOptions, ConfirmedOptions},
    output,
    session::{Confirmation, Session},
};

/// The path of certificates in the API.
const PATH: &str = "cluster/certificates";

/// `bursar cluster certificates`
#[derive(Args, Clone, Debug)]
pub struct CertificatesCommand {
    #[command(subcommand)]
    command: Option<CertificatesSubcommand>,
}

#[derive(Subcommand, Clone, Debug)]
enum CertificatesSubcommand {
    /// List the certificates of all machines; the default
    List,
    /// Print the certificate of the certificate authority, for --ca-file
    Ca,
    /// Request new certificates now; a storage server gets one even if its certificate has expired
    Renew(Renew),
    /// Replace the certificate authority; the former one is retired when all machines have new certificates
    RotateCa(ConfirmedOptions),
    /// Replace the cluster key, which seals secrets and signs tickets, so that removed authority nodes no longer have it
    RotateKey(ConfirmedOptions),
    /// Retire the former certificate authority without waiting for some storage servers
    RetireCa {
        /// ID or name of a storage server that cannot connect afterwards until it is renewed; repeatable
        #[arg(long, value_name = "SERVER")]
        leave_behind: Vec<String>,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
    /// Retire the former certificate authority for devices too; those whose ca.crt lacks the present one can no longer connect
    RetireDeviceCa(ConfirmedOptions),
}

/// `bursar cluster certificates renew`
#[derive(Args, Clone, Debug)]
#[command(group = ArgGroup::new("machines").required(true))]
struct Renew {
    /// ID or address of an authority node
    #[arg(long, group = "machines")]
    member: Option<String>,
    /// ID or name of a storage server
    #[arg(long, group = "machines")]
    server: Option<String>,
    /// Renew the certificates of all machines
    #[arg(long, group = "machines")]
    all: bool,
    #[command(flatten)]
    options: ChangeOptions,
}

impl CertificatesCommand {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self.command.unwrap_or(CertificatesSubcommand::List) {
            CertificatesSubcommand::List => {
                let certificates: Certificates = session.read(PATH).await?;
                session.show(&certificates, || format!("{}\n\n{}", summary(&certificates), table(&certificates)))
            }
            CertificatesSubcommand::Ca => {
                let certificates: Certificates = session.read(PATH).await?;
                let pem = certificates.ca_certificate;
                session.show(&serde_json::json!({ "ca_certificate": pem }), || pem.trim_end().to_owned())
            }
            CertificatesSubcommand::Renew(renew) => renew.run(session).await,
            CertificatesSubcommand::RotateCa(options) => rotate(session, &options).await,
            CertificatesSubcommand::RotateKey(options) => rotate_key(session, &options).await,
            CertificatesSubcommand::RetireCa { leave_behind, options } => retire(session, &leave_behind, &options).await,
            CertificatesSubcommand::RetireDeviceCa(options) => retire_for_devices(session, &options).await,
        }
    }
}

impl Renew {
    async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let member = match &self.member {
            Some(member) => Some(find_member(session, member).await?.id),
            None => None,
        };
        let server = session.find_optional::<Server>(self.server.as_deref()).await?;
        let request = RenewCertificates { member, server, all: self.all };
        let answer = session.client.post(&format!("{PATH}/renew"), &request, self.options.change()).await?;
        if self.options.dry_run {
            return session.show_dry_run(&answer);
        }
        let certificates: Certificates = answer.json()?;
        session.show(&certificates, || "renewal requested; `bursar cluster certificates` shows the progress".to_owned())
    }
}

async fn rotate(session: &mut Session<'_>, options: &ConfirmedOptions) -> Result<(), Failure> {
    let question = Confirmation::permanent("Replace the certificate authority", "bursar cluster certificates rotate-ca");
    let path = format!("{PATH}/rotate-ca");
    let rotate_ca = async |client: &Client, change| Ok(client.post(&path, &RotateCa {}, change).await?);
    let answer = session.confirmed(question, options, rotate_ca).await?;
    if options.dry_run() {
        return session.show_dry_run(&answer);
    }
    let certificates: Certificates = answer.json()?;
    session.show(&certificates, || summary(&certificates))?;
    session.console.eprintln("give API clients the new certificate authority: bursar cluster certificates ca > ca.crt")
}

async fn rotate_key(session: &mut Session<'_>, options: &ConfirmedOptions) -> Result<(), Failure> {
    let question = Confirmation::permanent("Replace the cluster key", "bursar cluster certificates rotate-key");
    let path = format!("{PATH}/rotate-key");
    let rotate_key = async |client: &Client, change| Ok(client.post(&path, &RotateKey {}, change).await?);
    let answer = session.confirmed(question, options, rotate_key).await?;
    if options.dry_run() {
        return session.show_dry_run(&answer);
    }
    let certificates: Certificates = answer.json()?;
    session.show(&certificates, || "rotation requested; `bursar cluster certificates` shows the progress".to_owned())?;
    session.console.eprintln("when it is done, replace the certificate authority too: bursar cluster certificates rotate-ca")
}

async fn retire(session: &mut Session<'_>, servers: &[String], options: &ConfirmedOptions) -> Result<(), Failure> {
    let mut request = RetireCa::default();
    let mut retry_command = "bursar cluster certificates retire-ca".to_owned();
    for server in servers {
        let id = session.find::<Server>(server).await?.id;
        request.leave_behind.push(id);
        retry_command.push_str(&format!(" --leave-behind {id}"));
    }
    let left = counted(servers.len() as u64, "storage server");
    let question =
        Confirmation::permanent(format!("Retire the former certificate authority, and leave {left} behind"), retry_command);
    let path = format!("{PATH}/retire-ca");
    let retire_ca = async |client: &Client, change| Ok(client.post(&path, &request, change).await?);
    let answer = session.confirmed(question, options, retire_ca).await?;
    if options.dry_run() {
        return session.show_dry_run(&answer);
    }
    let certificates: Certificates = answer.json()?;
    session.show(&certificates, || summary(&certificates))
}

async fn retire_for_devices(session: &mut Session<'_>, options: &ConfirmedOptions) -> Result<(), Failure> {
    let question = Confirmation::permanent(
        "Retire the former certificate authority for devices",
        "bursar cluster certificates retire-device-ca",
    );
    let path = format!("{PATH}/retire-device-ca");
    let retire_ca = async |client: &Client, change| Ok(client.post(&path, &RetireDeviceCa {}, change).await?);
    let answer = session.confirmed(question, options, retire_ca).await?;
    if options.dry_run() {
        return session.show_dry_run(&answer);
    }
    let certificates: Certificates = answer.json()?;
    session.console.eprintln("A server presents the former certificate until it has renewed it, usually within a minute.")?;
    session.show(&certificates, || summary(&certificates))
}

fn summary(certificates: &Certificates) -> String {
    let Certificates { ca, status, .. } = certificates;
    let waiting = counted(status.with_former_ca, "machine");
    let rotation = match &status.rotating_since {
        Some(since) => format!("since {since}, waiting for {waiting}"),
        None if status.with_former_ca > 0 => format!("finished, {waiting} left behind"),
        None => "none in progress".to_owned(),
    };
    let key = certificates.cluster_key.as_ref().map(|key| {
        let nodes: Vec<_> = key.waiting_for.iter().map(ToString::to_string).collect();
        let awaited = if nodes.is_empty() { "the leader".to_owned() } else { nodes.join(", ") };
        let rotation = key.rotating_since.as_ref().map(|since| format!(", rotation since {since}, waiting for {awaited}"));
        ("cluster key", format!("{}{}", key.number, rotation.unwrap_or_default()))
    });
    let authority = [("certificate authority", format!("{ca}, expires {}", status.ca_expires_at)), ("rotation", rotation)];
    let kept = "trust a former one, until `bursar cluster certificates retire-device-ca`";
    let devices = certificates.keeps_ca_for_devices().then(|| ("devices", kept.to_owned()));
    output::details(authority.into_iter().chain(devices).chain(key))
}

fn table(certificates: &Certificates) -> String {
    let row = |certificate: &MachineCertificate| {
        let MachineCertificate { machine, ca, expires_at, renewal_requested } = certificate;
        let renewal = if *renewal_requested {
            "requested"
        } else if *ca == certificates.ca {
            "-"
        } else if certificates.status.rotating_since.is_some() {
            "due"
        } else {
            "left behind"
        };
        vec![machine.to_string(), ca.to_string(), expires_at.clone(), renewal.to_owned()]
    };
    output::table(&["machine", "ca", "expires", "renewal"], certificates.machines.iter().map(row))
}
