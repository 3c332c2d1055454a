//! A network in which single nodes or links can be cut and restored.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    pin::Pin,
    sync::{Arc, Mutex},
    task::{Context, Poll},
};

use async_trait::async_trait;
use bursar_net::{Address, BoxedStream, Listener, Network};
use bursar_testing::MemoryNetwork;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The cut nodes and links, and the port of each node. Clones share it.
#[derive(Clone, Default)]
pub struct Partitions {
    /// The network without cuts.
    pub ports: MemoryNetwork,
    map: Arc<Mutex<Map>>,
}

#[derive(Default)]
struct Map {
    isolated: BTreeSet<u64>,
    muted: BTreeSet<u64>,
    /// Cut links, as pairs with the smaller id first.
    cut_links: BTreeSet<(u64, u64)>,
    by_port: BTreeMap<u16, u64>,
}

impl Partitions {
    pub fn register(&self, id: u64, address: &Address) {
        self.map.lock().unwrap().by_port.insert(address.port(), id);
    }

    pub fn isolate(&self, id: u64) {
        self.map.lock().unwrap().isolated.insert(id);
    }

    /// The node still responds, but its own requests fail.
    pub fn mute(&self, id: u64) {
        self.map.lock().unwrap().muted.insert(id);
    }

    pub fn heal(&self, id: u64) {
        self.map.lock().unwrap().isolated.remove(&id);
    }

    /// Cuts the link between two nodes in both directions.
    pub fn disconnect(&self, one: u64, other: u64) {
        self.map.lock().unwrap().cut_links.insert((one.min(other), one.max(other)));
    }

    /// The network for connections from node `id`. Each connection is dialled by one of its ends, so this covers all of them.
    pub fn network(&self, id: u64) -> Arc<dyn Network> {
        Arc::new(PartitionedNetwork { partitions: self.clone(), id })
    }

    /// Fails if the connection from `from` to `port` is cut. The node behind the port is looked up each time, because a joining
    /// node is contacted before its id is known.
    fn check(&self, from: u64, port: u16) -> io::Result<()> {
        let map = self.map.lock().unwrap();
        let to = map.by_port.get(&port);
        let is_cut = to.is_some_and(|to| map.cut_links.contains(&(from.min(*to), from.max(*to))));
        let is_partitioned = is_cut || [Some(&from), to].into_iter().flatten().any(|end| map.isolated.contains(end));
        if is_partitioned || map.muted.contains(&from) { Err(io::ErrorKind::ConnectionReset.into()) } else { Ok(()) }
    }
}

struct PartitionedNetwork {
    partitions: Partitions,
    id: u64,
}

#[async_trait]
impl Network for PartitionedNetwork {
    async fn connect(&self, address: &Address) -> io::Result<BoxedStream> {
        let (from, port) = (self.id, address.port());
        self.partitions.check(from, port)?;
        let stream = self.partitions.ports.connect(address).await?;
        Ok(Box::new(PartitionedStream { stream, partitions: self.partitions.clone(), from, port }))
    }

    async fn bind(&self, address: &Address) -> io::Result<Box<dyn Listener>> {
        self.partitions.ports.bind(address).await
    }
}

/// A connection that fails at the first byte after the cut.
struct PartitionedStream {
    stream: BoxedStream,
    partitions: Partitions,
    from: u64,
    port: u16,
}

impl AsyncRead for PartitionedStream {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.partitions.check(self.from, self.port)?;
        Pin::new(&mut self.stream).poll_read(context, into)
    }
}

impl AsyncWrite for PartitionedStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.partitions.check(self.from, self.port)?;
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.partitions.check(self.from, self.port)?;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
