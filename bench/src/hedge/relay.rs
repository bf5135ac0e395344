//! A relay that forwards calls to a view, and delays some replies. Delayed packets would be
//! retransmitted, so a network proxy cannot do this.

use crate::operator;
use anyhow::Result;
use beam_certs::Credentials;
use beam_wire::env::Env;
use beam_wire::message::database::ViewDatabases;
use beam_wire::message::fragment::ViewSample;
use beam_wire::message::hello::Hello;
use beam_wire::message::indexes::ViewAllIndexes;
use beam_wire::message::query::{ViewEstimate, ViewNext, ViewScan};
use beam_wire::message::request::{FragmentRequest, TermsRequest, TraverseRequest, ViewEvaluate};
use beam_wire::message::view::{
    ViewCount, ViewInstances, ViewLoad, ViewLookup, ViewMarks, ViewPlaces, ViewStatus, ViewVerdict,
};
use beam_wire::message::{Call, Kind};
use beam_wire::quic::{
    CallOptions, Endpoint, EndpointOptions, Incoming, Lane, Peers, Service, Target,
};
use beam_wire::{CallError, Code, Name};
use futures::future::{BoxFuture, FutureExt};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// The delay of a late reply.
const LATE: Duration = Duration::from_secs(1);

/// A relay in front of one view.
pub struct Relay {
    address: SocketAddr,
    forwarder: Arc<Forwarder>,
}

struct Forwarder {
    env: Env,
    hello: Hello,
    view: Target,
    /// Delayed replies per million.
    late_ppm: AtomicU32,
    peers: Peers,
}

impl Relay {
    /// Starts a relay for the view at `at`, with the certificate of the view.
    pub async fn start(env: &Env, certs: &Path, view: &Name, at: SocketAddr) -> Result<Relay> {
        let tls = Credentials::load(certs, view.as_str())?.tls(env)?;
        let hello = Hello::of(&tls.identity, env.random_u64());
        let here = SocketAddr::new(at.ip(), 0);
        let endpoint = Endpoint::open(env, here, tls, EndpointOptions::wan(env.random()).at(here))?;
        let view = Target {
            node: Some(view.clone()),
            datacenter: None,
            role: None,
            addresses: vec![at.into()],
        };
        // No view may ask another for facts.
        let peers = operator::peers(env, certs)?;
        let forwarder = Arc::new(Forwarder {
            env: env.clone(),
            hello,
            view,
            late_ppm: AtomicU32::new(0),
            peers,
        });
        let address = endpoint.local_addr();
        Peers::start(env.clone(), endpoint, Arc::new(Answering(forwarder.clone())));
        Ok(Relay { address, forwarder })
    }

    /// The address of the relay.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Sets the share of delayed replies.
    pub fn set_late(&self, share: f64) {
        self.forwarder.late_ppm.store((share * 1e6) as u32, Ordering::Relaxed);
    }
}

impl Forwarder {
    async fn pass<C: Call>(&self, call: Incoming) -> Result<(), CallError> {
        let mut call = call.open::<C>()?;
        let peer = self.peers.peer(&self.view, Lane::Calls).await?;
        let mut passed = peer.call(&call.request, CallOptions { deadline: call.deadline }).await?;
        let is_asked = !matches!(
            C::KIND,
            Kind::ViewStatus | Kind::ViewInstances | Kind::ViewPlaces | Kind::ViewLoad
        );
        if is_asked
            && self.env.random_below(1_000_000) < self.late_ppm.load(Ordering::Relaxed) as usize
        {
            self.env.sleep(LATE).await;
        }
        while let Some(reply) = passed.next().await? {
            call.reply(&reply).await?;
        }
        Ok(())
    }

    async fn answer(self: Arc<Self>, call: Incoming) -> Result<(), CallError> {
        match call.kind {
            Kind::ViewStatus => self.pass::<ViewStatus>(call).await,
            Kind::ViewInstances => self.pass::<ViewInstances>(call).await,
            Kind::ViewPlaces => self.pass::<ViewPlaces>(call).await,
            Kind::ViewLoad => self.pass::<ViewLoad>(call).await,
            Kind::ViewLookup => self.pass::<ViewLookup>(call).await,
            Kind::ViewTerms => self.pass::<TermsRequest>(call).await,
            Kind::ViewVerdict => self.pass::<ViewVerdict>(call).await,
            Kind::ViewCount => self.pass::<ViewCount>(call).await,
            Kind::ViewEvaluate => self.pass::<ViewEvaluate>(call).await,
            Kind::ViewNext => self.pass::<ViewNext>(call).await,
            Kind::ViewPartial => self.pass::<FragmentRequest>(call).await,
            Kind::ViewTraverse => self.pass::<TraverseRequest>(call).await,
            Kind::ViewEstimate => self.pass::<ViewEstimate>(call).await,
            Kind::ViewSample => self.pass::<ViewSample>(call).await,
            Kind::ViewScan => self.pass::<ViewScan>(call).await,
            Kind::ViewMarks => self.pass::<ViewMarks>(call).await,
            Kind::ViewDatabases => self.pass::<ViewDatabases>(call).await,
            Kind::ViewAllIndexes => self.pass::<ViewAllIndexes>(call).await,
            other => Err(CallError::never(
                Code::UnknownKind,
                format!("the relay does not forward {other:?}"),
            )),
        }
    }
}

/// A separate type, as [`Forwarder::answer`] needs the `Arc`.
struct Answering(Arc<Forwarder>);

impl Service for Answering {
    fn hello(&self) -> Hello {
        self.0.hello.clone()
    }

    fn serve(&self, call: Incoming) -> BoxFuture<'static, Result<(), CallError>> {
        self.0.clone().answer(call).boxed()
    }
}
