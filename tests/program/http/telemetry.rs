//! Metrics, traces, logs, and what systemd hears.

use crate::inputs::{numbers, read_source};
use crate::processes::{Expect, Home, Server, becomes};
use beam_testbed::eventually;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::Span;
use prost::Message;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::os::unix::net::UnixDatagram;
use std::sync::mpsc;
use std::time::Duration;

#[test]
fn metrics_follow_the_loss_of_a_datacenter() {
    let home = Home::replicated();
    let beam = home.dev();
    let control = |path: &str| beam.post(&format!("/api/datacenters/{path}"), "text/plain", "");
    let up_and_findings =
        || (beam.metric(&["beam_node_up"]), beam.metric(&["beam_cluster_findings"]));
    beam.put("default", numbers(3)).expect(204);
    becomes(((12.0, 0.0), 18.0), || (up_and_findings(), beam.metric(&["beam_view_facts"])));
    let manual = read_source("docs/operate/monitoring.md");
    for line in
        beam.get("/metrics").expect(200).text().lines().filter(|line| line.starts_with("# TYPE"))
    {
        assert!(
            manual.contains(line.split(' ').nth(2).unwrap()),
            "docs/operate/monitoring.md lacks {line}"
        );
    }

    control("va/stop").expect(204);
    beam.update("INSERT DATA { <urn:a> <urn:p> 3 }").expect(204);
    assert_eq!(beam.query("SELECT ?o { ?s ?p ?o }").rows(), "0 1 2 3");
    becomes(8.0, || beam.metric(&["beam_node_up"]));
    // The datacenter is one finding.
    let findings = |severity: &str| beam.metric(&["beam_cluster_findings", severity]);
    becomes((1.0, 0.0), || (findings("degraded"), findings("unavailable")));
    assert_eq!(beam.metric(&["beam_cluster_datacenter_down", "\"va\""]), 1.0);
    assert_eq!(beam.metric(&["beam_cluster_datacenter_may_be_lost", "\"or\""]), 0.0);
    let status = home.run("status --output json");
    let document: serde_json::Value = serde_json::from_slice(&status.stdout).unwrap();
    assert_eq!(
        (status.status.code(), document["health"].as_str()),
        (Some(3), Some("degraded")),
        "{document}"
    );
    assert_eq!(document["findings"][0]["cause"]["kind"], "datacenter_down");
    assert_eq!(document["weaknesses"][0]["lost"], true, "the key of the first release");
    becomes(200, || beam.get("/health").reply().status);
    control("or/stop").expect(204);
    becomes([503, 200], || {
        ["/health", "/health?at=recent"].map(|path| beam.get(path).reply().status)
    });
    control("ie/stop").expect(204);
    beam.get("/health/write").refused(503, "takes no writes");
    beam.get("/health/live").expect(200);
    assert_eq!(
        beam.get("/api/activity").expect(200).json()["stopped"],
        serde_json::json!(["ie", "or", "va"])
    );
    for path in ["va/start", "or/start", "ie/start"] {
        control(path).expect(204);
    }
    becomes((12.0, 0.0), up_and_findings);
    control("nowhere/stop").refused(404, "no datacenter");
}

/// An OTLP collector: its URL, and the spans that it receives.
fn collector() -> (String, mpsc::Receiver<Span>) {
    let (listener, (sender, spans)) = (TcpListener::bind("127.0.0.1:0").unwrap(), mpsc::channel());
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || -> Option<()> {
        loop {
            let mut socket = BufReader::new(listener.accept().ok()?.0);
            let head: Vec<String> = socket
                .by_ref()
                .lines()
                .map_while(Result::ok)
                .take_while(|line| !line.is_empty())
                .collect();
            let mut body = vec![
                0;
                head.iter()
                    .find_map(|line| line.strip_prefix("content-length: "))?
                    .parse()
                    .unwrap()
            ];
            socket.read_exact(&mut body).ok()?;
            socket
                .get_mut()
                .write_all(b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 0\r\n\r\n")
                .ok()?;
            let resources =
                ExportTraceServiceRequest::decode(&body[..]).unwrap().resource_spans.into_iter();
            resources
                .flat_map(|resource| resource.scope_spans)
                .flat_map(|scope| scope.spans)
                .try_for_each(|span| sender.send(span).ok())?;
        }
    });
    (url, spans)
}

#[test]
fn a_trace_leads_from_the_client_to_the_views() {
    let (home, (url, received)) = (Home::small(), collector());
    let variables =
        [("OTEL_EXPORTER_OTLP_ENDPOINT", url.as_str()), ("OTEL_BSP_SCHEDULE_DELAY", "100")];
    let [_cluster, beam] = ["dev --http 127.0.0.1:0", "http --listen 127.0.0.1:0"]
        .map(|line| Server::start(home.command(line).envs(variables)).serving());
    beam.query("ASK { <urn:a> ?p ?o }")
        .header("traceparent", format!("00-{}-{}-01", "07".repeat(16), "09".repeat(8)))
        .expect(200);
    let (mut spans, mut parent) = (Vec::new(), vec![9; 8]);
    for name in ["GET /sparql", "query", "lookup"] {
        let child = || {
            spans.extend(received.try_iter().filter(|span| span.trace_id == [7; 16]));
            spans.iter().find(|span| span.name == name && span.parent_span_id == parent).cloned()
        };
        let child =
            eventually(format!("the span {name} arrives")).sees_blocking(child, Option::is_some);
        parent = child.unwrap().unwrap().span_id;
    }
}

#[test]
fn a_node_has_metrics_json_logs_and_a_watchdog() {
    let home = Home::small();
    drop(home.dev());
    let systemd = UnixDatagram::bind(home.path("notify")).unwrap();
    systemd.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let hear = |state: &str| {
        let receive = || {
            let mut message = [0; 64];
            let length = systemd.recv(&mut message).unwrap();
            String::from_utf8_lossy(&message[..length]).into_owned()
        };
        eventually(format!("systemd hears {state}"))
            .sees_blocking(receive, |heard| heard.starts_with(state))
            .unwrap();
    };
    // The watchdog is for the process with this id only.
    let line = "WATCHDOG_PID=$$ exec beam node --name all-va --data data --certs \
                beam-data/certs --metrics 127.0.0.1:0 --log-format json";
    let mut command = home.shell(line);

    let mut node = Server::start(
        command.env("NOTIFY_SOCKET", home.path("notify")).env("WATCHDOG_USEC", "9000000"),
    );
    hear("READY=1");
    hear("WATCHDOG=1");
    becomes(1.0, || node.metric(&["beam_log_is_leader", "node=\"all-va\""]));
    node.query("ASK {}").refused(404, "beam http");

    node.process.stop().unwrap();
    hear("STOPPING=1");
    let lines: Vec<serde_json::Value> =
        node.process.output().lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert!(
        lines
            .iter()
            .any(|line| line["message"] == "node all-va is stopping" && line["level"] == "INFO"),
        "{lines:?}"
    );
}
