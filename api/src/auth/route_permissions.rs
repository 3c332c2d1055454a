//! The permission that each route requires.
//!
//! A handler declares it in its `#[utoipa::path]`, as `security(("token" = ["site.read"]))`, or with [`OWN`] if every valid token
//! can use the route. The guard enforces it, and the OpenAPI document shows it.

use std::collections::{BTreeMap, HashMap};

use axum::http::Method;
use bursar_domain::{Permission, permission};
use utoipa::openapi::{
    OpenApi,
    path::{Operation, PathItem},
};

/// Declares that every valid token can use a route. The handler shows and changes only what belongs to the caller.
const OWN: &str = "own";

/// Who can use a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RouteAccess {
    /// Every client with a valid token.
    AnyToken,
    /// Clients that have the permission at any scope.
    Permission(Permission),
}

impl RouteAccess {
    fn parse(names: &[String]) -> Option<Self> {
        match names {
            [name] if name == OWN => Some(Self::AnyToken),
            [name] => permission::named(name).map(Self::Permission),
            _ => None,
        }
    }

    pub(crate) const fn permission(self) -> Option<Permission> {
        match self {
            Self::AnyToken => None,
            Self::Permission(permission) => Some(permission),
        }
    }
}

/// The declarations of all routes, by path template.
#[derive(Clone, Debug, Default)]
pub(crate) struct RoutePermissions(HashMap<String, Vec<(Method, RouteAccess)>>);

impl RoutePermissions {
    pub(crate) fn of(document: &OpenApi) -> Self {
        Self(document.paths.paths.iter().map(|(path, item)| (path.clone(), declarations(item))).collect())
    }

    /// The declaration of a route. `None` if it has none, or names no known permission: then the route is closed.
    pub(crate) fn get(&self, method: &Method, path: &str) -> Option<RouteAccess> {
        // The handlers of GET answer HEAD as well.
        let method = if method == Method::HEAD { &Method::GET } else { method };
        let declared = self.0.get(path)?.iter().find(|(declared, _)| declared == method);
        declared.map(|(_, access)| *access)
    }
}

fn declarations(item: &PathItem) -> Vec<(Method, RouteAccess)> {
    let PathItem { get, put, post, delete, patch, .. } = item;
    let operations =
        [(Method::GET, get), (Method::PUT, put), (Method::POST, post), (Method::DELETE, delete), (Method::PATCH, patch)];
    let declared = |(method, operation): (Method, &Option<Operation>)| {
        let access = RouteAccess::parse(&declared_names(operation.as_ref()?))?;
        Some((method, access))
    };
    operations.into_iter().filter_map(declared).collect()
}

/// The names in the security requirements of an operation. utoipa provides them only in serialized form.
pub(crate) fn declared_names(operation: &Operation) -> Vec<String> {
    let requirements = operation.security.iter().flatten().filter_map(|requirement| serde_json::to_value(requirement).ok());
    let schemes =
        requirements.filter_map(|requirement| serde_json::from_value::<BTreeMap<String, Vec<String>>>(requirement).ok());
    schemes.flat_map(|scheme| scheme.into_values().flatten()).collect()
}

#[cfg(test)]
mod tests {
    use utoipa::openapi::{HttpMethod, path::OperationBuilder, security::SecurityRequirement};

    use super::*;

    fn declaring(names: &[&str]) -> RoutePermissions {
        let operation = OperationBuilder::new().security(SecurityRequirement::new("token", names.iter().copied()));
        let mut document = OpenApi::default();
        document.paths.paths.insert("/things/{id}".to_owned(), PathItem::new(HttpMethod::Get, operation));
        RoutePermissions::of(&document)
    }

    #[test]
    fn declaration_is_found_by_method_and_path() {
        let routes = declaring(&["site.read"]);
        let read = Some(RouteAccess::Permission(Permission::SiteRead));
        assert_eq!(routes.get(&Method::GET, "/things/{id}"), read);
        assert_eq!(routes.get(&Method::HEAD, "/things/{id}"), read);
        assert_eq!(routes.get(&Method::DELETE, "/things/{id}"), None);
        assert_eq!(routes.get(&Method::GET, "/things"), None);
        assert_eq!(declaring(&["own"]).get(&Method::GET, "/things/{id}"), Some(RouteAccess::AnyToken));
    }

    #[test]
    fn route_without_a_known_permission_is_closed() {
        for names in [&[][..], &["site"], &["site.reed"], &["site.read", "site.edit"]] {
            assert_eq!(declaring(names).get(&Method::GET, "/things/{id}"), None, "{names:?}");
        }
    }
}
