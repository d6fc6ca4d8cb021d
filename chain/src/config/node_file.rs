//! The whole of `validator.toml`: a [`RawConfig`], and the settings that were added after that struct was
//! released. Programs build `RawConfig` by literal, so it cannot gain fields.

use std::fmt;

use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeSeed, IntoDeserializer, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use super::{RawConfig, Upstream};

/// The contents of `validator.toml`. Internal and unstable.
#[doc(hidden)]
#[derive(Debug, Clone, Serialize)]
pub struct NodeFile {
    #[serde(flatten)]
    pub raw: RawConfig,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub upstream: Vec<Upstream>,
}

/// Takes `upstream` out of the file's entries, and passes the others on. Serde's `flatten` would accept
/// misspelt keys, and lose the line numbers of errors.
struct WithoutUpstream<'a, A> {
    entries: A,
    upstream: &'a mut Vec<Upstream>,
}

/// Passes a key on to the seed, unless the key is `upstream`.
struct KeyFilter<'a, S>(&'a mut Option<S>);

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for KeyFilter<'_, S> {
    type Value = Option<S::Value>;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Self::Value, D::Error> {
        let key = String::deserialize(from)?;
        let seed = self.0.take_if(|_| key != "upstream");
        seed.map(|seed| seed.deserialize(key.into_deserializer()))
            .transpose()
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for WithoutUpstream<'_, A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        let mut seed = Some(seed);
        loop {
            match self.entries.next_key_seed(KeyFilter(&mut seed))? {
                Some(None) => *self.upstream = self.entries.next_value()?,
                key => return Ok(key.flatten()),
            }
        }
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.entries.next_value_seed(seed)
    }
}

struct NodeFileVisitor;

impl<'de> Visitor<'de> for NodeFileVisitor {
    type Value = NodeFile;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a validator's configuration")
    }

    fn visit_map<A: MapAccess<'de>>(self, entries: A) -> Result<NodeFile, A::Error> {
        let mut upstream = Vec::new();
        let others = WithoutUpstream {
            entries,
            upstream: &mut upstream,
        };

        let raw = RawConfig::deserialize(MapAccessDeserializer::new(others))?;
        Ok(NodeFile { raw, upstream })
    }
}

impl<'de> Deserialize<'de> for NodeFile {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_map(NodeFileVisitor)
    }
}
