//! Clients of a listener receive its addresses for all nodes.

use super::*;
use laminarmq_broker::ListenerConfig;

const INSIDE: usize = 0;
const OUTSIDE: usize = 1;

fn two_listeners(node: i32, config: &mut BrokerConfig) {
    config.listener_name = "internal".to_owned();
    config.more_listeners = vec![ListenerConfig {
        name: "external".to_owned(),
        listen: "127.0.0.1:0".parse().unwrap(),
        advertise: Some(outside(node).parse().unwrap()),
    }];
}

fn outside(node: i32) -> String {
    format!("queue.example:{}", 19000 + node)
}

impl Trio {
    /// Waits until clients of a listener of `asked` receive these addresses of all nodes.
    async fn until_addresses(&self, asked: i32, listener: usize, want: &[String]) {
        let request = MetadataRequest::default();
        let looking = async {
            let mut before = Vec::new();
            loop {
                let address = self.running[&asked].kafka_addrs()[listener];
                let answer = Client::connect(address).await.ask(9, &request).await;
                let mut brokers = answer.brokers;
                brokers.sort_by_key(|broker| broker.node_id);
                let addresses = brokers.iter().map(|it| format!("{}:{}", it.host, it.port));
                let addresses: Vec<_> = addresses.collect();
                if addresses == want {
                    return;
                }
                if addresses != before {
                    println!("node {asked}, listener {listener}: {addresses:?}");
                }
                before = addresses;
                pause().await;
            }
        };
        in_time("the addresses", looking).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn clients_receive_addresses_of_their_listener_for_all_nodes() {
    let peers = free_addresses(NODES.len() * 2);
    let mut trio = Trio::start_with(peers, BTreeMap::new(), two_listeners).await;
    let inside = NODES.map(|node| trio.config(node).listen.to_string());
    let mut outside = NODES.map(outside);
    for asked in NODES {
        trio.until_addresses(asked, INSIDE, &inside).await;
        trio.until_addresses(asked, OUTSIDE, &outside).await;
    }
    // A node returns with another address, and one without the listener: its registered address is used.
    trio.settings = |node, config| {
        two_listeners(node, config);
        match node {
            1 => config.more_listeners[0].advertise = Some("moved.example:1".parse().unwrap()),
            _ => config.more_listeners.clear(),
        }
    };
    for node in [1, 2] {
        trio.stop(node).await;
        trio.start_nodes(&[node]).await;
    }
    outside[0] = "moved.example:1".to_owned();
    outside[1].clone_from(&inside[1]);
    for asked in [1, 3] {
        trio.until_addresses(asked, OUTSIDE, &outside).await;
    }
    let request = FindCoordinatorRequest {
        key: "g".to_owned(),
        ..FindCoordinatorRequest::default()
    };
    let mut client = Client::connect(trio.running[&3].kafka_addrs()[OUTSIDE]).await;
    let looking = async {
        loop {
            let answer = client.ask(2, &request).await;
            if answer.error_code == ErrorCode::NONE {
                return answer;
            }
            pause().await;
        }
    };
    let found = in_time("a coordinator", looking).await;
    let address = format!("{}:{}", found.host, found.port);
    assert_eq!(address, outside[Trio::place(found.node_id)]);
    trio.stop_all().await;
}
