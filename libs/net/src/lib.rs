//! Interfaces to the environment: each is a trait with a production implementation.
//!
//! All other crates take these interfaces as arguments, so that the simulator can run the same code with its own implementations:
//!
//! | interface | trait | implementation |
//! |---|---|---|
//! | wall clock | [`WallClock`] | [`SystemClock`] |
//! | randomness | [`Entropy`] | [`SystemEntropy`] |
//! | connections | [`Network`], [`Listener`] | [`TcpNetwork`] |
//! | connection security | [`Transport`] | [`TlsTransport`] |
//! | server side of TLS | [`Acceptor`] | [`TlsAcceptor`] |
//! | client side of TLS | [`Connector`], [`PinnedConnector`] | [`TlsConnector`], [`TlsPinnedConnector`] |
//! | requests to other HTTP servers | [`HttpClient`] | `NetworkSender` of `bursar-notify`, with `bursar-outbound` |
//! | blocking work | [`Blocking`], [`Worker`] | [`ThreadBlocking`], [`DetachedThreads`] |
//! | files of data directories | [`Files`] | [`DiskFiles`] |
//! | disks for archives | [`Volumes`], [`Folder`] | [`DiskVolumes`] |
//!
//! The protocol between nodes is built on them. A connection is dialled ([`Dialer`]) and accepted ([`serve_peers`]) over TLS. It
//! starts with a [`Hello`] that names both nodes and the [`Lane`], the purpose of the connection. Then it carries frames
//! ([`FrameReader`], [`FrameWriter`]) or requests and answers ([`Caller`], [`answer`]). [`serve`] is the accept loop of every
//! port, including HTTP.
//!
//! This crate also has the credentials of machines: private keys and signatures ([`NodeKey`], [`PublicKey`]) and proofs made with
//! the fleet's [`MasterLicenseKey`].
//!
//! Measure durations with [`tokio::time::Instant`], which a simulation can pause. Start tasks only through [`tasks`], so that a
//! simulation can end all tasks of a machine. Places where a crash is most critical are marked with [`point!`].

mod disk;
mod peers;
mod runtime;
mod secrets;
mod strings;
mod transport;

pub use peers::frame;
#[cfg(feature = "simulation")]
pub use runtime::fault_injector;
pub use runtime::tasks;
pub use strings::{shell, text};
pub use transport::tls;

pub use disk::files::{
    CheckedSettings, DirectoryBase, DirectoryFault, DiskFiles, FileError, FileLock, Files, FormatError, SETTINGS_FILE,
    SettingsError, from_versioned_toml, read_partial_settings, read_settings, read_versioned_toml, settings_to_toml,
    to_versioned_toml, write_settings,
};
pub use disk::volumes::{DiskVolumes, Folder, OpenFile, Space, Volumes, find_unmounted};
pub use frame::{FRAME_BYTES_MAX, FrameError, FrameReader, FrameWriter};
pub use peers::call::{AnswerError, CallError, Caller, answer};
pub use peers::dial::{DeviceDialer, DialError, Dialer, JoinDialer, Link};
pub use peers::handshake::{
    Admission, HandshakeError, Hello, HelloReply, Lane, LocalNode, PROTOCOL, Refusal, RefusalCode, introduce, receive_hello,
};
pub use peers::identity::{ClusterId, IdentityError, Member, PeerIdentity, Role, StoreId};
pub use peers::instance::{CLONE_CHECK_INTERVAL, Cloned, Instance};
pub use peers::peer_server::{LaneHandler, PeerPort, serve_peers};
pub use runtime::blocking::{Blocking, DetachedThreads, Job, JobLost, ThreadBlocking, Worker, panic_message};
pub use runtime::clock::{SystemClock, WallClock};
pub use runtime::entropy::{Entropy, SystemEntropy};
pub use runtime::shutdown::{Shutdown, ShutdownTrigger, shutdown_channel};
pub use secrets::license::{LicenseKeyError, LicenseProof, MasterLicenseKey};
pub use secrets::password::{HashCost, PasswordHasher};
pub use secrets::totp::TotpKey;
pub use tasks::TaskSet;
pub use tls::{
    Acceptor, ActiveCredentials, AuthorityFacts, CertificateAuthority, CertificateError, CertificateFacts, CertificateFiles,
    CertificatePaths, CertificateRequest, ClusterKey, Connector, Credentials, Fingerprint, HostAcceptor, HostCertificate,
    HostFacts, IssuedCertificate, KeySignature, LeafProfile, NodeKey, PinnedConnector, PublicKey, SEALED_CA_KEY, SealError,
    Secured, SelfSignedCertificate, SubjectName, TlsAcceptor, TlsConnector, TlsPinnedConnector, TlsTransport, Transport, Trust,
    TrustError, VerifiedIdentity,
};
pub use transport::address::{Address, AddressError};
pub use transport::connections::{Activity, ConnectionCounts, ConnectionLimits, ConnectionMeter, Work};
pub use transport::descriptors::raise_open_files_limit;
pub use transport::http_client::{HttpClient, HttpRequest, HttpResponse};
pub use transport::network::{BoxedStream, ByteStream, Listener, Network, TcpNetwork};
pub use transport::server::{Connection, ConnectionHandler, serve};
