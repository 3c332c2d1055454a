//! The menu, the tabs of its entries, and the path from a tab to the current page.

use maud::{Markup, html};

use super::cell::page_href;
use crate::{context::Context, url::Url};

/// A list, or another page that is reached without a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Tab {
    label: &'static str,
    path: &'static str,
}

/// An entry of the menu. It opens the first of its tabs that the user may see.
struct Entry {
    label: &'static str,
    tabs: &'static [Tab],
}

const fn tab(label: &'static str, path: &'static str) -> Tab {
    Tab { label, path }
}

const MENU: [Entry; 10] = [
    Entry { label: "Overview", tabs: &[tab("Overview", "/")] },
    Entry {
        label: "Devices",
        tabs: &[tab("Devices", "/devices"), tab("Groups", "/devices/groups"), tab("Report", "/devices/report")],
    },
    Entry { label: "Alerts", tabs: &[tab("Alerts", "/alerts")] },
    Entry {
        label: "Storage",
        tabs: &[
            tab("Map", "/map"),
            tab("Destinations", "/storage/destinations"),
            tab("Servers", "/storage/servers"),
            tab("Store points", "/storage/store-points"),
            tab("Sites", "/storage/sites"),
        ],
    },
    Entry {
        label: "Archives",
        tabs: &[
            tab("Archives", "/storage/archives"),
            tab("Moves", "/storage/moves"),
            tab("Drains", "/storage/drains"),
            tab("Unknown copies", "/storage/unknown-copies"),
        ],
    },
    Entry { label: "Activity", tabs: &[tab("History", "/history"), tab("Operations", "/operations")] },
    Entry { label: "Upgrades", tabs: &[tab("Upgrades", "/upgrades"), tab("Releases", "/upgrades/releases")] },
    Entry {
        label: "Authority",
        tabs: &[
            tab("Authority", "/authority"),
            tab("Certificates", "/authority/certificates"),
            tab("Backups", "/authority/backups"),
        ],
    },
    Entry {
        label: "Access",
        tabs: &[
            tab("Users and roles", "/settings/users"),
            tab("Sign-in", "/settings/sign-in"),
            tab("Tokens", "/settings/tokens"),
        ],
    },
    Entry { label: "Settings", tabs: &[tab("Server", "/settings/server"), tab("Notifications", "/settings/notifications")] },
];

fn all_tabs() -> impl Iterator<Item = Tab> {
    MENU.iter().flat_map(|entry| entry.tabs).copied()
}

/// The tab that the current page belongs to: the one with the longest path that leads to it.
fn current(context: &Context) -> Option<Tab> {
    let leads_here =
        |tab: &Tab| context.url.path.strip_prefix(tab.path).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
    all_tabs().filter(leads_here).max_by_key(|tab| tab.path.len())
}

impl Tab {
    fn href(&self, context: &Context) -> Option<String> {
        page_href(context, &Url::new(self.path))
    }
}

pub(super) fn menu(context: &Context) -> Markup {
    let current = current(context);
    html! {
        nav #menu popover aria-label="Pages" {
            ul {
                @for entry in &MENU {
                    @if let Some(href) = entry.tabs.iter().find_map(|tab| tab.href(context)) {
                        @let is_current = current.is_some_and(|tab| entry.tabs.contains(&tab));
                        li { a href=(href) aria-current=[is_current.then_some("page")] { (entry.label) } }
                    }
                }
            }
        }
    }
}

/// On the page of a tab, the tabs beside it. On a page below it, the link back.
pub(super) fn above_page(context: &Context) -> Markup {
    let Some(current) = current(context) else { return html! {} };
    if current.path != context.url.path {
        return html! { @if let Some(href) = current.href(context) { a.parent #parent href=(href) { (current.label) } } };
    }
    let siblings = MENU.iter().filter(|entry| entry.tabs.contains(&current)).flat_map(|entry| entry.tabs);
    let link = |tab: &Tab| {
        Some(html! { a href=(tab.href(context)?) aria-current=[(*tab == current).then_some("page")] { (tab.label) } })
    };
    let links: Vec<_> = siblings.filter_map(link).collect();
    html! { @if links.len() > 1 { nav #tabs aria-label="Related pages" { @for link in links { (link) } } } }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::routes::Route;

    #[test]
    fn every_tab_has_a_page() {
        let missing: Vec<_> = all_tabs().filter(|tab| Route::find(tab.path).is_none()).collect();
        assert!(missing.is_empty(), "{missing:?}");
    }
}
