//! Verification of exported events: intact files, and one alteration at a time.

use bursar_domain::{
    Actor, Audience, Cursor, DecisionSpan, Epoch, Hash, Place, Record, RequestId, Revision, Sealed, Timestamp, TokenId,
    encoding::encode, token,
};
use bursar_wire::export::{Altered, Footer, Header, Verified, VerifyError, event_line, line, verify};

const EPOCH: Epoch = Epoch::FIRST;
const RELEASE: &str = "4.3.5";

fn record(revision: u64, previous: Hash) -> Record {
    Record {
        revision: Revision(revision),
        decision: DecisionSpan { first: Revision(revision), count: 1 },
        time: Timestamp(1_700_000_000_000 + revision),
        actor: Actor::Token(TokenId(1)),
        request: RequestId::parse("request").unwrap(),
        audience: Audience::Administrators,
        place: Place::FLEET,
        previous,
        event: token::Event::Renewed { token: TokenId(revision) }.into(),
        closing: None,
    }
}

fn sealed(record: &Record) -> Sealed {
    Sealed::open(encode(record)).unwrap()
}

/// Records 5 to 9.
fn chain() -> Vec<Sealed> {
    let mut records: Vec<Sealed> = Vec::new();
    for revision in 5..=9 {
        let previous = records.last().map_or(Hash::of(b"record 4"), |last| last.hash);
        records.push(sealed(&record(revision, previous)));
    }
    records
}

/// The lines of an export. The first and last line are those of the unaltered chain.
fn lines(records: &[Sealed]) -> Vec<String> {
    let cursor = |revision| Cursor { epoch: EPOCH, revision: Revision(revision) };
    let header = Header::new(RELEASE, "cluster".into(), cursor(4), cursor(9), Hash::of(b"record 4"));
    let footer = Footer { events: 5, head: head() };
    let events = records.iter().map(|sealed| event_line(EPOCH, sealed));
    [line(&header)].into_iter().chain(events).chain([line(&footer)]).collect()
}

fn head() -> Hash {
    chain().last().unwrap().hash
}

fn check(lines: &[String]) -> Result<Verified, VerifyError> {
    verify((lines.join("\n") + "\n").as_bytes(), None, RELEASE)
}

/// The line and revision of the first alteration.
#[track_caller]
fn altered(lines: &[String]) -> (u64, Option<u64>) {
    match check(lines) {
        Err(VerifyError::Altered(Altered { position, .. })) => (position.line, position.revision.map(|revision| revision.0)),
        other => panic!("{other:?}"),
    }
}

#[test]
fn intact_export_is_verified() {
    let verified = check(&lines(&chain())).unwrap();
    let expected = Verified { cluster: "cluster".into(), from: "1-4".into(), to: "1-9".into(), events: 5, head: head() };
    assert_eq!(verified, expected);
}

#[test]
fn byte_order_mark_and_windows_line_ends_are_accepted() {
    let text = format!("\u{feff}{}\r\n", lines(&chain()).join("\r\n"));
    assert_eq!(verify(text.as_bytes(), Some(head()), RELEASE).unwrap().events, 5);
}

#[test]
fn altered_record_is_named_instead_of_the_next_one() {
    for index in 0..5 {
        let mut records = chain();
        let mut changed = records[index].record.clone();
        changed.time = Timestamp(1);
        records[index] = sealed(&changed);
        assert_eq!(altered(&lines(&records)), (index as u64 + 2, Some(index as u64 + 5)));
    }
}

#[test]
fn record_with_an_altered_hash_is_named() {
    for index in 0..5 {
        let mut records = chain();
        let mut changed = records[index].record.clone();
        changed.previous = Hash::of(b"another record");
        records[index] = sealed(&changed);
        assert_eq!(altered(&lines(&records)), (index as u64 + 2, Some(index as u64 + 5)));
    }
}

#[test]
fn every_altered_byte_of_a_record_is_found_there() {
    let records = chain();
    for index in 0..records[2].bytes.len() {
        let mut bytes = records[2].bytes.clone();
        bytes[index] ^= 1;
        let Ok(changed) = Sealed::open(bytes) else { continue };
        let mut records = records.clone();
        records[2] = changed;
        assert_eq!(altered(&lines(&records)), (4, Some(7)), "byte {index}");
    }
}

#[test]
fn exchanged_and_missing_lines_are_found() {
    let mut exchanged = lines(&chain());
    exchanged.swap(3, 4);
    assert_eq!(altered(&exchanged), (4, Some(7)));
    for missing in 1..=5 {
        let mut lines = lines(&chain());
        lines.remove(missing);
        assert_eq!(altered(&lines), (missing as u64 + 1, Some(missing as u64 + 4)));
    }
    let mut cut_off = lines(&chain());
    cut_off.pop();
    assert_eq!(altered(&cut_off), (7, None));
}

#[test]
fn altered_readable_field_is_named() {
    let mut lines = lines(&chain());
    let original = lines[3].clone();
    lines[3] = original.replace("token 7 renewed", "token 8 renewed");
    assert_ne!(lines[3], original);
    let error = check(&lines).unwrap_err().to_string();
    let expected = "revision 7 in line 4 (token.renewed, 2023-11-14T22:13:20.007Z): the field summary is \"token 8 renewed\", but \
                    \"token 7 renewed\" in the record";
    assert_eq!(error, expected);
    let error = verify(lines.join("\n").as_bytes(), None, "4.4.0").unwrap_err().to_string();
    assert!(error.ends_with("; release 4.3.5 wrote the file, so verify it with that release, too"), "{error}");
    // Readers of the file may see the first of two equal fields, and programs the last one.
    lines[3] = original.replacen('{', "{\"summary\":\"token 8 renewed\",", 1);
    assert_eq!(altered(&lines), (4, Some(7)));
}

#[test]
fn damaged_line_is_named() {
    for text in ["", "no JSON", "{}", "{\"record\":\"?\"}", "{\"record\":\"AAAA\"}"] {
        let mut lines = lines(&chain());
        lines[2] = text.to_owned();
        assert_eq!(altered(&lines), (3, Some(6)), "{text}");
    }
    let mut longer = lines(&chain());
    longer.push("more".to_owned());
    assert_eq!(altered(&longer), (8, None));
}

#[test]
fn only_a_noted_hash_reveals_a_rewritten_file() {
    let text = lines(&chain()).join("\n");
    assert!(verify(text.as_bytes(), Some(head()), RELEASE).is_ok());
    let error = verify(text.as_bytes(), Some(Hash::of(b"noted")), RELEASE).unwrap_err();
    assert!(matches!(&error, VerifyError::Altered(altered) if altered.position.line == 6), "{error}");
}

#[test]
fn other_files_are_no_exports() {
    let newer = lines(&chain()).join("\n").replacen("\"version\":1", "\"version\":2", 1);
    for text in ["", "\n", "text", "[]", "{\"format\":\"other\"}", newer.as_str()] {
        assert!(matches!(verify(text.as_bytes(), None, RELEASE), Err(VerifyError::NotAnExport(_))), "{text}");
    }
}
