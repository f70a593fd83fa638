//! One connection, as a sequence of MySQL packets. A packet of 16 MiB or more takes several frames.

use std::{
    future::poll_fn,
    io,
    mem::MaybeUninit,
    pin::Pin,
    task::{Poll, ready},
    time::Duration,
};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};

use crate::{
    compression::Compression,
    fault::{Fault, Refusal, Side},
    memory::Share,
    protocol::FULL_FRAME,
};

/// The most bytes of one read, and the most that wait to be written while a result is relayed.
pub(crate) const CHUNK: usize = 32 << 10;

/// The largest buffer that an idle connection keeps.
const KEPT: usize = 4 << 10;

const HEADER: usize = 4;

pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Sync + Unpin> Stream for S {}

pub(crate) struct Wire {
    stream: Box<dyn Stream>,
    side: Side,
    input: Vec<u8>,
    consumed: usize,
    output: Vec<u8>,
    written: usize,
    /// The number of the next frame that is written.
    pub(crate) sequence: u8,
    /// A packet is written in part, so no other one may follow.
    is_inside_packet: bool,
    pub(crate) has_tls: bool,
    pub(crate) compression: Option<Box<Compression>>,
    /// So many bytes of `output` are in envelopes already.
    packed: usize,
}

impl Wire {
    pub(crate) fn new(stream: impl Stream + 'static, side: Side) -> Self {
        Self {
            stream: Box::new(stream),
            side,
            input: Vec::new(),
            consumed: 0,
            output: Vec::new(),
            written: 0,
            sequence: 0,
            is_inside_packet: false,
            has_tls: false,
            compression: None,
            packed: 0,
        }
    }

    /// Goes on over the TLS stream that `secure` makes. Unencrypted bytes that are still buffered are dropped.
    pub(crate) async fn secured<S: Stream + 'static, F: Future<Output = io::Result<S>>>(
        self,
        secure: impl FnOnce(Box<dyn Stream>) -> F,
    ) -> io::Result<Self> {
        let stream = secure(self.stream).await?;
        Ok(Self { sequence: self.sequence, has_tls: true, ..Self::new(stream, self.side) })
    }

    /// The connection itself, for bytes that precede the first packet.
    pub(crate) fn stream(&mut self) -> &mut Box<dyn Stream> {
        &mut self.stream
    }

    fn broken(&self, error: io::Error) -> Fault {
        // The text of rustls for this error links to its own manual.
        let is_closed = error.kind() == io::ErrorKind::UnexpectedEof;
        Fault::Broken(
            self.side,
            if is_closed {
                io::Error::new(error.kind(), "the connection was closed")
            } else {
                error
            },
        )
    }

    /// The received bytes that are not consumed yet.
    pub(crate) fn buffered(&self) -> &[u8] {
        &self.input[self.consumed..]
    }

    /// Consumes all buffered bytes, whatever their frames are.
    pub(crate) fn take_buffered(&mut self) -> &[u8] {
        let start = std::mem::replace(&mut self.consumed, self.input.len());
        &self.input[start..]
    }

    /// Queues a part of a packet of `total` bytes, of which `done` are queued already.
    pub(crate) fn queue_part(&mut self, (mut done, total): (usize, usize), mut part: &[u8]) {
        while !part.is_empty() {
            if done.is_multiple_of(FULL_FRAME) {
                self.put_header((total - done).min(FULL_FRAME));
            }
            let (now, later) = part.split_at(part.len().min(FULL_FRAME - done % FULL_FRAME));
            self.output.extend_from_slice(now);
            (done, part) = (done + now.len(), later);
            if done == total && total.is_multiple_of(FULL_FRAME) {
                self.put_header(0);
            }
        }
    }

    /// Waits for more bytes. It loses none if it is cancelled.
    pub(crate) async fn fill(&mut self) -> Result<(), Fault> {
        self.input.drain(..std::mem::take(&mut self.consumed));
        // The bytes pass through the stack, so that a waiting connection needs no buffer.
        let read = poll_fn(|context| {
            loop {
                if let Some(compression) = &mut self.compression
                    && compression.unpack(&mut self.input)?
                {
                    return Poll::Ready(Ok(()));
                }
                let mut chunk = [MaybeUninit::uninit(); CHUNK];
                let mut chunk = ReadBuf::uninit(&mut chunk);
                ready!(Pin::new(&mut self.stream).poll_read(context, &mut chunk))?;
                match (chunk.filled(), &mut self.compression) {
                    ([], _) => return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into())),
                    (bytes, Some(compression)) => compression.received.extend_from_slice(bytes),
                    (bytes, None) => {
                        self.input.extend_from_slice(bytes);
                        return Poll::Ready(Ok(()));
                    }
                }
            }
        });
        read.await.map_err(|error| self.broken(error))
    }

    /// Ends when the peer has disconnected. A peer that has sent further bytes counts as connected.
    pub(crate) async fn closed(&mut self) -> Fault {
        while self.buffered().is_empty() {
            if let Err(fault) = self.fill().await {
                return fault;
            }
        }
        std::future::pending().await
    }

    /// [`Wire::closed`], also after a few further bytes such as a `COM_QUIT`.
    pub(crate) async fn left(&mut self) {
        while self.buffered().len() < CHUNK {
            if self.fill().await.is_err() {
                return;
            }
        }
        std::future::pending().await
    }

    /// The length and the first byte of the next frame, once they have arrived.
    pub(crate) fn peek(&self) -> Option<(usize, Option<u8>)> {
        let ([low, middle, high, _], rest) = self.buffered().split_first_chunk::<HEADER>()?;
        match usize::from(*low) | usize::from(*middle) << 8 | usize::from(*high) << 16 {
            0 => Some((0, None)),
            length => Some((length, Some(*rest.first()?))),
        }
    }

    /// The next packet, if it is small and has arrived whole.
    pub(crate) fn arrived(&self) -> Option<&[u8]> {
        let (length, _) =
            self.peek().filter(|(length, _)| *length <= CHUNK && self.compression.is_none())?;
        self.buffered().get(HEADER..HEADER + length)
    }

    /// Consumes the header of the next frame, and returns the frame's length.
    async fn header(&mut self) -> Result<usize, Fault> {
        loop {
            if let Some((length, _)) = self.peek() {
                self.sequence = self.buffered()[HEADER - 1].wrapping_add(1);
                self.consumed += HEADER;
                return Ok(length);
            }
            self.fill().await?;
        }
    }

    /// Consumes at least one byte, and at most `most`.
    async fn piece(&mut self, most: usize) -> Result<&[u8], Fault> {
        if self.buffered().is_empty() {
            self.fill().await?;
        }
        let start = self.consumed;
        self.consumed += most.min(self.buffered().len());
        Ok(&self.input[start..self.consumed])
    }

    /// Reads a packet. A larger one than `limit` is read to its end and dropped, so that its sender listens to the error.
    pub(crate) async fn read(&mut self, limit: usize) -> Result<Vec<u8>, Fault> {
        self.read_within(limit, None).await
    }

    /// Consumes the packet that has [arrived](Wire::arrived).
    pub(crate) fn take_small(&mut self) -> Option<&[u8]> {
        let (length, start) = (self.arrived()?.len(), self.consumed + HEADER);
        (self.sequence, self.consumed) = (self.input[start - 1].wrapping_add(1), start + length);
        Some(&self.input[start..self.consumed])
    }

    /// [`Wire::read`]. With `room`, the packet grows only as that share does, and each step waits for this long at most.
    pub(crate) async fn read_within(
        &mut self,
        limit: usize,
        mut room: Option<(&mut Share, Duration)>,
    ) -> Result<Vec<u8>, Fault> {
        let (mut packet, mut total, mut has_room) = (Vec::new(), 0_usize, true);
        loop {
            let length = self.header().await?;
            total = total.saturating_add(length);
            let mut left = length;
            while left > 0 {
                let mut most = left;
                if let Some((share, wait)) = room.as_mut() {
                    if has_room && total <= limit && packet.len() == share.held() {
                        let size = if length < FULL_FRAME { total } else { limit };
                        has_room = Box::pin(share.grow(size, *wait)).await;
                        packet.reserve_exact(share.held() - packet.len());
                    }
                    if has_room && total <= limit {
                        most = left.min(share.held() - packet.len());
                    } else {
                        packet = Vec::new();
                        share.shrink_to(0);
                    }
                }
                let piece = self.piece(most).await?;
                left -= piece.len();
                packet.extend_from_slice(if has_room && total <= limit { piece } else { &[] });
            }
            if length < FULL_FRAME {
                // A compressed reply goes on with the number of the last envelope.
                self.sequence = self.compression.as_ref().map_or(self.sequence, |it| it.sequence);
                return match (total <= limit, has_room) {
                    (true, true) => Ok(packet),
                    (true, false) => Err(Refusal::NoMemory.into()),
                    (false, _) => Err(Refusal::TooLarge(limit).into()),
                };
            }
        }
    }

    /// Reads a packet of one frame, and no byte after it, because a TLS handshake may follow.
    pub(crate) async fn read_exactly(&mut self, limit: usize) -> Result<Vec<u8>, Fault> {
        let mut header = [0; HEADER];
        self.stream.read_exact(&mut header).await.map_err(|error| self.broken(error))?;
        self.sequence = std::mem::take(&mut header[HEADER - 1]).wrapping_add(1);
        let length = u32::from_le_bytes(header) as usize;
        if length > limit {
            return Err(Fault::Malformed);
        }
        // An announced length takes no memory before its bytes arrive.
        let mut packet = Vec::new();
        let read = (&mut self.stream).take(length as u64).read_to_end(&mut packet).await;
        match read.map_err(|error| self.broken(error))? == length {
            true => Ok(packet),
            false => Err(self.broken(io::ErrorKind::UnexpectedEof.into())),
        }
    }

    fn put_header(&mut self, length: usize) {
        let [low, middle, high, ..] = length.to_le_bytes();
        self.output.extend_from_slice(&[low, middle, high, self.sequence]);
        self.sequence = self.sequence.wrapping_add(1);
    }

    /// Adds a packet to the bytes that [`Wire::flush`] writes.
    pub(crate) fn queue(&mut self, packet: &[u8]) {
        for frame in packet.chunks(FULL_FRAME) {
            self.put_header(frame.len());
            self.output.extend_from_slice(frame);
        }
        if packet.len().is_multiple_of(FULL_FRAME) {
            self.put_header(0);
        }
    }

    /// Writes the queued bytes. It loses none if it is cancelled.
    pub(crate) async fn flush(&mut self) -> Result<(), Fault> {
        if self.output.is_empty() {
            return Ok(());
        }
        if let Some(compression) = &mut self.compression {
            let plain = self.output.split_off(self.packed);
            compression.pack(&plain, &mut self.output);
            self.packed = self.output.len();
        }
        while self.written < self.output.len() {
            match self.stream.write(&self.output[self.written..]).await {
                Ok(0) => return Err(self.broken(io::ErrorKind::WriteZero.into())),
                Ok(count) => self.written += count,
                Err(error) => return Err(self.broken(error)),
            }
        }
        self.stream.flush().await.map_err(|error| self.broken(error))?;
        self.output.clear();
        (self.written, self.packed) = (0, 0);
        Ok(())
    }

    pub(crate) async fn send(&mut self, packet: &[u8]) -> Result<(), Fault> {
        self.queue(packet);
        self.flush().await
    }

    /// Sends the first packet of a command, without a copy of all its bytes.
    pub(crate) async fn command(&mut self, packet: &[u8]) -> Result<(), Fault> {
        self.sequence = 0;
        for (count, part) in packet.chunks(CHUNK).enumerate() {
            self.queue_part((count * CHUNK, packet.len()), part);
            self.flush().await?;
        }
        Ok(())
    }

    /// Copies the next packet to another connection, in bounded memory. Returns whether the packet was empty.
    pub(crate) async fn pass(&mut self, to: &mut Self) -> Result<bool, Fault> {
        loop {
            let length = self.header().await?;
            let is_first = !std::mem::replace(&mut to.is_inside_packet, true);
            to.put_header(length);
            let mut left = length;
            while left > 0 {
                let piece = self.piece(left).await?;
                left -= piece.len();
                to.output.extend_from_slice(piece);
                if to.output.len() >= CHUNK {
                    to.flush().await?;
                }
            }
            if length < FULL_FRAME {
                to.is_inside_packet = false;
                return Ok(is_first && length == 0);
            }
        }
    }

    /// Frees large buffers between two commands.
    pub(crate) fn trim(&mut self) {
        if self.buffered().is_empty() && self.input.capacity() > KEPT {
            (self.input, self.consumed) = (Vec::new(), 0);
        }
        if self.output.is_empty() && self.output.capacity() > KEPT {
            self.output = Vec::new();
        }
    }

    /// Sends an error in place of the greeting. Such an error has no SQLSTATE.
    pub(crate) async fn refuse(self, fault: Fault) {
        let mut packet = fault.into_packet();
        if let Some(packet) = packet.as_mut().filter(|it| it.len() >= 9 && it[3] == b'#') {
            packet.drain(3..9);
        }
        self.close(packet.as_deref()).await;
    }

    /// Sends a last packet if one may follow, and closes the connection. A peer that does not read is not waited for.
    pub(crate) async fn close(mut self, last: Option<&[u8]>) {
        if let Some(packet) = last.filter(|_| !self.is_inside_packet) {
            self.queue(packet);
        }
        let closing = async {
            drop(self.flush().await);
            drop(self.stream.shutdown().await);
        };
        drop(tokio::time::timeout(Duration::from_secs(1), closing).await);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair() -> (Wire, Wire) {
        let (one, other) = tokio::io::duplex(CHUNK);
        (Wire::new(one, Side::Client), Wire::new(other, Side::Server))
    }

    #[tokio::test]
    async fn packets_around_a_full_frame_pass_whole() {
        for length in [0, 1, FULL_FRAME - 1, FULL_FRAME, FULL_FRAME + 1] {
            let ((mut sender, mut inner), (mut outer, mut receiver)) = (pair(), pair());
            let packet = vec![7; length];
            let pass = async { (inner.pass(&mut outer).await.unwrap(), outer.flush().await) };
            let (_, (is_empty, _), read) =
                tokio::join!(sender.send(&packet), pass, receiver.read(usize::MAX));
            assert!(read.unwrap() == packet, "{length}");
            assert_eq!((is_empty, receiver.sequence), (length == 0, sender.sequence));
        }
    }

    #[tokio::test]
    async fn packet_over_the_limit_is_read_to_its_end() {
        let (mut sender, mut receiver) = pair();
        let packet = vec![7; 3 * CHUNK];
        let (sent, read) = tokio::join!(sender.send(&packet), receiver.read(100));
        assert!(sent.is_ok() && matches!(read, Err(Fault::Refused(Refusal::TooLarge(100)))));
    }
}
