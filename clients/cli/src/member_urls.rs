//! Updates the node URLs of a context from the cluster's membership, so that commands keep working when a node fails.

use bursar_wire::client::NodeUrl;

/// The URLs of a context after an update from the API addresses of all members. URLs of members keep their order, new members are
/// appended, and former members are dropped. The URLs do not change
///
/// - if none of them is a member's own address: behind a proxy or a forwarded port, the members' addresses may be unreachable;
/// - with plain HTTP, except for members on this machine: tokens must not be sent unencrypted.
pub(crate) fn updated<'a>(urls: &[NodeUrl], addresses: impl IntoIterator<Item = &'a str>) -> Vec<NodeUrl> {
    let is_secure = urls.iter().all(NodeUrl::is_secure);
    let members: Vec<NodeUrl> = addresses
        .into_iter()
        .filter_map(|address| Some(NodeUrl::new(is_secure, address.parse().ok()?)))
        .filter(is_safe_for_token)
        .collect();
    let mut updated: Vec<NodeUrl> = urls.iter().filter(|url| members.contains(url)).cloned().collect();
    if updated.is_empty() {
        return urls.to_vec();
    }
    let further: Vec<_> = members.into_iter().filter(|url| !updated.contains(url)).collect();
    updated.extend(further);
    updated
}

/// Whether one of these URLs is a member's own address. If so, there is no proxy or forwarded port in between, and the members
/// are reachable at their own addresses.
pub(crate) fn are_reached_directly<'a>(urls: &[NodeUrl], addresses: impl IntoIterator<Item = &'a str>) -> bool {
    let mut members = addresses.into_iter().filter_map(|address| address.parse().ok());
    members.any(|address| urls.iter().any(|url| *url.address() == address))
}

/// The URL of a member for a client with these URLs, or why the client must not contact it.
pub(crate) fn of_member(urls: &[NodeUrl], is_secure: bool, address: &str) -> Result<NodeUrl, &'static str> {
    let url = NodeUrl::new(is_secure, address.parse().map_err(|_| "invalid address")?);
    // If `--allow-cleartext-token` has allowed an unencrypted connection to one node, it is allowed for all members.
    let is_allowed = is_safe_for_token(&url) || !urls.iter().all(is_safe_for_token);
    if is_allowed { Ok(url) } else { Err("not probed: the token would be sent unencrypted") }
}

/// Whether a token can be sent to this URL safely: over TLS, or within this machine.
pub(crate) fn is_safe_for_token(url: &NodeUrl) -> bool {
    url.is_secure() || url.address().is_loopback()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(urls: &[&str], addresses: &[&str]) -> Vec<String> {
        let urls: Vec<_> = urls.iter().map(|url| url.parse().unwrap()).collect();
        updated(&urls, addresses.iter().copied()).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn new_members_are_appended_and_former_members_dropped() {
        let updated = after(&["https://c:1", "https://gone:1", "https://a:1"], &["a:1", "b:1", "c:1"]);
        assert_eq!(updated, ["https://c:1", "https://a:1", "https://b:1"]);
    }

    #[test]
    fn urls_do_not_change_behind_a_proxy() {
        assert_eq!(after(&["https://proxy:1"], &["a:1", "b:1"]), ["https://proxy:1"]);
    }

    #[test]
    fn plain_http_urls_are_limited_to_this_machine() {
        assert_eq!(
            after(&["http://127.0.0.1:1"], &["127.0.0.1:1", "127.0.0.1:2", "10.0.0.1:1"]),
            ["http://127.0.0.1:1", "http://127.0.0.1:2"]
        );
    }
}
