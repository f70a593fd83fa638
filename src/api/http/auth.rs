//! Identifies the caller of an HTTP request, and refuses a change that another site's page asks for.

use std::{net::IpAddr, sync::Arc};

use axum::{
    extract::FromRequestParts,
    http::{HeaderMap, Method, StatusCode, header, request::Parts, uri::Authority},
};

use super::{Site, error::HttpError};
use crate::{
    api::{
        handle::ManagerHandle,
        service::{ApiError, Asker, asker},
    },
    tls::{Holder, Rights},
};

/// The certificate that the client showed in the TLS handshake.
#[derive(Clone)]
pub(super) struct ClientCertificate(pub(super) Option<Holder>);

/// What a request offers as proof of its caller.
#[derive(Clone)]
pub(super) enum Credential {
    Token(String),
    Certificate(Holder),
    None,
}

/// The caller of a request.
pub(super) struct Caller {
    pub(super) asker: Asker,
    pub(super) credential: Credential,
}

impl<D: ManagerHandle> Site<D> {
    pub(super) fn identify(&self, credential: &Credential) -> Result<Asker, ApiError> {
        match (credential, self.anonymous) {
            (Credential::Token(token), _) => self.service.token_holder(token),
            (Credential::Certificate(holder), _) => Ok(Asker { certificate: Some(holder.clone()), ..asker(&holder.name, false, holder.rights.clone()) }),
            (Credential::None, Some(role)) => Ok(asker("anonymous", false, Rights::Role(role))),
            (Credential::None, None) => Err(self.service.unauthenticated("send the header \"Authorization: Bearer TOKEN\"; an admin makes a token with: conclave token create NAME")),
        }
    }
}

impl<D: ManagerHandle> FromRequestParts<Arc<Site<D>>> for Caller {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, site: &Arc<Site<D>>) -> Result<Self, HttpError> {
        let certificate = parts.extensions.get::<ClientCertificate>().and_then(|it| it.0.clone());
        let credential = match parts.headers.get(header::AUTHORIZATION) {
            Some(value) => {
                let words = value.to_str().ok().and_then(|it| it.split_once(' '));
                let token = words.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
                Credential::Token(token.map_or("", |(_, token)| token.trim()).to_owned())
            }
            None => certificate.map_or(Credential::None, Credential::Certificate),
        };
        let asker = site.identify(&credential)?;
        if parts.method == Method::POST && is_cross_site(&parts.headers, &credential) {
            let message = "a page of another site may not ask for a change. Without a token or a certificate, open the page by the manager's IP address or as localhost";
            return Err(HttpError::new(StatusCode::FORBIDDEN, "cross_site", message));
        }
        Ok(Self { asker, credential })
    }
}

/// A browser sends `Origin` with every POST. It adds a certificate by itself, but never a token.
fn is_cross_site(headers: &HeaderMap, credential: &Credential) -> bool {
    let text = |name| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    let (Some(origin), host) = (text(header::ORIGIN), text(header::HOST)) else { return false };
    let is_own = host.is_some() && origin.split_once("://").map(|(_, rest)| rest) == host;
    // Another site can point its own DNS name at this manager. The origin is then the same as the host.
    let is_fixed = host.and_then(|it| it.parse::<Authority>().ok()).is_some_and(|it| {
        it.host() == "localhost" || it.host().trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
    });
    match credential {
        Credential::Token(_) => false,
        Credential::Certificate(_) => !is_own,
        Credential::None => !is_own || !is_fixed,
    }
}
