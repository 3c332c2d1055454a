//! Settings > Tokens: API tokens and sessions. Without the permission `token.read`, the API returns only the user's own.

use bursar_domain::Permission;
use bursar_wire::{
    durations,
    tokens::{IssuedToken, Session, Token},
};
use hyper::Method;
use maud::Markup;
use serde_json::{Value, json};

use super::{
    grants::{self, GrantChoices},
    users::explain,
};
use crate::{
    context::Context,
    dialog::{Dialog, Field},
    error::Result,
    list::{Controls, List},
    routes::{Action, Area, Route},
    view::{self, Cell, Facts, Page, Section, Table, Tone},
};

const LIST: &str = "/settings/tokens";

const VIEWS: &[(&str, &str)] = &[("Tokens", ""), ("Sessions", "session=true")];

/// The grants that the dialog has fields for.
const GRANTS_MAX: usize = 4;

/// The parameter of the dialog that says that the page of the token has opened it.
const FROM_OWN_PAGE: &str = "from_token";

pub(super) const AREA: Area = Area {
    routes: &[
        Route::new(LIST, |context| Box::pin(list(context))).with_past().covers(&[("list_tokens", "token list"), ("whoami", "")]),
        Route::new("/settings/tokens/{id}", |context| Box::pin(show(context)))
            .with_past()
            .shows("token")
            .covers(&[("read_token", "token show")]),
    ],
    actions: &[&ISSUE, &REVOKE],
};

const ISSUE: Action =
    Action::new("issue-token", "Issue token", |context| Box::pin(issue(context))).covers(&[("issue_token", "token add")]);
const REVOKE: Action =
    Action::new("revoke-token", "Revoke", |context| Box::pin(revoke(context))).covers(&[("revoke_token", "token remove")]);

async fn list(context: &Context) -> Result<Page> {
    let (tokens, controls) = context.list::<Token>(List::of("tokens").search("name").views(VIEWS).sorted_by("name")).await?;
    Ok(Page::new("Tokens")
        .button(ISSUE.button().primary())
        .section(Section::untitled("tokens").table(table(context, &tokens, controls)))
        .optional_section(own_access(context)))
}

/// The tokens and sessions of a user, or `None` if the caller may not see them.
pub(super) async fn of_user(context: &Context, user: u64) -> Result<Option<Section>> {
    if !context.can(Permission::TokenRead) && !is_caller(context, user) {
        return Ok(None);
    }
    let (tokens, controls) = context.excerpt::<Token>(List::of("tokens"), &format!("user={user}"), LIST).await?;
    Ok(Some(Section::new("tokens", "Tokens and sessions").table(table(context, &tokens, controls))))
}

fn table(context: &Context, tokens: &[Token], controls: Controls) -> Table {
    Table::of(tokens, |token| token.id)
        .column("Name", |token| Cell::object("token", token.id, &token.name).and(remark(context, token)))
        .sorts("name")
        .column("Owner", owner)
        .column("Permissions", permissions)
        .minor()
        .column("Issued", |token| Cell::time(&token.created.at).and(token.session.as_ref().map(origin)))
        .minor()
        .column("Expires", expiry)
        .buttons(|token| Vec::from_iter(can_revoke(context, token).then(|| REVOKE.on(token.id))))
        .controls(controls)
        .when_empty("No tokens. Scripts and services need one to use the API.")
        .into()
}

/// Users without the permission `user.read` have no other page with their roles.
fn own_access(context: &Context) -> Option<Section> {
    let user = context.caller.user.as_ref().filter(|_| context.as_of().is_none())?;
    let facts = Facts::new().fact("User", Cell::object("user", user.id, &user.name)).fact("Roles", grants::lines(&user.grants));
    Some(Section::new("access", "Your access").facts(facts).text(explain::link(context, user.id, "Explain a permission")))
}

async fn show(context: &Context) -> Result<Page> {
    let token = read(context).await?;
    let session = token.session.as_ref();
    let facts = Facts::new()
        .id(token.id)
        .fact("Owner", owner(&token))
        .fact("Permissions", permissions(&token))
        .fact("Issued", &token.created)
        .fact("Expires", expiry(&token))
        .fact("Signed in from", session.map(|session| Cell::code(&session.address)))
        .fact("Last used", session.map(|session| Cell::time(&session.used_at)))
        .fact("Idle timeout", session.map(|session| durations::display(session.idle_seconds)));
    Ok(Page::new(&token.name)
        .state(remark(context, &token))
        .button_if(can_revoke(context, &token), REVOKE.on(token.id).with(FROM_OWN_PAGE, true))
        .section(Section::untitled("token").facts(facts)))
}

async fn issue(context: &Context) -> Result<Dialog> {
    let service = Field::switch("/service", "For a service")
        .help("The token stays valid if your user is removed. It needs a role.")
        .fixed_arguments(&["--service"]);
    let expiry = Field::time("/expires_at", "Expires").placeholder("Never");
    let choices = GrantChoices::read(context).await?;
    let [role, scope] = choices.fields(1);
    Ok(Dialog::new("Issue token", Method::POST, "tokens", LIST)
        .field(Field::text("/name", "Name").required().positional().help("For example its owner or purpose."))
        .field(expiry.option("--expires-at"))
        .fields(context.can(Permission::TokenIssue).then_some(service))
        .fields([role.placeholder("All your permissions"), scope])
        .fields((2..=GRANTS_MAX).flat_map(|number| choices.fields(number)).map(Field::advanced))
        .adjust(|change| {
            let grants = grants::take_entered(change)?;
            // An empty list would give the token no permissions at all.
            if !grants.is_empty() {
                change.set("/grants", json!(grants));
            }
            Ok(())
        })
        .then_show(show_secret))
}

fn show_secret(_: &Context, response: Value) -> Result<Markup> {
    Ok(view::secret("token", serde_json::from_value::<IssuedToken>(response)?.secret.expose()))
}

async fn revoke(context: &Context) -> Result<Dialog> {
    let token = read(context).await?;
    let (id, noun) = (token.id, if token.session.is_some() { "session" } else { "token" });
    let effect = if id == context.caller.token.id { "This signs you out." } else { "Requests that use it fail from now on." };
    let dialog = Dialog::new(format!("Revoke {noun} “{}”", token.name), Method::DELETE, format!("tokens/{id}"), LIST)
        .description(effect)
        .argument(id)
        .destructive();
    Ok(if context.parameter(FROM_OWN_PAGE).is_some() { dialog.then_go(LIST) } else { dialog })
}

async fn read(context: &Context) -> Result<Token> {
    context.read(format!("tokens/{}", context.id()?)).await
}

fn is_caller(context: &Context, user: u64) -> bool {
    context.caller.user.as_ref().is_some_and(|caller| caller.id == user)
}

fn can_revoke(context: &Context, token: &Token) -> bool {
    context.can(Permission::TokenRevoke) || token.user.as_ref().is_some_and(|user| is_caller(context, user.id))
}

fn remark(context: &Context, token: &Token) -> Cell {
    if token.id == context.caller.token.id {
        Cell::muted("This browser")
    } else if context.as_of().is_none() && has_expired(context, token) {
        Cell::status(Tone::Neutral, "Expired")
    } else {
        Cell::default()
    }
}

fn has_expired(context: &Context, token: &Token) -> bool {
    let idle_end = |session: &Session| Some(view::parse_time(&session.used_at)?.plus_ms(session.idle_seconds * 1_000));
    let ends = [token.expires_at.as_deref().and_then(view::parse_time), token.session.as_ref().and_then(idle_end)];
    ends.into_iter().flatten().any(|end| end <= context.now)
}

fn owner(token: &Token) -> Cell {
    token.user.as_ref().map_or_else(|| Cell::muted("Service"), Cell::from)
}

fn origin(session: &Session) -> Cell {
    Cell::muted("from").and(Cell::code(&session.address))
}

fn permissions(token: &Token) -> Cell {
    match (&token.grants, &token.user) {
        (Some(grants), _) => grants::lines(grants),
        (None, Some(_)) => "Those of the user".into(),
        (None, None) => "All".into(),
    }
}

fn expiry(token: &Token) -> Cell {
    token.expires_at.as_deref().map_or_else(|| "Never".into(), Cell::time)
}
