//! The check for cloned data directories.

use std::sync::Arc;

use async_trait::async_trait;
use bursar_net::{Address, Cloned, FrameReader, FrameWriter, Hello, Instance, Lane, LaneHandler, Member, SystemEntropy};
use bytes::Bytes;
use tokio::sync::mpsc;

use crate::support::*;

/// A port that serves the lane, and passes on the result of each connection.
struct Port {
    instance: Instance,
    recorded: Vec<Address>,
    results: mpsc::UnboundedSender<Option<Cloned>>,
}

#[async_trait]
impl LaneHandler for Port {
    async fn serve(&self, hello: Hello, reader: FrameReader, writer: FrameWriter) {
        // The test may not be interested.
        let _ = self.results.send(self.instance.serve(&hello, self.recorded.clone(), reader, writer).await);
    }
}

async fn start(cluster: &Cluster, id: u64, recorded: Vec<Address>) -> (Instance, Node, mpsc::UnboundedReceiver<Option<Cloned>>) {
    let (instance, (results, received)) = (Instance::new(cluster.dialer(id), &SystemEntropy::new()), mpsc::unbounded_channel());
    let port = Port { instance: instance.clone(), recorded, results };
    (instance, cluster.start_with(id, &cluster.credentials(id), Arc::new(port)).await, received)
}

#[tokio::test]
async fn second_process_is_refused_only_while_the_first_answers() {
    let cluster = Cluster::new("c1");
    let (first, first_port, _) = start(&cluster, 2, Vec::new()).await;
    let (_, node, mut results) = start(&cluster, 1, vec![first_port.address.clone()]).await;
    let nodes = || vec![(Member::authority(1), node.address.clone())];
    let second = Instance::new(cluster.dialer(2), &SystemEntropy::new());
    let advertised: Address = "copy.example:4283".parse().unwrap();

    assert_eq!(first.check(&first_port.address, nodes()).await, Ok(()));
    assert_eq!(results.recv().await, Some(None));

    let refused_address = "copy.example:4283 (connecting from 127.0.0.1)".to_owned();
    let cloned = Cloned { address: first_port.address.to_string(), refused_address };
    assert_eq!(second.check(&advertised, nodes()).await, Err(cloned.clone()));
    assert_eq!(results.recv().await, Some(Some(cloned)));

    first_port.stop().await;
    assert_eq!(second.check(&advertised, nodes()).await, Ok(()));
    assert_eq!(results.recv().await, Some(None));
}

#[tokio::test]
async fn late_check_of_a_dead_process_is_no_clone() {
    let cluster = Cluster::new("c1");
    let (_, successor, _) = start(&cluster, 2, Vec::new()).await;
    let (_, node, mut results) = start(&cluster, 1, vec![successor.address.clone()]).await;
    let mut link = cluster.dialer(2).dial(&node.address, Member::authority(1), None, Lane::Instance, TIMEOUT).await.unwrap();
    link.reader.receive::<String>().await.unwrap();
    link.writer.send_raw(Bytes::from_static(b"\x81\xa5check\xc4\x100123456789abcdef")).await.unwrap();
    assert!(link.reader.receive_raw().await.unwrap().starts_with(b"\x81\xa6cloned"));
    drop(link);
    assert_eq!(results.recv().await, Some(None));
}
