//! All client connections, in the order of their ids.
//!
//! Handling one request looks its connection up several times. So a connection keeps its index, and the index that was
//! looked up last is remembered.

use super::client::Client;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::RangeBounds;
use zkctl_proto::ids::ConnId;
use zkctl_proto::keyed_map::KeyedMap;

#[derive(Debug)]
pub(super) struct ClientTable {
    /// Indices into `clients`, for requests.
    places: KeyedMap<ConnId, usize>,
    /// The same indices, for lists.
    ordered: BTreeMap<ConnId, usize>,
    clients: Vec<Option<Client>>,
    free: Vec<usize>,
    last: Cell<Option<(ConnId, usize)>>,
}

impl ClientTable {
    pub(super) fn new(seed: u64) -> ClientTable {
        ClientTable {
            places: KeyedMap::new(seed),
            ordered: BTreeMap::new(),
            clients: Vec::new(),
            free: Vec::new(),
            last: Cell::new(None),
        }
    }

    #[inline]
    fn place(&self, conn: &ConnId) -> Option<usize> {
        match self.last.get() {
            Some((last, place)) if last == *conn => Some(place),
            _ => self.look_up(conn),
        }
    }

    #[inline(never)]
    fn look_up(&self, conn: &ConnId) -> Option<usize> {
        let place = *self.places.get(conn)?;
        self.last.set(Some((*conn, place)));
        Some(place)
    }

    #[inline]
    pub(super) fn get(&self, conn: &ConnId) -> Option<&Client> {
        self.clients[self.place(conn)?].as_ref()
    }

    #[inline]
    pub(super) fn get_mut(&mut self, conn: &ConnId) -> Option<&mut Client> {
        let place = self.place(conn)?;
        self.clients[place].as_mut()
    }

    /// The runtime uses no id twice.
    pub(super) fn insert(&mut self, conn: ConnId, client: Client) {
        let place = self.free.pop().unwrap_or_else(|| {
            self.clients.push(None);
            self.clients.len() - 1
        });
        self.clients[place] = Some(client);
        self.places.insert(conn, place);
        self.ordered.insert(conn, place);
    }

    pub(super) fn remove(&mut self, conn: &ConnId) -> Option<Client> {
        let place = self.places.remove(conn)?;
        self.ordered.remove(conn);
        self.last.set(None);
        self.free.push(place);
        self.clients[place].take()
    }

    pub(super) fn len(&self) -> usize {
        self.places.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &ConnId> {
        self.ordered.keys()
    }

    pub(super) fn range(&self, conns: impl RangeBounds<ConnId>) -> impl Iterator<Item = (&ConnId, &Client)> {
        self.ordered.range(conns).filter_map(|(conn, place)| Some((conn, self.clients[*place].as_ref()?)))
    }

    /// In no particular order.
    pub(super) fn values_mut(&mut self) -> impl Iterator<Item = &mut Client> {
        self.clients.iter_mut().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{IpAddr, Ipv4Addr};
    use zkctl_proto::time::Millis;

    #[test]
    fn a_place_that_is_used_again_belongs_to_the_new_connection() {
        let client = |port| Client::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port, false, Millis(0));
        let mut table = ClientTable::new(1);
        (1..=3).for_each(|id| table.insert(ConnId(id), client(id as u16)));
        assert_eq!(table.get(&ConnId(2)).unwrap().port, 2);
        assert_eq!(table.remove(&ConnId(2)).unwrap().port, 2);
        assert!(table.get(&ConnId(2)).is_none() && table.remove(&ConnId(2)).is_none());
        table.insert(ConnId(9), client(9));
        assert!(table.get(&ConnId(2)).is_none() && table.get_mut(&ConnId(9)).unwrap().port == 9);
        assert_eq!((table.clients.len(), table.len()), (3, 3));
        assert!(table.range(..).map(|(conn, client)| (conn.0, client.port)).eq([(1, 1), (3, 3), (9, 9)]));
    }
}
