//! Failures of commands: message, details, hint, next command and exit code.

use std::{
    fmt, io,
    path::{Path, PathBuf},
};

use bursar_net::shell::quoted_path;
use bursar_wire::{
    ClientError, Problem,
    client::{NodeFailure, NodeUrl},
    objects::ObjectRef,
    problem::{MissingPermission, code},
    wording::sentence,
};

use crate::{
    Console,
    advice::{
        Advice, LAST_ADMINISTRATOR, LEVEL_REQUIRED, LOGIN_REFUSED, NOT_CONFIRMED, PLAN_STALE, ROLE_LOCKED, TRASH_LOCKED,
        USER_DISABLED,
    },
    commands::object_kind,
    console::Style,
    flags,
};

pub(crate) use crate::exit::Exit;

/// The facts about a command that the text of its failure depends on.
#[derive(Clone, Debug, Default)]
pub(crate) struct Invocation {
    /// The command path without arguments, for instance `bursar site add`.
    pub command: String,
    /// Whether the command has the flag `--stale`.
    pub has_stale: bool,
    /// Whether the command changes something.
    pub is_change: bool,
    /// Whether the command has the flag `--idempotency-key`.
    pub has_idempotency_key: bool,
    /// The certificate authority file in use.
    pub ca_file: Option<PathBuf>,
    /// The given options that select the cluster, for the next command.
    pub connection: String,
}

/// What failed and why. The text depends on the command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The same text for all commands.
    Text(String),
    /// Too few voters are reachable, for instance `1 of 3 voters reachable, 2 needed`. The command was not started.
    NoQuorum(String),
    /// An object could not be looked up because there is no quorum, for instance `read server “ark”`.
    Lookup(String),
    /// The certificate of a node is not signed by the authority in the certificate authority file.
    UntrustedCertificate,
}

impl<T: Into<String>> From<T> for Cause {
    fn from(text: T) -> Self {
        Self::Text(text.into())
    }
}

impl Cause {
    fn text(&self, invocation: &Invocation) -> String {
        let outcome = if invocation.is_change { " Nothing was changed." } else { "" };
        match self {
            Self::Text(text) => text.clone(),
            Self::NoQuorum(reason) => format!("No quorum: {reason}.{outcome} ({})", code::NO_QUORUM),
            Self::Lookup(action) => format!("No quorum: cannot {action}.{outcome}"),
            Self::UntrustedCertificate => {
                let authority = match &invocation.ca_file {
                    Some(path) => format!("certificate authority in {}", path.display()),
                    None => "configured certificate authority".to_owned(),
                };
                format!("The certificate of the authority node is not signed by the {authority}.")
            }
        }
    }
}

/// The command to try next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    Command(String),
    /// The help of the failed command.
    Help,
}

impl<T: Into<String>> From<T> for Next {
    fn from(command: T) -> Self {
        Self::Command(command.into())
    }
}

impl fmt::Display for Next {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Command(command) => f.write_str(command),
            Self::Help => f.write_str("--help"),
        }
    }
}

/// What is wrong with the token of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TokenFault {
    /// It is missing, unknown, revoked or expired.
    Invalid,
    /// It lacks a permission.
    Insufficient,
}

impl TokenFault {
    fn of(problem: &Problem) -> Option<Self> {
        match problem.status {
            // The person was refused, not the token.
            _ if LOGIN_REFUSED.iter().chain(&[USER_DISABLED, NOT_CONFIRMED]).any(|code| *code == problem.code) => None,
            401 => Some(Self::Invalid),
            403 => Some(Self::Insufficient),
            _ => None,
        }
    }
}

/// The failure of a command.
#[derive(Debug)]
pub(crate) struct Failure {
    pub exit: Exit,
    /// Set if the token of the request is the reason.
    pub token_fault: Option<TokenFault>,
    /// Whether the request was made by a plan that is out of date.
    pub is_plan_stale: bool,
    pub cause: Cause,
    /// Details, one per line.
    pub details: Vec<String>,
    /// How to fix it.
    pub hint: Option<Advice>,
    pub next: Next,
}

impl Failure {
    pub fn new(exit: Exit, cause: impl Into<Cause>, next: impl Into<Next>) -> Self {
        Self {
            exit,
            token_fault: None,
            is_plan_stale: false,
            cause: cause.into(),
            details: Vec::new(),
            hint: None,
            next: next.into(),
        }
    }

    /// An invalid command line or request.
    pub fn usage(cause: impl Into<Cause>, next: impl Into<Next>) -> Self {
        Self::new(Exit::Usage, cause, next)
    }

    /// A file operation that failed.
    pub fn file(action: &str, path: &Path, error: &io::Error) -> Self {
        let message = format!("Cannot {action} {}: {error}.", path.display());
        Self::new(Exit::Failed, message, format!("ls -l {}", quoted_path(path)))
    }

    /// A failure to write the output.
    pub fn output(error: io::Error) -> Self {
        let exit = if error.kind() == io::ErrorKind::BrokenPipe { Exit::Ok } else { Exit::Failed };
        Self::new(exit, format!("Cannot write the output: {error}."), "df -h")
    }

    /// A failure to read standard input.
    pub fn input(error: io::Error) -> Self {
        Self::new(Exit::Failed, format!("Cannot read the standard input: {error}."), Next::Help)
    }

    #[must_use]
    pub fn with_hint(self, hint: impl Into<Advice>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }

    #[must_use]
    pub fn with_detail(mut self, detail: impl Into<String>) -> Self {
        self.details.push(detail.into());
        self
    }

    /// Names the action that needs a quorum, for instance `read server “ark”`, if there is none. Other failures do not change.
    #[must_use]
    pub fn for_lookup(self, action: &str) -> Self {
        if self.exit != Exit::NoQuorum {
            return self;
        }
        let hint = "Start the nodes that are down, then run the command again. The next command lists them.";
        Self { details: vec![self.to_string()], cause: Cause::Lookup(action.to_owned()), hint: Some(hint.into()), ..self }
    }

    /// Prints the failure to standard error.
    pub fn show(&self, invocation: &Invocation, console: &mut Console) -> Result<(), Failure> {
        if self.exit == Exit::Ok {
            return Ok(());
        }
        let text = self.cause.text(invocation);
        if self.exit == Exit::Interrupted {
            // The terminal has printed ^C.
            console.eprintln(&format!("\n{text}"))?;
        } else {
            console.eprintln_labelled(Style::Bad, "error:", &text)?;
        }
        for detail in &self.details {
            console.eprintln(&format!("  {detail}"))?;
        }
        if let Some(hint) = &self.hint {
            console.eprintln(&format!("hint: {}", hint.text(invocation)))?;
        }
        match &self.next {
            Next::Command(command) => {
                let is_local = command.starts_with("bursar login") || command.starts_with("bursar context");
                let needs_options = command.starts_with("bursar ") && !is_local && !command.ends_with("--help");
                console.eprintln(&format!("next: {command}{}", if needs_options { &invocation.connection } else { "" }))
            }
            Next::Help => console.eprintln(&format!("next: {} --help", invocation.command)),
        }
    }
}

/// The message without facts about the command.
impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.cause.text(&Invocation::default()))
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        match error {
            ClientError::Problem { node, problem, request } => Self::refused(&node, *problem, request.is_some()),
            ClientError::OutcomeUnknown { request, failures } => {
                let mut details: Vec<_> = failures.iter().map(ToString::to_string).collect();
                details.push(format!("request id {request}"));
                let message = "Outcome unknown: no node confirmed whether the change was applied.";
                Self {
                    details,
                    ..Self::new(Exit::OutcomeUnknown, message, "bursar event list --limit 10").with_hint(Advice::Repeat(request))
                }
            }
            ClientError::Unreachable { failures } if failures.iter().any(is_untrusted) => Self {
                details: failures.iter().map(ToString::to_string).collect(),
                ..Self::new(Exit::Unreachable, Cause::UntrustedCertificate, "bursar context show").with_hint(
                    "Set --ca-file to the certificate authority of this cluster. Every authority node has it as ca.crt in its \
                     data directory.",
                )
            },
            ClientError::Unreachable { failures } => Self {
                details: failures.iter().map(ToString::to_string).collect(),
                hint: Some("Check that the nodes are running and that the URLs are correct.".into()),
                ..Self::new(Exit::Unreachable, "No authority node is reachable.", "bursar context show")
            },
            ClientError::NoNodes => Self::new(Exit::Usage, "No authority node URL is configured.", LOGIN),
            ClientError::NoTrust { node } => {
                Self::new(Exit::Usage, format!("{node} uses https, but no certificate authority is configured."), LOGIN)
                    .with_hint("Set --ca-file. Every authority node has the file as ca.crt in its data directory.")
            }
            error @ ClientError::Malformed { .. } => Self::new(Exit::Failed, format!("{error}."), "bursar context show")
                .with_hint(
                    "Check that the URL belongs to an authority node, and that the node runs the same release as this program.",
                ),
        }
    }
}

impl Failure {
    /// A rejection by a node, temporary or permanent. `is_change` is true if the request was a change.
    fn refused(node: &NodeUrl, problem: Problem, is_change: bool) -> Self {
        let relation = if problem.code == code::TOO_FEW_VOTERS { "no answer from" } else { "in use by" };
        let blockers = problem.blockers.iter().map(|blocker| {
            let object = ObjectRef { kind: blocker.kind.clone(), id: blocker.id };
            format!("{relation} {object} “{}”", blocker.name)
        });
        let unlisted = problem.unlisted_blockers.map(|unlisted| format!("and by {unlisted} more"));
        // A single field error becomes the message; several are listed as details.
        let (field_error, field_errors) = match problem.errors.as_slice() {
            [field_error] => (Some(sentence(&flags::describe_error(field_error))), &[][..]),
            field_errors => (None, field_errors),
        };
        Self {
            exit: exit_for(&problem),
            token_fault: TokenFault::of(&problem),
            is_plan_stale: problem.code == PLAN_STALE,
            cause: format!("{} ({})", field_error.as_ref().unwrap_or(&problem.detail), problem.code).into(),
            details: field_errors.iter().map(flags::describe_error).chain(blockers).chain(unlisted).collect(),
            next: next_after(node, &problem),
            hint: Advice::for_problem(&problem, is_change),
        }
    }
}

fn is_untrusted(failed: &NodeFailure) -> bool {
    failed.failure.is_untrusted_certificate()
}

pub(crate) const LOGIN: &str = "bursar login --url https://HOST:4285 --ca-file ca.crt --token-file FILE";

fn exit_for(problem: &Problem) -> Exit {
    match problem.code.as_str() {
        code::NO_QUORUM | code::NO_LEADER | code::LEADER_UNREACHABLE => return Exit::NoQuorum,
        code::SIGN_IN_DELAYED => return Exit::Authentication,
        _ => {}
    }
    match problem.status {
        400 | 413 | 415 | 422 => Exit::Usage,
        401 | 403 => Exit::Authentication,
        404 | 410 => Exit::NotFound,
        409 | 412 => Exit::Conflict,
        _ => Exit::Failed,
    }
}

/// The command that shows the most about a problem.
fn next_after(node: &NodeUrl, problem: &Problem) -> Next {
    if let Some(blocker) = problem.blockers.first() {
        let blocker = ObjectRef { kind: blocker.kind.clone(), id: blocker.id };
        return match (&problem.object, problem.unlisted_blockers) {
            (Some(object), Some(_)) if object.kind != "role" => {
                format!("{} --filter {}={}", list_command(&blocker), object.kind, object.id).into()
            }
            _ => show_command(&blocker).into(),
        };
    }
    match (problem.code.as_str(), &problem.object) {
        (LAST_ADMINISTRATOR, _) => return "bursar user list".into(),
        (USER_DISABLED, Some(user)) => return format!("bursar user edit {} --enable", user.id).into(),
        (LEVEL_REQUIRED, _) => return "bursar cluster raise-level".into(),
        (ROLE_LOCKED, Some(role)) => return format!("bursar role add NAME --copy-of {}", role.id).into(),
        (TRASH_LOCKED, Some(destination)) => return format!("bursar destination restic id:{}", destination.id).into(),
        (NOT_CONFIRMED, _) => return "bursar login --sso".into(),
        (code::PROVIDER_UNREACHABLE, _) => return "bursar login --user NAME".into(),
        (code::PROVIDER_TEST_FAILED, _) => return "bursar identity-provider edit --help".into(),
        (refusal, _) if refusal == code::SIGN_IN_DELAYED || LOGIN_REFUSED.contains(&refusal) => return Next::Help,
        _ => {}
    }
    if let Some(command) = problem.missing_permission.as_ref().and_then(explain_command) {
        return command.into();
    }
    match (problem.status, &problem.object) {
        (400 | 413 | 415 | 422, _) => Next::Help,
        (401, _) if node.is_secure() => format!("bursar login --url {node} --ca-file ca.crt --token-file FILE").into(),
        (401, _) => format!("bursar login --url {node} --token-file FILE").into(),
        (403, _) => "bursar token list".into(),
        (404, Some(object)) => list_command(object).into(),
        (410, _) => "bursar event list".into(),
        (409 | 412 | 503, Some(object)) => show_command(object).into(),
        _ => "bursar status".into(),
    }
}

fn show_command(object: &ObjectRef) -> String {
    object_kind(&object.kind).map_or_else(|| "bursar status".to_owned(), |kind| kind.show_command(object.id))
}

fn list_command(object: &ObjectRef) -> &'static str {
    object_kind(&object.kind).map_or("bursar status", |kind| kind.list)
}

/// The command that explains why a user lacks a permission. There is no explanation for tokens without a user.
fn explain_command(missing: &MissingPermission) -> Option<String> {
    let MissingPermission { permission, user, scope } = missing;
    let scope = scope.as_ref().map_or_else(String::new, |scope| format!(" --{} {}", scope.kind, scope.id));
    user.map(|user| format!("bursar user explain {user} {permission}{scope}"))
}

#[cfg(test)]
mod tests {
    use bursar_domain::{Actor, Cursor, DestinationId, Epoch, Permission, Place, Rejection, Revision, SiteId, TokenId, UserId};

    use super::*;

    #[test]
    fn missing_permission_of_a_user_leads_to_its_explanation() {
        let ada = Actor::User { user: UserId(3), token: TokenId(9) };
        let next = |actor: Actor, permission: Permission, place: Place| {
            let cursor = Cursor { epoch: Epoch(1), revision: Revision(42) };
            Problem::of(&Rejection::PermissionMissing { actor, permission, place }, cursor)
                .missing_permission
                .as_ref()
                .and_then(explain_command)
        };
        let site = Place { site: Some(SiteId(2)), destination: None };
        let destination = Place { destination: Some(DestinationId(5)), ..site };
        for (place, expected) in [
            (Place::FLEET, "bursar user explain 3 site.add"),
            (site, "bursar user explain 3 site.add --site 2"),
            (destination, "bursar user explain 3 site.add --destination 5"),
        ] {
            assert_eq!(next(ada, Permission::SiteAdd, place).as_deref(), Some(expected));
        }
        let own = next(ada, Permission::UserRead, Place::FLEET);
        assert_eq!(own.as_deref(), Some("bursar user explain 3 user.read"), "users may explain their own permissions");
        assert_eq!(next(Actor::Token(TokenId(9)), Permission::SiteAdd, Place::FLEET), None);
    }
}
