//! Stores an arriving part on the grid of its object (see `placement.rs`), so that completing the upload copies nothing.
//!
//! A seam is stored by the first of these that applies:
//!
//! 1. The previous part is stored already. This part reads its tail, and starts with the seam.
//! 2. Both parts arrive at this gateway at the same time (`arrivals.rs`).
//! 3. Each part stores its own bytes. The request that finds both stored rewrites one of them (`assembly.rs`).

use std::time::Duration;

use futures_util::StreamExt;
use s3s::{S3Result, s3_error};
use tokio::time::{Instant, timeout_at};
use wmall_manifest::guard::GuardedBytes;
use wmall_proto::attributes::{Attributes, Part, Purpose};
use wmall_proto::chunk::DEFAULT_CHUNK_SIZE;
use wmall_proto::rpc::Condition;
use wmall_proto::{FileId, PoolId};

use super::assembly::{self, commit_placed_part};
use super::intake::{BodySource, BodyWriter};
use super::upload::{MultipartUploadRef, placement_of};
use super::write;
use crate::arrivals::Registration;
use crate::content::MemorySource;
use crate::context::RequestContext;
use crate::digests::Digests;
use crate::error::IntoS3;
use crate::placement::{Grid, Placement};

/// How long a part that has arrived waits for its neighbours.
const NEIGHBOUR_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct PartTarget {
    pub(super) upload: MultipartUploadRef,
    pub(super) number: u32,
    /// The part before this one, if it is stored.
    pub(super) previous: Option<Part>,
}

impl PartTarget {
    /// Returns the number and the placement of a part before this one: the nearest that is known without a further
    /// query, or else the first that is stored.
    async fn find_earlier_part(&self, call: &RequestContext) -> S3Result<Option<(u32, Placement)>> {
        let PartTarget {
            upload,
            number,
            previous,
        } = self;
        let arrivals = &call.gateway.arrivals;
        let numbered = |part: &Part| Some((part.number, Placement::of(part)?));

        let stored = previous.as_ref().and_then(numbered);
        let nearest = [stored, arrivals.before(upload.id, *number)]
            .into_iter()
            .flatten();
        let nearest = nearest.max_by_key(|(number, _)| *number);
        if nearest.is_some() || *number == 1 {
            return Ok(nearest);
        }

        let (_, first, _) = upload.parts(call, 0, 1).await?;
        let first = first.first().filter(|part| part.number < *number);
        Ok(arrivals
            .before(upload.id, *number)
            .or(first.and_then(numbered)))
    }

    /// Returns the bytes that precede this part in its first seam, or nothing if they are not stored.
    async fn read_previous_tail(
        &self,
        call: &RequestContext,
        own: &Placement,
        pool: PoolId,
    ) -> S3Result<Vec<GuardedBytes>> {
        let length = own.offset - own.grid.floor(own.offset);
        let previous = self.previous.as_ref();
        let Some(previous) = previous.filter(|part| part.size >= length) else {
            return Ok(Vec::new());
        };

        let upload = &self.upload;
        let keys = call.client().seal_keys(&upload.to.0).await.s3()?;
        let file = upload.file_of(call, previous, pool, keys).await?;

        let mut tail = Vec::new();
        for range in placement_of(previous)?.ranges_in_file(previous.size - length..previous.size) {
            let mut content = call.stream(file.clone(), range, MemorySource::Reserved)?;
            while let Some(bytes) = content.next().await.transpose()? {
                tail.push(GuardedBytes::new(bytes));
            }
        }
        Ok(tail)
    }
}

pub(super) struct PartIntake<'a> {
    pub(super) body: BodyWriter<'a>,
    call: &'a RequestContext,
    target: PartTarget,
    /// `None` if the cluster's feature level has no placed parts.
    placed: Option<(Placement, Registration<'a>)>,
}

impl<'a> PartIntake<'a> {
    pub(super) async fn begin(
        call: &'a RequestContext,
        target: PartTarget,
        digests: Digests,
        size: u64,
        source: BodySource,
    ) -> S3Result<Self> {
        let options = write::put_options(&target.upload.to, Condition::None);
        let purpose = Purpose::Part(target.upload.id, target.number);
        let mut body = BodyWriter::new(call, options, digests, size, source).await?;
        body.writer.expect_length(size, purpose).await.s3()?;

        let mut intake = Self {
            body,
            call,
            target,
            placed: None,
        };
        if call.client().supports_placed_parts().await.s3()? {
            intake.place(size).await?;
        }
        Ok(intake)
    }

    async fn place(&mut self, size: u64) -> S3Result {
        let grid = Grid {
            key: self.body.writer.key_id(),
        };
        let key = (self.target.upload.id, self.target.number);
        let earlier = self.target.find_earlier_part(self.call).await?;
        let registration = self
            .call
            .gateway
            .arrivals
            .register(key, grid, size, earlier);
        let mut placement = registration.arrival.placement;

        if placement.is_unaligned() {
            self.body
                .reserve_for_seams(DEFAULT_CHUNK_SIZE.into())
                .await?;
        }

        let pool = self.body.writer.pool();
        let wants_first_seam = placement.head_bytes() > 0 && placement.may_hold_seams();
        // If the stored part cannot be read, it may just have been replaced.
        let tail = match wants_first_seam && registration.previous().is_none() {
            true => self
                .target
                .read_previous_tail(self.call, &placement, pool)
                .await
                .unwrap_or_default(),
            false => Vec::new(),
        };
        if !tail.is_empty() {
            let previous = self
                .target
                .previous
                .as_ref()
                .map(placement_of)
                .transpose()?;
            placement.previous = previous.map(|previous| previous.token);
        }

        self.body.writer.skip_chunks(placement.first_chunk());
        for bytes in &tail {
            self.body.append(bytes).await?;
        }

        let arrival = registration.arrival.clone();
        match tail.is_empty() && placement.head_bytes() > 0 {
            true => self
                .body
                .hold_back(placement.head_bytes() as usize, arrival),
            false => arrival.publish_head(None),
        }
        self.placed = Some((placement, registration));
        Ok(())
    }

    /// Commits the part, whose body must have been verified.
    pub(super) async fn commit(self, attributes: Attributes) -> S3Result<FileId> {
        let Self {
            mut body,
            call,
            target,
            placed,
        } = self;
        let Some((mut placement, registration)) = placed else {
            let purpose = Purpose::Part(target.upload.id, target.number);
            return Ok(body.writer.finish(purpose, attributes).await.s3()?.id);
        };
        let deadline = Instant::now() + NEIGHBOUR_TIMEOUT;

        let head = body.take_held_back();
        let may_hold_seams = placement.may_hold_seams();
        let wants_last_seam = may_hold_seams && placement.bytes_after_tail() > 0;
        let previous = registration
            .previous()
            .filter(|_| may_hold_seams && head.is_some());
        let wait_for_previous = async || {
            if let Some(previous) = &previous {
                let _ = timeout_at(deadline, previous.ended()).await;
            }
        };

        // A client often starts the next part only when an earlier one has ended.
        if wants_last_seam && registration.next().is_none() {
            wait_for_previous().await;
        }

        let mut last_seam = None;
        if let Some(next) = registration.next().filter(|_| wants_last_seam)
            && let Ok(Some(next_head)) = timeout_at(deadline, next.head()).await
            && next_head.len() as u64 == placement.bytes_after_tail()
        {
            body.append(&next_head).await?;
            placement.next = Some(next.placement.token);
            last_seam = body.writer.last_chunk_id().zip(Some(next));
        }

        wait_for_previous().await;
        match (head, registration.arrival.seam().filter(|_| may_hold_seams)) {
            (Some(_), Some((token, chunk))) => {
                body.writer.prepend_chunk(chunk).await.s3()?;
                placement.previous = Some(token);
            }
            (Some(head), None) => body.append(&head).await?,
            (None, _) => {}
        }

        let committing = commit_placed_part(
            body.writer,
            &target.upload,
            target.number,
            &placement,
            attributes,
        );
        let file = committing.await?.ok_or_else(|| {
            s3_error!(
                SlowDown,
                "a neighbouring part was replaced meanwhile; try again"
            )
        })?;
        if let Some((chunk, next)) = last_seam {
            next.hand_over_seam(placement.token, chunk);
        }
        drop(registration);
        drop(body.lease);

        if placement.is_unaligned() {
            assembly::join_stored_neighbours(call, &target.upload, target.number).await;
        }
        Ok(file)
    }
}
