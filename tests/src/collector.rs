//! A trace collector for tests, which accepts OTLP as JSON over HTTP.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use serde_json::Value;

/// One span of a trace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Span {
    /// ID of the trace.
    pub trace: String,
    /// ID of this span.
    pub id: String,
    /// ID of the parent span; empty for the root span.
    pub parent: String,
    /// Name of the span.
    pub name: String,
    /// Process that emitted the span (`service.instance.id`).
    pub process: String,
    /// Service that emitted the span (`service.name`).
    pub service: String,
    /// Duration in nanoseconds.
    pub nanos: u64,
}

/// A collector that runs until the test process exits.
pub struct Collector {
    address: String,
    spans: Arc<Mutex<Vec<Span>>>,
}

impl Collector {
    /// Starts a collector on a free loopback port.
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let spans = Arc::new(Mutex::new(Vec::new()));

        let received = spans.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let stream = stream.unwrap();
                let received = received.clone();
                // A truncated request is ignored: it means that its sender was killed at the end of the test.
                std::thread::spawn(move || while serve_request(&stream, &received).is_some() {});
            }
        });

        Self { address, spans }
    }

    /// Returns the collector's URL.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns all spans received so far.
    pub fn spans(&self) -> Vec<Span> {
        self.spans.lock().unwrap().clone()
    }
}

/// Handles one request on a connection. Returns `None` once the connection is closed.
fn serve_request(mut stream: &TcpStream, received: &Mutex<Vec<Span>>) -> Option<()> {
    let mut reader = BufReader::new(stream);
    let mut length = 0;
    loop {
        let mut line = String::new();
        if reader.read_line(&mut line).ok()? == 0 {
            return None;
        }
        if let Some(value) = line.to_lowercase().strip_prefix("content-length:") {
            length = value.trim().parse().ok()?;
        }
        if line.trim().is_empty() {
            break;
        }
    }

    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;
    received
        .lock()
        .unwrap()
        .extend(parse_spans(&serde_json::from_slice(&body).unwrap()));

    stream
        .write_all(
            b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n{}",
        )
        .ok()
}

fn parse_spans(body: &Value) -> Vec<Span> {
    let each = |value: &Value, name: &str| value[name].as_array().cloned().unwrap_or_default();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_string();
    // OTLP encodes 64-bit integers as JSON strings.
    let number = |value: &Value| text(value).parse::<u64>().unwrap_or_default();

    let mut all = Vec::new();
    for resource in each(body, "resourceSpans") {
        let attributes = each(&resource["resource"], "attributes");
        let attribute = |key: &str| {
            text(&attributes.iter().find(|a| a["key"] == key).unwrap()["value"]["stringValue"])
        };

        for span in each(&resource, "scopeSpans")
            .iter()
            .flat_map(|scope| each(scope, "spans"))
        {
            let [trace, id, parent, name] =
                ["traceId", "spanId", "parentSpanId", "name"].map(|field| text(&span[field]));
            let [begun, ended] =
                ["startTimeUnixNano", "endTimeUnixNano"].map(|field| number(&span[field]));
            let nanos = ended.saturating_sub(begun);
            let process = attribute("service.instance.id");
            let service = attribute("service.name");
            all.push(Span {
                trace,
                id,
                parent,
                name,
                process,
                service,
                nanos,
            });
        }
    }

    all
}
