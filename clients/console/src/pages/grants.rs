//! Grants of users and tokens: how pages show them, and how dialogs ask for them.

use std::fmt::{self, Display};

use bursar_domain::Permission;
use bursar_wire::{
    FieldError,
    access::{Grant, GrantRequest},
    objects::NamedObject,
};
use serde::Deserialize;
use serde_json::Value;

use super::roles;
use crate::{
    context::Context,
    dialog::{Change, Choice, Field},
    error::Result,
    view::{Cell, capitalized},
};

pub(super) const FLEET: &str = "Whole fleet";

/// Where a role applies. Forms and commands write it as `site:3` or `destination:2`, and the fleet as an empty text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    Fleet,
    Site(u64),
    Destination(u64),
}

impl Scope {
    pub(super) fn parse(text: &str) -> Option<Self> {
        match text.split_once(':') {
            Some((kind, id)) => Self::of_object(kind, id.parse().ok()?),
            None => text.is_empty().then_some(Self::Fleet),
        }
    }

    fn of_object(kind: &str, id: u64) -> Option<Self> {
        match kind {
            "site" => Some(Self::Site(id)),
            "destination" => Some(Self::Destination(id)),
            _ => None,
        }
    }

    pub(super) fn site(self) -> Option<u64> {
        if let Self::Site(id) = self { Some(id) } else { None }
    }

    pub(super) fn destination(self) -> Option<u64> {
        if let Self::Destination(id) = self { Some(id) } else { None }
    }
}

/// A grant by the numbers of its objects. It is displayed as on the command line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct GrantRef {
    role: u64,
    scope: Scope,
}

impl GrantRef {
    pub(super) fn of(grant: &Grant) -> Self {
        let scope = grant.scope.as_ref().map(|object| match object.kind.as_str() {
            "site" => Scope::Site(object.id),
            _ => Scope::Destination(object.id),
        });
        Self { role: grant.role.id, scope: scope.unwrap_or(Scope::Fleet) }
    }

    pub(super) fn request(self) -> GrantRequest {
        GrantRequest { role: self.role, site: self.scope.site(), destination: self.scope.destination() }
    }
}

impl Display for GrantRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.scope {
            Scope::Fleet => write!(f, "{}", self.role),
            Scope::Site(id) => write!(f, "{}@site:{id}", self.role),
            Scope::Destination(id) => write!(f, "{}@destination:{id}", self.role),
        }
    }
}

/// One line for each grant.
pub(super) fn lines(grants: &[Grant]) -> Cell {
    let at = |object: &NamedObject| Cell::muted(format!("at {}", object.kind)).and(object);
    Cell::lines(grants.iter().map(|grant| Cell::from(&grant.role).and(grant.scope.as_ref().map(at))))
}

pub(super) fn scope(grant: &Grant) -> Cell {
    grant.scope.as_ref().map_or_else(|| FLEET.into(), |object| Cell::text(capitalized(&object.kind)).and(object))
}

/// The sites and destinations that the user can see, each as the text of its [`Scope`] and a label.
pub(super) async fn scopes(context: &Context) -> Result<Vec<(String, String)>> {
    #[derive(Deserialize)]
    struct Named {
        id: u64,
        name: String,
    }

    let mut scopes = Vec::new();
    for (kind, permission) in [("site", Permission::SiteRead), ("destination", Permission::DestinationRead)] {
        if context.can(permission) {
            let objects: Vec<Named> = context.all(&format!("{kind}s"), "").await?;
            scopes.extend(
                objects.iter().map(|Named { id, name }| (format!("{kind}:{id}"), format!("{} {name}", capitalized(kind)))),
            );
        }
    }
    Ok(scopes)
}

/// The roles and scopes that a dialog offers.
pub(super) struct GrantChoices {
    roles: Vec<Choice>,
    scopes: Vec<Choice>,
}

impl GrantChoices {
    pub(super) async fn read(context: &Context) -> Result<Self> {
        let scopes = scopes(context).await?.into_iter().map(|(scope, label)| Choice::new(scope, label)).collect();
        Ok(Self { roles: roles::choices(context).await?, scopes })
    }

    /// The fields for the role and the scope of a grant. `number` counts the grants of the dialog from 1.
    pub(super) fn fields(&self, number: usize) -> [Field; 2] {
        let label = |noun: &str| if number == 1 { noun.to_owned() } else { format!("{noun} {number}") };
        [
            Field::choice(&format!("/grants/{number}/role"), &label("Role"), self.roles.clone())
                .refused_as(&["permission_missing"]),
            Field::choice(&format!("/grants/{number}/scope"), &label("Scope"), self.scopes.clone()).when_empty("", FLEET),
        ]
    }
}

/// Removes the fields of [`GrantChoices`] from the body, adds their grants to the command, and returns them.
pub(super) fn take_entered(change: &mut Change) -> Result<Vec<GrantRequest>> {
    let entered = parse_entered(&change.take("/grants").unwrap_or_default())?;
    entered.iter().for_each(|grant| change.command.option("--grant", &grant.to_string()));
    Ok(entered.into_iter().map(GrantRef::request).collect())
}

fn parse_entered(fields: &Value) -> Result<Vec<GrantRef>> {
    let mut grants = Vec::new();
    for (number, entered) in fields.as_object().into_iter().flatten() {
        match (entered["role"].as_u64(), entered["scope"].as_str().and_then(Scope::parse)) {
            (Some(role), Some(scope)) => grants.push(GrantRef { role, scope }),
            (None, Some(Scope::Fleet)) => {}
            _ => return Err(FieldError::new(format!("/grants/{number}/role"), "is required for this scope").into()),
        }
    }
    Ok(grants)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn entered_grants_are_written_as_in_commands() {
        let fields = json!({ "1": { "role": 3, "scope": "site:7" }, "2": { "scope": "" }, "3": { "role": 5, "scope": "" } });
        let grants: Vec<_> = parse_entered(&fields).unwrap().iter().map(ToString::to_string).collect();
        assert_eq!(grants, ["3@site:7", "5"]);
    }

    #[test]
    fn scope_without_a_role_is_refused() {
        let error = parse_entered(&json!({ "2": { "scope": "destination:1" } })).unwrap_err();
        assert_eq!(error.errors[0].pointer, "/grants/2/role");
    }
}
