//! Settings > Sign-in: identity providers, and the policy for local users.

mod dialogs;

use bursar_domain::Permission;
use bursar_wire::{
    durations,
    identity_providers::{ClientAuthentication, IdentityProvider, IdentityProviderDetails},
    session::SignInPolicy,
};

use self::dialogs::{ADD, EDIT, MAP, REMOVE, SET_POLICY, UNMAP};
use super::grants::{self, GrantRef};
use crate::{
    context::Context,
    error::Result,
    list::List,
    routes::{Area, Route},
    sign_in::single_sign_on::test_button,
    view::{Cell, Facts, Page, Section, Table, Tone, with_capital},
};

const PAGE: &str = "/settings/sign-in";

pub(super) const AREA: Area = Area {
    routes: &[
        Route::new(PAGE, |context| Box::pin(list(context)))
            .needs(Permission::UserRead)
            .with_past()
            .covers(&[("list_identity_providers", "identity-provider list"), ("read_sign_in_policy", "")]),
        Route::new("/settings/sign-in/providers/{id}", |context| Box::pin(show(context)))
            .needs(Permission::UserRead)
            .with_past()
            .shows("identity_provider")
            .covers(&[
                ("read_identity_provider", "identity-provider show"),
                ("test_identity_provider", "identity-provider test"),
            ]),
    ],
    actions: &[&ADD, &EDIT, &MAP, &UNMAP, &REMOVE, &SET_POLICY],
};

async fn list(context: &Context) -> Result<Page> {
    let (providers, controls) = context.list::<IdentityProviderDetails>(List::of("identity-providers").sorted_by("name")).await?;
    let table = Table::of(&providers, |provider| provider.id)
        .column("Name", |provider| Cell::object("identity_provider", provider.id, &provider.name))
        .sorts("name")
        .column("State", |provider| state(provider))
        .column("Issuer", |provider| Cell::code(&provider.issuer))
        .minor()
        .controls(controls)
        .when_empty("No identity providers yet.")
        .suggests(&ADD, "Add one, so that people sign in with the account of your organisation.");
    let policy: SignInPolicy = context.read("sign-in-policy").await?;
    let facts = Facts::new().fact("Second factor", if policy.requires_second_factor { "Required" } else { "Optional" });
    Ok(Page::new("Sign-in")
        .section(Section::new("identity-providers", "Identity providers").button(ADD.button().primary()).table(table))
        .section(Section::new("local-users", "Local users").button(SET_POLICY.button()).facts(facts)))
}

async fn show(context: &Context) -> Result<Page> {
    let provider = read(context).await?;
    let id = provider.id;
    let test = Section::new("test", "Test")
        .text("Shows the claims that arrive and the roles that would follow, tries a refresh, and changes nothing.");
    Ok(Page::new(&provider.name)
        .state(state(&provider))
        .button(EDIT.on(id))
        .button(REMOVE.on(id))
        .section(Section::untitled("identity-provider").notice(Tone::Warning, provider.warning()).facts(facts(&provider)))
        .section(groups(context, &provider))
        .optional_section((context.can(Permission::UserEdit) && !context.is_read_only()).then(|| test.markup(test_button(id)))))
}

async fn read(context: &Context) -> Result<IdentityProviderDetails> {
    context.read(format!("identity-providers/{}", context.id()?)).await
}

fn facts(provider: &IdentityProviderDetails) -> Facts {
    Facts::new()
        .id(provider.id)
        .fact("Failure", provider.failure.as_deref().map(with_capital))
        .fact("Issuer", Cell::code(&provider.issuer))
        .fact("Client ID", Cell::code(&provider.client_id))
        .fact("Client secret", if provider.has_client_secret { "Set" } else { "None" })
        .fact("Client authentication", authentication_name(provider.client_authentication))
        .fact("Device client ID", provider.device_client_id.as_ref().map(Cell::code))
        .fact(
            "Redirect URI",
            Cell::code(format!("https://HOST{}", provider.redirect_path)).and(Cell::muted("for each address of the console")),
        )
        .fact("Scope", Cell::code(&provider.scope))
        .fact("Parameters", Cell::lines(parameters(provider).map(Cell::code)))
        .fact("Name claim", Cell::code(&provider.name_claim))
        .fact("Groups claim", Cell::code(&provider.groups_claim))
        .fact("Unverified e-mail addresses", if provider.trusts_unverified_email { "Trusted" } else { "Ignored" })
        .fact("Confirmation time", durations::display(provider.confirmation_seconds.into()))
        .fact("Proxy", provider.proxy.as_ref().map(Cell::code))
        .fact("Certificate authority", provider.ca_certificate.as_ref().map(|_| "Its own, and those of the system"))
        .fact("Created", &provider.created)
}

const fn authentication_name(method: ClientAuthentication) -> &'static str {
    match method {
        ClientAuthentication::Auto => "Automatic",
        ClientAuthentication::Basic => "Secret in a header (client_secret_basic)",
        ClientAuthentication::Post => "Secret in the form (client_secret_post)",
    }
}

fn parameters(provider: &IdentityProvider) -> impl Iterator<Item = String> {
    provider.parameters.iter().map(|(name, value)| format!("{name}={value}"))
}

fn groups(context: &Context, provider: &IdentityProvider) -> Section {
    let rows = provider.groups.iter().flat_map(|(group, grants)| grants.iter().map(move |grant| (group, grant)));
    let rows: Vec<_> = rows.enumerate().collect();
    let table = Table::of(&rows, |(position, _)| *position)
        .column("Group", |(_, (group, _))| *group)
        .column("Role", |(_, (_, grant))| grants::lines(std::slice::from_ref(grant)))
        .buttons(|(_, (group, grant))| vec![UNMAP.on(provider.id).with("group", group).with("grant", GrantRef::of(grant))])
        .when_empty("No group has a role, so nobody can sign in.")
        .suggests(&MAP, "Grant a role to a group.");
    Section::new("groups", "Groups").button_if(context.can(Permission::RoleRead), MAP.on(provider.id)).table(table)
}

fn state(provider: &IdentityProvider) -> Cell {
    match provider {
        IdentityProvider { enabled: false, .. } => Cell::status(Tone::Neutral, "Disabled"),
        IdentityProvider { failure: Some(_), .. } => Cell::status(Tone::Bad, "Failing"),
        _ if provider.groups.is_empty() => Cell::status(Tone::Warning, "No groups"),
        _ => Cell::status(Tone::Good, "Enabled"),
    }
}
