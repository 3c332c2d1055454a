//! Network connections and listeners.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use async_trait::async_trait;
use rustix::io::Errno;
use rustix::net::sockopt;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use crate::{Address, transport::descriptors};

/// Idle time before TCP keepalive probes are sent.
const PROBE_AFTER: Duration = Duration::from_secs(15);

/// Interval of keepalive probes. [`PROBES_MAX`] unanswered probes end the connection.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);
const PROBES_MAX: u32 = 3;

/// Listen backlog, the same as that of `TcpListener::bind`.
const BACKLOG: u32 = 1024;

/// How long sent data may stay unacknowledged before the connection ends (`TCP_USER_TIMEOUT`).
const ACKNOWLEDGED_WITHIN: Duration = Duration::from_secs(30);

/// A bidirectional byte stream.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin + 'static> ByteStream for S {}

/// A connection of any kind: TCP, TLS or simulated.
pub type BoxedStream = Box<dyn ByteStream>;

/// Creates connections and listeners. Callers set their own timeouts with [`tokio::time::timeout`].
#[async_trait]
pub trait Network: Send + Sync + 'static {
    /// Connects to `address` after resolving its host name.
    async fn connect(&self, address: &Address) -> io::Result<BoxedStream>;

    /// Listens on `address`. With port 0 the system chooses a free port, see [`Listener::local_address`].
    async fn bind(&self, address: &Address) -> io::Result<Box<dyn Listener>>;

    /// Maximum number of connections of all ports in this process.
    fn connections_max(&self) -> usize {
        usize::MAX
    }
}

/// Accepts connections.
#[async_trait]
pub trait Listener: Send + Sync + 'static {
    /// Waits for the next connection and returns it with the remote address. Cancel safe.
    async fn accept(&self) -> io::Result<(BoxedStream, SocketAddr)>;

    /// The address of the listener with its actual port.
    fn local_address(&self) -> io::Result<SocketAddr>;
}

/// The operating system's TCP.
///
/// Nagle's algorithm is disabled, because frames are already batched. A machine that lost power does not close its connections:
/// keepalive probes end them within half a minute.
#[derive(Clone, Copy, Debug, Default)]
pub struct TcpNetwork;

#[async_trait]
impl Network for TcpNetwork {
    async fn connect(&self, address: &Address) -> io::Result<BoxedStream> {
        let stream = TcpStream::connect((address.host(), address.port())).await?;
        configure(&stream)?;
        Ok(Box::new(stream))
    }

    async fn bind(&self, address: &Address) -> io::Result<Box<dyn Listener>> {
        let listener = match address.host() {
            "::" => bind_all_interfaces(address.port())?,
            host => TcpListener::bind((host, address.port())).await?,
        };
        Ok(Box::new(listener))
    }

    fn connections_max(&self) -> usize {
        descriptors::connections_max()
    }
}

/// Listens on all interfaces for IPv6 and IPv4, independent of the system default for IPv6 sockets, or only for IPv4 if the
/// machine has no IPv6.
fn bind_all_interfaces(port: u16) -> io::Result<TcpListener> {
    let (socket, address) = match TcpSocket::new_v6() {
        Ok(socket) => {
            sockopt::set_ipv6_v6only(&socket, false)?;
            (socket, IpAddr::from(Ipv6Addr::UNSPECIFIED))
        }
        Err(error) if Errno::from_io_error(&error) == Some(Errno::AFNOSUPPORT) => {
            (TcpSocket::new_v4()?, IpAddr::from(Ipv4Addr::UNSPECIFIED))
        }
        Err(error) => return Err(error),
    };
    socket.set_reuseaddr(true)?;
    socket.bind(SocketAddr::new(address, port))?;
    socket.listen(BACKLOG)
}

#[async_trait]
impl Listener for TcpListener {
    async fn accept(&self) -> io::Result<(BoxedStream, SocketAddr)> {
        let (stream, remote) = TcpListener::accept(self).await?;
        configure(&stream)?;
        // Convert the IPv4-mapped address of an IPv4 client back to IPv4.
        Ok((Box::new(stream), SocketAddr::new(remote.ip().to_canonical(), remote.port())))
    }

    fn local_address(&self) -> io::Result<SocketAddr> {
        self.local_addr()
    }
}

fn configure(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    sockopt::set_tcp_keepidle(stream, PROBE_AFTER)?;
    sockopt::set_tcp_keepintvl(stream, PROBE_INTERVAL)?;
    sockopt::set_tcp_keepcnt(stream, PROBES_MAX)?;
    sockopt::set_tcp_user_timeout(stream, ACKNOWLEDGED_WITHIN.as_millis() as u32)?;
    sockopt::set_socket_keepalive(stream, true)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn connections_use_nodelay_and_keepalive() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let dialled = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        assert!(!sockopt::socket_keepalive(&dialled).unwrap());
        configure(&dialled).unwrap();
        assert!(dialled.nodelay().unwrap());
        assert!(sockopt::socket_keepalive(&dialled).unwrap());
        assert_eq!(sockopt::tcp_keepidle(&dialled).unwrap(), Duration::from_secs(15));
        assert_eq!(sockopt::tcp_user_timeout(&dialled).unwrap(), 30_000);
    }

    #[tokio::test]
    async fn wildcard_listener_accepts_ipv4_and_ipv6() {
        let listener = TcpNetwork.bind(&"[::]:0".parse().unwrap()).await.unwrap();
        let listening = listener.local_address().unwrap();
        let hosts = if listening.is_ipv6() { &["127.0.0.1", "::1"][..] } else { &["127.0.0.1"] };
        for host in hosts {
            let address = Address::new(host, listening.port()).unwrap();
            let (dialled, accepted) = tokio::join!(TcpNetwork.connect(&address), listener.accept());
            dialled.unwrap();
            assert_eq!(accepted.unwrap().1.ip().to_string(), *host);
        }
    }

    #[tokio::test]
    async fn listener_reports_its_port_and_accepts_connections() {
        let listener = TcpNetwork.bind(&"127.0.0.1:0".parse().unwrap()).await.unwrap();
        let address = Address::from(listener.local_address().unwrap());
        assert_ne!(address.port(), 0);
        let (dialled, accepted) = tokio::join!(TcpNetwork.connect(&address), listener.accept());
        let (mut accepted, remote) = accepted.unwrap();
        assert!(remote.ip().is_loopback());
        dialled.unwrap().write_all(b"good day").await.unwrap();
        let mut received = String::new();
        accepted.read_to_string(&mut received).await.unwrap();
        assert_eq!(received, "good day");
    }
}
