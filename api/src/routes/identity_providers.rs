//! Identity providers. Signing in through them is in [`crate::auth::single_sign_on`].

use axum::extract::State;
use bursar_domain::{
    self as domain, IdentityProviderId, Permission,
    channel::SealedSecret,
    identity_provider::{Change, Command, IdentityProvider, SEALED_CLIENT_SECRET},
    table::Table,
};
use bursar_wire::{
    Secret,
    identity_providers::{self, AllProviderValues},
    page::Page,
    query::{ListQuery, ReadQuery},
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    http::{failure::Failure, parameters::Id, response::HandlerResult},
    read::resource::{Field, NameOf, ReadRequest, Resource, View},
    write::{
        mutation::{Bodiless, Mutation},
        sealing::{check_ca_certificate, seal, seal_proxy},
    },
};

impl Resource for IdentityProvider {
    type Representation = identity_providers::IdentityProviderDetails;

    const COLLECTION: &'static str = "identity-providers";

    const READ: Permission = Permission::UserRead;

    const FIELDS: &'static [Field<Self>] = &[
        Field::number("id", |provider| provider.id.0.to_string()),
        Field::text("name", |provider| provider.configuration.name.to_string()),
        Field::flag("enabled", |provider| provider.configuration.enabled.to_string()),
    ];

    const NAME: Option<NameOf<Self>> = Some(|provider| &provider.configuration.name);

    fn routes() -> OpenApiRouter<Service> {
        OpenApiRouter::new().routes(routes!(list, create)).routes(routes!(read, edit, remove))
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.identity_providers()
    }

    fn show(&self, view: &View) -> Self::Representation {
        identity_providers::IdentityProviderDetails::of(view, self)
    }
}

/// List identity providers.
///
/// Supported `filter` fields: `id`, `name`, `enabled` (`true` or `false`). Supported `sort` fields: `id`, `name`.
#[utoipa::path(get, path = "/api/v1/identity-providers", tag = "users", operation_id = "list_identity_providers",
    params(ListQuery), security(("token" = ["user.read"])),
    responses((status = 200, description = "A page of identity providers.", body = Page<identity_providers::IdentityProviderDetails>)))]
async fn list(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list::<IdentityProvider>().await
}

/// Create an identity provider.
///
/// A provider can sign a person in with any of its groups, so this requires all permissions.
#[utoipa::path(post, path = "/api/v1/identity-providers", tag = "users", operation_id = "create_identity_provider",
    request_body = AllProviderValues, security(("token" = ["user.edit"])),
    responses((status = 201, description = "The new identity provider.", body = identity_providers::IdentityProviderDetails)))]
async fn create(State(service): State<Service>, mutation: Mutation<AllProviderValues>) -> HandlerResult {
    let mut values = sealed_change(&service, mutation.body)?;
    // A form sends the defaults too, and they must not need a higher feature level.
    values.client_authentication.take_if(|method| method.is_auto());
    values.trusts_unverified_email.take_if(|trusts| !*trusts);
    let command = Command::Create { values };
    service.change(service.passwords.protect(mutation.call), command.into()).await
}

/// Get an identity provider.
#[utoipa::path(get, path = "/api/v1/identity-providers/{id}", tag = "users", operation_id = "read_identity_provider",
    params(("id" = u64, Path), ReadQuery), security(("token" = ["user.read"])),
    responses((status = 200, description = "The identity provider.", body = identity_providers::IdentityProviderDetails)))]
async fn read(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.object(IdentityProviderId(id)).await
}

/// Change an identity provider, or the roles of its groups.
///
/// A change of `groups` also requires `user.add`, and the old and new permissions of these groups. Users lose the roles of a group
/// at once. Other changes require all permissions.
#[utoipa::path(patch, path = "/api/v1/identity-providers/{id}", tag = "users", operation_id = "edit_identity_provider",
    params(("id" = u64, Path)), request_body = AllProviderValues, security(("token" = ["user.edit"])),
    responses((status = 200, description = "The updated identity provider.", body = identity_providers::IdentityProviderDetails)))]
async fn edit(State(service): State<Service>, Id(id): Id, mutation: Mutation<AllProviderValues>) -> HandlerResult {
    let command = Command::Edit { provider: IdentityProviderId(id), change: sealed_change(&service, mutation.body)? };
    service.change(service.passwords.protect(mutation.call), command.into()).await
}

/// Remove an identity provider with its users, and revoke their tokens and sessions.
///
/// This requires all permissions.
#[utoipa::path(delete, path = "/api/v1/identity-providers/{id}", tag = "users", operation_id = "remove_identity_provider",
    params(("id" = u64, Path)), security(("token" = ["user.remove"])),
    responses((status = 204, description = "The identity provider was removed.")))]
async fn remove(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, Command::Remove { provider: IdentityProviderId(id) }.into()).await
}

fn sealed_change(service: &Service, values: AllProviderValues) -> Result<Box<Change>, Failure> {
    check_ca_certificate(service, values.ca_certificate.as_deref())?;
    let sealed = |pointer, secret: Option<&Secret>| match secret.map(Secret::expose) {
        None => Ok(None),
        Some("") => Ok(Some(SealedSecret::default())),
        Some(secret) => seal(service, SEALED_CLIENT_SECRET, pointer, secret).map(Some),
    };
    Ok(Box::new(Change {
        sealed_client_secret: sealed("/client_secret", values.client_secret.as_ref())?,
        sealed_device_client_secret: sealed("/device_client_secret", values.device_client_secret.as_ref())?,
        proxy: values.proxy.as_ref().map(|url| seal_proxy(service, url.expose())).transpose()?,
        ..values.change()?
    }))
}
