//! The part of ZooKeeper's protocol that the benchmark needs. The records are from zookeeper-jute's zookeeper.jute.
//!
//! Client libraries reconnect, move the session to another server and hold requests back meanwhile. The benchmark must see each
//! failure and choose the next node itself, as it does for the other systems.

use bytes::{Buf, BufMut};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
};

use crate::system::{RequestError, Writer, dial};

const CREATE: i32 = 1;
const SET_DATA: i32 = 5;
const AUTH: i32 = 100;
const AUTH_XID: i32 = -4;

/// The longest timeout that a server grants. The client sends no pings, so only its requests keep the session alive.
const SESSION_TIMEOUT_MS: i32 = 40_000;
/// The largest response. Those that are expected have less than 100 bytes.
const RESPONSE_BYTES_MAX: usize = 4096;

/// One session on one connection, with one request at a time.
pub struct Client {
    stream: BufReader<TcpStream>,
    /// The number of the last request.
    xid: i32,
    /// The request, and then its response.
    frame: Vec<u8>,
    is_authenticated: bool,
}

impl Client {
    /// Opens a connection with a new session. A server without a leader closes the connection.
    pub async fn connect(address: &str) -> Result<Self, RequestError> {
        let mut client =
            Self { stream: BufReader::new(dial(address).await?), xid: 0, frame: Vec::new(), is_authenticated: false };
        let mut response = client
            .exchange(|frame| {
                frame.put_i32(0); // protocolVersion
                frame.put_i64(0); // lastZxidSeen
                frame.put_i32(SESSION_TIMEOUT_MS);
                frame.put_i64(0); // sessionId
                put_buffer(frame, &[0; 16]); // passwd
                frame.put_u8(0); // readOnly
            })
            .await?;
        let (_protocol_version, timeout) = (response.try_get_i32()?, response.try_get_i32()?);
        if timeout <= 0 {
            return Err(RequestError::disconnected("the server refused the session"));
        }
        Ok(client)
    }

    /// Adds a user with a password to the session.
    pub async fn authenticate(&mut self) -> Result<(), RequestError> {
        let fields = |frame: &mut Vec<u8>| {
            frame.put_i32(0); // type
            put_buffer(frame, b"digest");
            put_buffer(frame, b"benchmark:password");
        };
        self.request(AUTH_XID, AUTH, fields).await?;
        self.is_authenticated = true;
        Ok(())
    }

    /// Creates the persistent znode of an object. Only the user of the session may change it, or without one every client.
    pub async fn create(&mut self, object: usize, value: &str) -> Result<(), RequestError> {
        const ALL_PERMISSIONS: i32 = 31;
        let (scheme, id) = if self.is_authenticated { ("auth", "") } else { ("world", "anyone") };
        self.change(CREATE, object, value, |frame| {
            frame.put_i32(1); // length of the ACL
            frame.put_i32(ALL_PERMISSIONS);
            put_buffer(frame, scheme.as_bytes());
            put_buffer(frame, id.as_bytes());
            frame.put_i32(0); // flags
        })
        .await
    }

    /// Sends a request that starts with a path and data. `rest` appends its other fields.
    async fn change(
        &mut self,
        operation: i32,
        object: usize,
        value: &str,
        rest: impl FnOnce(&mut Vec<u8>),
    ) -> Result<(), RequestError> {
        self.xid += 1;
        let fields = |frame: &mut Vec<u8>| {
            put_buffer(frame, format!("/bursar-bench-{object:04}").as_bytes());
            put_buffer(frame, value.as_bytes());
            rest(frame);
        };
        self.request(self.xid, operation, fields).await
    }

    async fn request(&mut self, xid: i32, operation: i32, fields: impl FnOnce(&mut Vec<u8>)) -> Result<(), RequestError> {
        let mut response = self
            .exchange(|frame| {
                frame.put_i32(xid);
                frame.put_i32(operation);
                fields(frame);
            })
            .await?;
        let (answered, _zxid, code) = (response.try_get_i32()?, response.try_get_i64()?, response.try_get_i32()?);
        if answered != xid {
            return Err(RequestError::Unexpected(format!("a response to request {answered} instead of {xid}")));
        }
        outcome(code)
    }

    /// Sends the frame that `fill` appends, and returns the next frame from the server.
    async fn exchange(&mut self, fill: impl FnOnce(&mut Vec<u8>)) -> Result<&[u8], RequestError> {
        self.frame.clear();
        self.frame.put_u32(0);
        fill(&mut self.frame);
        let length = self.frame.len() as u32 - 4;
        self.frame[..4].copy_from_slice(&length.to_be_bytes());
        self.stream.write_all(&self.frame).await.map_err(RequestError::disconnected)?;

        let length = self.stream.read_u32().await.map_err(RequestError::disconnected)? as usize;
        if length > RESPONSE_BYTES_MAX {
            return Err(RequestError::Unexpected(format!("a frame of {length} bytes")));
        }
        self.frame.resize(length, 0);
        self.stream.read_exact(&mut self.frame).await.map_err(RequestError::disconnected)?;
        Ok(&self.frame)
    }
}

impl Writer for Client {
    async fn write(&mut self, object: usize, value: String) -> Result<(), RequestError> {
        const ANY_VERSION: i32 = -1;
        self.change(SET_DATA, object, &value, |frame| frame.put_i32(ANY_VERSION)).await
    }
}

impl From<bytes::TryGetError> for RequestError {
    fn from(error: bytes::TryGetError) -> Self {
        Self::Unexpected(format!("a truncated frame: {error}"))
    }
}

fn put_buffer(frame: &mut Vec<u8>, bytes: &[u8]) {
    frame.put_u32(bytes.len() as u32);
    frame.put_slice(bytes);
}

/// Maps a `KeeperException.Code`.
fn outcome(code: i32) -> Result<(), RequestError> {
    match code {
        0 => Ok(()),
        -4 => Err(RequestError::disconnected("CONNECTIONLOSS")),
        -112 => Err(RequestError::disconnected("SESSIONEXPIRED")),
        -127 => Err(RequestError::Refused("THROTTLEDOP".into())),
        _ => Err(RequestError::Unexpected(format!("error code {code}"))),
    }
}

/// `leader` or `follower`, from the command `srvr`; `None` if the server is not serving.
pub async fn mode(address: &str) -> Result<Option<String>, RequestError> {
    let mut stream = dial(address).await?;
    stream.write_all(b"srvr").await.map_err(RequestError::disconnected)?;
    let mut text = String::new();
    stream.take(RESPONSE_BYTES_MAX as u64).read_to_string(&mut text).await.map_err(RequestError::disconnected)?;
    Ok(text.lines().find_map(|line| line.strip_prefix("Mode: ")).map(str::to_owned))
}

#[cfg(test)]
mod tests {
    use tokio::{net::TcpListener, task::JoinHandle};

    use super::*;

    /// Accepts one connection, grants a session, and answers a request with each response. Returns the requests after the first.
    async fn mock(responses: Vec<Vec<u8>>) -> (Client, JoinHandle<Vec<Vec<u8>>>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let server = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let session = [[0; 4], SESSION_TIMEOUT_MS.to_be_bytes()].concat();
            let mut requests = Vec::new();
            for response in [session].into_iter().chain(responses) {
                let mut request = vec![0; stream.read_u32().await.unwrap() as usize];
                stream.read_exact(&mut request).await.unwrap();
                requests.push(request);
                let mut frame = Vec::new();
                put_buffer(&mut frame, &response);
                stream.write_all(&frame).await.unwrap();
            }
            requests.split_off(1)
        });
        (Client::connect(&address).await.unwrap(), server)
    }

    fn reply(xid: i32, code: i32) -> Vec<u8> {
        [xid.to_be_bytes(), [0; 4], [0; 4], code.to_be_bytes()].concat()
    }

    #[tokio::test]
    async fn set_data_has_the_encoding_of_zookeeper() {
        let (mut client, server) = mock(vec![reply(1, 0)]).await;
        client.write(7, "vv".into()).await.unwrap();
        assert_eq!(server.await.unwrap(), [b"\0\0\0\x01\0\0\0\x05\0\0\0\x12/bursar-bench-0007\0\0\0\x02vv\xff\xff\xff\xff"]);
    }

    #[tokio::test]
    async fn failures_are_reported_without_a_retry() {
        const NO_NODE: i32 = -101;
        let (mut client, _) = mock(vec![reply(1, -127), reply(2, NO_NODE), reply(9, 0), vec![0; 3], reply(5, -112)]).await;
        let mut next_error = async || client.write(0, "v".into()).await.unwrap_err();
        assert!(matches!(next_error().await, RequestError::Refused(_)));
        for reason in ["error code -101", "request 9 instead of 3", "truncated"] {
            assert!(matches!(next_error().await, RequestError::Unexpected(text) if text.contains(reason)), "{reason}");
        }
        assert!(next_error().await.ends_connection(), "the session has expired");
        assert!(next_error().await.ends_connection(), "the server has closed the connection");
    }
}
