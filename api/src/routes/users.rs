//! Users. Their sessions are in [`crate::auth::session`].

use axum::extract::State;
use bursar_domain::{
    self as domain, DestinationId, Permission, SiteId, Timestamp, UserId,
    access::{self, CheckedGrant, Scope},
    permission,
    table::Table,
    user::User,
};
use bursar_wire::{
    FieldError,
    access::{ExplainedGrant, Explanation},
    objects::NamedObject,
    page::Page,
    query::{ExplainQuery, ListQuery, ReadQuery},
    users::{self, CreateUser, EditUser},
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    auth::authentication::Caller,
    http::{
        failure::Failure,
        parameters::{Id, Parameters},
        parsing::abridged,
        response::{self, HandlerResult},
    },
    read::resource::{Field, NameOf, PRESENT, ReadRequest, Resource, View},
    write::mutation::{Bodiless, Mutation},
};

impl Resource for User {
    type Representation = users::User;

    const COLLECTION: &'static str = "users";

    const READ: Permission = Permission::UserRead;

    const FIELDS: &'static [Field<Self>] = &[
        Field::number("id", |user| user.id.0.to_string()),
        Field::text("name", |user| user.name.to_string()),
        Field::text("email", |user| user.email.as_str().to_owned()),
        Field::flag("enabled", |user| user.enabled.to_string()),
        Field::flag(PRESENT, |user| (!user.removed).to_string()),
    ];

    const NAME: Option<NameOf<Self>> = Some(|user| &user.name);

    fn is_current(&self) -> bool {
        !self.removed
    }

    fn routes() -> OpenApiRouter<Service> {
        OpenApiRouter::new()
            .routes(routes!(list, create))
            .routes(routes!(read, edit, remove))
            .routes(routes!(explain))
            .routes(routes!(remove_second_factor))
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.users()
    }

    fn show(&self, view: &View) -> Self::Representation {
        users::User::of(view, self)
    }
}

/// List users. Removed ones are listed only with the filter `present=false`.
///
/// Supported `filter` fields: `id`, `name`, `email`, `enabled` and `present` (`true` or `false`). Supported `sort` fields: `id`,
/// `name`.
#[utoipa::path(get, path = "/api/v1/users", tag = "users", operation_id = "list_users", params(ListQuery),
    security(("token" = ["user.read"])),
    responses((status = 200, description = "A page of users.", body = Page<users::User>)))]
async fn list(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list::<User>().await
}

/// Create a user.
#[utoipa::path(post, path = "/api/v1/users", tag = "users", operation_id = "create_user", request_body = CreateUser,
    security(("token" = ["user.add"])),
    responses((status = 201, description = "The new user.", body = users::User)))]
async fn create(State(service): State<Service>, mutation: Mutation<CreateUser>) -> HandlerResult {
    let Mutation { call, body } = mutation;
    let call = service.passwords.protect(call);
    let password = service.passwords.hash("/password", body.password.as_ref(), call.deadline).await?;
    service.change(call, body.command(password)?).await
}

/// Get a user.
#[utoipa::path(get, path = "/api/v1/users/{id}", tag = "users", operation_id = "read_user", params(("id" = u64, Path), ReadQuery),
    security(("token" = ["user.read"])),
    responses((status = 200, description = "The user.", body = users::User)))]
async fn read(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.object(UserId(id)).await
}

/// Change a user.
///
/// A new password ends the user's sessions. It requires all permissions of the user.
#[utoipa::path(patch, path = "/api/v1/users/{id}", tag = "users", operation_id = "edit_user", params(("id" = u64, Path)),
    request_body = EditUser, security(("token" = ["user.edit"])),
    responses((status = 200, description = "The updated user.", body = users::User)))]
async fn edit(State(service): State<Service>, Id(id): Id, mutation: Mutation<EditUser>) -> HandlerResult {
    let Mutation { call, body } = mutation;
    let call = service.passwords.protect(call);
    let password = service.passwords.hash("/password", body.password.as_ref(), call.deadline).await?;
    service.change(call, body.command(UserId(id), password)?).await
}

/// Remove a user, and revoke its tokens and sessions.
#[utoipa::path(delete, path = "/api/v1/users/{id}", tag = "users", operation_id = "remove_user", params(("id" = u64, Path)),
    security(("token" = ["user.remove"])),
    responses((status = 204, description = "The user was removed.")))]
async fn remove(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, users::remove(UserId(id))).await
}

/// Remove the second factor of a user who has lost it.
///
/// This requires all permissions of the user, and ends the user's sessions. If the cluster requires a second factor, the user
/// sets up a new one at the next sign-in.
#[utoipa::path(post, path = "/api/v1/users/{id}/remove-second-factor", tag = "users", operation_id = "remove_second_factor",
    params(("id" = u64, Path)), security(("token" = ["user.edit"])),
    responses((status = 200, description = "The updated user.", body = users::User)))]
async fn remove_second_factor(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, domain::user::Command::RemoveSecondFactor { user: UserId(id) }.into()).await
}

/// Explain why a user has a permission, or not.
///
/// Users can explain their own permissions. Those of others require `user.read`.
#[utoipa::path(get, path = "/api/v1/users/{id}/explain", tag = "users", operation_id = "explain_permission",
    params(("id" = u64, Path), ExplainQuery), security(("token" = ["own"])),
    responses((status = 200, description = "The reason, and what each role contributes.", body = Explanation)))]
async fn explain(
    State(service): State<Service>,
    caller: Caller,
    Id(id): Id,
    Parameters(query): Parameters<ExplainQuery>,
) -> HandlerResult {
    let unknown = || {
        let reason = format!("is “{}”, which is not a permission; see /api/v1/permissions", abridged(&query.permission));
        Failure::malformed_part(FieldError::new("?permission", reason))
    };
    let permission = permission::named(&query.permission).ok_or_else(unknown)?;
    let scope = match (query.site, query.destination) {
        (None, None) => Scope::Fleet,
        (Some(site), None) => Scope::Site(SiteId(site)),
        (None, Some(destination)) => Scope::Destination(DestinationId(destination)),
        (Some(_), Some(_)) => {
            return Err(Failure::malformed_part(FieldError::new("?site", "cannot be combined with destination")));
        }
    };
    let id = UserId(id);
    let is_own = caller.user == Some(id);
    let caller = if is_own { caller } else { Caller { permission: Some(Permission::UserRead), ..caller } };
    let view = service.read(caller, &ReadQuery::default()).await?;
    let user = if is_own {
        view.users().get(id).ok_or_else(|| Failure::not_found(id.into(), &view))?
    } else {
        view.existing::<User>(id)?
    };
    // The explanation contains the name of the site or destination.
    let is_known = |object| view.changed_at(object).is_some() && (!is_own || view.visible().includes_object(object));
    if let Some(object) = scope.object().filter(|object| !is_known(*object)) {
        return Err(Failure::not_found(object, &view));
    }
    Ok(response::json(&view, &explanation(&view, user, permission, scope, service.now())))
}

fn explanation(state: &domain::State, user: &User, permission: Permission, requested: Scope, now: Timestamp) -> Explanation {
    let scope = if permission.is_fleet_wide() { Scope::Fleet } else { requested };
    let checked: Vec<_> = access::check(state, &user.grants, permission, scope.place(state)).collect();
    let mut reason = reason(state, user, permission, scope, &checked);
    let is_confirmed = user.external.as_ref().is_none_or(|external| external.is_confirmed(state, now));
    if !is_confirmed {
        reason = format!("The identity provider does not confirm {}, so no role applies.", user.name);
    }
    if scope != requested {
        reason = format!("{reason} {permission} is always required for the whole fleet.");
    }
    Explanation {
        user: NamedObject::of(state, user.id.into()),
        permission: permission.name().to_owned(),
        scope: scope.object().map(|object| NamedObject::of(state, object)),
        allowed: user.is_active() && is_confirmed && checked.iter().any(|checked| checked.allows()),
        reason,
        grants: checked.iter().map(|checked| ExplainedGrant::of(state, checked)).collect(),
    }
}

fn reason(state: &domain::State, user: &User, permission: Permission, scope: Scope, checked: &[CheckedGrant<'_>]) -> String {
    let name = &user.name;
    if user.removed {
        return format!("{name} was removed.");
    }
    if !user.enabled {
        return format!("{name} is disabled.");
    }
    let location = located(state, scope);
    let role = |checked: &CheckedGrant<'_>| checked.role.map(|role| format!("“{}”", role.name)).unwrap_or_default();
    if let Some(allowing) = checked.iter().find(|checked| checked.allows()) {
        let included = match allowing.included_by {
            Some("*") => "all permissions",
            Some(group) if group != permission.name() => group,
            _ => "it",
        };
        return format!("{name} has {permission} {location}: the role {} includes {included}.", role(allowing));
    }
    let elsewhere: Vec<_> = checked.iter().filter(|checked| checked.included_by.is_some()).collect();
    let why = match elsewhere.as_slice() {
        [] if checked.is_empty() => "the user has no roles".to_owned(),
        [] => "no role of the user includes it".to_owned(),
        [only] => format!("the role {} includes it, but only applies {}", role(only), located(state, only.grant.scope)),
        several => {
            let listed: Vec<_> =
                several.iter().map(|checked| format!("{} {}", role(checked), located(state, checked.grant.scope))).collect();
            format!("roles include it, but only apply elsewhere: {}", listed.join(", "))
        }
    };
    format!("{name} lacks {permission} {location}: {why}.")
}

/// The scope as part of a sentence.
fn located(state: &domain::State, scope: Scope) -> String {
    scope.object().map_or_else(|| "for the whole fleet".to_owned(), |object| format!("at {}", NamedObject::of(state, object)))
}
