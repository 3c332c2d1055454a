use bursar_domain::{
    Actor, Command, Level, Proposal, SiteId, State, Timestamp, channel, destination, device, device_group, release_key, role,
    server,
    site::{self, Site},
    store_point, token, user,
};
use bursar_testing::{ADMINISTRATOR, Dice, Founding, History, Ledger, create_site, first_token, node_facts, submission};
use bursar_wire::query::ListQuery;

use super::{NameIndexes, Selection, index::NameIndex, number};
use crate::read::resource::{Resource, View};

/// Few pieces, so that names overlap. Some differ only in their comparison keys, or only in their folded names.
const PIECES: &[&str] = &["a", "A", "b", "ab", "east", "EAST", "-", "1", "12", "é", "É", "e\u{301}", "ß", "ss", "\u{200b}", "東"];

fn random_text(dice: &mut Dice, pieces_max: usize) -> String {
    (0..dice.within(1..pieces_max + 1)).map(|_| dice.pick(PIECES)).collect()
}

fn put(ledger: &mut Ledger, actor: Actor, command: Command) {
    ledger.put(&Proposal { time: Timestamp(1_760_000_000_000), submission: submission(actor, command) });
}

fn founded(level: Option<Level>) -> Ledger {
    let mut ledger = Ledger::default();
    put(&mut ledger, Actor::Founder, Founding { level, ..Founding::by(node_facts(1)) }.command());
    put(&mut ledger, Actor::Founder, first_token());
    ledger
}

fn edit_site(site: SiteId, name: Option<String>, expected_latency_ms: Option<u32>) -> Command {
    Command::Site(site::Command::Edit { site, name, expected_latency_ms })
}

fn random_change(dice: &mut Dice, state: &State) -> Command {
    let row = state.sites().iter().nth(dice.within(0..state.sites().len())).unwrap();
    match dice.below(5) {
        0 => create_site(&random_text(dice, 6)),
        1 => edit_site(row.id, Some(random_text(dice, 6)), None),
        2 => edit_site(row.id, Some(row.name.as_str().to_ascii_uppercase()), None),
        3 => edit_site(row.id, None, Some(7)),
        _ => Command::Site(site::Command::Remove { site: row.id }),
    }
}

fn random_query<R: Resource>(dice: &mut Dice, state: &State) -> ListQuery {
    let table = R::table(state);
    let row = table.iter().nth(dice.within(0..table.len().max(1)));
    let name = row.map(|row| R::NAME.unwrap()(row).to_string()).unwrap_or_default();
    let part: String = name.chars().skip(dice.within(0..3)).take(dice.within(0..8)).collect();
    let filter = match dice.below(6) {
        0 => None,
        1 => Some("id~1".to_owned()),
        2 => Some(format!("name={name}")),
        3 => Some(format!("name~{part}")),
        4 => Some(format!("name~{}", random_text(dice, 3))),
        _ => Some(format!("name~{}", dice.pick(&["a", "e", "S"]))),
    };
    let (sort, limit) = (dice.pick(&["id", "-id", "name", "-name"]), dice.pick(&[1, 3, 40, 300]));
    ListQuery { filter, sort: Some(sort.to_owned()), limit: Some(limit), ..ListQuery::default() }
}

/// Compares the first pages of a random list, and returns the number of their items.
async fn compare_with_scan<R: Resource>(dice: &mut Dice, indexes: &NameIndexes, state: &State) -> usize {
    let view = View::past(state.clone().into());
    let index = indexes.of(R::table(state), R::NAME.unwrap()).await;
    let mut query = random_query::<R>(dice, state);
    let mut items = 0;
    for _ in 0..3 {
        let selection = Selection::<R>::of(query.clone()).unwrap();
        let scanned = selection.page(&view, None, number::<R>).unwrap();
        assert_eq!(selection.page(&view, Some(&index), number::<R>).unwrap(), scanned, "{} {query:?}", R::COLLECTION);
        items += scanned.items.len();
        query.page_token = scanned.next_page_token;
        if query.page_token.is_none() {
            break;
        }
    }
    items
}

#[tokio::test]
async fn index_lists_like_a_scan_while_names_change() {
    // At the first level, names can share a comparison key and contain invisible characters.
    for (seed, level) in [(1, None), (2, Some(Level::SUPPORTED))] {
        let (mut dice, mut ledger, indexes) = (Dice::new(seed), founded(level), NameIndexes::default());
        for _ in 0..1_300 {
            put(&mut ledger, ADMINISTRATOR, create_site(&random_text(&mut dice, 6)));
        }
        assert!(ledger.state.sites().len() > 512, "the bitmaps have several words");
        let mut items = 0;
        for _ in 0..16 {
            let former = ledger.state.clone();
            for _ in 0..dice.pick(&[1, 10, 40]) {
                let change = random_change(&mut dice, &ledger.state);
                put(&mut ledger, ADMINISTRATOR, change);
            }
            // A slow request can arrive with an older version.
            for state in [&ledger.state, &former, &ledger.state, &ledger.state] {
                items += compare_with_scan::<Site>(&mut dice, &indexes, state).await;
            }
        }
        assert!(items > 0);
    }
}

#[tokio::test]
async fn index_lists_like_a_scan_for_every_kind() {
    // One cache for all histories: versions that share nothing are what a node sees after it installs a checkpoint.
    let indexes = NameIndexes::default();
    for seed in 0..3 {
        let (mut dice, mut history, mut ledger) = (Dice::new(seed), History::new(seed), Ledger::default());
        let mut items = 0;
        for _ in 0..30 {
            for _ in 0..20 {
                let proposal = history.next(&ledger.state);
                ledger.put(&proposal);
            }
            let (dice, state) = (&mut dice, &ledger.state);
            items += compare_with_scan::<channel::Channel>(dice, &indexes, state).await;
            items += compare_with_scan::<destination::Destination>(dice, &indexes, state).await;
            items += compare_with_scan::<device::Device>(dice, &indexes, state).await;
            items += compare_with_scan::<device_group::DeviceGroup>(dice, &indexes, state).await;
            items += compare_with_scan::<release_key::ReleaseKey>(dice, &indexes, state).await;
            items += compare_with_scan::<role::Role>(dice, &indexes, state).await;
            items += compare_with_scan::<server::Server>(dice, &indexes, state).await;
            items += compare_with_scan::<Site>(dice, &indexes, state).await;
            items += compare_with_scan::<store_point::StorePoint>(dice, &indexes, state).await;
            items += compare_with_scan::<token::Token>(dice, &indexes, state).await;
            items += compare_with_scan::<user::User>(dice, &indexes, state).await;
        }
        assert!(items > 0);
    }
}

#[test]
fn only_many_changed_names_cause_a_rebuild() {
    let mut before = founded(Some(Level::SUPPORTED));
    for suffix in 0..100 {
        put(&mut before, ADMINISTRATOR, create_site(&format!("site-{suffix}")));
    }
    let (sites, name) = (before.state.sites(), Site::NAME.unwrap());
    let is_reused = |edits: usize, edit: fn(SiteId) -> Command| {
        let mut after = before.clone();
        for row in sites.iter().take(edits) {
            put(&mut after, ADMINISTRATOR, edit(row.id));
        }
        assert_eq!(sites.differences(after.state.sites()).count(), edits);
        NameIndex::of(sites, name).updated(sites, after.state.sites(), name).is_some()
    };
    let rename: fn(SiteId) -> Command = |site| edit_site(site, Some(format!("renamed-{}", site.0)), None);
    assert!(is_reused(100, |site| edit_site(site, None, Some(7))));
    assert!(is_reused(10, rename));
    assert!(!is_reused(100, rename));
}

#[tokio::test]
async fn past_versions_do_not_use_the_index() {
    let selection = Selection::<Site>::of(ListQuery { filter: Some("name~a".into()), ..ListQuery::default() }).unwrap();
    let view = View::past(founded(None).state.into());
    assert!(selection.index(&NameIndexes::default(), &view).await.is_none());
}
