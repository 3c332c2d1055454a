//! The console, the API and restic with the operator's own certificate, and behind nginx and HAProxy with the shipped configurations.

use std::fs;

use tempfile::TempDir;

use crate::support::{
    Fleet,
    counterparts::{Counterpart, self_signed, write_settings},
    free_addresses,
    members::NodeAddresses,
    pages::fences,
    restic::Laptop,
    shell::Shell,
    stderr_of, until,
};

const PAGE: &str = include_str!("../../../docs/guides/proxies.md");
const NGINX: &str = include_str!("../../../docs/proxy/nginx.conf");
const NGINX_RESTIC: &str = include_str!("../../../docs/proxy/nginx-restic.conf");
const HAPROXY: &str = include_str!("../../../docs/proxy/haproxy.cfg");
const NAMES: &str = "-addext subjectAltName=DNS:bursar.example.com,DNS:localhost";

/// A node with TLS and the user `ada`. Its folder has `ca.crt`, and the operator's `api.crt`, `api.key` and `api.pem`.
struct Site {
    fleet: Fleet,
    shell: Shell,
    /// The address of the node's API.
    api: String,
    _ports: TempDir,
}

impl Site {
    async fn new() -> Self {
        let ports = tempfile::tempdir().expect("a temporary directory");
        let fleet = Fleet::single_node_at(NodeAddresses::free(ports.path())).await;
        let (shell, api) = (Shell::in_folder(fleet.folder()), fleet.node(1).api.replace("https://", ""));
        self_signed(fleet.folder(), "api", NAMES);
        shell.output_of(&format!(
            "umask 077; cat api.crt api.key > api.pem; cp node/ca.crt .; echo correct-horse > password; \
             bursar login --url https://{api} --ca-file ca.crt --token-file token; \
             bursar user add ada --grant Auditor --password-file password"
        ));
        Self { fleet, shell, api, _ports: ports }
    }

    /// A shipped file, with this node in place of the three and with the files of its folder.
    fn adapted(&self, text: &str) -> String {
        let kept = text.lines().filter(|line| !line.contains("auth-2") && !line.contains("auth-3"));
        kept.map(|line| line.replace("auth-1.example:4285", &self.api).replace("/etc/bursar", "FOLDER") + "\n").collect()
    }

    /// The head and the body of a response from `bursar.example.com`, which leads to `address`.
    fn request(&self, address: &str, path: &str, options: &str) -> String {
        let host = address.replace("127.0.0.1", "bursar.example.com");
        let line = format!(
            "curl -isS --cacert api.crt --resolve {host}:127.0.0.1 -H 'Origin: https://{host}' {options} https://{host}{path}"
        );
        let output = self.shell.run(&line);
        String::from_utf8_lossy(&output.stdout).into_owned() + &stderr_of(&output)
    }

    fn assert_works_through(&self, proxy: &str) {
        // As behind a proxy with Basic authentication, in a domain whose other sites set cookies.
        let browser = "--user proxy:secret --cookie jar --cookie-jar jar --cookie 'city=Köln'";
        let signed_in =
            self.request(proxy, "/console/sign-in", &format!("{browser} --location --data 'user=ada&password=correct-horse'"));
        assert!(signed_in.contains("Overview") && signed_in.contains("strict-transport-security: max-age="), "{signed_in}");
        let without_cookies =
            self.request(proxy, "/console/sign-in", "--location --referer ';auto' --data 'user=ada&password=correct-horse'");
        assert!(without_cookies.contains("The session cookie did not arrive"), "{without_cookies}");

        let streamed = self.request(proxy, "/api/v1/events?since=1-0", "--cookie jar --no-buffer --max-time 2");
        assert!(streamed.contains("cluster.founded"), "{streamed}");
        for options in ["", "-H 'Host: localhost'"] {
            assert!(self.request(proxy, "/metrics", options).contains("unauthenticated"), "{options}");
        }
        self.shell.output_of(&format!("bursar site add Bern --url https://{proxy} --ca-file api.crt --token-file token"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn console_and_api_work_behind_nginx() {
    let site = Site::new().await;
    let (folder, [address, bare, _]) = (site.fleet.folder(), free_addresses(site.fleet.folder()));
    let shipped = site.adapted(NGINX).replace("listen 443", &format!("listen {address}"));
    // What people write without the manual.
    let shortest = format!("server {{ listen {bare}; location / {{ proxy_pass https://{}; }} }}", site.api);
    let _nginx = start_nginx(folder, &format!("{shipped}{shortest}"), &address).await;
    site.assert_works_through(&address);
    assert!(site.shell.output_of(&format!("curl -s http://{bare}/metrics")).contains("unauthenticated"));
    assert!(site.shell.output_of(&format!("curl -s --cacert ca.crt https://{}/metrics", site.api)).contains("bursar_ready"));
}

async fn start_nginx(folder: &std::path::Path, servers: &str, address: &str) -> Counterpart {
    let temporary =
        ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path FOLDER/{kind};")).concat();
    let process = "daemon off; master_process off; pid FOLDER/nginx.pid; events {}";
    write_settings(folder, "nginx.conf", &format!("{process} http {{ access_log off; {temporary}\n{servers} }}"));
    Counterpart::start(folder, &format!("usr/sbin/nginx -e stderr -c {}/nginx.conf", folder.display()), address).await
}

#[tokio::test(flavor = "multi_thread")]
async fn restic_works_behind_nginx() {
    let laptop = Laptop::new().await;
    let folder = laptop.vault.fleet.folder();
    let [address, ..] = free_addresses(folder);
    let name = address.replace("127.0.0.1", "localhost");
    self_signed(folder, "backup", "-addext subjectAltName=DNS:localhost");
    laptop.shell.output_of(&format!(
        "tr '\\n' '\\r' <backup.crt >old-mac.crt && cp laptop/ca.crt . && rm -r laptop && \
         bursar destination restic vault --address {name} --device-ca-file old-mac.crt && bursar credential add laptop --out laptop"
    ));
    let mut shipped = NGINX_RESTIC.replace("listen 443", &format!("listen {address}")).replace("/etc/bursar", "FOLDER");
    for server in &laptop.vault.servers {
        shipped = shipped.replace(&format!("{}.example:4286", server.name), &server.transfer_address());
    }
    let _nginx = start_nginx(folder, &shipped.replace("backup.example.com", "localhost"), &address).await;

    let probe = format!("curl -sf --cacert backup.crt https://{name}/readyz");
    until("both servers are ready", async || (0..2).all(|_| laptop.shell.run(&probe).stdout == b"ok\n").then_some(())).await;
    laptop.make_first_backup();
    laptop.assert_restores("laptop");
}

#[tokio::test(flavor = "multi_thread")]
async fn console_and_api_work_behind_haproxy() {
    let site = Site::new().await;
    let (folder, [address, ..]) = (site.fleet.folder(), free_addresses(site.fleet.folder()));
    write_settings(folder, "haproxy.cfg", &site.adapted(HAPROXY).replace("bind :443", &format!("bind {address}")));
    let _haproxy = Counterpart::start(folder, "usr/sbin/haproxy -db -n 100 -f haproxy.cfg", &address).await;
    site.assert_works_through(&address);
}

#[tokio::test(flavor = "multi_thread")]
async fn own_certificate_is_served_and_reloaded() {
    let mut site = Site::new().await;
    let (_, table) = fences(PAGE).into_iter().find(|(info, _)| info == "toml").expect("the page has the settings");
    let directory = site.fleet.node(1).dir.clone();
    let settings = fs::read_to_string(directory.join("bursar.toml")).expect("the settings");
    write_settings(&directory, "bursar.toml", &format!("{settings}\n{}", table.replace("/etc/bursar", "..")));
    site.fleet.stop(1);
    site.fleet.restart(1);
    site.fleet.wait_until_ready(1).await;
    let works = |options| site.request(&site.api, "/api/v1/version", options).contains("supported_level");
    assert!(works("--http2") && works("--tls-max 1.2"));

    // Both certificates have this name.
    let url = site.api.replace("127.0.0.1", "https://localhost");
    for trusted in ["ca.crt", "api.crt"] {
        site.shell.output_of(&format!("bursar site list --url {url} --ca-file {trusted} --token-file token"));
    }

    self_signed(site.fleet.folder(), "api", NAMES);
    until("the node presents the renewed certificate", async || works("").then_some(())).await;
    // The certificate is valid for 30 days.
    let diagnosis = String::from_utf8_lossy(&site.shell.run("bursar doctor --dir node").stdout).into_owned();
    assert!(diagnosis.lines().any(|line| line.contains("API certificate") && line.contains("expires at")), "{diagnosis}");

    site.shell.output_of("openssl x509 -in api.crt -key api.key -days -1 -out expired.crt 2>&1; mv expired.crt api.crt");
    let log = || fs::read_to_string(&site.fleet.node(1).log).expect("the log");
    until("the node refuses an expired certificate", async || log().contains("api.crt has expired").then_some(())).await;
}
