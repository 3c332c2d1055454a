//! Access of storage servers to events.

use bursar_domain::{Audience, DestinationId, Event, Reader, Record, ServerId, encoding::decode};

use crate::specimens;

const SERVER: ServerId = ServerId(300);
const DESTINATION: DestinationId = DestinationId(130);

/// The events that storage servers can read, with their audience. All others are for administrators only.
#[test]
fn servers_read_only_events_that_concern_them() {
    let expected = |kind: &str| match kind {
        "authority_node.restored" | "authority_node.admitted" | "authority_node.announced" | "authority_node.removed" => {
            Audience::Servers
        }
        "server.introduced" | "server.edited" | "server.removed" | "server.withdrawn" => Audience::Destination(DESTINATION),
        "server.welcomed" | "server.intended" => Audience::Server(SERVER),
        "store_point.created" | "store_point.edited" | "store_point.intended" | "store_point.reported" => {
            Audience::Server(SERVER)
        }
        "cluster.ticket_key_set" => Audience::Servers,
        "archive.placed" | "archive.created" | "archive.deletion_requested" | "archive.removed" => Audience::Server(SERVER),
        "move.planned" | "move.verified" | "move.switched" | "move.ended" => Audience::Destination(DESTINATION),
        "move.cleanup_requested" | "move.cleaned" | "server.device_address_reported" => Audience::Server(SERVER),
        "archive.audited" | "move.released" | "store_point.attached" => Audience::Server(SERVER),
        "archive.terms_issued" | "archive.terms_stored" => Audience::Server(SERVER),
        "archive.adopted" | "destination.restic_settings_set" => Audience::Destination(DESTINATION),
        "archive.mirror_placed" | "archive.link_issued" | "archive.link_stored" | "archive.rebuilt" => Audience::Server(SERVER),
        "archive.promoted" | "destination.mirroring_set" | "destination.former_addresses_set" => {
            Audience::Destination(DESTINATION)
        }
        _ => Audience::Administrators,
    };
    for specimen in specimens::events() {
        let record: Record = decode(&specimen.bytes).expect("valid record");
        let event: Event = record.event;
        assert_eq!(event.audience(), expected(event.kind()), "{}", event.kind());
    }
}

#[test]
fn audience_includes_its_readers_and_administrators() {
    let reader = |server, destination| Reader::Server { server: ServerId(server), destination: DestinationId(destination) };
    let readers = [Reader::Administrator, reader(1, 1), reader(2, 1), reader(3, 2)];
    let who = |audience: Audience| readers.map(|reader| audience.includes(reader));
    assert_eq!(who(Audience::Administrators), [true, false, false, false]);
    assert_eq!(who(Audience::Servers), [true, true, true, true]);
    assert_eq!(who(Audience::Destination(DestinationId(1))), [true, true, true, false]);
    assert_eq!(who(Audience::Server(ServerId(2))), [true, false, true, false]);
}
