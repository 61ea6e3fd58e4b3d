//! The assignor `uniform`. It first decides how many partitions of each topic a member gets, and then which ones.
//!
//! If all members have the same subscription, their counts differ by at most one, and no fewer partitions could move.

use super::{SubscribedTopic, Subscriber};
use crate::groups::catalog::{Catalog, TopicShape};
use crate::groups::consumer_record::Partitions;
use crate::groups::record::OffsetKey;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

/// Maximum number of passes over all topics for members with different subscriptions.
const PASSES_MAX: usize = 8;

/// The part of a topic that one subscriber gets.
struct Share {
    member: usize,
    count: usize,
    /// Its partitions of the topic so far.
    before: Vec<OffsetKey>,
}

pub(super) fn assign(
    members: &[Subscriber<'_>],
    topics: &[SubscribedTopic],
    catalog: &dyn Catalog,
) -> Vec<Partitions> {
    let mut shares: Vec<_> = topics
        .iter()
        .map(|topic| (topic.shape, shares_so_far(members, topic)))
        .collect();
    // Topics with few subscribers leave the least choice.
    shares.sort_by_key(|(_, shares)| shares.len());
    let mut loads = vec![0; members.len()];
    for share in shares.iter().flat_map(|(_, shares)| shares) {
        loads[share.member] += share.count;
    }
    for (shape, shares) in &mut shares {
        share_out_unassigned(shape.partitions, shares, &mut loads);
    }
    balance(&mut shares, &mut loads);

    let mut targets = vec![Partitions::new(); members.len()];
    for (shape, shares) in &mut shares {
        choose_partitions(*shape, shares, members, catalog);
        for share in shares {
            targets[share.member].extend(share.before.drain(..));
        }
    }
    targets
}

fn shares_so_far(members: &[Subscriber<'_>], topic: &SubscribedTopic) -> Vec<Share> {
    let key = |partition| OffsetKey {
        topic: topic.shape.id,
        partition,
    };
    let share = |&member: &usize| {
        let before = members[member].before.range(key(0)..key(i32::MAX)).copied();
        let before: Vec<_> = before
            .filter(|held| topic.shape.has(held.partition))
            .collect();
        Share {
            member,
            count: before.len(),
            before,
        }
    };
    topic.subscribers.iter().map(share).collect()
}

/// Loads and indexes of shares, the lowest load first.
fn least_loaded(shares: &[Share], loads: &[usize]) -> BinaryHeap<Reverse<(usize, usize)>> {
    shares
        .iter()
        .enumerate()
        .map(|(at, it)| Reverse((loads[it.member], at)))
        .collect()
}

fn share_out_unassigned(partitions: usize, shares: &mut [Share], loads: &mut [usize]) {
    let assigned: usize = shares.iter().map(|it| it.count).sum();
    let mut receivers = least_loaded(shares, loads);
    for _ in assigned..partitions {
        let mut least = receivers.peek_mut().expect("a topic has subscribers");
        let Reverse((load, at)) = &mut *least;
        *load += 1;
        shares[*at].count += 1;
        loads[shares[*at].member] += 1;
    }
}

fn balance(topics: &mut [(TopicShape, Vec<Share>)], loads: &mut [usize]) {
    let all = loads.iter().sum::<usize>();
    let members = loads.len().max(1);
    let mut pass = |keep| {
        let moves = topics
            .iter_mut()
            .map(|(_, shares)| even_out(shares, loads, keep));
        moves.sum::<usize>()
    };
    // Members above the average give first, so that none gives a partition of one topic and then needs one of another.
    pass(all.div_ceil(members));
    pass(all / members);
    for _ in 0..PASSES_MAX {
        if pass(0) == 0 {
            break;
        }
    }
}

/// Moves partitions of one topic from the highest loads above `keep` to the lowest. Returns how many.
fn even_out(shares: &mut [Share], loads: &mut [usize], keep: usize) -> usize {
    let holders = shares.iter().enumerate().filter(|(_, it)| it.count > 0);
    let mut donors: BinaryHeap<_> = holders.map(|(at, it)| (loads[it.member], at)).collect();
    let mut receivers = least_loaded(shares, loads);
    let mut moves = 0;
    // The highest load only falls and the lowest only rises, so outdated entries end the loop before they are used.
    while let (Some((most, from)), Some(Reverse((least, to)))) = (donors.pop(), receivers.pop())
        && most > keep.max(least + 1)
    {
        shares[from].count -= 1;
        shares[to].count += 1;
        (loads[shares[from].member], loads[shares[to].member]) = (most - 1, least + 1);
        donors.extend((shares[from].count > 0).then_some((most - 1, from)));
        receivers.extend([Reverse((least + 1, to)), Reverse((most - 1, from))]);
        moves += 1;
    }
    moves
}

/// Changes the partitions of each share until they are as many as its count.
fn choose_partitions(
    shape: TopicShape,
    shares: &mut [Share],
    members: &[Subscriber<'_>],
    catalog: &dyn Catalog,
) {
    let mut free: Partitions = shape.keys().collect();
    for share in &mut *shares {
        if let Some(rack) = members[share.member]
            .rack
            .filter(|_| share.before.len() > share.count)
        {
            share
                .before
                .sort_by_cached_key(|key| !catalog.racks(*key).contains(&rack));
        }
        share.before.truncate(share.count);
        share.before.retain(|key| free.remove(key));
    }
    if shares.iter().any(|it| members[it.member].rack.is_some()) {
        take_near(&mut free, shares, members, catalog);
    }
    for share in shares {
        let missing = share.count - share.before.len();
        share
            .before
            .extend(std::iter::from_fn(|| free.pop_first()).take(missing));
    }
}

/// Fills the shares with free partitions that have a replica in the rack of their member.
fn take_near(
    free: &mut Partitions,
    shares: &mut [Share],
    members: &[Subscriber<'_>],
    catalog: &dyn Catalog,
) {
    let mut by_rack = BTreeMap::<&str, Vec<OffsetKey>>::new();
    for key in free.iter().rev() {
        for rack in catalog.racks(*key) {
            by_rack.entry(rack).or_default().push(*key);
        }
    }
    for share in shares {
        if let Some(near) = members[share.member]
            .rack
            .and_then(|rack| by_rack.get_mut(rack))
        {
            let missing = share.count - share.before.len();
            share.before.extend(
                std::iter::from_fn(|| near.pop())
                    .filter(|key| free.remove(key))
                    .take(missing),
            );
        }
    }
}
