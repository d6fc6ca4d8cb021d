//! The result of resolving an object name, and preconditions on the file that a name points to.

use bincode::{Decode, Encode};

use crate::attributes::Attributes;
use crate::file::{FilePage, ObjectRecord};
use crate::{FileId, PoolId};

/// Precondition for changing an object, checked when the command is applied.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub enum Condition {
    /// No precondition.
    #[default]
    None,
    /// The object must not exist.
    Absent,
    /// The object must point to this file.
    Match(FileId),
}

/// An object that [`Resolve`](crate::rpc::MetadataRequest::Resolve) found.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ResolvedObject {
    /// Metadata record of the object.
    pub record: ObjectRecord,
    /// The bucket's pool, which stores the object's chunks.
    pub pool: PoolId,
    /// The object's file, with up to [`MAX_RESOLVED_CHUNKS`](crate::rpc::batch::MAX_RESOLVED_CHUNKS) of its chunk ids.
    pub file: FilePage,
    /// The object's attributes, if a gateway wrote it.
    pub attributes: Option<Attributes>,
}
