//! Finds the snapshot that a user names, and checks it against the CID or the publisher's key that the user trusts.

use std::str::FromStr;
use std::sync::Arc;

use reqwest::Url;
use wmall_client_store::Client;
use wmall_proto::{BucketName, ErrorCode, FileId};
use wmall_snapshot::{Catalog, Labels, PublisherKey, Snapshot, layout};

use super::http::{HttpSources, is_url_of};
use super::repository::Repository;
use super::source::BlockSource;
use super::tree::Tree;
use crate::error::TransferError;

/// `BUCKET/NAME` or the URL of a name, each with an optional `@CID`, or a CID alone.
#[derive(Debug, Clone)]
pub struct SnapshotAddress {
    pub name: Option<(BucketName, String)>,
    pub url: Option<Url>,
    pub cid: Option<FileId>,
}

impl FromStr for SnapshotAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let pinned = text.rsplit_once('@');
        let pinned = pinned.and_then(|(place, cid)| Some((place, cid.parse().ok()?)));
        let mut address = Self {
            name: None,
            url: None,
            cid: pinned.map(|(_, cid)| cid),
        };

        let place = pinned.map_or(text, |(place, _)| place);
        let usage = "write BUCKET/NAME, a CID, or http(s)://GATEWAY/BUCKET/NAME";
        match place.trim_end_matches('/').split_once('/') {
            Some(("http:" | "https:", _)) => {
                let mut url = Url::parse(place).map_err(|error| error.to_string())?;

                // A browser shows the immutable URL to which the name redirects.
                let path = url.path().to_string();
                let (name, rest) = path.split_once(layout::SEPARATOR).unwrap_or((&path, ""));
                let cid = rest.split('/').next().and_then(|cid| cid.parse().ok());
                url.set_path(name.trim_end_matches('/'));
                address.cid = address.cid.or(cid);
                address.url = Some(url);
            }
            Some((bucket, name)) => {
                let bucket = bucket.parse().map_err(|why| format!("{why}; {usage}"))?;
                address.name = Some((bucket, name.into()));
            }
            None => address.cid = Some(text.parse().map_err(|_| usage)?),
        }
        Ok(address)
    }
}

/// Where to look for a snapshot, and what it must be.
pub struct Selection {
    pub name: Option<(BucketName, String)>,
    pub urls: Vec<Url>,
    pub cid: Option<FileId>,
    pub labels: Labels,
    pub publisher: Option<PublisherKey>,
    /// The `BUCKET/NAME` that the publisher must have signed, if the source is a copy under another name.
    pub published_as: Option<String>,
}

pub struct OpenSnapshot {
    pub tree: Arc<Tree>,
    /// The catalog's record, if the publisher's key has confirmed it.
    pub(super) signed: Option<Snapshot>,
    /// Whether the user asked for the newest snapshot, perhaps among those with a label, and not for a CID.
    pub(super) is_newest: bool,
}

impl From<SnapshotAddress> for Selection {
    fn from(address: SnapshotAddress) -> Self {
        Self {
            name: address.name,
            urls: Vec::from_iter(address.url),
            cid: address.cid,
            labels: Labels::new(),
            publisher: None,
            published_as: None,
        }
    }
}

impl Selection {
    /// Demands a particular snapshot.
    pub fn pin(&mut self, cid: FileId) -> Result<(), TransferError> {
        match *self.cid.get_or_insert(cid) == cid {
            true => Ok(()),
            false => Err(TransferError::usage_error("two different CIDs are given")),
        }
    }

    /// Adds another server that has the same snapshots.
    pub fn add_server(&mut self, server: SnapshotAddress) -> Result<(), TransferError> {
        let url = server.url.filter(|_| self.name.is_none()).ok_or_else(|| {
            TransferError::usage_error("--from takes a URL, and goes with a URL or a CID")
        })?;
        self.urls.push(url);
        server.cid.map_or(Ok(()), |cid| self.pin(cid))
    }

    /// Returns whether the snapshot is read with an account, and not over HTTP.
    pub fn needs_client(&self) -> bool {
        self.urls.is_empty()
    }

    /// Opens the snapshot. `client` must be given if the selection [needs one](Self::needs_client).
    pub async fn open(&self, client: Option<&Client>) -> Result<OpenSnapshot, TransferError> {
        let (source, record) = match (client.filter(|_| self.needs_client()), &self.name) {
            (Some(client), Some((bucket, name))) => {
                let repository = Repository::new(client.clone(), bucket.clone(), name)?;
                let catalog = repository.catalog().await?;
                let catalog = catalog.filter(|catalog| self.find(catalog).is_some());
                let catalog = catalog.ok_or_else(|| repository.no_such_snapshot())?;

                let record = self.choose(&catalog)?;
                (BlockSource::Repository(repository, catalog), Some(record))
            }
            (Some(client), None) => (BlockSource::Cluster(client.clone()), None),
            (None, _) => {
                let servers = HttpSources::new(self.urls.clone())?;
                let record = self.choose_from_servers(&servers).await?;
                (BlockSource::Http(servers), record)
            }
        };

        let cid = record.as_ref().map(|record| record.cid);
        let cid = cid.or(self.sufficient_cid()).ok_or_else(|| {
            TransferError::usage_error("--label and --publisher need BUCKET/NAME or a URL")
        })?;
        Ok(OpenSnapshot {
            tree: Arc::new(Tree::open(Arc::new(source), cid).await?),
            signed: record.filter(|_| self.publisher.is_some()),
            is_newest: self.cid.is_none(),
        })
    }

    /// Returns the CID, if no catalog is needed to confirm the choice.
    pub fn sufficient_cid(&self) -> Option<FileId> {
        self.cid
            .filter(|_| self.labels.is_empty() && self.publisher.is_none())
    }

    async fn choose_from_servers(
        &self,
        servers: &HttpSources,
    ) -> Result<Option<Snapshot>, TransferError> {
        if self.sufficient_cid().is_some() {
            return Ok(None);
        }

        let choose = |json: Vec<u8>| self.choose(&Catalog::decode(&json)?);
        servers.get(layout::CATALOG, choose).await.map(Some)
    }

    fn find<'a>(&self, catalog: &'a Catalog) -> Option<&'a Snapshot> {
        catalog.find(self.cid, &self.labels)
    }

    fn choose(&self, catalog: &Catalog) -> Result<Snapshot, TransferError> {
        let snapshot = self.find(catalog).ok_or_else(|| {
            TransferError::new(ErrorCode::NotFound, "there is no such snapshot")
                .with_hint("`wmall snapshot ls URL` lists the snapshots")
        })?;

        if let Some(key) = self.publisher {
            self.check_signature(snapshot, key)?;
        }
        Ok(snapshot.clone())
    }

    fn check_signature(&self, snapshot: &Snapshot, key: PublisherKey) -> Result<(), TransferError> {
        let cid = snapshot.cid;
        if !snapshot.is_signed_by(key) {
            let reason = format!("the key has not signed {cid}");
            let error = TransferError::new(ErrorCode::Unsafe, reason);
            return Err(error.with_hint("check the key and the URL with the publisher"));
        }

        // Without this check, a server could offer the same publisher's snapshot of another chain.
        if !self.is_wanted_publication(snapshot) {
            let signed = snapshot.published_as();
            let reason = format!("the key has signed {cid} as {signed:?}, which is another name");
            return Err(TransferError::new(ErrorCode::Unsafe, reason).with_hint(
                "if the source is a mirror or a proxy, add --published-as with the BUCKET/NAME that the publisher has announced",
            ));
        }
        Ok(())
    }

    /// Returns whether a snapshot was published under the name that the user has asked for. Only the first URL counts,
    /// because further servers may have their copies under any name.
    fn is_wanted_publication(&self, snapshot: &Snapshot) -> bool {
        match (&self.published_as, &self.name) {
            (Some(wanted), _) => wanted.trim().trim_end_matches('/') == snapshot.published_as(),
            (None, _) if self.cid.is_some() => true,
            (None, Some((bucket, name))) => format!("{bucket}/{name}") == snapshot.published_as(),
            (None, None) => self
                .urls
                .first()
                .is_some_and(|url| is_url_of(url, snapshot)),
        }
    }

    /// Returns the snapshots that the servers list, oldest first.
    pub async fn list_on_servers(&self) -> Result<Vec<Snapshot>, TransferError> {
        let decode = |json: Vec<u8>| Ok(Catalog::decode(&json)?.snapshots);
        let servers = HttpSources::new(self.urls.clone())?;
        servers.get(layout::CATALOG, decode).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signed_name_must_be_the_requested_one() {
        let snapshot = Snapshot {
            cid: FileId([7; 32]),
            bucket: "mainnet".into(),
            name: "geth".into(),
            published_ms: 1,
            labels: Labels::new(),
            files: 1,
            bytes: 1,
            exclusive_bytes: 1,
            signature: None,
        };

        for (source, is_wanted) in [
            ("mainnet/geth", true),
            ("sepolia/geth", false),
            ("https://host/mainnet/geth/", true),
            ("https://mainnet.host/geth", true),
            ("https://sepolia.host/geth", false),
            ("https://host/sepolia/geth", false),
            ("https://host/sepolia/mainnet/geth", false),
        ] {
            let mut selection = Selection::from(source.parse::<SnapshotAddress>().unwrap());
            let found = selection.is_wanted_publication(&snapshot);
            assert_eq!(found, is_wanted, "{source}");

            selection.published_as = Some("mainnet/geth".into());
            assert!(selection.is_wanted_publication(&snapshot), "{source}");
        }
    }

    #[test]
    fn urls_of_one_snapshot_are_equivalent() {
        let cid = FileId([7; 32]);
        for suffix in [
            format!("@{cid}"),
            format!("/@{cid}\n"),
            format!("/.snapshots/{cid}/"),
            format!("/.snapshots/{cid}/snapshot.tar"),
        ] {
            let text = format!("https://user@host/b/main/net{suffix}");
            let address: SnapshotAddress = text.parse().unwrap();
            assert_eq!(address.url.unwrap().path(), "/b/main/net");
            assert_eq!(address.cid, Some(cid));
        }
    }
}
