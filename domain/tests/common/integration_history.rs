//! A history at the sixth level: a new cluster key, an installed program, a setup secret, and channels for particular services.

use bursar_domain::{
    Actor, AuthorityNodeId, Command, Duty, Hash, NotificationId,
    alert::Kind,
    alert_settings,
    archive::TicketKey,
    channel::{self, Change, Format, IntegrationChange, Medium, SealedSecret, SealedUrl},
    cluster::{
        self,
        keys::{Envelope, NewKey, Recipient},
    },
    notification::{self, AttemptDetails, AttemptResult, RecipientResult},
    text::Email,
    upgrade::Machine,
};
use bursar_testing::{ADMINISTRATOR, Fleet};

const NOTIFIER: Actor = Actor::Duty(Duty::Notification);

/// The commands of the history, with their actors.
pub fn commands() -> Vec<(Actor, Command)> {
    let (mut fleet, node, recipient) = (Fleet::new(0, 0), AuthorityNodeId(1), Recipient([3; 32]));
    fleet.run(ADMINISTRATOR, cluster::Command::RequestKeyRotation);
    fleet.run(Fleet::NODE, cluster::Command::ReportKeyRecipient { node, recipient });
    let key = NewKey { envelopes: vec![Envelope { recipient, sealed: vec![0xfe; 40] }], ticket_key: TicketKey([8; 32]) };
    fleet.run(Fleet::NODE, cluster::Command::RotateKey { rotations: 0, key });
    let version = "9.0".parse().expect("a version");
    fleet.run(Fleet::NODE, cluster::Command::ReportInstalled { machine: Machine::AuthorityNode(node), version });

    fleet.run(ADMINISTRATOR, channel::Command::Create { medium: Medium::Mail, values: Box::new(mail()) });
    fleet.run(ADMINISTRATOR, channel::Command::Create { medium: Medium::Webhook, values: Box::new(pager()) });
    let change = alert_settings::Change { delay_ms: Some(0), ..alert_settings::Change::default() };
    fleet.run(ADMINISTRATOR, alert_settings::Command::Configure { kind: Kind::SetupSecretIssued, change });
    fleet.run(Fleet::NODE, cluster::Command::IssueSetupSecret { setup_secret: Hash::of(b"new") });
    fleet.run(NOTIFIER, notification::Command::Enqueue);
    let recipients = [("a@example.com", AttemptResult::Delivered, ""), ("b@example.com", AttemptResult::Failed, "450")];
    let recipients =
        recipients.map(|(to, result, answer)| RecipientResult::new(Email::parse("to", to).expect("valid"), result, answer));
    for (id, result, details) in [
        (1, AttemptResult::Delivered, AttemptDetails { retry_after_ms: None, recipients: recipients.into() }),
        (2, AttemptResult::Failed, AttemptDetails { retry_after_ms: Some(30_000), recipients: Vec::new() }),
    ] {
        let (notification, answer) = (NotificationId(id), "an answer".to_owned());
        fleet.run(NOTIFIER, notification::Command::RecordAttempt { notification, attempt: 1, result, answer, details });
    }
    fleet.proposals.into_iter().map(|proposal| (proposal.submission.actor, proposal.submission.command)).collect()
}

fn sealed() -> Option<SealedSecret> {
    Some(SealedSecret(vec![0xfe; 40]))
}

fn url(origin: &str) -> Option<SealedUrl> {
    sealed().map(|sealed| SealedUrl { origin: origin.into(), sealed })
}

fn mail() -> Change {
    let (oauth_token_url, oauth_client_id) = (Some("https://login.example/token".into()), Some("client".into()));
    Change {
        name: Some("mail".into()),
        host: Some("smtp.example".into()),
        user: Some("bursar@example.com".into()),
        sealed_password: sealed(),
        from: Some("bursar@example.com".into()),
        addresses: Some(vec!["a@example.com".into(), "b@example.com".into()]),
        integration: IntegrationChange { oauth_token_url, oauth_client_id, ..IntegrationChange::default() },
        ..Change::default()
    }
}

fn pager() -> Change {
    let integration = IntegrationChange {
        format: Some(Format::Pagerduty),
        sealed_routing_key: sealed(),
        sealed_authorization: sealed(),
        proxy: url("http://proxy.example:3128"),
        ..IntegrationChange::default()
    };
    Change { name: Some("pager".into()), url: url("https://pager.example"), integration, ..Change::default() }
}
