//! The lines of a [journal](crate::journal) and of an [inventory](crate::legacy::inventory). Each begins with its own checksum.

use bursar_domain::{Hash, Timestamp, repository::RestorePoint};

use crate::state::{Change, Entry, Fact, Head, Periods, Position, Rollback, State, Stored};

const NONE: &str = "none";

pub(crate) fn line(fact: &str) -> String {
    format!("{:08x} {fact}\n", checksum(fact))
}

/// `None` if the line, which has no line feed, does not match its checksum.
pub(crate) fn fact_of(line: &[u8]) -> Option<&str> {
    let (found, fact) = str::from_utf8(line).ok()?.split_once(' ')?;
    (u32::from_str_radix(found, 16) == Ok(checksum(fact))).then_some(fact)
}

fn checksum(fact: &str) -> u32 {
    u32::from_be_bytes(*Hash::of(fact.as_bytes()).0.first_chunk().expect("32 bytes"))
}

fn hex(hash: Hash) -> impl std::fmt::Display {
    blake3::Hash::from(hash.0).to_hex()
}

fn or_none(value: Option<impl ToString>) -> String {
    value.map_or_else(|| NONE.to_owned(), |value| value.to_string())
}

fn time(digits: &str) -> Option<Timestamp> {
    digits.parse().ok().map(Timestamp)
}

impl Change {
    pub(crate) fn line(&self) -> String {
        line(&match self {
            Self::Put(name, Entry { size, hash: Some(hash) }) => format!("put {name} {size} {}", hex(*hash)),
            Self::Put(name, Entry { size, hash: None }) => format!("put {name} {size}"),
            Self::Object(name, Entry { size, hash }, periods) => {
                format!("put {name} {size} {} {periods}", or_none(hash.map(hex)))
            }
            Self::Delete(name) => format!("delete {name}"),
            Self::Seal(generation) => format!("seal {generation}"),
            Self::RecordRemovals(is_on) => format!("record-removals {is_on}"),
            Self::Removal(removal, version) => format!("removal {} {version}", hex(*removal)),
            Self::Mirrored(version) => format!("mirrored {version}"),
            Self::Latest(time) => format!("latest {}", time.0),
            Self::History(Fact::Reset) => "history".to_owned(),
            Self::History(Fact::Run { id, last }) => format!("run {id:016x} {last}"),
            Self::History(Fact::Rollback(Rollback { at, to })) => format!("rollback {} {}", at.0, to.0),
            Self::History(Fact::GivenUp(upload)) => format!("lost {}", upload.name()),
            Self::History(Fact::Horizon(time)) => format!("horizon {}", time.0),
            Self::History(Fact::Gap(until)) => format!("gap {}", until.0),
            Self::History(Fact::Synced(until)) => format!("synced {}", until.0),
            Self::History(Fact::Forgotten(number)) => format!("forgotten {number}"),
            Self::History(Fact::Corrected { first, last }) => format!("corrected {} {}", first.0, last.0),
            Self::History(Fact::Point(RestorePoint { at, is_weekly, is_monthly, clock })) => {
                format!("restore-point {} {is_weekly} {is_monthly} {}", at.0, or_none(clock.map(|clock| clock.0)))
            }
            Self::History(Fact::PointEnded(at)) => format!("restore-point-ended {}", at.0),
            Self::History(Fact::Head(Head { position, partial })) => format!("head {} {}", or_none(*position), or_none(*partial)),
        })
    }

    pub(crate) fn parse(fact: &str) -> Option<Self> {
        let entry = |size: &str, hash: &str| {
            let hash = if hash == NONE { None } else { Some(hash.parse().ok()?) };
            Some(Entry { size: size.parse().ok()?, hash })
        };
        Some(match fact.split(' ').collect::<Vec<_>>()[..] {
            ["put", name, size, hash, periods] => Self::Object(name.parse().ok()?, entry(size, hash)?, Periods::parse(periods)?),
            ["put", name, size, hash] => Self::Put(name.parse().ok()?, entry(size, hash)?),
            ["put", name, size] => Self::Put(name.parse().ok()?, entry(size, NONE)?),
            ["delete", name] => Self::Delete(name.parse().ok()?),
            ["seal", generation] => Self::Seal(generation.parse().ok()?),
            ["record-removals", is_on] => Self::RecordRemovals(is_on.parse().ok()?),
            ["removal", removal, version] => Self::Removal(removal.parse().ok()?, version.parse().ok()?),
            ["mirrored", version] => Self::Mirrored(version.parse().ok()?),
            ["latest", latest] => Self::Latest(time(latest)?),
            ref words => Self::History(Fact::parse(words)?),
        })
    }
}

impl Fact {
    fn parse(words: &[&str]) -> Option<Self> {
        Some(match *words {
            ["history"] => Self::Reset,
            ["run", id, last] => Self::Run { id: u64::from_str_radix(id, 16).ok()?, last: last.parse().ok()? },
            ["rollback", at, to] => Self::Rollback(Rollback { at: time(at)?, to: time(to)? }),
            ["lost", name] => Self::GivenUp(Stored::parse(&name.parse().ok()?)?),
            ["horizon", horizon] => Self::Horizon(time(horizon)?),
            ["gap", until] => Self::Gap(time(until)?),
            ["synced", until] => Self::Synced(time(until)?),
            ["forgotten", number] => Self::Forgotten(number.parse().ok()?),
            ["corrected", first, last] => Self::Corrected { first: time(first)?, last: time(last)? },
            ["restore-point", at, is_weekly, is_monthly, clock] => Self::Point(RestorePoint {
                at: time(at)?,
                is_weekly: is_weekly.parse().ok()?,
                is_monthly: is_monthly.parse().ok()?,
                clock: if clock == NONE { None } else { Some(time(clock)?) },
            }),
            ["restore-point-ended", at] => Self::PointEnded(time(at)?),
            ["head", position, partial] => {
                let is_valid = |text| text == NONE || Position::parse(text).is_some();
                let head = Head { position: Position::parse(position), partial: Position::parse(partial) };
                (is_valid(position) && is_valid(partial)).then_some(Self::Head(head))?
            }
            _ => return None,
        })
    }
}

impl State {
    /// The changes that add all objects.
    pub(crate) fn objects_as_changes(&self) -> impl Iterator<Item = Change> {
        self.objects().map(|(name, entry)| self.change_of(name, entry, None))
    }

    pub(crate) fn removals_as_changes(&self) -> impl Iterator<Item = Change> {
        let removals = self.removals.iter().flatten().map(|(removal, version)| Change::Removal(*removal, *version));
        self.removals.is_some().then_some(Change::RecordRemovals(true)).into_iter().chain(removals)
    }
}
