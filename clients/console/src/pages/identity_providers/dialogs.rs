//! The dialogs for identity providers, their groups, and the policy for local users.

use bursar_domain::Permission;
use bursar_wire::{
    FieldError,
    access::GrantRequest,
    identity_providers::{ClientAuthentication, IdentityProvider, IdentityProviderDetails},
    session::SignInPolicy,
};
use hyper::Method;
use serde_json::{Map, Value, json};

use super::{PAGE, authentication_name, parameters, read};
use crate::{
    context::Context,
    dialog::{Change, Choice, Dialog, Field, plain},
    error::{Error, Result},
    pages::{
        channels::fields::{common, proxy, replacing},
        grants::{self, GrantChoices, GrantRef},
    },
    routes::Action,
    view::Cell,
};

const MAPS_GROUP: &[(&str, &str)] = &[("edit_identity_provider", "identity-provider map")];

pub(super) const ADD: Action = Action::new("add-identity-provider", "Add identity provider", |context| Box::pin(add(context)))
    .needs(Permission::UserEdit)
    .covers(&[("create_identity_provider", "identity-provider add")]);
pub(super) const EDIT: Action = Action::new("edit-identity-provider", "Edit", |context| Box::pin(edit(context)))
    .needs(Permission::UserEdit)
    .covers(&[("edit_identity_provider", "identity-provider edit")]);
pub(super) const MAP: Action =
    Action::new("map-group", "Grant role", |context| Box::pin(map(context))).needs(Permission::UserEdit).covers(MAPS_GROUP);
pub(super) const UNMAP: Action =
    Action::new("unmap-group", "Revoke", |context| Box::pin(unmap(context))).needs(Permission::UserEdit).covers(MAPS_GROUP);
pub(super) const REMOVE: Action = Action::new("remove-identity-provider", "Remove", |context| Box::pin(remove(context)))
    .needs(Permission::UserRemove)
    .covers(&[("remove_identity_provider", "identity-provider remove")]);
pub(super) const SET_POLICY: Action = Action::new("set-sign-in-policy", "Edit", |context| Box::pin(set_policy(context)))
    .needs(Permission::UserEdit)
    .covers(&[("set_sign_in_policy", "user policy")]);

async fn add(_: &Context) -> Result<Dialog> {
    Ok(Dialog::new("Add identity provider", Method::POST, "identity-providers", PAGE)
        .description("Register Bursar as a client at an OpenID Connect provider first. The next page shows its redirect URI.")
        .field(Field::text("/name", "Name").required().positional().help("The sign-in page shows it."))
        .fields(fields(None))
        .adjust(split_parameters)
        .then_open("identity_provider"))
}

async fn edit(context: &Context) -> Result<Dialog> {
    let provider = read(context).await?;
    let mut values = json!(provider);
    // The stored URL of the proxy can have a password, which is not shown.
    (values["parameters"], values["proxy"]) = (parameters(&provider).collect(), Value::Null);
    Ok(dialog("Edit", Method::PATCH, &provider)
        .description("Enter the secrets again if you change the issuer, their client ID, the proxy or the certificate authority.")
        .field(Field::text("/name", "Name").required().option("--name"))
        .fields(fields(Some(&provider)))
        .adjust(split_parameters)
        .edits(&values))
}

fn fields(current: Option<&IdentityProviderDetails>) -> impl Iterator<Item = Field> + use<> {
    let methods = ClientAuthentication::ALL.map(|method| Choice::new(method.as_str(), authentication_name(method)));
    let own = [
        Field::text("/issuer", "Issuer").required().help("Its URL, exactly as the provider states it.").option("--issuer"),
        Field::text("/client_id", "Client ID").required().option("--client-id"),
        Field::password("/client_secret", "Client secret").fixed_arguments(&["--client-secret-file", "FILE"]),
        Field::text("/groups_claim", "Groups claim").placeholder("groups").option("--groups-claim"),
        Field::text("/name_claim", "Name claim").placeholder("preferred_username").advanced().option("--name-claim"),
        Field::choice("/client_authentication", "Client authentication", methods.into())
            .initial(current.map(|provider| provider.client_authentication).unwrap_or_default().as_str())
            .advanced()
            .option("--client-authentication"),
        Field::switch("/trusts_unverified_email", "Trust unverified e-mail addresses")
            .help("Only if people cannot change their own address at the provider.")
            .initial(current.is_some_and(|provider| provider.trusts_unverified_email))
            .advanced()
            .option("--trust-unverified-email"),
        Field::text("/scope", "Scopes").placeholder("openid profile email offline_access").advanced().option("--scope"),
        replacing(Field::list("/parameters", "Parameters").help("Of the authorization request: one NAME=VALUE per line."), "--parameter").advanced(),
        Field::seconds("/confirmation_seconds", "Confirmation time")
            .help("A change at the provider takes effect within this time. If the provider is down for longer, its users are refused.")
            .placeholder("15m")
            .advanced()
            .option("--confirmation"),
        Field::text("/device_client_id", "Device client ID")
            .help("For the command line, if the provider requires another client for it.")
            .when_empty("", "The same client")
            .advanced()
            .option("--device-client-id"),
        Field::password("/device_client_secret", "Device client secret").advanced().fixed_arguments(&["--device-client-secret-file", "FILE"]),
        proxy(),
    ];
    own.into_iter().chain(common(current.is_none_or(|provider| provider.enabled)))
}

/// The form has lines, and the API an object.
fn split_parameters(change: &mut Change) -> Result<()> {
    let Some(Value::Array(lines)) = change.take("/parameters") else { return Ok(()) };
    let split = |line: &Value| plain(line).split_once('=').map(|(name, value)| (name.to_owned(), value.into()));
    let parameters: Option<Map<_, _>> = lines.iter().map(split).collect();
    change.set(
        "/parameters",
        parameters.ok_or_else(|| FieldError::new("/parameters", "must have NAME=VALUE in each line"))?.into(),
    );
    Ok(())
}

async fn map(context: &Context) -> Result<Dialog> {
    let provider = read(context).await?;
    let [role, scope] = GrantChoices::read(context).await?.fields(1);
    Ok(dialog("Grant a role to a group of", Method::PATCH, &provider)
        .description("You can grant only permissions that you have.")
        .field(Field::text("/groups", "Group").required().positional().help("Exactly as a test shows it."))
        .fields([role.required(), scope])
        .adjust(move |change| {
            let group = change.take("/groups").as_ref().map(plain).unwrap_or_default();
            let grants = granted(&provider, &group).map(GrantRef::request).chain(grants::take_entered(change)?);
            replace_grants(change, &provider, &group, grants);
            Ok(())
        }))
}

async fn unmap(context: &Context) -> Result<Dialog> {
    let provider = read(context).await?;
    let (group, wanted) =
        (context.parameter("group").unwrap_or_default().to_owned(), context.parameter("grant").unwrap_or_default());
    let found = provider.groups.get(&group).into_iter().flatten().find(|grant| GrantRef::of(grant).to_string() == wanted);
    let grant = found.ok_or_else(|| Error::not_possible("The group does not have this role."))?;
    let revoked = GrantRef::of(grant);
    Ok(dialog("Revoke a role of a group of", Method::PATCH, &provider)
        .description(Cell::text(format!("The people in “{group}” lose the role")).and(grants::lines(std::slice::from_ref(grant))))
        .argument(&group)
        .options(&["--revoke", wanted])
        .adjust(move |change| {
            let kept = granted(&provider, &group).filter(|grant| *grant != revoked);
            replace_grants(change, &provider, &group, kept.map(GrantRef::request));
            Ok(())
        }))
}

fn granted<'p>(provider: &'p IdentityProvider, group: &str) -> impl Iterator<Item = GrantRef> + use<'p> {
    provider.groups.get(group).into_iter().flatten().map(GrantRef::of)
}

/// The request replaces all grants of the group, so it must not undo a concurrent change.
fn replace_grants(change: &mut Change, provider: &IdentityProvider, group: &str, grants: impl Iterator<Item = GrantRequest>) {
    change.set("/groups", json!({ group: grants.collect::<Vec<_>>() }));
    change.etag = Some(provider.etag.clone());
}

async fn remove(context: &Context) -> Result<Dialog> {
    Ok(dialog("Remove", Method::DELETE, &read(context).await?.provider)
        .description("Its users are removed, and their tokens and sessions are revoked.")
        .destructive()
        .then_go(PAGE))
}

async fn set_policy(context: &Context) -> Result<Dialog> {
    let policy: SignInPolicy = context.read("sign-in-policy").await?;
    Ok(Dialog::new("Edit the policy for local users", Method::PUT, "sign-in-policy", PAGE)
        .description("Users without a second factor set one up at their next sign-in. Existing sessions and tokens stay valid.")
        .field(Field::switch("/requires_second_factor", "Require a second factor").option("--require-second-factor"))
        .edits(&policy))
}

fn dialog(verb: &str, method: Method, provider: &IdentityProvider) -> Dialog {
    let (id, title) = (provider.id, format!("{verb} identity provider “{}”", provider.name));
    Dialog::new(title, method, format!("identity-providers/{id}"), format!("{PAGE}/providers/{id}")).argument(id)
}
