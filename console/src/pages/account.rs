//! The account of the signed-in user.

use hyper::Method;

use crate::{
    context::Context,
    dialog::{Dialog, Field},
    error::Result,
    routes::{Action, Area},
};

pub(super) const AREA: Area = Area { routes: &[], actions: &[&CHANGE_PASSWORD] };

pub(crate) const CHANGE_PASSWORD: Action =
    Action::new("change-password", "Change password", |context| Box::pin(change_password(context)))
        .covers(&[("change_password", "user password")]);

async fn change_password(_: &Context) -> Result<Dialog> {
    // A dry run while the user is still typing would count as a failed sign-in.
    Ok(Dialog::new("Change password", Method::POST, "session/password", "/")
        .description("All your other sessions end.")
        .field(Field::password("/password", "Current password").required().refused_as(&["sign_in_refused"]))
        .field(Field::password("/new_password", "New password").required().help("10 to 256 characters."))
        .without_preview())
}
