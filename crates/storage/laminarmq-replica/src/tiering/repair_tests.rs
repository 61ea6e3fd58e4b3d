//! A model of the pages in the bucket. A page with the wrong source has the wrong name: reads miss it, and the expiry deletes it.

use proptest::prelude::*;

use super::tests::{extension, page};
use super::*;
use crate::wire::Cursor;

const FAN_OUT: usize = 2;

#[derive(Clone, Copy, Debug)]
enum Step {
    /// Another history begins another source.
    Upload {
        history: u64,
        records: u64,
    },
    Evict {
        records: u64,
    },
    /// Deletes the evicted records.
    Trim,
    /// The loss of the page of this level that has the record at this distance from the local start.
    Lose {
        distance: u64,
        level: u8,
    },
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => (1..3_u64, 1..6_u64).prop_map(|(history, records)| Step::Upload { history, records }),
        2 => (1..4_u64).prop_map(|records| Step::Evict { records }),
        1 => Just(Step::Trim),
        3 => (0..8_u64, 1..5_u8).prop_map(|(distance, level)| Step::Lose { distance, level }),
    ]
}

struct StoredPage {
    owner: TierOwner,
    lower: Vec<PageRef>,
}

#[derive(Default)]
struct Model {
    tier: Tier,
    local_start: Offset,
    /// By the `random` of their references.
    pages: Vec<StoredPage>,
}

impl Model {
    fn store(&mut self, page: PageRef, owner: TierOwner, lower: Vec<PageRef>) -> PageRef {
        let random = self.pages.len() as u64;
        self.pages.push(StoredPage { owner, lower });
        PageRef { random, ..page }
    }

    fn stored(&self, page: &PageRef) -> &StoredPage {
        &self.pages[usize::try_from(page.random).unwrap()]
    }

    fn upload(&mut self, history: u64, records: u64) {
        let from = self.tier.end.max(self.local_start).get();
        let offsets = from..from + records;
        let mut next = extension(&self.tier, history, offsets.clone());
        let owner = next.source.owner;
        let mut new = next.pages.pop().unwrap();
        let mut lower = Vec::new();
        loop {
            let level = new.level;
            next.pages.push(self.store(new, owner, lower));
            let newest_first = next.pages.iter().rev();
            let siblings = newest_first.take_while(|page| page.level == level).count();
            if siblings < FAN_OUT {
                break;
            }
            lower = next.pages.split_off(next.pages.len() - siblings);
            new = PageRef {
                level: level + 1,
                ..page(lower[0].summary.offsets.start.get()..offsets.end)
            };
        }
        self.tier = self.tier.extended(&next, self.local_start).unwrap();
    }

    /// The pages below this one, as a reader sees them.
    fn load(&self, parent: &PageRef) -> Vec<PageRef> {
        let end = parent.summary.offsets.end;
        let lower = self.stored(parent).lower.iter();
        let used = lower.filter(|page| page.summary.offsets.start < end);
        let clip = |page: &PageRef| {
            if page.summary.offsets.end > end {
                page.clipped(end, 0)
            } else {
                page.clone()
            }
        };
        used.map(clip).collect()
    }

    fn repair(&mut self, first_lost: Offset, level: u8) {
        let (mut kept, mut pages) = (Vec::new(), self.tier.pages.clone());
        let lost = loop {
            let count = pages.partition_point(|page| page.summary.offsets.end <= first_lost);
            kept.extend_from_slice(&pages[..count]);
            if pages[count].level <= level {
                break &pages[count];
            }
            pages = self.load(&pages[count]);
        };
        if lost.summary.offsets.start < self.local_start {
            kept.push(lost.clipped(self.local_start, 0));
        }
        self.tier = self.tier.truncated(&kept, self.local_start).unwrap();
    }

    fn apply(&mut self, step: Step) {
        let after_local_start = |records| Offset(self.local_start.get() + records);
        match step {
            Step::Upload { history, records } => self.upload(history, records),
            Step::Evict { records } => {
                self.local_start = after_local_start(records)
                    .min(self.tier.end)
                    .max(self.local_start);
            }
            Step::Lose { distance, level } if after_local_start(distance) < self.tier.end => {
                self.repair(after_local_start(distance), level);
            }
            Step::Lose { .. } => {}
            Step::Trim => self.tier = self.tier.trimmed(self.local_start),
        }
    }

    fn check(&self, pages: &[PageRef]) {
        let is_used = |page: &&PageRef| page.summary.offsets.end > self.tier.start;
        for page in pages.iter().filter(is_used) {
            let source = self.tier.source_of_page(page).unwrap();
            assert_eq!(source.owner, self.stored(page).owner, "{page:?}");
            if page.level == 1 {
                assert!(page.written_end.is_none() || source.end == page.summary.offsets.end);
            }
            self.check(&self.load(page));
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn each_page_keeps_its_source_through_repairs(steps in prop::collection::vec(step(), 1..40)) {
        let mut model = Model::default();
        for step in steps {
            model.apply(step);
            model.check(&model.tier.pages);
            let mut bytes = Vec::new();
            model.tier.encode(&mut bytes);
            prop_assert_eq!(Tier::decode(&mut Cursor::new(&bytes)), Some(model.tier.clone()));
        }
    }
}
