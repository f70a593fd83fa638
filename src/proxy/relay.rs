//! The mode that only relays bytes. The proxy sees no password, and cannot move a session.

use conclave_core::model::Listed;
use tokio::io::{self, AsyncReadExt, AsyncWriteExt, copy_bidirectional};

use crate::{
    accept::Peer,
    backend::dial,
    fault::{Fault, Side},
    registry::{Activity, Client, Entry},
    route::{Port, Route, Standing},
    session::first_server,
    shared::Shared,
    sql::Unmovable,
    wire::{Stream, Wire},
};

pub(crate) async fn serve(
    shared: &Shared,
    (port, entry): (Port, Entry),
    mut client: Box<dyn Stream>,
    mut peer: Peer,
) {
    let connect = |server: Listed| async move {
        Ok::<_, Fault>((dial(&server, shared.settings.wait).await?, server))
    };
    let (mut stream, server) = match first_server(shared, port, connect).await {
        Ok(found) => found,
        Err(fault) => return Wire::new(client, Side::Client).refuse(fault).await,
    };
    entry.set(Activity::Unmovable(Unmovable::Relayed));
    // A stopping proxy cannot see its transactions, and accepts connections while it waits for it.
    entry.set_busy(true);
    let is_over = |route: &Route| {
        shared.is_cut_off()
            || matches!(route.standing(port, &server), Standing::Gone | Standing::Unknown)
    };
    let copy = async {
        if peer.is_balancer(&shared.settings) {
            let mut greeting = Vec::with_capacity(1024);
            stream.read_buf(&mut greeting).await?;
            client.write_all(&greeting).await?;
            peer.read_header(&shared.settings, &mut client).await.map_err(io::Error::other)?;
            entry.introduce(Client { peer: Some(peer), ..Client::default() });
        }
        copy_bidirectional(&mut client, &mut stream).await
    };
    tokio::pin!(copy);
    // The route is checked before each batch of bytes.
    let mut routes = shared.routes.subscribe();
    let checked = std::future::poll_fn(|context| match is_over(&routes.borrow_and_update()) {
        true => std::task::Poll::Ready(None),
        false => copy.as_mut().poll(context).map(Some),
    });
    if shared.unless(is_over, checked).await.flatten().is_none() {
        shared.counters.lost.inc();
    }
}
