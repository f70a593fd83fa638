//! Identifies the operator behind a gRPC call.

use tonic::{Request, Status};

use crate::api::{
    document::FORMAT,
    operator,
    service::{Asker, Call, asker},
};

/// The operator and the call. A client of another interface version is refused.
pub(super) fn identify(request: Request<Call>, has_tls: bool) -> Result<(Asker, Call), Status> {
    let owner =
        request.peer_certs().and_then(|chain| chain.first().and_then(|leaf| operator::owner(leaf)));
    let mut call = request.into_inner();
    let caller = call.caller().take().unwrap_or_default();
    if caller.format != FORMAT {
        return Err(Status::failed_precondition(format!(
            "this manager (version {}) knows interface {FORMAT}, and was asked in {}: use the \
                 conclave of the managers' version; nothing was done",
            env!("CARGO_PKG_VERSION"),
            caller.format
        )));
    }
    let asker = match (has_tls, owner) {
        (false, _) if caller.forwarded => asker(&caller.on_behalf_of, true),
        (false, _) => asker(&caller.login, false),
        (true, None) => {
            let text = "wanted a client certificate with a common name, found none";
            return Err(Status::unauthenticated(text));
        }
        (true, Some(owner)) if caller.forwarded && owner.is_manager => {
            asker(&caller.on_behalf_of, true)
        }
        (true, Some(owner)) => asker(&owner.name, caller.forwarded),
    };
    Ok((asker, call))
}
