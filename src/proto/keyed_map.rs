//! A hash map that takes its seed as an argument and cannot be iterated: the core never depends on hash order, and
//! clients cannot aim for collisions.

use foldhash::quality::FixedState;
use hashbrown::HashMap;
use std::hash::Hash;

#[derive(Clone, Debug)]
pub struct KeyedMap<K, V> {
    map: HashMap<K, V, FixedState>,
}

impl<K: Eq + Hash, V> KeyedMap<K, V> {
    pub fn new(seed: u64) -> Self {
        KeyedMap { map: HashMap::with_hasher(FixedState::with_seed(seed)) }
    }

    pub fn get(&self, key: &K) -> Option<&V> {
        self.map.get(key)
    }

    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.map.get_mut(key)
    }

    /// Returns the previous value of the key.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        self.map.insert(key, value)
    }

    pub fn remove(&mut self, key: &K) -> Option<V> {
        self.map.remove(key)
    }

    pub fn contains(&self, key: &K) -> bool {
        self.map.contains_key(key)
    }

    pub fn get_or_insert_with(&mut self, key: K, make: impl FnOnce() -> V) -> &mut V {
        self.map.entry(key).or_insert_with(make)
    }

    pub fn len(&self) -> usize {
        self.map.len()
    }

    pub fn is_empty(&self) -> bool {
        self.map.is_empty()
    }
}
