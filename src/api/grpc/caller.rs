//! Identifies the operator behind a gRPC call.

use conclave_core::state::Role;
use tonic::{Request, Status};

use crate::{
    api::{
        document::FORMAT,
        operator,
        service::{Asker, Call, asker},
    },
    tls::Rights,
};

/// The operator and the call. A client of another interface version is refused.
pub(super) fn identify(request: Request<Call>, has_tls: bool) -> Result<(Asker, Call), Status> {
    let holder = operator::holder(&request);
    let mut call = request.into_inner();
    let caller = call.caller().take().unwrap_or_default();
    if caller.format != FORMAT {
        return Err(Status::failed_precondition(format!(
            "this manager (version {}) uses API version {FORMAT}, but the request uses {}; use a \
             conclave command of the same version as the managers; nothing was done",
            env!("CARGO_PKG_VERSION"),
            caller.format
        )));
    }
    let asker = match (has_tls, holder) {
        (false, _) if caller.forwarded => asker(&caller.on_behalf_of, true, Rights::Manager),
        (false, _) => asker(&caller.login, false, Rights::Role(Role::Admin)),
        (true, None) => {
            return Err(Status::unauthenticated(
                "this call needs a client certificate with a common name, and none was presented",
            ));
        }
        (true, Some(holder)) => {
            // The manager that passes a call on has checked the operator's role.
            let is_passed_on = caller.forwarded && holder.rights == Rights::Manager;
            let name = if is_passed_on { &caller.on_behalf_of } else { &holder.name };
            let named = asker(name, caller.forwarded, holder.rights.clone());
            Asker { certificate: Some(holder), ..named }
        }
    };
    Ok((asker, call))
}
