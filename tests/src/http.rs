//! Plain HTTP requests to the endpoints of nodes.

use std::time::Duration;

/// Sends an HTTP GET and returns the response body.
pub fn http_get(address: &str, path: &str) -> std::io::Result<String> {
    let text = http_get_raw(address, path, "", Duration::from_secs(10))?;
    let body = text
        .split_once("\r\n\r\n")
        .map(|(_, body)| body.to_string());
    body.ok_or_else(|| std::io::Error::other(format!("no answer in HTTP: {text}")))
}

/// Sends an HTTP GET with the extra header `lines`, and returns the raw response.
pub fn http_get_raw(
    address: &str,
    path: &str,
    lines: &str,
    limit: Duration,
) -> std::io::Result<String> {
    use std::io::{Read, Write};
    let mut stream = std::net::TcpStream::connect(address)?;
    stream.set_read_timeout(Some(limit))?;

    // HTTP/1.0 avoids chunked encoding.
    write!(
        stream,
        "GET {path} HTTP/1.0\r\nHost: {address}\r\n{lines}\r\n"
    )?;

    let mut text = String::new();
    stream.read_to_string(&mut text)?;
    Ok(text)
}
