//! Finds every file that one object name keeps.

use wmall_kv::StoreError;
use wmall_proto::attributes::{Multipart, Part};
use wmall_proto::file::{ObjectRecord, TrashRecord};
use wmall_proto::pool::Bucket;
use wmall_proto::{BucketName, FileId, ObjectName};

use crate::command::Item;
use crate::keys;
use crate::txn::Txn;

impl Txn<'_> {
    /// Returns the files of a name's noncurrent versions, of its unfinished uploads, and last of its current object.
    pub(crate) fn files_of_name(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
    ) -> Result<Vec<(Item, FileId)>, StoreError> {
        let Some(record) = self.get::<Bucket>(&keys::bucket_key(bucket))? else {
            return Ok(Vec::new());
        };
        let of_name = |prefix: Vec<u8>| [&prefix, name.as_str().as_bytes(), &[0]].concat();
        let mut files = Vec::new();

        let versions = of_name(keys::bucket_noncurrent_versions_prefix(bucket));
        for key in self.keys_with_prefix(&versions, usize::MAX)? {
            let number = keys::parse_noncurrent_version_key(&key).map(|(.., number)| number);
            let version = number.zip(self.get::<TrashRecord>(&key)?);
            files.extend(version.map(|(number, one)| (Item::Numbered(number), one.object.file)));
        }

        let uploads = of_name(keys::bucket_multiparts_prefix(record.made_at));
        for Multipart { id, .. } in self.values_with_prefix(&uploads)? {
            let parts = self.values_with_prefix::<Part>(&keys::multipart_parts_prefix(&id))?;
            files.extend(parts.into_iter().map(|part| (Item::Upload(id), part.file)));
        }

        let current = self.get::<ObjectRecord>(&keys::object_key(bucket, name))?;
        files.extend(current.map(|object| (Item::Current, object.file)));
        Ok(files)
    }
}
