//! Advice after a failure, in terms of the command line.

use bursar_wire::{Fate, Problem, problem::code};

use crate::{failure::Invocation, flags};

/// How to fix a failure. The text depends on the command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Advice {
    /// The same text for all commands.
    Text(String),
    /// Too few voters are reachable.
    StartMembers,
    /// The node cannot process the request now. `is_change` is true if it was a change, which was not applied.
    Retry { is_change: bool, allows_stale: bool },
    /// It is unknown whether the change with this idempotency key was applied.
    Repeat(String),
    /// The node and the leader run different versions.
    SameVersion { is_change: bool },
}

impl<T: Into<String>> From<T> for Advice {
    fn from(text: T) -> Self {
        Self::Text(text.into())
    }
}

// Codes of the ledger that have no constant.
const IN_USE: &str = "in_use";
const REQUEST_KEY_REUSED: &str = "request_key_reused";
pub(crate) const CODE_REFUSED: &str = "code_refused";
pub(crate) const CODE_REQUIRED: &str = "code_required";
pub(crate) const LAST_ADMINISTRATOR: &str = "last_administrator";
pub(crate) const LEVEL_REQUIRED: &str = "level_required";
pub(crate) const NAME_TAKEN: &str = "name_taken";
pub(crate) const NOT_CONFIRMED: &str = "not_confirmed";
pub(crate) const PERMISSION_MISSING: &str = "permission_missing";
pub(crate) const PLAN_STALE: &str = "plan_stale";
pub(crate) const ROLE_LOCKED: &str = "role_locked";
pub(crate) const SIGN_IN_REFUSED: &str = "sign_in_refused";
pub(crate) const SECOND_FACTOR_REQUIRED: &str = "second_factor_required";
pub(crate) const SINGLE_SIGN_ON_REFUSED: &str = "single_sign_on_refused";
pub(crate) const UPGRADE_ACTIVE: &str = "upgrade_active";
pub(crate) const TRASH_LOCKED: &str = "trash_locked";
pub(crate) const USER_DISABLED: &str = "user_disabled";

/// The refusals of a login. They say nothing about the saved token.
pub(crate) const LOGIN_REFUSED: [&str; 5] =
    [SIGN_IN_REFUSED, SINGLE_SIGN_ON_REFUSED, CODE_REQUIRED, CODE_REFUSED, SECOND_FACTOR_REQUIRED];

impl Advice {
    /// The advice for a problem. The hints of nodes are for API clients: where they name headers, parameters or paths, the advice
    /// is chosen by the stable code instead.
    pub fn for_problem(problem: &Problem, is_change: bool) -> Option<Self> {
        let accepted_forms = problem.errors.iter().find_map(|error| flags::accepted_forms(&error.pointer));
        let is_done = problem.fate == Some(Fate::Done);
        let text = match problem.code.as_str() {
            code::NO_QUORUM | code::NO_LEADER | code::LEADER_UNREACHABLE | code::RECOVERING => {
                return Some(Self::Retry { is_change, allows_stale: true });
            }
            code::BEHIND | code::OVERLOADED => return Some(Self::Retry { is_change, allows_stale: false }),
            code::VERSION_MISMATCH => return Some(Self::SameVersion { is_change }),
            code::MALFORMED => accepted_forms?,
            // A signed file cannot be corrected.
            code::INVALID_FIELD if problem.errors.iter().any(|error| ["/manifest", "/signature"].contains(&&*error.pointer)) => {
                problem.hint.as_deref()?
            }
            code::INVALID_FIELD => {
                // The usual hint of the API speaks of fields and requests.
                let specific = problem.hint.as_deref().filter(|hint| !hint.starts_with("Correct the field"));
                accepted_forms.or(specific).unwrap_or("Correct it and run the command again.")
            }
            CODE_REQUIRED => "Set --code to the code from the authenticator app, or to a recovery code.",
            code::UNAUTHENTICATED => "Log in with a valid token.",
            code::METHOD_NOT_ALLOWED => OTHER_RELEASE,
            code::NOT_FOUND if problem.object.is_none() => OTHER_RELEASE,
            code::ALREADY_ISSUED if is_done => {
                "If the first response was lost, revoke it and issue another one with a new --idempotency-key."
            }
            code::GONE if is_done => NEW_KEY,
            REQUEST_KEY_REUSED => NEW_KEY,
            LAST_ADMINISTRATOR => {
                "First give another user the role “System administrator” for the whole fleet, or issue a token that never expires."
            }
            LEVEL_REQUIRED => "Install this release on all nodes, then raise the feature level.",
            PERMISSION_MISSING => "Ask an administrator for a role that includes the permission. The next command shows details.",
            ROLE_LOCKED => "Create a copy of the role, and change the copy.",
            code::SIGN_IN_DELAYED => {
                let span = match problem.retry_after_seconds {
                    Some(1) => "1 second".to_owned(),
                    Some(seconds) => format!("{seconds} seconds"),
                    None => "a minute".to_owned(),
                };
                return Some(format!("Wait {span}, then try again.").into());
            }
            SIGN_IN_REFUSED => {
                "Check the name and the password. An administrator can set a new password with `bursar user edit NAME --password-file -`."
            }
            IN_USE if problem.unlisted_blockers.is_some() => {
                "Move or remove everything that uses it, then remove it again. The next command lists what uses it."
            }
            _ => problem.hint.as_deref()?,
        };
        Some(text.into())
    }

    /// The text for this command.
    pub fn text(&self, invocation: &Invocation) -> String {
        let outcome = |is_change: bool| if is_change && invocation.is_change { "Nothing was changed. " } else { "" };
        match self {
            Self::Text(text) => text.clone(),
            Self::StartMembers => {
                let stale = if invocation.has_stale { ", or read with --stale from a single node" } else { "" };
                format!(
                    "Start the unreachable members{stale}. With --timeout SECONDS, the command waits for a quorum. If only this \
                     site is cut off, the others continue: repair the link. Only if you have confirmed that they are permanently \
                     lost, see `bursar authority recover --help`."
                )
            }
            Self::Retry { allows_stale: true, .. } if invocation.has_stale => {
                "Retry the request, use another node, or allow stale data with --stale.".to_owned()
            }
            Self::Retry { is_change, .. } => format!("{}Retry the request, or use another node.", outcome(*is_change)),
            Self::Repeat(key) if invocation.has_idempotency_key => format!(
                "Check whether it was applied, or repeat the command with --idempotency-key {key} within an hour. It is applied \
                 only once."
            ),
            Self::Repeat(_) => "Check whether it was applied before you repeat the command.".to_owned(),
            Self::SameVersion { is_change } => {
                let outcome = outcome(*is_change);
                format!("{outcome}Run the same version on all nodes, or use a node with the leader's version.")
            }
        }
    }
}

const NEW_KEY: &str = "Use a new --idempotency-key for a new request.";
const OTHER_RELEASE: &str = "Check that the node runs the same release as this program.";

#[cfg(test)]
mod tests {
    use bursar_wire::problem::FieldError;

    use super::*;

    fn read(has_stale: bool) -> Invocation {
        Invocation { has_stale, ..Invocation::default() }
    }

    fn change() -> Invocation {
        Invocation { is_change: true, ..Invocation::default() }
    }

    #[test]
    fn stale_is_suggested_only_to_commands_that_have_it() {
        let advice = Advice::for_problem(&Problem::new(503, code::NO_QUORUM, "", ""), false).unwrap();
        let expected = "Retry the request, use another node, or allow stale data with --stale.";
        assert_eq!(advice.text(&read(true)), expected);
        assert_eq!(advice.text(&read(false)), "Retry the request, or use another node.");
        assert!(Advice::StartMembers.text(&read(true)).contains("--stale"));
        assert!(!Advice::StartMembers.text(&read(false)).contains("--stale"));
    }

    #[test]
    fn only_rejected_changes_report_that_nothing_changed() {
        for code in [code::NO_QUORUM, code::OVERLOADED, code::VERSION_MISMATCH] {
            let text = |is_change: bool, invocation: &Invocation| {
                Advice::for_problem(&Problem::new(503, code, "", ""), is_change).unwrap().text(invocation)
            };
            assert!(text(true, &change()).starts_with("Nothing was changed. "), "{code}");
            // For example, a command has made its change and now waits for its operation.
            assert!(!text(false, &change()).contains("Nothing was changed."), "{code}");
            assert!(!text(true, &read(false)).contains("Nothing was changed."), "{code}");
        }
    }

    #[test]
    fn hints_for_api_clients_are_replaced() {
        let advice = |problem: Problem| Advice::for_problem(&problem, true).map(|advice| advice.text(&change()));
        let reused = Problem::new(409, REQUEST_KEY_REUSED, "", "").with_hint("Use a new Idempotency-Key for a new request.");
        assert_eq!(advice(reused).as_deref(), Some(NEW_KEY));
        let invalid = advice(FieldError::new("/name", "must be valid").into());
        assert_eq!(invalid.as_deref(), Some("Correct it and run the command again."));
        let malformed = Problem::new(400, code::MALFORMED, "", "").with_hint("See /api/v1/openapi.json.");
        assert_eq!(advice(malformed), None);
        let other = Problem::new(409, "name_taken", "", "").with_hint("Choose another name.");
        assert_eq!(advice(other).as_deref(), Some("Choose another name."));
    }

    #[test]
    fn ledger_codes_exist() {
        let access = [LAST_ADMINISTRATOR, LEVEL_REQUIRED, PERMISSION_MISSING, ROLE_LOCKED, SIGN_IN_REFUSED];
        let upgrades = [PLAN_STALE, UPGRADE_ACTIVE];
        for code in [IN_USE, NAME_TAKEN, REQUEST_KEY_REUSED].into_iter().chain(access).chain(upgrades) {
            assert!(bursar_domain::Rejection::CODES.contains(&code), "{code}");
        }
    }
}
