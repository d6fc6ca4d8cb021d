//! A collector of traces: it takes what processes send it by OTLP, as JSON over HTTP.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use serde_json::Value;

/// A part of a trace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Span {
    /// The trace's id.
    pub trace: String,
    /// Its own id.
    pub id: String,
    /// That of the span around it; empty for the first one.
    pub parent: String,
    /// Its name.
    pub name: String,
    /// The process.
    pub process: String,
    /// The name of its service.
    pub service: String,
    /// How long it took, in nanoseconds.
    pub nanos: u64,
}

/// Runs until the test ends.
pub struct Collector {
    address: String,
    spans: Arc<Mutex<Vec<Span>>>,
}

impl Collector {
    /// Starts it on a free port of this machine.
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let spans = Arc::new(Mutex::new(Vec::new()));
        let kept = spans.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let (stream, kept) = (stream.unwrap(), kept.clone());
                // One that breaks off in the middle has its process killed, at the end of the test.
                std::thread::spawn(move || while answer(&stream, &kept).is_some() {});
            }
        });
        Self { address, spans }
    }

    /// Where it listens.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// All that has come so far.
    pub fn spans(&self) -> Vec<Span> {
        self.spans.lock().unwrap().clone()
    }
}

/// Takes one request on a connection. None if no more will come.
fn answer(mut stream: &TcpStream, kept: &Mutex<Vec<Span>>) -> Option<()> {
    let (mut reader, mut length) = (BufReader::new(stream), 0);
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
    kept.lock().unwrap().extend(read(&serde_json::from_slice(&body).unwrap()));
    stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n{}").ok()
}

fn read(body: &Value) -> Vec<Span> {
    let each = |value: &Value, name: &str| value[name].as_array().cloned().unwrap_or_default();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_string();
    // JSON has no integers of 64 bits, so these are strings.
    let number = |value: &Value| text(value).parse::<u64>().unwrap_or_default();
    let mut all = Vec::new();
    for resource in each(body, "resourceSpans") {
        let attributes = each(&resource["resource"], "attributes");
        let attribute =
            |key: &str| text(&attributes.iter().find(|a| a["key"] == key).unwrap()["value"]["stringValue"]);
        for span in each(&resource, "scopeSpans").iter().flat_map(|scope| each(scope, "spans")) {
            let [trace, id, parent, name] =
                ["traceId", "spanId", "parentSpanId", "name"].map(|field| text(&span[field]));
            let [begun, ended] = ["startTimeUnixNano", "endTimeUnixNano"].map(|field| number(&span[field]));
            let nanos = ended.saturating_sub(begun);
            let (process, service) = (attribute("service.instance.id"), attribute("service.name"));
            all.push(Span { trace, id, parent, name, process, service, nanos });
        }
    }
    all
}
