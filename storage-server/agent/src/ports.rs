//! The listeners of a storage server.

use std::io;

use bursar_net::{Address, Listener, Network};

use crate::settings::Listen;

/// The listeners of a storage server.
pub struct Ports {
    /// For port probes.
    pub peer: Box<dyn Listener>,
    /// For archive transfers.
    pub transfer: Box<dyn Listener>,
    /// For the authority.
    pub control: Box<dyn Listener>,
    /// For devices, if they have their own port.
    pub devices: Option<Box<dyn Listener>>,
}

/// A port could not be opened.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {address}: {source}")]
pub struct ListenError {
    pub address: Address,
    pub source: io::Error,
}

impl Ports {
    /// Opens all ports, or none.
    pub async fn bind(network: &dyn Network, listen: &Listen) -> Result<Self, ListenError> {
        let bind = async |address: &Address| {
            network.bind(address).await.map_err(|source| ListenError { address: address.clone(), source })
        };
        Ok(Self {
            peer: bind(&listen.peer).await?,
            transfer: bind(&listen.transfer).await?,
            control: bind(&listen.control).await?,
            devices: match &listen.devices {
                Some(address) => Some(bind(address).await?),
                None => None,
            },
        })
    }
}
