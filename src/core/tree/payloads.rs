//! The names and data of znodes, packed into pages.
//!
//! An allocation for each znode would cost 16 bytes for pointer and length, and be rounded up by as much as a quarter.
//! Here a page is divided into cells of one size, and 8 bytes locate a cell. A long payload has a page of its own. Empty
//! pages are freed, except one of each cell size. Scattered deletes empty no page, so `arena` then has the payloads relocated.

use super::blocks::{Blocks, PLAIN_BLOCK, block_size};

/// Bytes in a page of cells.
const PAGE: usize = PLAIN_BLOCK;
/// Cell sizes are multiples of this.
const GRAIN: usize = 8;
/// The longest payload in a cell.
const CELL_MAX: usize = 2048;
/// The longest name in a cell.
const NAME_MAX: usize = 255;
/// `Payload::len` of a payload that has its own page.
const WHOLE_PAGE: usize = 0xfff;
/// The end of a page's list of free cells.
const NO_CELL: u16 = u16::MAX;
/// The bytes that it takes to keep track of a page.
const PAGE_OVERHEAD: usize = 32;
/// A page with no more free bytes than this is not worth emptying.
const FREE_IN_DENSE_PAGE: usize = PAGE / 32;

/// Where a name, followed by data, is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Payload {
    page: u32,
    /// From the highest bit: the offset in grains (12 bits), the length (12), the name's length (8).
    bits: u32,
}

const _: () = assert!(PAGE / GRAIN <= 1 << 12 && CELL_MAX < WHOLE_PAGE);

impl Payload {
    fn new(page: u32, offset: usize, len: usize, name_len: usize) -> Payload {
        Payload { page, bits: ((offset / GRAIN) << 20 | len << 8 | name_len) as u32 }
    }

    fn offset(self) -> usize {
        (self.bits >> 20) as usize * GRAIN
    }

    fn len(self) -> usize {
        (self.bits >> 8) as usize & WHOLE_PAGE
    }

    /// 0 if it has a page of its own.
    pub(super) fn len_in_cell(self) -> usize {
        if self.len() == WHOLE_PAGE { 0 } else { self.len() }
    }

    fn name_len(self) -> usize {
        self.bits as usize & NAME_MAX
    }
}

#[derive(Clone, Copy)]
struct Page {
    /// Of a page of cells: its position in `Payloads::open`, if it is there. Otherwise the length of the name.
    position_or_name_len: u32,
    used_cells: u16,
    /// Offset of the first free cell, whose first two bytes are the offset of the next. If there is none, the cells in use
    /// are the first ones of the page.
    free_cell: u16,
}

impl Page {
    fn new(name_len: usize) -> Page {
        Page { position_or_name_len: name_len as u32, used_cells: 0, free_cell: NO_CELL }
    }

    fn is_full(self, cell: usize) -> bool {
        (usize::from(self.used_cells) + 1) * cell > PAGE
    }
}

/// The size of the cell for `len` bytes: the largest of which as many fit into a page.
fn cell_size(len: usize) -> usize {
    let cells = PAGE as u32 / len.max(1).next_multiple_of(GRAIN) as u32;
    (PAGE as u32 / cells) as usize / GRAIN * GRAIN
}

/// The memory of a page of its own.
pub(super) fn allocated(len: usize) -> u64 {
    (block_size(len) + PAGE_OVERHEAD) as u64
}

pub(super) struct Payloads {
    pages: Blocks<Page>,
    /// The pages that have a free cell, by cell size in grains. The last one is filled first.
    open: Vec<Vec<u32>>,
    /// The memory of all payloads. Free cells do not count.
    pub(super) used_bytes: u64,
    /// The memory of the free cells.
    pub(super) free_bytes: u64,
}

impl Payloads {
    pub(super) fn new() -> Payloads {
        let open = vec![Vec::new(); CELL_MAX / GRAIN + 1];
        Payloads { pages: Blocks::new(), open, used_bytes: 0, free_bytes: 0 }
    }

    /// The name and the data.
    #[inline]
    pub(super) fn get(&self, payload: Payload) -> (&[u8], &[u8]) {
        let (page, bytes) = self.pages.get(payload.page);
        match payload.len() {
            WHOLE_PAGE => bytes.split_at(page.position_or_name_len as usize),
            len => bytes[payload.offset()..][..len].split_at(payload.name_len()),
        }
    }

    pub(super) fn add(&mut self, name: &[u8], data: &[u8]) -> Payload {
        let len = name.len() + data.len();
        let payload = if len > CELL_MAX || name.len() > NAME_MAX {
            self.used_bytes += allocated(len);
            Payload::new(self.pages.add(Page::new(name.len()), len), 0, WHOLE_PAGE, 0)
        } else {
            self.take_cell(len, name.len())
        };
        let bytes = &mut self.pages.get_mut(payload.page).1[payload.offset()..][..len];
        bytes[..name.len()].copy_from_slice(name);
        bytes[name.len()..].copy_from_slice(data);
        payload
    }

    fn take_cell(&mut self, len: usize, name_len: usize) -> Payload {
        let cell = cell_size(len);
        let open = &mut self.open[cell / GRAIN];
        if open.is_empty() {
            open.push(self.pages.add(Page::new(0), PAGE));
            self.free_bytes += (PAGE / cell * cell) as u64;
        }
        self.used_bytes += cell as u64;
        self.free_bytes -= cell as u64;
        let number = open[open.len() - 1];
        let (page, bytes) = self.pages.get_mut(number);
        let mut offset = usize::from(page.free_cell);
        if page.free_cell == NO_CELL {
            offset = usize::from(page.used_cells) * cell;
        } else {
            page.free_cell = u16::from_le_bytes([bytes[offset], bytes[offset + 1]]);
        }
        page.used_cells += 1;
        if page.is_full(cell) {
            open.pop();
        }
        Payload::new(number, offset, len, name_len)
    }

    /// Replaces the data, and returns where the payload is from now on.
    pub(super) fn set_data(&mut self, payload: Payload, data: &[u8]) -> Payload {
        let (name, old) = self.get(payload);
        let (name_len, old_len, len) = (name.len(), name.len() + old.len(), name.len() + data.len());
        let kept = if len == old_len {
            payload
        } else if payload.len() == WHOLE_PAGE && block_size(len) == block_size(old_len) {
            self.pages.set_len(payload.page, len);
            payload
        } else if payload.len().max(len) <= CELL_MAX && cell_size(len) == cell_size(old_len) {
            Payload::new(payload.page, payload.offset(), len, name_len)
        } else {
            let name = name.to_vec();
            self.remove(payload);
            return self.add(&name, data);
        };
        self.pages.get_mut(kept.page).1[kept.offset() + name_len..][..data.len()].copy_from_slice(data);
        kept
    }

    pub(super) fn remove(&mut self, payload: Payload) {
        let (page, bytes) = self.pages.get_mut(payload.page);
        if payload.len() == WHOLE_PAGE {
            self.used_bytes -= allocated(bytes.len());
            return self.pages.remove(payload.page);
        }
        let cell = cell_size(payload.len());
        self.used_bytes -= cell as u64;
        self.free_bytes += cell as u64;
        let open = &mut self.open[cell / GRAIN];
        if page.is_full(cell) {
            page.position_or_name_len = open.len() as u32;
            open.push(payload.page);
        }
        bytes[payload.offset()..][..2].copy_from_slice(&page.free_cell.to_le_bytes());
        page.free_cell = payload.offset() as u16;
        page.used_cells -= 1;
        if page.used_cells > 0 || open.len() == 1 {
            return;
        }
        let position = page.position_or_name_len;
        open.swap_remove(position as usize);
        if let Some(&moved) = open.get(position as usize) {
            self.pages.get_mut(moved).0.position_or_name_len = position;
        }
        self.free_bytes -= (PAGE / cell * cell) as u64;
        self.pages.remove(payload.page);
    }

    /// Moves a payload from a sparse page to the page that is being filled, and returns where it is from now on. Once that was
    /// done for every payload, the sparse pages are full or freed. `buffer` is scratch space.
    pub(super) fn relocate(&mut self, payload: Payload, buffer: &mut Vec<u8>) -> Payload {
        if payload.len() == WHOLE_PAGE {
            return payload;
        }
        let (cell, (page, bytes)) = (cell_size(payload.len()), self.pages.get(payload.page));
        let is_dense = page.is_full(cell) || PAGE - usize::from(page.used_cells) * cell <= FREE_IN_DENSE_PAGE;
        if is_dense || self.open[cell / GRAIN].last() == Some(&payload.page) {
            return payload;
        }
        bytes[payload.offset()..][..payload.len()].clone_into(buffer);
        let (name, data) = buffer.split_at(payload.name_len());
        let moved = self.add(name, data);
        self.remove(payload);
        moved
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn bytes(len: usize, seed: usize) -> Vec<u8> {
        [seed as u8, (seed >> 8) as u8, 0xff].repeat(len / 3 + 1)[..len].to_vec()
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]

        /// Lengths lie around the limits, and where a page has few cells.
        #[test]
        fn payloads_hold_what_vectors_hold(
            steps in prop::collection::vec(
                (0..6u8, any::<usize>(), prop_oneof![4 => 0..4usize, 1 => 254..258usize],
                 prop_oneof![1 => 0..20usize, 4 => 1900..2060usize, 1 => 4090..4100usize]),
                0..600,
            ),
        ) {
            let (mut payloads, mut model) = (Payloads::new(), Vec::<(Payload, Vec<u8>, Vec<u8>)>::new());
            for (step, pick, name_len, data_len) in steps {
                let (name, data) = (bytes(name_len, !pick), bytes(data_len, pick));
                match (step, pick.checked_rem(model.len())) {
                    (0, Some(at)) => payloads.remove(model.swap_remove(at).0),
                    (1 | 2, Some(at)) => (model[at].0, model[at].2) = (payloads.set_data(model[at].0, &data), data),
                    (3, Some(at)) => model[at].0 = payloads.relocate(model[at].0, &mut Vec::new()),
                    _ => model.push((payloads.add(&name, &data), name, data)),
                }
            }
            for (payload, name, data) in model {
                prop_assert_eq!(payloads.get(payload), (&name[..], &data[..]));
                payloads.remove(payload);
            }
            prop_assert!(payloads.open.iter().all(|open| open.len() <= 1));
            prop_assert_eq!(payloads.pages.len(), payloads.open.iter().flatten().count());
        }
    }

    #[test]
    fn a_cell_is_hardly_longer_than_its_payload() {
        for len in 0..=CELL_MAX {
            let cell = cell_size(len);
            assert!(len <= cell && cell <= CELL_MAX.min(len + GRAIN + len / 15), "{cell} bytes for {len}");
        }
    }

    #[test]
    fn churn_needs_no_new_pages() {
        let mut payloads = Payloads::new();
        let mut held: Vec<_> = (0..3000).map(|_| payloads.add(b"name", &[1; 100])).collect();
        let pages = payloads.pages.len();
        for step in 0..20_000 {
            payloads.remove(held.swap_remove(step * 7919 % held.len()));
            held.push(payloads.add(b"name", &[2; 100]));
        }
        assert_eq!(payloads.pages.len(), pages);
    }
}
