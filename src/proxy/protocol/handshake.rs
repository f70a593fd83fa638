//! The server's greeting, and the client's answer to it.

use super::{Malformed, Reader, put_text};

pub(crate) const CONNECT_WITH_DB: u32 = 1 << 3;
pub(crate) const COMPRESS: u32 = 1 << 5;
pub(crate) const PROTOCOL_41: u32 = 1 << 9;
pub(crate) const SSL: u32 = 1 << 11;
pub(crate) const SECURE_CONNECTION: u32 = 1 << 15;
pub(crate) const MULTI_STATEMENTS: u32 = 1 << 16;
pub(crate) const PLUGIN_AUTH: u32 = 1 << 19;
pub(crate) const CONNECT_ATTRS: u32 = 1 << 20;
pub(crate) const LONG_AUTH_DATA: u32 = 1 << 21;
pub(crate) const SESSION_TRACK: u32 = 1 << 23;
pub(crate) const DEPRECATE_EOF: u32 = 1 << 24;

/// The capabilities that the proxy understands. The higher ones change the layout of commands or results.
pub(crate) const RELAYED: u32 = (DEPRECATE_EOF << 1) - 1;

pub(crate) const CACHING_SHA2: &[u8] = b"caching_sha2_password";

/// The largest packet of a login.
pub(crate) const LOGIN_PACKET: usize = 128 << 10;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Greeting {
    pub(crate) version: Vec<u8>,
    pub(crate) id: u32,
    /// Twenty bytes.
    pub(crate) nonce: Vec<u8>,
    pub(crate) capabilities: u32,
    pub(crate) collation: u8,
    pub(crate) status: u16,
    pub(crate) plugin: Vec<u8>,
}

impl Greeting {
    pub(crate) fn parse(packet: &[u8]) -> Result<Self, Malformed> {
        let mut packet = Reader(packet);
        if packet.u8()? != 10 {
            return Err(Malformed);
        }
        let (version, id, first) = (packet.until_zero().to_vec(), packet.u32()?, packet.take(9)?);
        let (low, collation, status, high) =
            (packet.u16()?, packet.u8()?, packet.u16()?, packet.u16()?);
        let length = usize::from(packet.u8()?).saturating_sub(8).max(13);
        packet.take(10)?;
        let nonce = [&first[..8], &packet.take(length)?[..12]].concat();
        let capabilities = u32::from(low) | u32::from(high) << 16;
        Ok(Self {
            version,
            id,
            nonce,
            capabilities,
            collation,
            status,
            plugin: packet.until_zero().to_vec(),
        })
    }

    /// MariaDB's further capabilities stay zero.
    pub(crate) fn packet(&self) -> Vec<u8> {
        let ((first, second), flags) = (self.nonce.split_at(8), self.capabilities.to_le_bytes());
        let (id, status) = (self.id.to_le_bytes(), self.status.to_le_bytes());
        let head: [&[u8]; 7] = [&[10], &self.version, &[0], &id, first, &[0], &flags[..2]];
        let tail: [&[u8]; 9] = [
            &[self.collation],
            &status,
            &flags[2..],
            &[21],
            &[0; 10],
            second,
            &[0],
            &self.plugin,
            &[0],
        ];
        [head.concat(), tail.concat()].concat()
    }
}

/// A client's login, from its answer to the greeting or from `COM_CHANGE_USER`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Login {
    pub(crate) capabilities: u32,
    pub(crate) max_packet: u32,
    pub(crate) collation: u16,
    pub(crate) user: Vec<u8>,
    /// The plugin's first message.
    pub(crate) proof: Vec<u8>,
    pub(crate) database: Vec<u8>,
    pub(crate) plugin: Vec<u8>,
    pub(crate) attributes: Vec<u8>,
}

/// The length of a request for TLS, which is also the start of a login.
const HEAD: usize = 32;

pub(crate) fn asks_for_tls(packet: &[u8]) -> bool {
    packet.len() == HEAD && Reader(packet).u32().is_ok_and(|flags| flags & SSL != 0)
}

impl Login {
    /// `offered` are the capabilities of the greeting.
    pub(crate) fn parse(packet: &[u8], offered: u32) -> Result<Self, Malformed> {
        let mut packet = Reader(packet);
        let (capabilities, max_packet, collation) =
            (packet.u32()? & offered, packet.u32()?, packet.u8()?.into());
        packet.take(23)?;
        if capabilities & PROTOCOL_41 == 0 {
            return Err(Malformed);
        }
        let user = packet.until_zero().to_vec();
        let proof = match capabilities & LONG_AUTH_DATA {
            0 => short_text(&mut packet)?,
            _ => packet.text()?,
        };
        let database = if capabilities & CONNECT_WITH_DB == 0 { &[] } else { packet.until_zero() };
        let (proof, database) = (proof.to_vec(), database.to_vec());
        Self { capabilities, max_packet, collation, user, proof, database, ..Self::default() }
            .with_tail(packet)
    }

    /// The login after a `COM_CHANGE_USER` with these bytes behind its first one.
    pub(crate) fn changed(&self, packet: &[u8]) -> Result<Self, Malformed> {
        let mut packet = Reader(packet);
        let (user, proof) = (packet.until_zero().to_vec(), short_text(&mut packet)?.to_vec());
        let (database, collation) =
            (packet.until_zero().to_vec(), packet.u16().unwrap_or(self.collation));
        Self { user, proof, database, collation, plugin: Vec::new(), ..self.clone() }
            .with_tail(packet)
    }

    fn with_tail(mut self, mut packet: Reader<'_>) -> Result<Self, Malformed> {
        if self.has(PLUGIN_AUTH) {
            self.plugin = packet.until_zero().to_vec();
        }
        if self.has(CONNECT_ATTRS) && !packet.0.is_empty() {
            self.attributes = packet.text()?.to_vec();
        }
        Ok(self)
    }

    fn pairs(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let mut rest = Reader(&self.attributes);
        std::iter::from_fn(move || rest.text().ok().zip(rest.text().ok()))
    }

    /// The name of the client's driver.
    pub(crate) fn driver(&self) -> &[u8] {
        self.attribute(b"_client_name")
    }

    /// Empty: the client has sent no such attribute.
    pub(crate) fn attribute(&self, wanted: &[u8]) -> &[u8] {
        self.pairs().find(|(name, _)| *name == wanted).map_or(&[], |(_, value)| value)
    }

    /// Replaces an attribute. It comes first, because the server cuts a long list off.
    pub(crate) fn set_attribute(&mut self, name: &[u8], value: &[u8]) {
        let mut all = Vec::new();
        let others = self.pairs().filter(|(it, _)| !it.trim_ascii().eq_ignore_ascii_case(name));
        for (name, value) in [(name, value)].into_iter().chain(others) {
            put_text(&mut all, name);
            put_text(&mut all, value);
        }
        self.attributes = all;
    }

    pub(crate) fn has(&self, capability: u32) -> bool {
        self.capabilities & capability != 0
    }

    /// The request for TLS. A login has room only for collations up to 255, and zero stands for the server's default.
    pub(crate) fn head(&self) -> Vec<u8> {
        let collation = [u8::try_from(self.collation).unwrap_or(0)];
        [&self.capabilities.to_le_bytes()[..], &self.max_packet.to_le_bytes(), &collation, &[0; 23]]
            .concat()
    }

    /// The proof must be shorter than 251 bytes, where both encodings of its length agree.
    pub(crate) fn packet(&self) -> Vec<u8> {
        let mut out = [&self.head()[..], &self.user, &[0]].concat();
        put_text(&mut out, &self.proof);
        for (capability, text) in [(CONNECT_WITH_DB, &self.database), (PLUGIN_AUTH, &self.plugin)] {
            if self.has(capability) {
                out.extend(text.iter().chain(&[0]));
            }
        }
        if self.has(CONNECT_ATTRS) {
            put_text(&mut out, &self.attributes);
        }
        out
    }
}

fn short_text<'a>(packet: &mut Reader<'a>) -> Result<&'a [u8], Malformed> {
    let length = packet.u8()?;
    packet.take(length.into())
}
