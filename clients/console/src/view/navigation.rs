//! The menu, and the path from it to the current page.

use maud::{Markup, html};

use super::cell::page_href;
use crate::{context::Context, url::Url};

/// A label and the path of its page.
type Item = (&'static str, &'static str);

/// The items of the menu with those below them. A group without a page has no path.
const MENU: &[(Item, &[Item])] = &[
    (("Overview", "/"), &[]),
    (
        ("Storage", ""),
        &[
            ("Destinations", "/storage/destinations"),
            ("Servers", "/storage/servers"),
            ("Store points", "/storage/store-points"),
            ("Archives", "/storage/archives"),
            ("Moves", "/storage/moves"),
            ("Drains", "/storage/drains"),
            ("Unknown copies", "/storage/unknown-copies"),
            ("Sites", "/storage/sites"),
        ],
    ),
    (("Alerts", "/alerts"), &[]),
    (("Upgrades", "/upgrades"), &[("Releases", "/upgrades/releases")]),
    (("Devices", "/devices"), &[("Groups", "/devices/groups")]),
    (("Operations", "/operations"), &[]),
    (("Authority", "/authority"), &[("Certificates", "/authority/certificates"), ("Backups", "/authority/backups")]),
    (("History", "/history"), &[]),
    (
        ("Settings", ""),
        &[
            ("Server", "/settings/server"),
            ("Notifications", "/settings/notifications"),
            ("Users and roles", "/settings/users"),
            ("Tokens", "/settings/tokens"),
        ],
    ),
];

/// The item that the current page belongs to: the one with the longest path that leads to it.
fn current(context: &Context) -> Option<Item> {
    let leads_here = |(_, path): &Item| {
        !path.is_empty() && context.url.path.strip_prefix(path).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    let items = MENU.iter().flat_map(|(item, below)| std::iter::once(item).chain(*below));
    items.copied().filter(leads_here).max_by_key(|(_, path)| path.len())
}

pub(super) fn menu(context: &Context) -> Markup {
    let current = current(context);
    let link = |item: &Item| {
        let href = page_href(context, &Url::new(item.1))?;
        Some(html! { a href=(href) aria-current=[(current == Some(*item)).then_some("page")] { (item.0) } })
    };
    html! {
        nav #menu popover aria-label="Pages" {
            ul {
                @for (item, below) in MENU {
                    @let (own, below) = (link(item), below.iter().filter_map(link).collect::<Vec<_>>());
                    @if own.is_some() || !below.is_empty() {
                        li {
                            (own.unwrap_or_else(|| html! { span { (item.0) } }))
                            @if !below.is_empty() { ul { @for link in below { li { (link) } } } }
                        }
                    }
                }
            }
        }
    }
}

/// The link to the list above the current page, if there is one.
pub(super) fn parent(context: &Context) -> Markup {
    let parent = current(context).filter(|(_, path)| *path != context.url.path);
    let link = parent.and_then(|(label, path)| Some((label, page_href(context, &Url::new(path))?)));
    html! { @if let Some((label, href)) = link { a.parent #parent href=(href) { (label) } } }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::routes::Route;

    #[test]
    fn every_item_has_a_page() {
        let items = MENU.iter().flat_map(|(item, below)| std::iter::once(item).chain(*below));
        let missing: Vec<_> = items.filter(|(_, path)| !path.is_empty() && Route::find(path).is_none()).collect();
        assert!(missing.is_empty(), "{missing:?}");
    }
}
