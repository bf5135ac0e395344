//! The accuracy of the emulation: round trips and losses of UDP datagrams between two emulated
//! sockets.

use super::run::{Measured, Network};
use anyhow::{Result, ensure};
use beam_wire::env::Env;
use hdrhistogram::Histogram;
use quinn::AsyncUdpSocket;
use quinn::udp::{RecvMeta, Transmit};
use std::cell::RefCell;
use std::io::{self, IoSliceMut};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The pause between two datagrams.
const PAUSE: Duration = Duration::from_millis(1);
/// How long the last answers may take.
const LAST_WITHIN: Duration = Duration::from_millis(500);

/// Sends datagrams from one environment to another and back.
pub async fn measure(from: &Env, to: &Env, time: Duration) -> Result<Measured> {
    let here: SocketAddr = "127.0.0.1:0".parse()?;
    let (caller, answerer) = (from.bind(here)?, to.bind(here)?);
    let target = answerer.local_addr()?;
    let sent: RefCell<Vec<Option<Instant>>> = RefCell::default();
    let mut round_trips_us = Histogram::<u64>::new_with_bounds(1, 60_000_000, 3)?;
    let sending = async {
        let until = from.now() + time;
        while from.now() < until {
            let number = sent.borrow().len() as u64;
            sent.borrow_mut().push(Some(from.now()));
            send(&caller, &number.to_le_bytes(), target);
            from.sleep(PAUSE).await;
        }
        from.sleep(LAST_WITHIN).await;
    };
    let answering = receive(&answerer, |datagram, back| send(&answerer, datagram, back));
    let timing = receive(&caller, |datagram, _| {
        let number =
            datagram.try_into().map_or(usize::MAX, |bytes| u64::from_le_bytes(bytes) as usize);
        if let Some(at) = sent.borrow_mut().get_mut(number).and_then(Option::take) {
            round_trips_us.saturating_record((from.now() - at).as_micros() as u64);
        }
    });
    tokio::select! {
        () = sending => {}
        ended = answering => ended?,
        ended = timing => ended?,
    }
    let sent = sent.borrow().len() as f64;
    ensure!(!round_trips_us.is_empty(), "no datagram came back");
    let ms = |quantile| round_trips_us.value_at_quantile(quantile) as f64 / 1e3;
    let arrived = round_trips_us.len() as f64 / sent;
    // A datagram and its answer are lost independently.
    let loss_percent = 100.0 * (1.0 - arrived.sqrt());
    Ok(Measured { p50_ms: ms(0.5), p99_ms: ms(0.99), loss_percent, datagrams: sent as u64 })
}

/// Measures all networks at the same time. `sites` are the datacenters of a profile, in its order.
pub async fn measure_all(networks: &mut [Network], sites: &[Env], time: Duration) -> Result<()> {
    let measuring = networks
        .iter()
        .map(|network| measure(&sites[network.sites.0], &sites[network.sites.1], time));
    let measured = futures::future::try_join_all(measuring).await?;
    for (network, measured) in networks.iter_mut().zip(measured) {
        network.measured = measured;
    }
    Ok(())
}

/// A datagram that cannot be sent is lost.
fn send(socket: &Arc<dyn AsyncUdpSocket>, contents: &[u8], destination: SocketAddr) {
    let _ = socket.try_send(&Transmit {
        destination,
        ecn: None,
        contents,
        segment_size: None,
        src_ip: None,
    });
}

/// Passes on datagrams until receiving fails.
async fn receive(
    socket: &Arc<dyn AsyncUdpSocket>,
    mut each: impl FnMut(&[u8], SocketAddr),
) -> io::Result<()> {
    let mut buffer = vec![0; 64 << 10];
    loop {
        let mut meta = [RecvMeta::default()];
        let count = std::future::poll_fn(|cx| {
            socket.poll_recv(cx, &mut [IoSliceMut::new(&mut buffer)], &mut meta)
        })
        .await?;
        for received in &meta[..count] {
            // The kernel may join several datagrams of one sender.
            for datagram in buffer[..received.len].chunks(received.stride.max(1)) {
                each(datagram, received.addr);
            }
        }
    }
}
