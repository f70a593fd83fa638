//! The port behind which every `[[publisher]]` stands.

use std::future::Future;

use crate::model::{Mono, PublishError, PublishOrder, PublisherFault, Reading, Stamp};

/// Reads and writes the destinations of publishers. Each call returns by its deadline.
pub trait Destinations: Send + Sync {
    /// Reads the epoch record and the entries, and renders the order's listing in the same form.
    ///
    /// # Errors
    /// The destination could not be read.
    fn read(
        &self,
        order: &PublishOrder,
        deadline: Mono,
    ) -> impl Future<Output = Result<Reading, PublishError>> + Send;

    /// Writes the listing and `stamp` in one atomic change, if the epoch record is unchanged since `reading`.
    ///
    /// # Errors
    /// [`PublishError::conflict`] if the record has changed. After another error the write may still take effect.
    fn write(
        &self,
        order: &PublishOrder,
        reading: &Reading,
        stamp: &Stamp,
        deadline: Mono,
    ) -> impl Future<Output = Result<(), PublishError>> + Send;

    /// The number of connections to the primary that clients of a proxy are using.
    ///
    /// # Errors
    /// The destination could not be read.
    fn connections_in_use(
        &self,
        order: &PublishOrder,
        deadline: Mono,
    ) -> impl Future<Output = Result<u64, PublishError>> + Send;
}

impl<D: Destinations> Destinations for &D {
    async fn read(&self, order: &PublishOrder, deadline: Mono) -> Result<Reading, PublishError> {
        D::read(self, order, deadline).await
    }

    async fn write(
        &self,
        order: &PublishOrder,
        reading: &Reading,
        stamp: &Stamp,
        deadline: Mono,
    ) -> Result<(), PublishError> {
        D::write(self, order, reading, stamp, deadline).await
    }

    async fn connections_in_use(
        &self,
        order: &PublishOrder,
        deadline: Mono,
    ) -> Result<u64, PublishError> {
        D::connections_in_use(self, order, deadline).await
    }
}

/// The port of a program that has no adapters for publishers. Every call fails.
pub(super) struct Unsupported;

fn unsupported<T>() -> Result<T, PublishError> {
    Err(PublisherFault::Failed.because("this program has no adapters for publishers"))
}

impl Destinations for Unsupported {
    async fn read(&self, _: &PublishOrder, _: Mono) -> Result<Reading, PublishError> {
        unsupported()
    }

    async fn write(
        &self,
        _: &PublishOrder,
        _: &Reading,
        _: &Stamp,
        _: Mono,
    ) -> Result<(), PublishError> {
        unsupported()
    }

    async fn connections_in_use(&self, _: &PublishOrder, _: Mono) -> Result<u64, PublishError> {
        unsupported()
    }
}
