//! The size of the database and of the application.

use std::time::Duration;

#[derive(Clone, Copy)]
pub struct Load {
    /// Each of these schemas has 100 tables.
    pub tenants: u32,
    /// The connections of the application's pool.
    pub pool: u32,
    /// Each of the heavy writer's two connections changes 200 rows in this interval.
    pub heavy_interval: Duration,
}

impl Load {
    /// The load of a year. It needs two idle cores.
    pub const HEAVY: Self =
        Self { tenants: 30, pool: 1000, heavy_interval: Duration::from_millis(200) };

    /// The load of a case that runs beside another case.
    pub const LIGHT: Self = Self { tenants: 0, pool: 10, heavy_interval: Duration::from_secs(2) };
}
