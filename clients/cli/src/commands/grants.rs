//! Grants on the command line: `ROLE`, `ROLE@site:NAME` or `ROLE@destination:NAME`.

use bursar_domain::text::comparison_key;
use bursar_wire::{
    access::{Grant, GrantRequest},
    destinations::Destination,
    objects::NamedObject,
    roles::Role,
    sites::Site,
};

use crate::{
    failure::{Exit, Failure},
    object::ApiObject,
    session::Session,
};

const FORMS: &str = "A grant is written ROLE, ROLE@site:NAME or ROLE@destination:NAME.";

/// A grant as typed: references to a role, and to a site or destination with its kind.
pub(super) struct TypedGrant<'t> {
    pub role: &'t str,
    pub scope: Option<(&'static str, &'t str)>,
}

impl<'t> TypedGrant<'t> {
    pub fn parse(text: &'t str) -> Self {
        for (at, _) in text.match_indices('@') {
            let Some((typed, name)) = text[at + 1..].split_once(':') else { continue };
            if let Some(kind) = ["site", "destination"].into_iter().find(|kind| kind.eq_ignore_ascii_case(typed)) {
                return Self { role: &text[..at], scope: Some((kind, name)) };
            }
        }
        Self { role: text, scope: None }
    }

    /// Finds the role and the scope.
    async fn resolve(&self, session: &mut Session<'_>) -> Result<GrantRequest, Failure> {
        let role = match session.find::<Role>(self.role).await {
            Err(failure) if failure.exit == Exit::NotFound && self.role.contains('@') => {
                return Err(failure.with_hint(self.correction(session).await.unwrap_or_else(|| FORMS.to_owned())));
            }
            role => role?,
        };
        let (mut site, mut destination) = (None, None);
        match self.scope {
            None => {}
            Some(("site", name)) => site = Some(session.find::<Site>(name).await?.id),
            Some((_, name)) => destination = Some(session.find::<Destination>(name).await?.id),
        }
        if self.scope.is_none() && !role.full_control.is_empty() && role.permissions != ["*"] {
            let permissions = role.full_control.join(", ");
            session.console.eprintln(&format!("warning: {} amounts to full control, by {permissions}", role.described()))?;
        }
        Ok(GrantRequest { role: role.id, site, destination })
    }

    /// The suggestion for a grant whose scope lacks its kind, if there is such a site or destination.
    async fn correction(&self, session: &Session<'_>) -> Option<String> {
        let (role, name) = self.role.rsplit_once('@').filter(|_| self.scope.is_none())?;
        let kind = if session.find::<Site>(name).await.is_ok() {
            "site"
        } else if session.find::<Destination>(name).await.is_ok() {
            "destination"
        } else {
            return None;
        };
        Some(format!("Did you mean {role}@{kind}:{name}?"))
    }

    fn matches(&self, grant: &Grant) -> bool {
        let has_scope = match (self.scope, &grant.scope) {
            (None, None) => true,
            (Some((kind, name)), Some(scope)) => kind == scope.kind && refers_to(name, scope),
            _ => false,
        };
        has_scope && refers_to(self.role, &grant.role)
    }
}

/// Whether a reference by ID or name, with or without a prefix `id:` or `name:`, refers to an object.
pub(crate) fn refers_to(reference: &str, object: &NamedObject) -> bool {
    let is_id = |text: &str| text.parse::<u64>().is_ok_and(|id| id == object.id);
    let is_name = |text: &str| object.name.as_deref().is_some_and(|name| comparison_key(name) == comparison_key(text));
    match reference.split_once(':') {
        Some(("id", id)) => is_id(id),
        Some(("name", name)) => is_name(name),
        _ => is_id(reference) || is_name(reference),
    }
}

/// Finds the objects of new grants.
pub(crate) async fn resolve(session: &mut Session<'_>, typed: &[String]) -> Result<Vec<GrantRequest>, Failure> {
    let mut grants = Vec::new();
    for text in typed {
        grants.push(TypedGrant::parse(text).resolve(session).await?);
    }
    Ok(grants)
}

/// A user or a group with its grants.
pub(crate) struct Holder<'h> {
    pub(crate) described: String,
    /// The command that shows it.
    pub(crate) show: String,
    pub(crate) grants: &'h [Grant],
}

/// The grants of a holder after some were revoked and others added.
pub(crate) async fn changed(
    session: &mut Session<'_>,
    holder: &Holder<'_>,
    revoked: &[String],
    added: &[String],
) -> Result<Vec<GrantRequest>, Failure> {
    let mut kept = holder.grants.to_vec();
    for text in revoked {
        let typed = TypedGrant::parse(text);
        let matching: Vec<usize> = (0..kept.len()).filter(|index| typed.matches(&kept[*index])).collect();
        match matching.as_slice() {
            [index] => drop(kept.remove(*index)),
            matching => return Err(not_revocable(holder, text, matching.is_empty())),
        }
    }
    let mut grants: Vec<_> = kept.iter().map(request).collect();
    for grant in resolve(session, added).await? {
        if !grants.contains(&grant) {
            grants.push(grant);
        }
    }
    Ok(grants)
}

/// The failure to revoke a grant that the holder does not have, or that is ambiguous. It lists the holder's grants.
fn not_revocable(holder: &Holder<'_>, text: &str, is_missing: bool) -> Failure {
    let next = holder.show.clone();
    let failure = if is_missing {
        Failure::new(Exit::NotFound, format!("Not found: grant “{text}” of {}.", holder.described), next)
    } else {
        Failure::usage(format!("“{text}” matches more than one grant of {}.", holder.described), next)
    };
    Failure { details: holder.grants.iter().map(display).collect(), ..failure }
}

fn request(grant: &Grant) -> GrantRequest {
    let scope = |kind: &str| grant.scope.as_ref().filter(|scope| scope.kind == kind).map(|scope| scope.id);
    GrantRequest { role: grant.role.id, site: scope("site"), destination: scope("destination") }
}

/// Formats a grant as it is typed.
pub(crate) fn display(grant: &Grant) -> String {
    let name = |object: &NamedObject| object.name.clone().unwrap_or_else(|| object.id.to_string());
    match &grant.scope {
        Some(scope) => format!("{}@{}:{}", name(&grant.role), scope.kind, name(scope)),
        None => name(&grant.role),
    }
}

/// Formats several grants in a table cell.
pub(crate) fn display_all(grants: &[Grant]) -> String {
    if grants.is_empty() { "-".to_owned() } else { grants.iter().map(display).collect::<Vec<_>>().join(", ") }
}
