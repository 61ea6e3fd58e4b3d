//! `-b/--brokers`: the brokers that a command connects to.

use clap::Args;

use crate::config::address::{self, Brokers};
use crate::config::typed;
use crate::failure::Failure;
use laminarmq_client::BrokerAddress;
use laminarmq_client::{Client, ClientOptions};

const VARIABLE: &str = "LAMINARMQ_BROKERS";
const DEFAULT: &str = "127.0.0.1:9092";

/// The broker addresses, for every command that connects to brokers.
#[derive(Debug, Clone, Args)]
pub(crate) struct BrokerArgs {
    /// Bootstrap brokers, separated by commas [env: LAMINARMQ_BROKERS] [default: 127.0.0.1:9092]
    #[arg(
        short,
        long,
        aliases = ["bootstrap-server", "bootstrap-servers", "broker-list", "broker"],
        value_name = "HOST:PORT",
        value_parser = address::parse_brokers
    )]
    brokers: Vec<Brokers>,
}

impl BrokerArgs {
    /// All given addresses, in order.
    pub(crate) fn addresses(&self) -> Result<Vec<BrokerAddress>, Failure> {
        if !self.brokers.is_empty() {
            let lists = self.brokers.iter().flat_map(|Brokers(list)| list);
            return Ok(lists.cloned().collect());
        }
        // An empty variable counts as unset: unit files and containers often cannot unset one.
        let text = std::env::var_os(VARIABLE).map(|text| text.to_string_lossy().into_owned());
        let text = text.filter(|text| !typed::clean(text).is_empty());
        let Brokers(list) = address::parse_brokers(text.as_deref().unwrap_or(DEFAULT))
            .map_err(|why| Failure::usage(format_args!("{VARIABLE}: {why}")))?;
        Ok(list)
    }

    /// Creates a client for these brokers; at least one of them has responded.
    pub(crate) async fn connect(&self) -> Result<Client, Failure> {
        let options = ClientOptions::default();
        Ok(Client::connect(&self.addresses()?, options).await?)
    }
}
