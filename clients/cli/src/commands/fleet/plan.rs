//! Compares a fleet file with the cluster. The result is a list of steps, each of which is one request.

use std::collections::{BTreeMap, BTreeSet};

use bursar_domain::text::comparison_key;
use bursar_net::shell::quoted;
use bursar_wire::{Client, query::ListQuery, wording::counted};
use serde_json::{Value, json};

use super::{
    Comparison,
    current::{Fleet, Names, Object},
    file::{Entry, FleetFile, Setting},
    forms::{Form, Unknown},
    schema::{Kind, Part, Rule},
};
use crate::{
    failure::{Exit, Failure},
    session::Session,
};

pub(super) struct Plan<'p> {
    pub file: &'p FleetFile,
    /// In the order of their references. Mirrors come last, because two destinations can name each other.
    pub steps: Vec<Step<'p>>,
    /// The existing objects, also under their new names.
    pub names: Names,
    /// The objects that the file does not mention.
    unmanaged: Vec<&'p Object>,
    /// The store points of servers that have not joined.
    skipped: Vec<&'p Entry>,
    /// The objects whose secrets may differ from their files.
    uncompared: Vec<&'p Entry>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Listing {
    Changes,
    WithUnmanaged,
}

pub(super) struct Step<'p> {
    pub entry: &'p Entry,
    /// `None` if the plan creates it.
    pub object: Option<&'p Object>,
    pub action: Action,
    /// The values to send.
    pub settings: Vec<&'p Setting>,
    /// Set if the authority could not check it, because it depends on an earlier step.
    pub is_unchecked: bool,
    /// Set if its destination is known to have no archives, so that any period is harmless.
    is_empty: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Create,
    Change(Part),
}

impl<'p> Plan<'p> {
    pub fn new(file: &'p FleetFile, fleet: &'p Fleet, options: &Comparison) -> Result<Self, Failure> {
        let identity =
            |kind, server: &Option<String>, name: &str| (kind, server.as_deref().map(comparison_key), comparison_key(name));
        let mut unclaimed: BTreeMap<_, _> =
            fleet.objects.iter().map(|object| (identity(object.kind, &object.server, &object.name), object)).collect();
        let mut plan = Self {
            file,
            steps: Vec::new(),
            names: fleet.names.clone(),
            unmanaged: Vec::new(),
            skipped: Vec::new(),
            uncompared: Vec::new(),
        };
        let mut pairs = Vec::new();
        for entry in &file.entries {
            if let Some(server) = entry.server.as_ref().filter(|server| plan.names.id(Kind::Server, server).is_none()) {
                if !options.skip_missing_servers {
                    let failure =
                        file.fault(entry.line, format!("no server “{server}” has joined, or the token may not read it"));
                    return Err(failure.with_hint("Add the server first, or pass --skip-missing-servers."));
                }
                plan.skipped.push(entry);
                continue;
            }
            let mut claim = |name: &String| unclaimed.remove(&identity(entry.kind, &entry.server, name));
            let object = claim(&entry.name).or_else(|| entry.renamed_from.as_ref().and_then(claim));
            match (object, &entry.renamed_from) {
                (Some(object), _) => plan.names.rename(object, &entry.name),
                (None, Some(former)) => {
                    let failure =
                        file.fault(entry.line, format!("`renamed-from` names the unknown {} “{former}”", entry.kind.noun()));
                    return Err(failure.with_hint("Correct it, or remove the key to create a new object."));
                }
                (None, None) => {}
            }
            pairs.push((entry, object));
        }
        plan.unmanaged = unclaimed.into_values().filter(|object| object.is_configured()).collect();
        plan.require_references(pairs.iter().map(|(entry, _)| *entry))?;
        for (entry, object) in pairs {
            match object {
                Some(object) => plan.add_changes(entry, object, options.update_secrets)?,
                None => plan.add_creation(entry)?,
            }
        }
        plan.steps.sort_by_key(|step| step.action == Action::Change(Part::Mirror));
        Ok(plan)
    }

    /// Each name must be that of an object in the cluster or in the file.
    fn require_references(&self, entries: impl Iterator<Item = &'p Entry> + Clone) -> Result<(), Failure> {
        let mut names = self.names.clone();
        for entry in entries.clone() {
            names.insert(entry.kind, 0, &entry.name);
        }
        for entry in entries {
            for Setting { key, value, line, .. } in &entry.settings {
                if let Err(Unknown { kind, name }) = key.form.resolve(value, &names) {
                    let failure = self.file.fault(*line, format!("`{}` names the unknown {} “{name}”", key.name, kind.noun()));
                    return Err(failure.with_hint("If the token may not read it, write its ID, as in \"id:7\"."));
                }
                if matches!(key.form, Form::MirrorTarget)
                    && value.as_str().map(comparison_key) == Some(comparison_key(&entry.name))
                {
                    return Err(self.file.fault(*line, "`mirror-to` must name another destination"));
                }
            }
        }
        Ok(())
    }

    fn add_creation(&mut self, entry: &'p Entry) -> Result<(), Failure> {
        for key in entry.kind.keys().iter().filter(|key| matches!(key.rule, Rule::Required | Rule::Fixed)) {
            if !entry.settings.iter().any(|setting| setting.key.name == key.name) {
                return Err(self.file.fault(entry.line, format!("the new {} needs `{}`", entry.described(), key.name)));
            }
        }
        let is_initial = |setting: &&Setting| setting.key.part == Part::Object && setting.key.rule != Rule::AfterCreation;
        let (settings, later): (Vec<_>, Vec<_>) = entry.settings.iter().partition(is_initial);
        self.steps.push(Step { entry, object: None, action: Action::Create, settings, is_unchecked: false, is_empty: false });
        // A new destination has no mirror.
        let is_needed = |setting: &&Setting| !(matches!(setting.key.form, Form::MirrorTarget) && setting.value.is_null());
        self.add_steps(entry, None, later.into_iter().filter(is_needed).collect())
    }

    fn add_changes(&mut self, entry: &'p Entry, object: &'p Object, updates_secrets: bool) -> Result<(), Failure> {
        let differs = |Setting { key, value, .. }: &Setting| match key.form {
            Form::SecretFile { is_stored, .. } => {
                (updates_secrets && key.rule != Rule::Initial) || is_stored(object.part(key.part)) == Some(false)
            }
            form => !form.resolve(value, &self.names).is_ok_and(|it| form.is_same(&it, &key.current(object.part(key.part)))),
        };
        let mut settings: Vec<_> = entry.settings.iter().filter(|setting| differs(setting)).collect();
        if let Some(Setting { key, line, .. }) = settings.iter().find(|setting| setting.key.rule == Rule::Fixed) {
            let current = key.current(object.part(key.part));
            return Err(self
                .file
                .fault(*line, format!("`{}` of {} is {current}, and cannot change", key.name, object.described())));
        }
        if settings.iter().any(|setting| setting.key.rule == Rule::Receiver || setting.key.is_secret()) {
            settings.retain(|setting| !setting.key.is_secret());
            settings.extend(entry.settings.iter().filter(|setting| setting.key.is_secret()));
        } else if entry.settings.iter().any(|setting| setting.key.is_secret() && setting.key.rule != Rule::Initial) {
            self.uncompared.push(entry);
        }
        self.add_steps(entry, Some(object), settings)
    }

    /// Adds one step for each part that changes.
    fn add_steps(&mut self, entry: &'p Entry, object: Option<&'p Object>, settings: Vec<&'p Setting>) -> Result<(), Failure> {
        let target = entry.settings.iter().find(|setting| matches!(setting.key.form, Form::MirrorTarget));
        let is_mirrored =
            target.map_or_else(|| object.is_some_and(|it| it.part(Part::Mirror).is_object()), |it| it.value.is_string());
        let of_mirror = |setting: &&Setting| setting.key.part == Part::Mirror && !matches!(setting.key.form, Form::MirrorTarget);
        if let Some(Setting { key, line, .. }) = entry.settings.iter().find(of_mirror).filter(|_| !is_mirrored) {
            return Err(self.file.fault(*line, format!("`{}` needs a destination in `mirror-to`", key.name)));
        }
        let mut parts: BTreeSet<_> = settings.iter().map(|setting| setting.key.part).collect();
        parts.extend(object.filter(|object| is_renamed(entry, object)).map(|_| Part::Object));
        for part in parts {
            let settings = settings.iter().copied().filter(|setting| setting.key.part == part).collect();
            self.steps.push(Step { entry, object, action: Action::Change(part), settings, is_unchecked: false, is_empty: false });
        }
        Ok(())
    }

    /// The totals of a destination lack the archives whose homes are lost, and lists lack those that the caller may not read.
    pub async fn find_empty_destinations(&mut self, client: &Client) {
        for step in &mut self.steps {
            let is_reduction = step.settings.iter().any(|setting| step.command_for_reduction(setting).is_some());
            if let Some(destination) = step.object.filter(|it| is_reduction && it.part(Part::Object)["archives"]["count"] == 0) {
                let has_none = async |filter: String| {
                    let query = ListQuery { filter: Some(filter), limit: Some(1), ..ListQuery::default() };
                    client.page::<Value>("archives", &query).await.is_ok_and(|page| page.items.is_empty())
                };
                // A list has mirrors only on request.
                let filter = format!("destination={}", destination.id);
                step.is_empty = has_none(format!("is_mirror=true,{filter}")).await && has_none(filter).await;
            }
        }
    }

    /// A mistake in a file must not expose backups, so such changes need their own commands.
    pub fn require_allowed(&self) -> Result<(), Failure> {
        for step in &self.steps {
            for setting in &step.settings {
                if let Some(command) = step.command_for_reduction(setting) {
                    let place = self.file.place(setting.line);
                    let message = format!(
                        "{place}: `{}` would weaken the protection of the backups of {}.",
                        setting.key.name,
                        step.entry.described()
                    );
                    let hint = "Nothing was changed. Correct the file, or make this change with the next command.";
                    return Err(Failure::new(Exit::Conflict, message, command).with_hint(hint));
                }
            }
        }
        Ok(())
    }

    pub fn size(&self) -> String {
        counted(self.steps.len() as u64, "change")
    }

    pub fn show(&self, session: &mut Session<'_>, listing: Listing) -> Result<(), Failure> {
        for entry in &self.uncompared {
            let note = format!("note: the secrets of {} cannot be compared; --update-secrets sends them", entry.described());
            session.console.eprintln(&note)?;
        }
        let unmanaged: Vec<_> = self.unmanaged.iter().map(|object| object.described()).collect();
        let skipped: Vec<_> = self.skipped.iter().map(|entry| entry.described()).collect();
        let changes: Vec<_> = self.steps.iter().map(|step| step.document(&self.names)).collect();
        session.show(&json!({ "changes": changes, "unmanaged": unmanaged, "skipped": skipped }), || {
            let mut lines = Vec::new();
            for step in &self.steps {
                lines.push(format!("{}{}", step.described(), if step.is_unchecked { " (unchecked)" } else { "" }));
                lines.extend(step.differences(&self.names).iter().map(|difference| format!("  {difference}")));
            }
            if lines.is_empty() {
                lines.push("no differences".to_owned());
            }
            lines.extend(skipped.iter().map(|entry| format!("skipped: {entry}")));
            if listing == Listing::WithUnmanaged {
                lines.extend(unmanaged.iter().map(|object| format!("not in the file: {object}")));
            }
            lines.join("\n")
        })
    }
}

/// The name of a table may have another case than its object. Only `renamed-from` changes that.
pub(super) fn is_renamed(entry: &Entry, object: &Object) -> bool {
    entry.renamed_from.is_some() && entry.name != object.name
}

#[derive(serde::Serialize)]
struct Difference {
    key: &'static str,
    /// As TOML; `None` for a new value or a secret.
    from: Option<String>,
    to: String,
    /// The command that must make this change.
    needs_command: Option<String>,
}

impl std::fmt::Display for Difference {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let on_one_line = |text: &str| text.split('\n').map(str::trim).collect::<Vec<_>>().join(" ");
        match &self.from {
            Some(from) => write!(f, "{}: {} -> {}", self.key, on_one_line(from), on_one_line(&self.to))?,
            None => write!(f, "{}: {}", self.key, on_one_line(&self.to))?,
        }
        self.needs_command.as_ref().map_or(Ok(()), |command| write!(f, " (needs: {command})"))
    }
}

impl Step<'_> {
    pub fn described(&self) -> String {
        format!("{} {}", self.verb(), self.entry.described())
    }

    fn verb(&self) -> &'static str {
        if self.action == Action::Create { "create" } else { "change" }
    }

    /// `None` for a new object.
    fn current(&self, setting: &Setting) -> Option<Value> {
        self.object.filter(|_| !setting.key.is_secret()).map(|object| setting.key.current(object.part(setting.key.part)))
    }

    fn differences(&self, names: &Names) -> Vec<Difference> {
        let mut differences = Vec::new();
        if let Some(object) = self.object.filter(|it| self.action == Action::Change(Part::Object) && is_renamed(self.entry, it)) {
            let [from, to] = [&object.name, &self.entry.name].map(|name| toml::Value::from(name.as_str()).to_string());
            differences.push(Difference { key: "name", from: Some(from), to, needs_command: None });
        }
        for setting in &self.settings {
            let from = self.current(setting).and_then(|current| setting.key.form.write(&current, names));
            differences.push(Difference {
                key: setting.key.name,
                from: from.map(|from| from.to_string()),
                to: setting.written.clone(),
                needs_command: self.command_for_reduction(setting),
            });
        }
        differences
    }

    fn document(&self, names: &Names) -> Value {
        let Entry { kind, name, server, .. } = self.entry;
        json!({
            "action": self.verb(), "kind": kind.name(), "name": name, "server": server,
            "unchecked": self.is_unchecked, "keys": self.differences(names),
        })
    }

    /// `None` unless the change shortens a period or ends a mirror or a lock, and the destination has archives.
    fn command_for_reduction(&self, setting: &Setting) -> Option<String> {
        let Rule::Protects(command) = setting.key.rule else { return None };
        let destination = self.object.filter(|_| !self.is_empty)?;
        let option = match (setting.key.form, &setting.value) {
            (form, value) if !form.is_reduced(&self.current(setting)?, value) => return None,
            (Form::MirrorTarget, Value::Null) => "--no-mirror".to_owned(),
            (Form::MirrorTarget, Value::String(target)) => format!("--mirror-to {}", quoted(target)),
            (Form::Lock, _) => "--trash-lock off".to_owned(),
            _ => format!("--{} {}", setting.key.name, quoted(setting.written.trim_matches(['"', '\'']).trim())),
        };
        Some(format!("bursar destination {command} id:{} {option}", destination.id))
    }
}
