//! Reads a backup, and rebuilds the state from it.

use std::{
    io::{self, BufRead, BufReader, Read},
    iter,
};

use age::{DecryptError, Decryptor, stream::StreamReader};
use bursar_domain::{Level, Revision, Sealed, State, evolve, invariants};
use bursar_net::{ClusterKey, SEALED_CA_KEY};
use flate2::read::MultiGzDecoder;
use serde::Deserialize;
use zeroize::Zeroizing;

use crate::{FRAME_BYTES_MAX, Header, ITEM_BYTES_MAX, MAGIC, PAGE_BYTES, SecretKeys, header::FORMAT};

/// The start of every encrypted file.
pub(crate) const AGE_MAGIC: &[u8] = b"age-encryption.org/";

/// Why a backup cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("it is not a backup of Bursar. Check that it is the right file, and that it was not decrypted or converted to text")]
    NotABackup,
    #[error("it is not encrypted to {recipients}. Use the key file whose public key was a recipient when the backup was taken")]
    WrongKey {
        /// The public keys of the secret keys that were tried.
        recipients: String,
    },
    #[error("it has {what}, which this program does not support. Use the version that took it, or a newer one")]
    Newer { what: String },
    #[error("it is damaged or incomplete {}: {detail}. Use another copy, or an older backup",
        if *after == Revision::ZERO { "near its start".to_owned() } else { format!("after revision {after}") })]
    Damaged { after: Revision, detail: String },
    #[error("it cannot be read: {0}")]
    Io(io::Error),
}

/// A backup that is being read.
pub struct BackupReader<R> {
    input: BufReader<MultiGzDecoder<StreamReader<R>>>,
    header: Header,
    cluster_key: ClusterKey,
    state: State,
}

/// A backup that was read completely, and is valid.
pub struct Contents {
    pub header: Header,
    pub cluster_key: ClusterKey,
    /// The state after its last record.
    pub state: State,
}

impl<R: BufRead> BackupReader<R> {
    /// Decrypts the start of a backup, and reads its base. `supported` is the feature level of this program.
    pub fn open(mut file: R, keys: &SecretKeys, supported: Level) -> Result<Self, ReadError> {
        if !file.fill_buf().map_err(ReadError::Io)?.starts_with(AGE_MAGIC) {
            return Err(ReadError::NotABackup);
        }
        let identities = keys.0.iter().map(|key| key as &dyn age::Identity);
        let decrypted = Decryptor::new_buffered(file).and_then(|decryptor| decryptor.decrypt(identities));
        let decrypted = decrypted.map_err(|error| match error {
            DecryptError::NoMatchingKeys => {
                ReadError::WrongKey { recipients: keys.recipients().map(|key| key.to_string()).collect::<Vec<_>>().join(" or ") }
            }
            DecryptError::Io(error) => classify(error, Revision::ZERO),
            _ => damaged(Revision::ZERO, "the header of the encryption is invalid"),
        })?;
        let mut input = BufReader::new(MultiGzDecoder::new(decrypted));
        let mut magic = [0; MAGIC.len()];
        input.read_exact(&mut magic).map_err(|error| classify(error, Revision::ZERO))?;
        if magic != MAGIC {
            return Err(ReadError::NotABackup);
        }
        let header = parse_header(&read_frame(&mut input, Revision::ZERO, FRAME_BYTES_MAX)?, supported)?;
        let cluster_key = Zeroizing::new(read_frame(&mut input, Revision::ZERO, FRAME_BYTES_MAX)?);
        let cluster_key = ClusterKey::from_bytes(&cluster_key).map_err(|error| damaged(Revision::ZERO, error))?;
        let state = if header.floor == Revision::ZERO { State::default() } else { read_base(&mut input, &header)? };
        Ok(Self { input, header, cluster_key, state })
    }

    pub const fn header(&self) -> &Header {
        &self.header
    }

    /// The state after the records that were read so far. At first, this is the base, or the empty state.
    pub const fn state(&self) -> &State {
        &self.state
    }

    /// The next records: about one page of whole decisions. Empty after the last one.
    pub fn next_records(&mut self) -> Result<Vec<Sealed>, ReadError> {
        let (mut records, mut bytes) = (Vec::new(), 0);
        let mut is_between_decisions = true;
        while !is_between_decisions || (bytes < PAGE_BYTES && self.state.revision() < self.header.cursor.revision) {
            let after = self.state.revision();
            if after == self.header.cursor.revision || bytes > PAGE_BYTES + FRAME_BYTES_MAX {
                return Err(damaged(after, "its decision does not end"));
            }
            let sealed = Sealed::open(read_frame(&mut self.input, after, FRAME_BYTES_MAX)?).map_err(|error| {
                damaged(
                    after,
                    format!("{error}; or version {}, which took it, has events that this program lacks", self.header.version),
                )
            })?;
            if sealed.record.revision != after.next() || sealed.record.previous != self.state.head() {
                return Err(damaged(after, "the next record does not continue the hash chain"));
            }
            evolve(&mut self.state, &sealed);
            is_between_decisions = sealed.record.closing.is_some();
            bytes += sealed.bytes.len();
            records.push(sealed);
        }
        Ok(records)
    }

    /// Reads the remaining records. Checks that they lead to the state of the node that took the backup, that this state is valid,
    /// and that the cluster key belongs to it.
    pub fn finish(mut self) -> Result<Contents, ReadError> {
        while !self.next_records()?.is_empty() {}
        let Self { mut input, header, cluster_key, state } = self;
        let last = state.revision();
        // The checksums of the compression and the encryption are at the end.
        if !input.fill_buf().map_err(|error| classify(error, last))?.is_empty() {
            return Err(damaged(last, "it continues after its last record"));
        }
        if Header::of(&state, &header.version, header.taken_at).is_none_or(|rebuilt| rebuilt.with_floor(header.floor) != header) {
            let detail = format!("the records lead to the digest {}, but the node had {}", state.digest(), header.digest);
            return Err(damaged(last, detail));
        }
        if let Some(violation) = invariants::violations(&state).first() {
            return Err(damaged(last, violation));
        }
        if state.cluster().is_none_or(|cluster| cluster_key.open(SEALED_CA_KEY, &cluster.sealed_ca_key).is_err()) {
            return Err(damaged(last, "its cluster key does not open the key of the certificate authority"));
        }
        Ok(Contents { header, cluster_key, state })
    }
}

fn parse_header(json: &[u8], supported: Level) -> Result<Header, ReadError> {
    /// The field that all formats have.
    #[derive(Deserialize)]
    struct Versioned {
        format: u32,
    }
    let invalid = |error| damaged(Revision::ZERO, error);
    let Versioned { format } = serde_json::from_slice(json).map_err(invalid)?;
    if format > FORMAT {
        return Err(ReadError::Newer { what: format!("format {format}") });
    }
    let header: Header = serde_json::from_slice(json).map_err(invalid)?;
    if header.level > supported {
        return Err(ReadError::Newer { what: format!("feature {} of version {}", header.level, header.version) });
    }
    Ok(header)
}

fn read_base(input: &mut impl Read, header: &Header) -> Result<State, ReadError> {
    let mut failure = None;
    let imported = State::import(iter::from_fn(|| {
        let item = read_frame(input, Revision::ZERO, ITEM_BYTES_MAX).map_err(|error| failure = Some(error));
        item.ok().filter(|item| !item.is_empty())
    }));
    if let Some(error) = failure {
        return Err(error);
    }
    let state = imported.map_err(|error| damaged(Revision::ZERO, format!("its base is invalid: {error}")))?;
    if state.revision() != header.floor {
        return Err(damaged(Revision::ZERO, format!("its base is at revision {}, not at {}", state.revision(), header.floor)));
    }
    Ok(state)
}

fn read_frame(input: &mut impl Read, after: Revision, bytes_max: usize) -> Result<Vec<u8>, ReadError> {
    let mut length = [0; 4];
    input.read_exact(&mut length).map_err(|error| classify(error, after))?;
    let length = u32::from_be_bytes(length) as usize;
    if length > bytes_max {
        return Err(damaged(after, format!("a frame has {length} bytes, the limit is {bytes_max}")));
    }
    let mut frame = vec![0; length];
    input.read_exact(&mut frame).map_err(|error| classify(error, after))?;
    Ok(frame)
}

/// Separates the errors of the decryption and the decompression from those of the file.
fn classify(error: io::Error, after: Revision) -> ReadError {
    match error.kind() {
        io::ErrorKind::UnexpectedEof => damaged(after, "the file ends too early"),
        io::ErrorKind::InvalidData | io::ErrorKind::InvalidInput => damaged(after, "a checksum does not match"),
        _ => ReadError::Io(error),
    }
}

fn damaged(after: Revision, detail: impl ToString) -> ReadError {
    ReadError::Damaged { after, detail: detail.to_string() }
}
