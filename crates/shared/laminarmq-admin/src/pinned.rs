//! Administers a single node at the address at which it was reached. Beside a node in a container, its advertised address may lead
//! nowhere, or to another broker.

use std::sync::Arc;

use bytes::Bytes;
use laminarmq_control::messages::Request;

use crate::{Admin, BrokerAddress, Channel, ClientOptions, Node, Purpose, Reply, Transport};

struct Pinned(Admin);

impl Admin {
    /// Sends all requests to the bootstrap address.
    #[must_use]
    pub fn pinned(&self) -> Self {
        Self::new(Arc::new(Pinned(self.clone())), self.options().clone())
    }
}

impl Pinned {
    fn channel(&self) -> Reply<'_, Channel> {
        self.0.transport().any(Vec::new())
    }
}

impl Transport for Pinned {
    fn any(&self, _known: Vec<BrokerAddress>) -> Reply<'_, Channel> {
        self.channel()
    }

    fn to<'a>(&'a self, _node: &'a Node, _purpose: Purpose) -> Reply<'a, Channel> {
        self.channel()
    }

    fn open<'a>(&'a self, _node: &'a Node, _options: &'a ClientOptions) -> Reply<'a, Channel> {
        self.channel()
    }

    fn control<'a>(
        &'a self,
        _id: Option<i32>,
        _address: &'a BrokerAddress,
        request: &'a Request,
    ) -> Reply<'a, Bytes> {
        Box::pin(async move {
            let channel = self.channel().await?;
            let transport = self.0.transport();
            transport.control(None, channel.broker(), request).await
        })
    }

    fn is_in_node(&self) -> bool {
        self.0.transport().is_in_node()
    }
}
