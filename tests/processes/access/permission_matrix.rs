//! Sends every documented request with every built-in role, granted for the whole fleet, for the site of the objects and for
//! another site. The expected answers follow from the lists of permissions, not from the program's own checks.

use std::{collections::BTreeMap, fmt, fs};

use bursar_testing::scaled;
use bursar_wire::{
    access::GrantRequest,
    client::{Change, Client, ClientConfig, ClientError},
    operations::Operation,
    query::ListQuery,
    release_keys::ReleaseKey,
    releases::{Release, SignedManifest},
    roles::Role,
    sites::Site,
    tokens::{IssueToken, IssuedToken},
    upgrades::{MachineStep, StartOptions, Upgrade},
};
use serde::Serialize;
use serde_json::{Value, json};

use crate::support::{
    Fleet,
    history::revision_of,
    site,
    storage::{StorageServer, open_alerts},
    traffic::{journal_of, settled},
    until,
};

/// The collections whose objects belong to a site. All others belong to the whole fleet.
const AT_A_SITE: [&str; 12] = [
    "alerts",
    "archives",
    "destinations",
    "drains",
    "events",
    "moves",
    "operations",
    "server-invitations",
    "servers",
    "sites",
    "store-points",
    "unknown-copies",
];
/// The collections of the whole fleet whose objects can be read at any scope. Clients of all sites connect to all authority nodes,
/// and the machines of all sites take part in upgrades.
const READ_ANYWHERE: [&str; 5] = ["alert-settings", "cluster/members", "release-keys", "releases", "upgrades"];

/// The version of a release that no machine can install, so its upgrade ends before a machine restarts.
const RELEASE: &str = "9.0.0";
const UNKNOWN_COPY: &str = "07070707070707070707070707070707.1-1";
const BROKEN_PROGRAM: &str = "#!/bin/sh\nexit 1\n";

/// The scope of a caller's role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scope {
    Fleet,
    /// The site of the objects.
    OwnSite,
    OtherSite,
}

/// Where a request requires its permission.
enum RequiredScope {
    /// At any scope: the response contains only what the caller may see.
    Anywhere,
    /// At the site of the object.
    Site,
    Fleet,
}

/// A documented request that requires a token.
struct Route {
    method: String,
    /// The path below `/api/v1/`, with the name of its parameter.
    path: String,
    /// The declared permission, or `own`.
    permission: String,
    has_body: bool,
}

/// A service with one role.
struct Caller<'r> {
    role: &'r Role,
    scope: Scope,
    client: Client,
}

/// The objects that the requests are about.
struct Objects {
    /// The number of an object of each collection. Events are numbered by their revision.
    numbers: BTreeMap<&'static str, u64>,
    /// The destination to which the one in `numbers` is mirrored.
    mirror_target: u64,
    /// The channel in `numbers` is a webhook.
    mail_channel: u64,
    connection_string: String,
    /// The key that has signed the release.
    public_key: String,
    manifest: SignedManifest,
    /// The name of the release's file.
    file: String,
}

/// The status of a response, and the problem code or error.
struct Outcome {
    status: u16,
    code: String,
}

#[tokio::test(flavor = "multi_thread")]
async fn roles_allow_what_they_list_and_only_there() {
    let fleet = Fleet::single_node().await;
    let built_in = ListQuery { filter: Some("built_in=true".into()), ..ListQuery::default() };
    let roles = fleet.client().page::<Role>("roles", &built_in).await.expect("the roles").items;
    // The numbers of the site and its destination differ, so that one cannot pass for the other.
    let other_site = create(&fleet, "sites", &site("elsewhere")).await;
    let (objects, _server) = Objects::create(&fleet).await;
    let own_site = objects.numbers["sites"];
    assert_ne!(own_site, objects.numbers["destinations"]);

    let mut callers = Vec::new();
    // In the quick tier, the roles take turns with the scopes.
    let scopes = [(Scope::Fleet, None), (Scope::OwnSite, Some(own_site)), (Scope::OtherSite, Some(other_site))];
    let scopes_per_role = scaled(1, scopes.len());
    for (number, role) in roles.iter().enumerate() {
        for (scope, site) in scopes.into_iter().cycle().skip(number).take(scopes_per_role) {
            let grant = GrantRequest { role: role.id, site, destination: None };
            let issued = issue_token(&fleet, format!("{} {scope:?}", role.name), grant).await;
            let client = fleet.client_with(&fleet.ids(), |config| ClientConfig { token: Some(issued.secret), ..config });
            callers.push(Caller { role, scope, client });
        }
    }
    let document: Value = fleet.client().get("openapi.json", &()).await.expect("the document").json().expect("JSON");
    let routes = Route::all(&document);
    println!("{} callers, {} routes", callers.len(), routes.len());
    assert!(callers.len() >= 6 * scopes_per_role && routes.len() >= 50, "the matrix is incomplete");

    let before = settled(&fleet).await;
    let mut mismatches = Vec::new();
    for dry_run in [true, false] {
        for caller in &callers {
            for route in &routes {
                let is_allowed = route.allows(caller);
                // Allowed changes are sent only as dry runs.
                if !dry_run && (is_allowed || route.method == "GET") {
                    continue;
                }
                let outcome = route.send(&caller.client, &objects, dry_run).await;
                if outcome.is_refusal() != is_allowed && outcome.is_expected() {
                    continue;
                }
                let (role, scope) = (&caller.role.name, format!("{:?}", caller.scope));
                let (request, expected) = (route.to_string(), if is_allowed { "allowed" } else { "refused" });
                let mode = match (route.method.as_str(), dry_run) {
                    ("GET", _) => "read",
                    (_, true) => "dry run",
                    (_, false) => "change",
                };
                mismatches.push(format!("{role:<21} {scope:<10} {request:<40} {mode:<8} {expected:<8} {outcome}"));
            }
        }
    }
    let heading = format!("{:<21} {:<10} {:<40} {:<8} {:<8} answer", "role", "scope", "request", "mode", "expected");
    assert!(mismatches.is_empty(), "{} mismatches:\n{heading}\n{}", mismatches.len(), mismatches.join("\n"));

    let mut added = journal_of(&fleet, 1).await;
    // The storage server and the leader's background tasks may report at any time.
    added.retain(|line| line.revision > before && !["server", "duty"].contains(&line.actor.kind.as_str()));
    let (refusals, changes): (Vec<_>, Vec<_>) = added.into_iter().partition(|line| line.kind == "token.refused");
    assert!(changes.is_empty(), "dry runs and refused requests must change nothing: {changes:#?}");
    assert!(!refusals.is_empty(), "refused requests are recorded");
}

impl Route {
    /// All operations that declare a permission. The others are open.
    fn all(document: &Value) -> Vec<Self> {
        let mut routes = Vec::new();
        for (path, item) in document["paths"].as_object().expect("the document has paths") {
            for (method, operation) in item.as_object().expect("a path has operations") {
                let Some(permission) = operation["security"][0]["bearer"][0].as_str() else { continue };
                let path = path.strip_prefix("/api/v1/").expect("only open routes are outside of the API's base path");
                routes.push(Self {
                    method: method.to_uppercase(),
                    path: path.to_owned(),
                    permission: permission.to_owned(),
                    has_body: operation["requestBody"].is_object(),
                });
            }
        }
        routes
    }

    /// The collection of the object in the path.
    fn collection(&self) -> Option<&str> {
        self.path.split_once("/{").map(|(collection, _)| collection)
    }

    /// Whether the caller's role allows the request.
    fn allows(&self, caller: &Caller<'_>) -> bool {
        // No built-in role has the group `credential`, which `device.edit` for the whole fleet implies.
        let permission = if self.permission.starts_with("credential.") { "device.edit" } else { self.permission.as_str() };
        let (permission, required_scope) = match self.to_string().as_str() {
            // A service has no password.
            "POST session/password" => return false,
            // Tokens other than the caller's.
            "GET tokens/{id}" => ("token.read", RequiredScope::Fleet),
            "DELETE tokens/{id}" => ("token.revoke", RequiredScope::Fleet),
            "GET cluster/backups/file" | "GET support-bundle" | "POST servers/{id}/store-points/attach" => {
                (permission, RequiredScope::Fleet)
            }
            // Devices belong to the whole fleet.
            "PUT archives/{id}/quota"
            | "DELETE archives/{id}/credentials/{credential}"
            | "POST archives/{id}/resume-credentials" => (permission, RequiredScope::Fleet),
            // Users other than the caller's.
            "GET users/{id}/explain" => ("user.read", RequiredScope::Fleet),
            _ if permission == "own" => return true,
            // A dry run of an inspection contacts no machine.
            "POST servers/inspect" => (permission, RequiredScope::Anywhere),
            // The body names the site or one of its objects.
            "POST destinations"
            | "POST alerts/acknowledge"
            | "POST alerts/mute"
            | "POST alerts/unmute"
            | "POST archives"
            | "POST moves"
            | "POST server-invitations"
            | "POST drains" => (permission, RequiredScope::Site),
            _ => match self.collection() {
                Some(collection) if AT_A_SITE.contains(&collection) => (permission, RequiredScope::Site),
                Some(collection) if self.method == "GET" && READ_ANYWHERE.contains(&collection) => {
                    (permission, RequiredScope::Anywhere)
                }
                None if self.method == "GET" => (permission, RequiredScope::Anywhere),
                _ => (permission, RequiredScope::Fleet),
            },
        };
        let is_covered = match required_scope {
            RequiredScope::Anywhere => true,
            RequiredScope::Site => caller.scope != Scope::OtherSite,
            RequiredScope::Fleet => caller.scope == Scope::Fleet,
        };
        let is_held = |permission| caller.role.permissions.iter().any(|group| includes(group, permission));
        is_covered && is_held(permission) && self.second_permission().is_none_or(is_held)
    }

    /// What the request requires besides the declared permission, at the same scope.
    fn second_permission(&self) -> Option<&'static str> {
        match self.to_string().as_str() {
            "POST archives" => Some("storage.store_point.read"),
            "POST archives/{id}/tickets" | "POST devices" | "POST devices/{id}/credentials" => Some("cpd.restore"),
            "PUT destinations/{id}/restic" | "DELETE destinations/{id}/mirror" => Some("storage.archive.purge"),
            "PUT destinations/{id}/restore-points" | "PUT destinations/{id}/trash-lock" => Some("storage.archive.purge"),
            "POST drains" => Some("storage.store_point.drain"),
            "POST drains/{id}/cancel" => Some("storage.store_point.activate"),
            "POST store-points/{id}/adopt" | "POST servers/{id}/store-points/attach" => Some("storage.archive.purge"),
            "POST store-points/{id}/abandon" | "PUT destinations/{id}/archive-policy" => Some("storage.archive.purge"),
            _ => None,
        }
    }

    /// The smallest body with which the permission is checked.
    fn body(&self, objects: &Objects) -> Value {
        let numbers = &objects.numbers;
        match self.to_string().as_str() {
            "POST sites" | "POST users" | "POST device-groups" => json!({ "name": "new" }),
            "POST roles" => json!({ "name": "new", "copy_of": numbers["roles"] }),
            "POST destinations" => json!({ "name": "new", "site": numbers["sites"] }),
            "POST notifications/test" => json!({ "channel": numbers["channels"] }),
            "POST identity-providers/test" => json!({ "provider": numbers["identity-providers"] }),
            "PUT channels/{id}/weekly-report" => json!({ "enabled": false }),
            "PUT sign-in-policy" => json!({ "requires_second_factor": false }),
            "POST alerts/mute" => json!({ "ids": [numbers["alerts"]], "for_seconds": 60 }),
            "POST alerts/acknowledge" | "POST alerts/unmute" => json!({ "ids": [numbers["alerts"]] }),
            "POST servers/{id}/maintenance" => json!({ "for_seconds": 60 }),
            // The empty name is rejected before the server inspects the path.
            "POST servers/{id}/store-points" => json!({ "name": "", "path": "/" }),
            "POST servers/{id}/store-points/attach" => json!({ "name": "", "directory": "/" }),
            "POST store-points/{id}/adopt" => json!({ "directory": UNKNOWN_COPY }),
            "POST destinations/{id}/servers" | "POST servers/{id}/replace" | "POST servers/inspect" => {
                json!({ "connection_string": objects.connection_string })
            }
            "POST archives" => json!({ "device": numbers["devices"], "destination": numbers["destinations"] }),
            "POST archives/{id}/tickets" => json!({ "access": "restore" }),
            "POST moves" => json!({ "archive": numbers["archives"], "to": numbers["store-points"] }),
            "POST drains" => json!({ "store_point": numbers["store-points"] }),
            "PUT destinations/{id}/archive-policy" => {
                json!({ "cold_days": 1, "expired_days": 1, "cleanup_delay_seconds": 1, "move_timeout_seconds": 1 })
            }
            "POST archives/{id}/accept-loss" => json!({}),
            "POST archives/{id}/rollback" => json!({ "to": "2020-01-01T00:00:00Z" }),
            "POST devices" => json!({ "name": "new", "destination": numbers["destinations"] }),
            "POST devices/{id}/credentials" | "POST server-invitations" => json!({ "destination": numbers["destinations"] }),
            "PUT archives/{id}/quota" => json!({ "quota_inherited": true, "quota_bytes": null }),
            "PUT device-groups/{id}/backup-policy" => json!({ "quota_bytes": null, "warning_seconds": 0, "critical_seconds": 0 }),
            "PUT destinations/{id}/restic" => json!({ "trash_seconds": 1 }),
            "PUT destinations/{id}/restore-points" => json!({ "weeks": 8, "months": 6 }),
            "PUT destinations/{id}/trash-lock" => json!({ "locked": false }),
            "PUT destinations/{id}/mirror" => json!({ "target": objects.mirror_target, "lag_limit_seconds": 60 }),
            "POST cluster/backups" => json!({ "revision": "1-1", "location": "a file" }),
            "POST cluster/certificates/renew" => json!({ "all": true }),
            "PUT cluster/leader-sites" => json!({ "sites": [] }),
            "PUT cluster/level" => json!({ "level": 1 }),
            "PUT cluster/license-key" => json!({ "public_key": format!("{}=", "A".repeat(43)) }),
            "PUT cluster/provider" => json!({ "provider": "Example Ltd" }),
            "POST release-keys" => json!({ "name": "new", "public_key": objects.public_key }),
            "POST releases" => json!(objects.manifest),
            "POST releases/{id}/withdraw" => json!({ "reason": "It is a test." }),
            "POST upgrades/plan" | "POST device-groups/{id}/upgrade" => json!({ "release": RELEASE }),
            "POST upgrades" => json!({ "release": RELEASE, "plan_revision": "1-1" }),
            "POST upgrades/{id}/exclude" => json!({ "server": numbers["servers"], "reason": "It is a test." }),
            "POST upgrades/{id}/accept" => json!({ "check": "server_online", "reason": "It is a test." }),
            "POST session/password" => json!({ "password": "the present one", "new_password": "another password" }),
            _ => json!({}),
        }
    }

    /// The required query parameters. An event stream must end.
    fn query(&self) -> Value {
        match self.path.as_str() {
            "events" => json!({ "follow": false }),
            "users/{id}/explain" => json!({ "permission": "site.read" }),
            _ => json!({}),
        }
    }

    async fn send(&self, client: &Client, objects: &Objects, dry_run: bool) -> Outcome {
        let (path, body) = (objects.path(self), self.body(objects));
        let change = Change { dry_run, ..Change::default() };
        let answer = match (self.method.as_str(), self.has_body) {
            ("GET", _) => client.get(&path, &self.query()).await,
            // An upload has no dry run. The node has the file already, so an allowed one changes nothing.
            ("PUT", _) if self.path.ends_with("/{name}") => {
                let file = BROKEN_PROGRAM.as_bytes();
                return Outcome::of(client.put_part(&path, file.to_vec(), 0, file.len() as u64).await.map(|_stored| 200));
            }
            ("POST", true) => client.post(&path, &body, change).await,
            ("POST", false) => client.act(&path, change).await,
            ("PUT", _) => client.put(&path, &body, change).await,
            ("PATCH", _) => client.patch(&path, &body, change).await,
            ("DELETE", _) => client.delete(&path, change).await,
            _ => panic!("the test cannot send {self}"),
        };
        Outcome::of(answer.map(|answer| answer.status))
    }
}

impl Objects {
    /// Creates a site with storage and an alert, and an object of each other kind. Also returns the storage server, which must
    /// keep running.
    async fn create(fleet: &Fleet) -> (Self, StorageServer) {
        let client = fleet.client();
        let own_site: Site =
            client.post("sites", &site("here"), Change::default()).await.expect("a site").json().expect("a site");
        // The disk of a test machine can be almost full.
        let destination = json!({ "name": "vault", "site": own_site.id, "free_space": { "critical_percent": 0 } });
        let destination = create(fleet, "destinations", &destination).await;
        let server = StorageServer::join(fleet, "store").await;
        let store_point = server.create_store_point(fleet, "shelf", &server.disk()).await;
        fs::rename(server.disk(), server.dir.with_extension("unplugged")).expect("the disk is removed");
        let alert = until("the missing disk raises an alert", async || {
            let alerts = open_alerts(fleet).await;
            alerts.iter().find(|alert| alert.subject.kind == "store_point").map(|alert| alert.id)
        })
        .await;
        let operations = client.page::<Operation>("operations", &ListQuery::default()).await.expect("the operations").items;
        let upgrade = start_failing_upgrade(fleet).await;
        let release = client.page::<Release>("releases", &ListQuery::default()).await.expect("the releases").items.remove(0);
        let key = client.page::<ReleaseKey>("release-keys", &ListQuery::default()).await.expect("the keys").items.remove(0);
        let manifest = client.get(&format!("releases/{}/manifest", release.id), &()).await.expect("the manifest");
        let role = create(fleet, "roles", &json!({ "name": "copy", "copy_of": 1 })).await;
        let device_group = create(fleet, "device-groups", &json!({ "name": "laptops" })).await;
        let (channel, message) = disabled_channel_with_message(fleet).await;
        let device = enroll_device(fleet, device_group).await;
        let (archive, archive_move, drain) = archive_with_move_and_drain(fleet, &server, device, destination).await;
        let mirror_target = create(fleet, "destinations", &json!({ "name": "offsite", "site": own_site.id })).await;
        let (path, settings) = (format!("destinations/{destination}/mirror"), json!({ "target": mirror_target }));
        client.put(&path, &settings, Change::default()).await.expect("the destination is mirrored");
        // Nothing connects to it: it has no users, and a test refuses a dry run.
        let identity_provider = json!({ "name": "company", "issuer": "https://provider.invalid", "client_id": "bursar" });
        let numbers = BTreeMap::from([
            ("alerts", alert),
            ("archives", archive),
            ("channels", channel),
            ("identity-providers", create(fleet, "identity-providers", &identity_provider).await),
            ("notifications/messages", message),
            ("cluster/invitations", create(fleet, "cluster/members", &json!({})).await),
            ("cluster/members", 1),
            ("destinations", destination),
            ("device-groups", device_group),
            ("devices", device),
            ("drains", drain),
            ("events", revision_of(&own_site.created.revision)),
            ("moves", archive_move),
            ("operations", operations[0].id),
            ("release-keys", key.id),
            ("releases", release.id),
            ("roles", role),
            ("server-invitations", create(fleet, "server-invitations", &json!({ "destination": destination })).await),
            ("servers", server.id),
            ("sites", own_site.id),
            ("store-points", store_point),
            ("tokens", issue_token(fleet, "spare".into(), GrantRequest { role, site: None, destination: None }).await.id),
            ("unknown-copies", 1),
            ("upgrades", upgrade),
            ("users", create(fleet, "users", &json!({ "name": "vera" })).await),
        ]);
        let mail = json!({ "name": "mail", "host": "mail.invalid", "from": "a@example.com", "addresses": ["b@example.com"], "enabled": false });
        let objects = Self {
            numbers,
            mail_channel: create(fleet, "channels", &mail).await,
            mirror_target,
            connection_string: server.string.clone(),
            public_key: key.public_key,
            manifest: manifest.json().expect("a signed manifest"),
            file: release.files[0].name.clone(),
        };
        (objects, server)
    }

    /// The path of a request about one of the objects.
    fn path(&self, route: &Route) -> String {
        let Some(collection) = route.collection() else { return route.path.clone() };
        if route.path.ends_with("/{kind}") {
            return format!("{collection}/store_point_offline");
        }
        if route.path.ends_with("/weekly-report") {
            return format!("channels/{}/weekly-report", self.mail_channel);
        }
        let number = self.numbers.get(collection).unwrap_or_else(|| panic!("the test has no object for {route}"));
        let (_, rest) = route.path.split_once('}').expect("the name of a parameter ends");
        format!("{collection}/{number}{}", rest.replace("{name}", &self.file).replace("{credential}", "1"))
    }
}

impl Outcome {
    fn of(status: Result<u16, ClientError>) -> Self {
        match status {
            Ok(status) => Self { status, code: String::new() },
            Err(ClientError::Problem { problem, .. }) => Self { status: problem.status, code: problem.code },
            Err(error) => Self { status: 0, code: error.to_string() },
        }
    }

    const fn is_refusal(&self) -> bool {
        matches!(self.status, 403 | 404)
    }

    /// Whether the node accepted the token and had no internal error. Allowed requests may still be invalid.
    const fn is_expected(&self) -> bool {
        matches!(self.status, 200..=400 | 402..=499)
    }
}

/// Whether `group` is the permission or a group that contains it.
fn includes(group: &str, permission: &str) -> bool {
    group == "*" || permission == group || permission.starts_with(&format!("{group}."))
}

/// Creates an object and returns its number.
async fn create(fleet: &Fleet, path: &str, body: &impl Serialize) -> u64 {
    let created = fleet.client().post(path, body, Change::default()).await.unwrap_or_else(|error| panic!("{path}: {error}"));
    created.json::<Value>().expect("JSON")["id"].as_u64().expect("an object has a number")
}

/// Creates a channel, waits for a message about the missing disk, and disables the channel. Returns both numbers.
async fn disabled_channel_with_message(fleet: &Fleet) -> (u64, u64) {
    let (client, listener) = (fleet.client(), std::net::TcpListener::bind("127.0.0.1:0").expect("a port"));
    let url = format!("http://{}/", listener.local_addr().expect("an address"));
    // The port stays reserved until the process ends, so that the node cannot reach another program there.
    std::mem::forget(listener);
    let channel = create(fleet, "channels", &json!({ "name": "pager", "url": url, "secret": "s".repeat(32) })).await;
    client.put("alert-settings/store_point_offline", &json!({ "delay_ms": 0 }), Change::default()).await.expect("no delay");
    let message = until("a message is enqueued", async || {
        let messages = client.page::<Value>("notifications/messages", &ListQuery::default()).await.ok()?;
        messages.items.first()?["id"].as_u64()
    })
    .await;
    client.patch(&format!("channels/{channel}"), &json!({ "enabled": false }), Change::default()).await.expect("it is disabled");
    (channel, message)
}

/// Enrolls a device in a group, and returns its number.
async fn enroll_device(fleet: &Fleet, group: u64) -> u64 {
    let (path, key) = (format!("device-groups/{group}/enrollment-key"), "k".repeat(32));
    fleet.client().put(&path, &json!({ "key": key }), Change::default()).await.expect("an enrollment key");
    let device = json!({ "key": key, "guid": "1", "name": "ann", "platform": "Linux", "apps": [], "secret": "s".repeat(32) });
    create(fleet, "devices/enroll", &device).await
}

/// Places an archive on a new store point, moves it to another, and drains the first. Returns the three numbers.
async fn archive_with_move_and_drain(fleet: &Fleet, server: &StorageServer, device: u64, destination: u64) -> (u64, u64, u64) {
    let store_point = async |name: &str| {
        let path = server.dir.with_extension(name);
        fs::create_dir(&path).expect("a directory");
        server.create_store_point(fleet, name, &path).await
    };
    let attic = store_point("attic").await;
    let copy = server.dir.with_extension("attic").join(format!("CrashPlanArchive_m1x{attic}")).join(UNKNOWN_COPY);
    fs::create_dir(&copy).and_then(|()| fs::write(copy.join("object.a"), "")).expect("an unknown copy");
    let archive = create(fleet, "archives", &json!({ "device": device, "destination": destination })).await;
    until("the archive is created", async || {
        let shown: Value = fleet.client().get(&format!("archives/{archive}"), &()).await.ok()?.json().ok()?;
        (shown["state"] == "active").then_some(())
    })
    .await;
    until("the unknown copy is found", async || fleet.client().get("unknown-copies/1", &()).await.ok()).await;
    let archive_move = create(fleet, "moves", &json!({ "archive": archive, "to": store_point("cellar").await })).await;
    (archive, archive_move, create(fleet, "drains", &json!({ "store_point": attic })).await)
}

/// Starts an upgrade to a broken program, and waits until all machines have reported that they cannot install it.
async fn start_failing_upgrade(fleet: &Fleet) -> u64 {
    fleet.add_program(RELEASE, BROKEN_PROGRAM);
    let upgrade = fleet.start_upgrade(RELEASE, &StartOptions::default(), &[]).await;
    let have_failed = |upgrade: &Upgrade| {
        let mut steps = upgrade.machines.iter().map(|machine| &machine.step);
        steps.all(|step| matches!(step, MachineStep::Failed { .. })).then_some(())
    };
    fleet.until_upgrade(upgrade, "all machines fail", have_failed).await;
    upgrade
}

/// Issues a token for a service.
async fn issue_token(fleet: &Fleet, name: String, grant: GrantRequest) -> IssuedToken {
    let issue = IssueToken { name, expires_at: None, setup_secret: None, service: true, grants: Some(vec![grant]) };
    let issued = fleet.client().post("tokens", &issue, Change::default()).await.expect("a token");
    issued.json().expect("a token with its secret")
}

impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.method, self.path)
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.status, self.code)
    }
}
