//! The tables and keys of a fleet file, and their places in the API. A key has the name and the values of its option.

use serde_json::Value;

use super::forms::{Form, SecretForm};

/// A kind of object. Objects refer only to earlier kinds, and destinations to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Site,
    Destination,
    /// It has no table: servers join by themselves.
    Server,
    StorePoint,
    DeviceGroup,
    Role,
    User,
    Channel,
    Alert,
}

/// A group of settings that has its own route, in the order of the changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    /// The object itself.
    Object,
    Restic,
    RestorePoints,
    ArchivePolicy,
    BackupPolicy,
    WeeklyReport,
    /// After the periods that it protects.
    TrashLock,
    Mirror,
}

pub(super) struct Key {
    pub name: &'static str,
    pub part: Part,
    /// Its JSON pointer in a request.
    pub field: &'static str,
    /// Its JSON pointer in a response.
    pub shown_at: &'static str,
    pub form: Form,
    pub rule: Rule,
}

/// What is special about the changes of a key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rule {
    None,
    /// A new object needs it.
    Required,
    /// A new object needs it, and it never changes.
    Fixed,
    /// It applies only to an object that has no such value yet.
    Initial,
    /// The request that creates an object does not have it.
    AfterCreation,
    /// It says who receives the secrets of a channel, so they must be sent again with it.
    Receiver,
    /// It protects backups. Only this subcommand of `bursar destination` may reduce it.
    Protects(&'static str),
}

impl Kind {
    pub const ALL: [Self; 9] = [
        Self::Site,
        Self::Destination,
        Self::Server,
        Self::StorePoint,
        Self::DeviceGroup,
        Self::Role,
        Self::User,
        Self::Channel,
        Self::Alert,
    ];

    /// The name of its table, and of its command.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Site => "site",
            Self::Destination => "destination",
            Self::Server => "server",
            Self::StorePoint => "store-point",
            Self::DeviceGroup => "device-group",
            Self::Role => "role",
            Self::User => "user",
            Self::Channel => "channel",
            Self::Alert => "alert",
        }
    }

    pub fn noun(self) -> String {
        self.name().replace('-', " ")
    }

    /// The path of its list in the API.
    pub fn path(self) -> String {
        if self == Self::Alert { "alert-settings".to_owned() } else { format!("{}s", self.name()) }
    }

    pub const fn keys(self) -> &'static [Key] {
        match self {
            Self::Site => SITE,
            Self::Destination => DESTINATION,
            Self::Server => &[],
            Self::StorePoint => STORE_POINT,
            Self::DeviceGroup => DEVICE_GROUP,
            Self::Role => ROLE,
            Self::User => USER,
            Self::Channel => CHANNEL,
            Self::Alert => ALERT,
        }
    }
}

impl Part {
    /// What follows the path of the object.
    pub const fn route(self) -> &'static str {
        match self {
            Self::Object => "",
            Self::Restic => "/restic",
            Self::RestorePoints => "/restore-points",
            Self::ArchivePolicy => "/archive-policy",
            Self::BackupPolicy => "/backup-policy",
            Self::WeeklyReport => "/weekly-report",
            Self::TrashLock => "/trash-lock",
            Self::Mirror => "/mirror",
        }
    }
}

impl Key {
    const fn new(name: &'static str, field: &'static str, form: Form) -> Self {
        Self { name, part: Part::Object, field, shown_at: field, form, rule: Rule::None }
    }

    const fn of(self, part: Part) -> Self {
        Self { part, ..self }
    }

    const fn shown_at(self, shown_at: &'static str) -> Self {
        Self { shown_at, ..self }
    }

    const fn rule(self, rule: Rule) -> Self {
        Self { rule, ..self }
    }

    /// `is_stored` tells from the object whether it has the secret, if that can be known.
    const fn secret(name: &'static str, field: &'static str, form: SecretForm, is_stored: fn(&Value) -> Option<bool>) -> Self {
        Self::new(name, field, Form::SecretFile { form, is_stored })
    }

    pub const fn is_secret(&self) -> bool {
        matches!(self.form, Form::SecretFile { .. })
    }

    /// Its value as a request would have it, from the response for its part.
    pub fn current(&self, response: &Value) -> Value {
        self.form.of_response(response.pointer(self.shown_at).unwrap_or(&Value::Null))
    }
}

const SITE: &[Key] = &[Key::new("expected-latency-ms", "/expected_latency_ms", Form::Number)];

const DESTINATION: &[Key] = &[
    Key::new("site", "/site", Form::Reference(Kind::Site)),
    Key::new("description", "/description", Form::Text),
    Key::new("offered", "/offered", Form::Switch),
    Key::new("balancing", "/balancing/enabled", Form::Switch),
    Key::new("allowed-variance", "/balancing/allowed_variance_percent", Form::Number),
    Key::new("window", "/balancing/window", Form::OptionalWindow),
    Key::new("rate", "/balancing/rate_bytes_per_second", Form::Rate),
    Key::new("concurrency", "/balancing/concurrency", Form::Number),
    Key::new("free-space-warning", "/free_space/warning_percent", Form::Number),
    Key::new("free-space-critical", "/free_space/critical_percent", Form::Number),
    Key::new("address", "/address", Form::Address).of(Part::Restic),
    Key::new("device-ca", "/ca_certificate", Form::OptionalCertificates).of(Part::Restic),
    Key::new("trash", "/trash_seconds", Form::Seconds).of(Part::Restic).rule(Rule::Protects("restic")),
    Key::new("restore-points", "", Form::RestorePoints).of(Part::RestorePoints).rule(Rule::Protects("restic")),
    Key::new("trash-lock", "/locked", Form::Lock).of(Part::TrashLock).shown_at("").rule(Rule::Protects("restic")),
    Key::new("cold-days", "/cold_days", Form::Number).of(Part::ArchivePolicy).rule(Rule::Protects("archive-policy")),
    Key::new("expired-days", "/expired_days", Form::Number).of(Part::ArchivePolicy).rule(Rule::Protects("archive-policy")),
    Key::new("cleanup-delay", "/cleanup_delay_seconds", Form::Seconds)
        .of(Part::ArchivePolicy)
        .rule(Rule::Protects("archive-policy")),
    Key::new("move-timeout", "/move_timeout_seconds", Form::Seconds).of(Part::ArchivePolicy),
    Key::new("mirror-to", "/target", Form::MirrorTarget).of(Part::Mirror).rule(Rule::Protects("edit")),
    Key::new("mirror-rate", "/rate_bytes_per_second", Form::Rate).of(Part::Mirror),
    Key::new("mirror-window", "/window", Form::OptionalWindow).of(Part::Mirror),
    Key::new("mirror-lag-limit", "/lag_limit_seconds", Form::Seconds).of(Part::Mirror),
];

const STORE_POINT: &[Key] = &[
    Key::new("path", "/path", Form::Path).rule(Rule::Fixed),
    Key::new("notes", "/notes", Form::Text),
    Key::new("quota", "/quota_bytes", Form::Size),
    Key::new("accepting-data", "/accepting_data", Form::Switch).rule(Rule::AfterCreation),
    Key::new("accepting-new-archives", "/accepting_new_archives", Form::Switch).rule(Rule::AfterCreation),
    Key::new("balancing", "/balancing", Form::Switch).rule(Rule::AfterCreation),
];

const DEVICE_GROUP: &[Key] = &[
    Key::new("automatic", "/upgrade_rules/automatic", Form::Switch),
    Key::new("waves", "/upgrade_rules/waves", Form::Numbers),
    Key::new("wave-duration", "/upgrade_rules/wave_seconds", Form::Seconds),
    Key::new("parallel", "/upgrade_rules/parallel", Form::Number),
    Key::new("failure-limit", "/upgrade_rules/failure_percent", Form::Number),
    Key::new("window", "/upgrade_rules/window", Form::Window),
    Key::new("quota", "/quota_bytes", Form::Size).of(Part::BackupPolicy),
    Key::new("warn-after", "/warning_seconds", Form::Seconds).of(Part::BackupPolicy),
    Key::new("critical-after", "/critical_seconds", Form::Seconds).of(Part::BackupPolicy),
];

const ROLE: &[Key] = &[
    Key::new("description", "/description", Form::Text),
    Key::new("permissions", "/permissions", Form::Permissions).rule(Rule::Required),
];

const USER: &[Key] = &[
    Key::new("email", "/email", Form::Text),
    Key::new("enabled", "/enabled", Form::Switch),
    Key::new("grants", "/grants", Form::Grants),
    Key::secret("password-file", "/password", SecretForm::Password, |user| user["has_password"].as_bool()).rule(Rule::Initial),
];

const CHANNEL: &[Key] = &[
    Key::new("enabled", "/enabled", Form::Switch),
    Key::new("host", "/host", Form::Host).shown_at("/mail/host").rule(Rule::Receiver),
    Key::new("port", "/port", Form::Number).shown_at("/mail/port").rule(Rule::Receiver),
    Key::new("security", "/security", Form::Word(&["starttls", "tls", "none"])).shown_at("/mail/security").rule(Rule::Receiver),
    Key::new("user", "/user", Form::Text).shown_at("/mail/user").rule(Rule::Receiver),
    Key::new("oauth-token-url", "/oauth_token_url", Form::Text).shown_at("/oauth/token_url").rule(Rule::Receiver),
    Key::new("oauth-client-id", "/oauth_client_id", Form::Text).shown_at("/oauth/client_id").rule(Rule::Receiver),
    Key::new("oauth-scope", "/oauth_scope", Form::Text).shown_at("/oauth/scope").rule(Rule::Receiver),
    Key::new("from", "/from", Form::Mailbox).shown_at("/mail/from"),
    Key::new("to", "/addresses", Form::Mailboxes).shown_at("/mail/addresses"),
    Key::new("roles", "/roles", Form::References(Kind::Role)).shown_at("/mail/roles"),
    Key::new("weekly-report", "/enabled", Form::Switch).of(Part::WeeklyReport),
    Key::new("format", "/format", Form::Word(bursar_wire::channels::WebhookFormat::NAMES)).rule(Rule::Receiver),
    Key::new("heartbeat", "/heartbeat_seconds", Form::Seconds),
    Key::new("server-ca", "/ca_certificate", Form::Certificates).rule(Rule::Receiver),
    Key::secret("password-file", "/password", SecretForm::Password, |channel| {
        Some(channel["mail"]["user"].is_string() && channel["oauth"].is_null())
    }),
    Key::secret("oauth-secret-file", "/password", SecretForm::Token, |channel| Some(channel["oauth"].is_object())),
    Key::secret("webhook-url-file", "/url", SecretForm::Token, |channel| Some(channel["webhook_origin"].is_string())),
    // Only the standard format needs one.
    Key::secret("secret-file", "/secret", SecretForm::SigningKey, |channel| {
        (channel["format"] == "standard" && channel["heartbeat_seconds"].is_null()).then_some(true)
    }),
    Key::secret("routing-key-file", "/routing_key", SecretForm::Token, |channel| Some(channel["format"] == "pagerduty")),
    Key::secret("authorization-file", "/authorization", SecretForm::Header, |channel| Some(channel["has_authorization"] == true)),
    Key::secret("proxy-file", "/proxy", SecretForm::Token, |channel| Some(channel["proxy_origin"].is_string())),
];

const ALERT: &[Key] = &[
    Key::new("overview", "/overview", Form::Switch),
    Key::new("email", "/email", Form::Switch),
    Key::new("webhook", "/webhook", Form::Switch),
    Key::new("severity", "/severity", Form::Word(&["warning", "critical"])),
    Key::new("delay", "/delay_ms", Form::Milliseconds),
    Key::new("reminder", "/reminder_ms", Form::Milliseconds),
    Key::new("threshold", "/threshold_ms", Form::Milliseconds),
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Writable fields without a key, and the reason.
    const EXCLUDED: [(&str, &str); 4] = [
        ("/name", "it is the name of the table"),
        ("/copy_of", "the file lists all permissions"),
        ("/reset", "an omitted key is left alone"),
        ("/key", "the enrollment key is issued, not configured"),
    ];

    #[test]
    fn each_writable_field_has_a_key_or_a_reason() {
        let document: Value = serde_json::from_str(include_str!("../../../../../docs/openapi.json")).expect("JSON");
        let mut requests = 0;
        for kind in Kind::ALL.into_iter().filter(|kind| *kind != Kind::Server) {
            let list = format!("/api/v1/{}", kind.path());
            let paths = document["paths"].as_object().expect("paths").iter().filter(|(path, _)| path.starts_with(&list));
            for (path, methods) in paths {
                let route = path.split_once('}').map_or("", |(_, route)| route);
                let keys: Vec<_> = kind.keys().iter().filter(|key| key.part.route() == route).map(|key| key.field).collect();
                for method in if *path == list { &["post"][..] } else { &["put", "patch"] } {
                    let Some(schema) = methods[method].pointer("/requestBody/content/application~1json/schema") else { continue };
                    requests += 1;
                    for field in fields(&document, schema, "") {
                        let mut covered = keys.iter().copied().chain(EXCLUDED.map(|(excluded, _reason)| excluded));
                        let is_within = |key: &str| format!("{field}/").starts_with(&format!("{key}/"));
                        assert!(covered.any(is_within), "{method} {path}: {field} needs a key or a reason");
                    }
                }
            }
        }
        assert!(requests >= 20, "only {requests} requests were found");
    }

    /// The JSON pointers of the plain values in a schema.
    fn fields(document: &Value, schema: &Value, pointer: &str) -> BTreeSet<String> {
        if let Some(reference) = schema["$ref"].as_str() {
            return fields(document, document.pointer(&reference[1..]).expect("a schema"), pointer);
        }
        match schema["properties"].as_object() {
            Some(all) => all.iter().flat_map(|(name, schema)| fields(document, schema, &format!("{pointer}/{name}"))).collect(),
            None => [pointer.to_owned()].into(),
        }
    }
}
