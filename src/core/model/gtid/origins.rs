//! The intervals of a set, by their origins. Probes and rules copy sets all the time, so the copies share their memory until one
//! of them changes.

use std::{
    collections::BTreeMap,
    fmt,
    ops::{Deref, DerefMut},
    sync::Arc,
};

use super::{Interval, Origin};

type Map = BTreeMap<Origin, Vec<Interval>>;

#[derive(Clone, Default)]
pub(super) struct Origins(Option<Arc<Map>>);

impl Deref for Origins {
    type Target = Map;

    fn deref(&self) -> &Map {
        static EMPTY: Map = Map::new();
        self.0.as_deref().unwrap_or(&EMPTY)
    }
}

impl DerefMut for Origins {
    fn deref_mut(&mut self) -> &mut Map {
        Arc::make_mut(self.0.get_or_insert_default())
    }
}

impl FromIterator<(Origin, Vec<Interval>)> for Origins {
    fn from_iter<I: IntoIterator<Item = (Origin, Vec<Interval>)>>(all: I) -> Self {
        Self(Some(Map::from_iter(all)).filter(|it| !it.is_empty()).map(Arc::new))
    }
}

impl PartialEq for Origins {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq::<Map>(&**self, &**other) || **self == **other
    }
}

impl Eq for Origins {}

impl fmt::Debug for Origins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(f)
    }
}
