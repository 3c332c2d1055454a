//! Sends the steps of a plan: first as dry runs, then as changes.

use std::collections::BTreeMap;

use bursar_domain::{repository::DestinationSettings, role::SYSTEM_ADMINISTRATOR};
use bursar_wire::{
    Client, ClientError, FieldError,
    client::{Answer, Change},
    page::{DryRun, Warning},
    query::ReadQuery,
    repositories::TrashLock,
    wording::counted,
};
use futures_util::{StreamExt, stream};
use serde_json::{Value, json};

use super::{
    current::{CONCURRENT_REQUESTS, Names, read_part},
    file::{FleetFile, Setting},
    forms::Form,
    plan::{Action, Plan, Step, is_renamed},
    ranges,
    schema::{Kind, Part},
};
use crate::{
    failure::Failure,
    flags::{accepted_forms, range_with_unit},
};

/// How many of the remaining steps a failure lists.
const LISTED_MAX: usize = 20;

/// The fields of a request.
struct Body {
    fields: Value,
    /// The JSON pointers that are left out, because they refer to objects that do not exist yet.
    unresolved: Vec<&'static str>,
}

/// Checks all steps as far as that is possible before the first change. Returns the warnings of the authority.
pub(super) async fn check(client: &Client, plan: &mut Plan<'_>) -> Result<Vec<Warning>, Failure> {
    let Plan { file, steps, names, .. } = plan;
    let mut warnings: Vec<_> = steps.iter().filter_map(lock_warning).collect();
    let mut checks = stream::iter(steps).map(|step| check_step(client, file, names, step)).buffered(CONCURRENT_REQUESTS);
    while let Some(checked) = checks.next().await {
        warnings.extend(checked.map_err(|failure| failure.with_detail("Nothing was changed."))?);
    }
    Ok(warnings)
}

/// The dry run of a lock would not know the delay that an earlier step sets.
fn lock_warning(step: &Step<'_>) -> Option<Warning> {
    step.settings.iter().find(|setting| setting.key.part == Part::TrashLock && setting.value == true)?;
    let given = step.entry.settings.iter().find(|setting| setting.key.name == "trash").map(|setting| &setting.value);
    let trash = given.or(step.object.map(|destination| &destination.part(Part::Restic)["trash_seconds"]));
    let seconds = trash.and_then(Value::as_u64).and_then(|seconds| seconds.try_into().ok());
    let mut warning = TrashLock::warning(seconds.unwrap_or(DestinationSettings::default().trash_seconds));
    warning.detail = format!("The trash of {} gets locked. {}", step.entry.described(), warning.detail);
    Some(warning)
}

async fn check_step(client: &Client, file: &FleetFile, names: &Names, step: &mut Step<'_>) -> Result<Vec<Warning>, Failure> {
    let Body { fields, unresolved } = body(file, names, step, step.object.map(|object| object.part(step.part())))?;
    step.is_unchecked = !unresolved.is_empty() || (step.object.is_none() && step.action != Action::Create);
    if step.is_unchecked && (step.object.is_none() || step.part() == Part::Mirror) && step.action != Action::Create {
        ranges::check(step.part(), &fields).map_err(|error| invalid_field(file, step, &error))?;
        return Ok(Vec::new());
    }
    let path = step.object.map_or_else(|| creation_path(names, step), |object| object.path());
    let change = Change { dry_run: true, ..Change::default() };
    match send(client, step, &path, &fields, change).await {
        Ok(_) if step.part() == Part::TrashLock => Ok(Vec::new()),
        Ok(answer) => Ok(answer.json::<DryRun>()?.warnings),
        // Without its references, a request can still show that its other fields are wrong.
        Err(ClientError::Problem { problem, .. })
            if step.is_unchecked && problem.errors.iter().all(|error| unresolved.contains(&error.pointer.as_str())) =>
        {
            Ok(Vec::new())
        }
        Err(error) => Err(refusal(file, step, error)),
    }
}

/// Stops at the first refusal. `next` is the command that shows what remains.
pub(super) async fn apply(client: &Client, plan: &Plan<'_>, next: String) -> Result<(), Failure> {
    let mut run = Run { client, file: plan.file, names: plan.names.clone(), created: BTreeMap::new(), etags: BTreeMap::new() };
    for (done, step) in plan.steps.iter().enumerate() {
        let Err(mut failure) = run.apply(step).await else { continue };
        let remaining = &plan.steps[done..];
        failure.details.push(format!("Applied {}. These remain:", counted(done as u64, "change")));
        failure.details.extend(remaining.iter().take(LISTED_MAX).map(|step| format!("  {}", step.described())));
        if remaining.len() > LISTED_MAX {
            failure.details.push(format!("  and {} more", remaining.len() - LISTED_MAX));
        }
        let failure = Failure { next: next.into(), ..failure };
        return Err(failure.with_hint("Review what differs now, and apply the file again."));
    }
    Ok(())
}

struct Run<'r> {
    client: &'r Client,
    file: &'r FleetFile,
    names: Names,
    /// The paths of new objects, by the line and the name of their entries.
    created: BTreeMap<(usize, String), String>,
    /// The entity tags after the earlier steps, by path.
    etags: BTreeMap<String, Option<String>>,
}

impl Run<'_> {
    async fn apply(&mut self, step: &Step<'_>) -> Result<(), Failure> {
        let entry = (step.entry.line, step.entry.described());
        let refused = |error| refusal(self.file, step, error);
        if step.action == Action::Create {
            let fields = body(self.file, &self.names, step, None)?.fields;
            let path = creation_path(&self.names, step);
            let created: Value = send(self.client, step, &path, &fields, Change::default()).await.map_err(refused)?.json()?;
            let id = created["id"].as_u64().unwrap_or_default();
            self.names.insert(step.entry.kind, id, &step.entry.name);
            self.created.insert(entry, format!("{}/{id}", step.entry.kind.path()));
            return Ok(());
        }
        let Some(object) = step.object else {
            // A new store point changes by itself while its server prepares it, so there is no entity tag to compare.
            let path = &self.created[&entry];
            let current = read_part(self.client, path, step.part(), &ReadQuery::default()).await.map_err(refused)?;
            let fields = body(self.file, &self.names, step, current.as_ref())?.fields;
            return send(self.client, step, path, &fields, Change::default()).await.map(drop).map_err(refused);
        };
        let path = object.path();
        let compared = || object.part(Part::Object)["etag"].as_str().map(str::to_owned);
        let change = Change { if_match: self.etags.remove(&path).unwrap_or_else(compared), ..Change::default() };
        let fields = body(self.file, &self.names, step, Some(object.part(step.part())))?.fields;
        let answer = send(self.client, step, &path, &fields, change).await.map_err(refused)?;
        let in_body = || Some(answer.json::<Value>().ok()?["etag"].as_str()?.to_owned());
        self.etags.insert(path, answer.etag.clone().or_else(in_body));
        Ok(())
    }
}

impl Step<'_> {
    fn part(&self) -> Part {
        match self.action {
            Action::Create => Part::Object,
            Action::Change(part) => part,
        }
    }
}

fn creation_path(names: &Names, step: &Step<'_>) -> String {
    match step.entry.server.as_ref().and_then(|server| names.id(Kind::Server, server)) {
        Some(server) => format!("servers/{server}/store-points"),
        None => step.entry.kind.path(),
    }
}

/// `current` is the response for the part. A `PUT` replaces a part, so it repeats the values that stay.
fn body(file: &FleetFile, names: &Names, step: &Step<'_>, current: Option<&Value>) -> Result<Body, Failure> {
    let mut body = Body { fields: json!({}), unresolved: Vec::new() };
    if let Some(current) = current.filter(|current| step.part() != Part::Object && !current.is_null()) {
        for key in step.entry.kind.keys().iter().filter(|key| key.part == step.part()) {
            set(&mut body.fields, key.field, key.current(current));
        }
    }
    if step.action == Action::Create && step.entry.kind == Kind::Role {
        body.fields = json!({ "copy_of": SYSTEM_ADMINISTRATOR.0, "description": "" });
    }
    let renames = step.part() == Part::Object && step.object.is_some_and(|object| is_renamed(step.entry, object));
    if step.action == Action::Create || renames {
        body.fields["name"] = step.entry.name.as_str().into();
    }
    for Setting { key, value, line, .. } in &step.settings {
        let resolved = match key.form {
            Form::SecretFile { form, .. } => form
                .read(&file.beside(value.as_str().unwrap_or_default()))
                .map_err(|failure| Failure { cause: format!("{}: {failure}", file.place(*line)).into(), ..failure })?,
            form => {
                let Ok(resolved) = form.resolve(value, names) else {
                    body.unresolved.push(key.field);
                    continue;
                };
                resolved
            }
        };
        // A new object lacks what is not sent.
        if step.action != Action::Create || !(resolved.is_null() || resolved == "") {
            set(&mut body.fields, key.field, resolved);
        }
    }
    Ok(body)
}

fn set(fields: &mut Value, pointer: &str, value: Value) {
    *pointer.split('/').skip(1).fold(fields, |object, name| &mut object[name]) = value;
}

async fn send(client: &Client, step: &Step<'_>, path: &str, fields: &Value, change: Change) -> Result<Answer, ClientError> {
    let path = format!("{path}{}", step.part().route());
    match step.action {
        Action::Create => client.post(&path, fields, change).await,
        Action::Change(Part::Object) if step.entry.kind != Kind::Alert => client.patch(&path, fields, change).await,
        Action::Change(Part::Mirror) if fields["target"].is_null() => client.delete(&path, change).await,
        Action::Change(_) => client.put(&path, fields, change).await,
    }
}

fn refusal(file: &FleetFile, step: &Step<'_>, error: ClientError) -> Failure {
    if let ClientError::Problem { problem, .. } = &error
        && let Some(error) = problem.errors.first()
    {
        return invalid_field(file, step, error);
    }
    let failure = Failure::from(error);
    Failure { cause: format!("{}: cannot {}. {failure}", file.place(step.entry.line), step.described()).into(), ..failure }
}

/// Names the key and its line instead of the field of the API.
fn invalid_field(file: &FleetFile, step: &Step<'_>, error: &FieldError) -> Failure {
    let has_field = |field: &str| format!("{}/", error.pointer).starts_with(&format!("{field}/"));
    let given = step.entry.settings.iter().find(|setting| setting.key.part == step.part() && has_field(setting.key.field));
    let key = given.map(|setting| setting.key);
    let key = key.or_else(|| step.entry.kind.keys().iter().find(|key| key.part == step.part() && has_field(key.field)));
    let subject = key.map_or_else(|| format!("the {}", error.pointer.trim_start_matches('/')), |key| format!("`{}`", key.name));
    let problem = range_with_unit(error).filter(|_| !subject.contains("-ms")).unwrap_or_else(|| error.detail.clone());
    let line = given.map_or(step.entry.line, |setting| setting.line);
    let failure = file.fault(line, format!("{subject} of {} {problem}", step.entry.described()));
    Failure { hint: accepted_forms(&error.pointer).map(Into::into), ..failure }
}
