//! The file with which devices enroll in a group. The client chooses its key, and the cluster stores only the hash.

use base64::{Engine, engine::general_purpose::STANDARD};
use bursar_device::Enrollment;
use bursar_domain::{Permission, hash::hex};
use bursar_wire::{FieldError, Secret, certificates::Certificates, client::NodeUrl, release_keys::ReleaseKey, status::Status};
use hyper::Method;
use maud::{Markup, html};
use serde_json::{Value, json};

use super::{dialog, read};
use crate::{
    context::Context,
    dialog::{Dialog, Field},
    error::Result,
    routes::Action,
    view,
};

const URLS: &str = "/urls";

pub(super) const CREATE_ENROLLMENT: Action =
    Action::new("create-enrollment-file", "Create enrollment file", |context| Box::pin(create(context)))
        .needs(Permission::DeviceGroupEdit)
        .covers(&[("set_enrollment_key", "device-group enrollment")]);

async fn create(context: &Context) -> Result<Dialog> {
    let group = read(context).await?;
    let release_keys: Vec<_> =
        context.all::<ReleaseKey>("release-keys", "").await?.into_iter().map(|key| key.public_key).collect();
    let Certificates { ca_certificate, .. } = context.read("cluster/certificates").await?;
    let key = Secret::new(hex::encode(&context.entropy.array::<32>()));
    let effects = [
        group.enrollable.then_some("Earlier enrollment files of the group become invalid. Enrolled devices are not affected."),
        release_keys.is_empty().then_some("The cluster has no release key, so these devices can back up, but not be upgraded."),
    ];
    let effects = effects.into_iter().flatten().collect::<Vec<_>>().join(" ");
    Ok(dialog("Create an enrollment file for", Method::PUT, &group, "/enrollment-key")
        .description(Some(effects).filter(|effects| !effects.is_empty()))
        .body(json!({ "key": key }))
        .field(urls_field(context).await?)
        .adjust(move |change| {
            let urls = parse_urls(change.take(URLS).unwrap_or_default())?;
            let file = Enrollment {
                ca_certificate: urls.iter().any(NodeUrl::is_secure).then(|| ca_certificate.clone()),
                urls: urls.iter().map(ToString::to_string).collect(),
                key: key.clone(),
                release_keys: release_keys.clone(),
            };
            change.result = Some(file.to_toml().into());
            Ok(())
        })
        .then_show(show_file))
}

async fn urls_field(context: &Context) -> Result<Field> {
    let Status { members, .. } = context.read_current("status").await?;
    let urls: Vec<_> = members.iter().map(|member| format!("https://{}", member.api_address)).collect();
    Ok(Field::list(URLS, "URLs")
        .help("Where devices reach the authority nodes, one per line. Change the ports if the nodes have `listen.devices`.")
        .initial(urls)
        .required()
        .option("--device-url"))
}

fn parse_urls(entered: Value) -> Result<Vec<NodeUrl>> {
    let parse = |text: &String| text.parse::<NodeUrl>().map_err(|error| FieldError::new(URLS, error.to_string()).into());
    serde_json::from_value::<Vec<String>>(entered)?.iter().map(parse).collect()
}

fn show_file(_: &Context, file: Value) -> Result<Markup> {
    let file: String = serde_json::from_value(file)?;
    Ok(html! {
        (view::secret("enrollment file", &file))
        p { "Distribute it with the app, and keep it secret: it allows enrolling devices." }
        p { a.button download="enrollment.toml" href={ "data:application/toml;base64," (STANDARD.encode(&file)) } { "Download" } }
    })
}
