//! A minimal S3 client that can also send what real clients never would. It shares no code with the gateway.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use aws_lc_rs::{digest, hmac};
use wmall_proto::ids::to_hex;

use crate::Cluster;

/// Header names in lower case, with their values.
pub type Headers<'a> = &'a [(&'a str, &'a str)];

/// Returns the variables of the devnet's `gateway.env`.
pub fn gateway_env_vars(cluster: &Cluster) -> BTreeMap<String, String> {
    let text = std::fs::read_to_string(cluster.devnet_dir().join("gateway.env")).unwrap();
    text.lines()
        .map(|line| line.split_once('=').unwrap())
        .map(|(name, value)| (name.into(), value.into()))
        .collect()
}

/// Returns the SHA-256 of `bytes` in hexadecimal.
pub fn sha256(bytes: &[u8]) -> String {
    to_hex(digest::digest(&digest::SHA256, bytes).as_ref())
}

/// A caller of one gateway.
#[derive(Clone)]
pub struct S3Client {
    /// Address of the gateway.
    pub address: String,
    /// Id and secret of an access key, or `None` for an anonymous caller.
    pub key: Option<(String, String)>,
    /// Region to sign for.
    pub region: &'static str,
}

/// An HTTP response.
pub struct Reply {
    /// Status code.
    pub status: u16,
    headers: BTreeMap<String, String>,
    /// The body, as far as it arrived.
    pub body: Vec<u8>,
}

impl Reply {
    /// Reads a response until the connection closes.
    pub fn read(mut stream: &TcpStream) -> Self {
        let mut bytes = Vec::new();
        let ended = stream.read_to_end(&mut bytes);

        let at = bytes.windows(4).position(|four| four == b"\r\n\r\n");
        let body = bytes.split_off(at.unwrap_or_else(|| panic!("no response: {ended:?}")) + 4);

        let head = String::from_utf8_lossy(&bytes);
        let headers = head.lines().filter_map(|line| line.split_once(": "));
        let headers = headers
            .map(|(name, value)| (name.to_lowercase(), value.into()))
            .collect();
        Self {
            status: head[9..12].parse().unwrap(),
            headers,
            body,
        }
    }

    /// Returns a header, or an empty string.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }

    /// Returns the body as text.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into()
    }

    /// Returns the content of every XML element with this name.
    pub fn xml_values(&self, element: &str) -> Vec<String> {
        let open = format!("<{element}>");
        let close = format!("</{element}>");
        self.text()
            .split(&open)
            .skip(1)
            .map(|rest| rest.split(&close).next().unwrap().into())
            .collect()
    }

    /// Asserts the status code.
    #[track_caller]
    pub fn assert_status(self, status: u16) -> Self {
        assert_eq!(self.status, status, "{:.600}", self.text());
        self
    }

    /// Asserts the status code and the S3 error code.
    #[track_caller]
    pub fn assert_error(self, status: u16, code: &str) {
        let reply = self.assert_status(status);
        assert_eq!(reply.xml_values("Code"), [code], "{}", reply.text());
        assert_eq!(reply.xml_values("Message").len(), 1, "{}", reply.text());
    }
}

impl S3Client {
    /// Returns a caller with the devnet's key, which has all scopes.
    pub fn with_devnet_key(cluster: &Cluster, gateway: &str) -> Self {
        let env = gateway_env_vars(cluster);
        let key = Some((
            env["AWS_ACCESS_KEY_ID"].clone(),
            env["AWS_SECRET_ACCESS_KEY"].clone(),
        ));
        Self {
            address: cluster.address(gateway),
            key,
            region: "us-east-1",
        }
    }

    /// Returns a caller with a new key. `options` are those of `wmall key create`.
    pub fn with_new_key(&self, cluster: &Cluster, options: &[&str]) -> Self {
        let key = cluster.run_json(&[&["key", "create"], options].concat());
        let field = |name: &str| key[name].as_str().unwrap().to_string();
        Self {
            key: Some((field("id"), field("secret"))),
            ..self.clone()
        }
    }

    /// Returns a caller without a key.
    pub fn anonymous(&self) -> Self {
        Self {
            key: None,
            ..self.clone()
        }
    }

    /// Connects, and sends the head of a request such as `PUT /bucket/name?a=b`, whose target is already encoded.
    pub fn send_request_head(&self, request: &str, headers: Headers<'_>, length: u64) -> TcpStream {
        let mut all = BTreeMap::from([
            ("host", self.address.clone()),
            ("content-length", length.to_string()),
        ]);

        let now = time::OffsetDateTime::now_utc();
        let date = format!(
            "{}T{:02}{:02}{:02}Z",
            now.date(),
            now.hour(),
            now.minute(),
            now.second()
        )
        .replace('-', "");
        if self.key.is_some() {
            all.extend([
                ("x-amz-date", date),
                ("x-amz-content-sha256", "UNSIGNED-PAYLOAD".into()),
            ]);
        }

        all.extend(
            headers
                .iter()
                .map(|(name, value)| (*name, value.to_string())),
        );
        all.extend(
            self.key
                .as_ref()
                .map(|key| ("authorization", self.sign(key, request, &all))),
        );

        let lines: String = all
            .iter()
            .map(|(name, value)| format!("{name}: {value}\r\n"))
            .collect();
        let mut stream = TcpStream::connect(&self.address).unwrap();
        stream
            .set_read_timeout(Some(Duration::from_secs(60)))
            .unwrap();
        // HTTP/1.0 avoids chunked encoding. The write may fail, because the gateway rejects some requests early.
        let _ = stream.write_all(format!("{request} HTTP/1.0\r\n{lines}\r\n").as_bytes());
        stream
    }

    fn sign(
        &self,
        (id, secret): &(String, String),
        request: &str,
        headers: &BTreeMap<&str, String>,
    ) -> String {
        let (method, target) = request.split_once(' ').unwrap();
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let pairs = query
            .split_terminator('&')
            .map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        let query: Vec<_> = pairs
            .collect::<BTreeMap<_, _>>()
            .iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect();

        let lines: String = headers
            .iter()
            .map(|(name, value)| format!("{name}:{value}\n"))
            .collect();
        let names = headers.keys().copied().collect::<Vec<_>>().join(";");
        let canonical = [
            method,
            path,
            &query.join("&"),
            &lines,
            &names,
            &headers["x-amz-content-sha256"],
        ]
        .join("\n");

        let date = &headers["x-amz-date"];
        let scope = format!("{}/{}/s3/aws4_request", &date[..8], self.region);
        let message = format!(
            "AWS4-HMAC-SHA256\n{date}\n{scope}\n{}",
            sha256(canonical.as_bytes())
        );

        let mut key = format!("AWS4{secret}").into_bytes();
        for part in scope.split('/').chain([message.as_str()]) {
            key = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), part.as_bytes())
                .as_ref()
                .to_vec();
        }

        format!(
            "AWS4-HMAC-SHA256 Credential={id}/{scope}, SignedHeaders={names}, Signature={}",
            to_hex(&key)
        )
    }

    /// Sends a whole request, and reads the response.
    pub fn send(&self, request: &str, headers: Headers<'_>, body: &[u8]) -> Reply {
        let mut stream = self.send_request_head(request, headers, body.len() as u64);
        let _ = stream.write_all(body);
        Reply::read(&stream)
    }

    /// Sends a request without extra headers and without a body.
    pub fn call(&self, request: &str) -> Reply {
        self.send(request, &[], b"")
    }

    /// Stores an object, which must succeed.
    #[track_caller]
    pub fn put(&self, path: &str, body: &[u8]) -> Reply {
        self.send(&format!("PUT {path}"), &[], body)
            .assert_status(200)
    }

    /// Starts a multipart upload, and returns the target of its further requests.
    pub fn begin_multipart(&self, path: &str) -> String {
        format!(
            "{path}?uploadId={}",
            self.call(&format!("POST {path}?uploads"))
                .assert_status(200)
                .xml_values("UploadId")[0]
        )
    }

    /// Completes a multipart upload from the parts with these ETags, numbered from 1.
    pub fn complete_multipart(&self, upload: &str, etags: &[String]) -> Reply {
        let part =
            |(etag, n)| format!("<Part><PartNumber>{n}</PartNumber><ETag>{etag}</ETag></Part>");
        let parts: String = etags.iter().zip(1..).map(part).collect();
        let xml = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
        self.send(&format!("POST {upload}"), &[], xml.as_bytes())
    }
}
