//! The reader of frames without a connection, for the fuzz target in `tests/fuzz`.

use super::frame::{FrameError, FrameReader};
use super::pipe;
use super::serve::first_frame;
use super::stream::Input;
use crate::CallError;
use bytes::Bytes;
use futures::FutureExt;
use std::sync::Arc;

/// Reads a stream that arrives in these packets, as a node reads a call. Returns the request and
/// the payloads after it.
///
/// # Errors
/// If the stream is not a call.
pub fn read_frames<'a>(
    packets: impl IntoIterator<Item = &'a [u8]>,
) -> Result<Vec<Bytes>, CallError> {
    let packets = pipe::Reader::of(packets.into_iter().map(Bytes::copy_from_slice).collect());
    let mut reader = FrameReader::of_requests(Input::Memory(packets), Arc::default());
    let reading = async {
        let (_, request) = first_frame(&mut reader).await?;
        let mut payloads = vec![request];
        while let Some((_, payload)) = reader.frame().await? {
            payloads.push(payload);
        }
        Ok::<_, FrameError>(payloads)
    };
    Ok(reading.now_or_never().expect("all packets have arrived")?)
}
