//! OpenTelemetry traces, exported by OTLP over HTTP if the standard variables name a collector.
//!
//! The header of each call has the trace and the span of its caller. All processes sample by the
//! trace's id alone, so with the same ratio a trace is whole or absent.

use beam_wire::Name;
use beam_wire::quic::TraceContext;
use futures::future::Either;
use opentelemetry::trace::{
    Span as _, SpanContext, SpanKind, Status, TraceContextExt, TraceState, Tracer, TracerProvider,
};
use opentelemetry::{Context, KeyValue, TraceFlags};
use opentelemetry_otlp::WithHttpConfig;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{Sampler, SdkTracer, SdkTracerProvider};
use std::sync::OnceLock;

/// One for the process, as with logs.
static TRACER: OnceLock<SdkTracer> = OnceLock::new();

/// Exports spans. Dropping it sends the last ones.
pub struct Exporter(SdkTracerProvider);

/// The default timeout of OTLP.
const EXPORT_WITHIN: std::time::Duration = std::time::Duration::from_secs(10);

/// The configuration of traces is wrong.
#[derive(Debug, thiserror::Error)]
#[error("cannot export traces: {0}")]
pub struct TracesError(String);

impl Exporter {
    /// Starts to export, if that is configured. It must not be called within a runtime.
    pub fn start(service: &'static str) -> Result<Option<Exporter>, TracesError> {
        let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
        let is_off =
            variable("OTEL_SDK_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true"));
        let endpoint = variable("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")
            .or(variable("OTEL_EXPORTER_OTLP_ENDPOINT"));
        let Some(endpoint) = endpoint.filter(|_| !is_off) else { return Ok(None) };
        if !endpoint.starts_with("http://") {
            return Err(TracesError(
                "the OTLP endpoint must be a collector's http:// URL, such as http://localhost:4318"
                    .into(),
            ));
        }
        let ratio = ratio(
            variable("OTEL_TRACES_SAMPLER").as_deref(),
            variable("OTEL_TRACES_SAMPLER_ARG").as_deref(),
        )?;
        let attributes = variable("OTEL_RESOURCE_ATTRIBUTES").unwrap_or_default();
        let service = variable("OTEL_SERVICE_NAME")
            .unwrap_or(service_name(&attributes).unwrap_or(service).into());
        // The library applies these variables only to a client of its own.
        let milliseconds = |name| variable(name)?.parse().ok();
        let timeout = milliseconds("OTEL_EXPORTER_OTLP_TRACES_TIMEOUT")
            .or(milliseconds("OTEL_EXPORTER_OTLP_TIMEOUT"));
        let timeout = timeout.map_or(EXPORT_WITHIN, std::time::Duration::from_millis);
        let client = plain_http()
            .timeout(timeout)
            .build()
            .map_err(|error| TracesError(error.to_string()))?;
        let exporter = opentelemetry_otlp::SpanExporter::builder()
            .with_http()
            .with_http_client(client)
            .build();
        let provider = SdkTracerProvider::builder()
            .with_batch_exporter(exporter.map_err(|error| TracesError(error.to_string()))?)
            .with_sampler(Sampler::TraceIdRatioBased(ratio))
            .with_resource(Resource::builder().with_service_name(service).build())
            .build();
        TRACER.get_or_init(|| provider.tracer("beam"));
        Ok(Some(Exporter(provider)))
    }
}

/// A client for `http://` URLs. It has no root certificates, so that it also starts on a machine
/// without any.
pub fn plain_http() -> reqwest::blocking::ClientBuilder {
    reqwest::blocking::Client::builder().tls_certs_only([])
}

/// The share of traces that a sampler records. Calls do not carry their parent's decision, so each
/// sampler decides as for a root.
fn ratio(sampler: Option<&str>, argument: Option<&str>) -> Result<f64, TracesError> {
    let sampler = sampler.unwrap_or("traceidratio").to_ascii_lowercase();
    match sampler.trim_start_matches("parentbased_") {
        "always_on" => Ok(1.0),
        "always_off" => Ok(0.0),
        "traceidratio" => {
            let ratio = argument.map_or(Some(1.0), |ratio| ratio.parse().ok());
            let ratio = ratio.filter(|ratio| (0.0..=1.0).contains(ratio));
            ratio.ok_or_else(|| {
                TracesError("OTEL_TRACES_SAMPLER_ARG must be a number from 0 to 1".into())
            })
        }
        _ => Err(TracesError(format!(
            "OTEL_TRACES_SAMPLER is {sampler}: use always_on, always_off or traceidratio"
        ))),
    }
}

/// The name of the service among `key=value,…`.
fn service_name(attributes: &str) -> Option<&str> {
    let mut pairs = attributes.split(',').filter_map(|pair| pair.split_once('='));
    pairs
        .rfind(|(key, _)| key.trim() == "service.name")
        .map(|(_, name)| name.trim())
        .filter(|name| !name.is_empty())
}

impl Drop for Exporter {
    fn drop(&mut self) {
        if let Err(error) = self.0.shutdown() {
            tracing::warn!("the last traces were not exported: {error}");
        }
    }
}

/// The context in a `traceparent` header (W3C Trace Context). An invalid one is to be ignored.
/// The propagator of OpenTelemetry would accept short ids and signs.
pub fn parse_traceparent(header: &str) -> Option<TraceContext> {
    let parts: Vec<&str> = header.split('-').collect();
    let [version, trace, span, flags, ref more @ ..] = parts[..] else { return None };
    let fields = [version, trace, span, flags];
    let is_lower_hex =
        |field: &&str| field.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    let is_well_formed = fields.map(str::len) == [2, 32, 16, 2] && fields.iter().all(is_lower_hex);
    // Later versions may add fields.
    let is_known_version = version != "ff" && (version != "00" || more.is_empty());
    let context = TraceContext {
        trace: u128::from_str_radix(trace, 16).ok()?,
        span: u64::from_str_radix(span, 16).ok()?,
    };
    (is_well_formed && is_known_version && context.trace != 0 && context.span != 0)
        .then_some(context)
}

/// The work for one request or call. It ends when it is dropped. Without an exporter, it only
/// passes its parent on.
#[derive(Default)]
pub struct Span {
    recorded: Option<Box<opentelemetry_sdk::trace::Span>>,
    context: Option<TraceContext>,
}

impl Span {
    /// Starts the span of an HTTP request.
    pub fn of_request(method: &str, route: &'static str, parent: Option<TraceContext>) -> Span {
        Span::start(parent, || {
            (
                format!("{method} {route}"),
                [
                    KeyValue::new("http.request.method", method.to_owned()),
                    KeyValue::new("http.route", route),
                ],
            )
        })
    }

    /// Starts the span of a call to a node.
    pub fn of_call(
        call: &'static str,
        node: &Name,
        datacenter: &Name,
        parent: TraceContext,
    ) -> Span {
        Span::start(Some(parent), || {
            (
                call.to_owned(),
                [
                    KeyValue::new("beam.node", node.to_string()),
                    KeyValue::new("beam.datacenter", datacenter.to_string()),
                ],
            )
        })
    }

    fn start(
        parent: Option<TraceContext>,
        describe: impl FnOnce() -> (String, [KeyValue; 2]),
    ) -> Span {
        let Some(tracer) = TRACER.get() else { return Span { recorded: None, context: parent } };
        let above = parent.map_or_else(Context::new, |TraceContext { trace, span }| {
            Context::new().with_remote_span_context(SpanContext::new(
                trace.into(),
                span.into(),
                TraceFlags::SAMPLED,
                true,
                TraceState::NONE,
            ))
        });
        let (name, attributes) = describe();
        let span = tracer
            .span_builder(name)
            .with_kind(SpanKind::Server)
            .with_attributes(attributes)
            .start_with_context(tracer, &above);
        let own = span.span_context();
        let context = TraceContext {
            trace: u128::from_be_bytes(own.trace_id().to_bytes()),
            span: u64::from_be_bytes(own.span_id().to_bytes()),
        };
        Span { recorded: span.is_recording().then(|| Box::new(span)), context: Some(context) }
    }

    /// The id of its trace. Without an exporter and a parent, it begins the trace `otherwise`.
    pub fn trace_or(&mut self, otherwise: u128) -> u128 {
        self.context.get_or_insert(TraceContext { trace: otherwise, span: 0 }).trace
    }

    /// Makes this span the parent of the calls of `work`.
    pub fn within<F: Future>(&self, work: F) -> impl Future<Output = F::Output> + use<F> {
        match self.context {
            Some(context) => Either::Left(context.scope(work)),
            None => Either::Right(work),
        }
    }

    /// Records the status of an HTTP response.
    pub fn responded(&mut self, status: u16) {
        self.record(KeyValue::new("http.response.status_code", i64::from(status)), status >= 500);
    }

    /// Records the outcome of a call.
    pub fn ended(&mut self, outcome: &'static str, has_failed: bool) {
        self.record(KeyValue::new("beam.outcome", outcome), has_failed);
    }

    fn record(&mut self, outcome: KeyValue, has_failed: bool) {
        let Some(span) = &mut self.recorded else { return };
        if has_failed {
            span.set_status(Status::error(outcome.value.to_string()));
        }
        span.set_attribute(outcome);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_traceparent_is_ignored() {
        let (trace, span) = ("0a".repeat(16), "0b".repeat(8));
        let table = [
            (format!("00-{trace}-{span}-01"), true),
            (format!("01-{trace}-{span}-01-more"), true),
            (format!("00-{trace}-{span}-01-more"), false),
            (format!("ff-{trace}-{span}-01"), false),
            (format!("00-{}-{span}-01", trace.to_uppercase()), false),
            (format!("00-+{}-{span}-01", &trace[1..]), false),
            (format!("00-{trace}-{span}-zz"), false),
            (format!("00-{trace}-{}-01", "0".repeat(16)), false),
        ];
        for (header, is_valid) in table {
            assert_eq!(parse_traceparent(&header).is_some(), is_valid, "{header}");
        }
    }

    #[test]
    fn the_standard_variables_choose_the_sampler_and_the_name() {
        let table = [
            (None, None, Some(1.0)),
            (None, Some("0.25"), Some(0.25)),
            (Some("always_off"), Some("0.25"), Some(0.0)),
            (Some("parentbased_always_on"), Some("0.25"), Some(1.0)),
            (Some("parentbased_traceidratio"), Some("2"), None),
            (Some("xray"), None, None),
        ];
        for (sampler, argument, expected) in table {
            assert_eq!(ratio(sampler, argument).ok(), expected, "{sampler:?}");
        }
        assert_eq!(service_name("region=eu, service.name = edge"), Some("edge"));
        assert_eq!(service_name("my.service.name=edge"), None);
    }
}
