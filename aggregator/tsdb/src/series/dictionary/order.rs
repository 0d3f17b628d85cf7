//! A sorted list of positions. It is split into pages, so that an insertion moves kilobytes rather than megabytes.

const PAGE_MAX: usize = 1_024;

/// Positions in an order that the caller defines. No page is empty.
#[derive(Clone, Debug, Default)]
pub(crate) struct Order(Vec<Vec<u32>>);

/// A page and an offset in it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Point(usize, usize);

impl Order {
    /// Splits sorted positions into pages.
    pub(crate) fn new(sorted: &[u32]) -> Order {
        Order(sorted.chunks(PAGE_MAX).map(<[u32]>::to_vec).collect())
    }

    /// The point after all positions that satisfy `is_before`.
    pub(crate) fn partition_point(&self, is_before: impl Fn(&u32) -> bool) -> Point {
        let page = self.0.partition_point(|page| page.last().is_some_and(&is_before));
        let page = page.min(self.0.len().saturating_sub(1));
        Point(page, self.0.get(page).map_or(0, |page| page.partition_point(is_before)))
    }

    /// The positions from a point on.
    pub(crate) fn since(&self, Point(page, offset): Point) -> impl Iterator<Item = u32> {
        let first = self.0.get(page).and_then(|page| page.get(offset..)).unwrap_or_default();
        first.iter().chain(self.0.iter().skip(page + 1).flatten()).copied()
    }

    /// Inserts a position at a point.
    pub(crate) fn insert(&mut self, Point(at, offset): Point, position: u32) {
        let Some(page) = self.0.get_mut(at) else { return self.0.push(vec![position]) };
        page.insert(offset, position);
        if page.len() >= PAGE_MAX {
            let upper = page.split_off(PAGE_MAX / 2);
            page.shrink_to_fit();
            self.0.insert(at + 1, upper);
        }
    }

    /// A copy in which each position is replaced by its entry in `moved`, or dropped.
    pub(crate) fn moved(&self, moved: &[Option<u32>]) -> Order {
        let kept = self.0.iter().flatten().filter_map(|position| *moved.get(*position as usize)?);
        Order::new(&kept.collect::<Vec<_>>())
    }
}
