//! The changes that a plan assumes, and the notation that the CLI and the dashboard share.

use std::str::FromStr;

use serde::{Deserialize, Serialize};
use wmall_base::human::{parse_bytes, parse_ms};
use wmall_proto::{BucketName, NodeName, PoolName, ZoneName};

use crate::tr;

/// `NxBYTES@PLACE`: new nodes in a zone, or new disks in a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewHardware<Place> {
    pub count: u32,
    pub bytes: u64,
    pub place: Place,
}

impl<Place: FromStr> FromStr for NewHardware<Place> {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let malformed = || {
            tr!(
                "{} is not a number, a size and a place, such as 2x16T@hall-a",
                format!("{text:?}")
            )
        };

        let (what, place) = text.split_once('@').ok_or_else(malformed)?;
        let (count, bytes) = what
            .split_once(['x', 'X', '×', '*'])
            .ok_or_else(malformed)?;

        Ok(Self {
            count: count.trim().parse().map_err(|_| malformed())?,
            bytes: parse_bytes(bytes)?,
            place: place.trim().parse().map_err(|_| malformed())?,
        })
    }
}

/// `BUCKET@POOL`: the move of a bucket to another pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketMove {
    pub bucket: BucketName,
    pub pool: PoolName,
}

impl FromStr for BucketMove {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parsed = text.split_once('@').and_then(|(bucket, pool)| {
            Some(Self {
                bucket: bucket.trim().parse().ok()?,
                pool: pool.trim().parse().ok()?,
            })
        });
        parsed.ok_or_else(|| {
            tr!(
                "{} is not a bucket and a pool, such as blocks@cold",
                format!("{text:?}")
            )
        })
    }
}

/// An assumed growth rate, written `BYTES@POOL`: the bytes of content that the pool gains each day.
/// If no pool is named, the rate applies to the largest pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Growth {
    pub per_day: u64,
    pub pool: Option<PoolName>,
}

impl FromStr for Growth {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut parts = text.splitn(2, '@').map(str::trim);
        let per_day = parse_bytes(parts.next().unwrap_or_default().trim_end_matches("/day"))?;
        let pool = parts
            .next()
            .map(PoolName::from_str)
            .transpose()
            .map_err(|why| why.to_string())?;
        Ok(Self { per_day, pool })
    }
}

/// The end of the planned period: a Unix time, or a duration from now. Both are in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Horizon {
    At(u64),
    After(u64),
}

fn end_of_day(text: &str) -> Option<u64> {
    let mut parts = text.splitn(3, ['-', '/']);
    let year = parts.next().filter(|year| year.len() == 4)?.parse().ok()?;
    let month = parts.next()?.parse::<u8>().ok()?.try_into().ok()?;
    let date = time::Date::from_calendar_date(year, month, parts.next()?.parse().ok()?).ok()?;

    u64::try_from(
        date.with_time(time::Time::MAX)
            .assume_utc()
            .unix_timestamp()
            * 1000,
    )
    .ok()
}

impl FromStr for Horizon {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim();
        // Require at least a day, because `6m` parses as six minutes, not six months.
        let has_unit = text.ends_with(char::is_alphabetic);
        let after = parse_ms(text)
            .ok()
            .filter(|ms| has_unit && *ms >= crate::inventory::DAY_MS)
            .map(Self::After);

        end_of_day(text).map(Self::At).or(after).ok_or_else(|| {
            tr!(
                "{} is neither a date such as 2030-06-30 nor a duration such as 180days",
                format!("{text:?}")
            )
        })
    }
}

/// The hypothetical changes of a capacity plan. The leader rejects unknown fields, because ignoring
/// a change would give a wrong answer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Scenario {
    pub add: Vec<NewHardware<ZoneName>>,
    pub add_disks: Vec<NewHardware<NodeName>>,
    /// Nodes, or disks as `NODE/DISK`, that are drained.
    pub remove: Vec<String>,
    /// Nodes or disks that fail for good.
    pub lose: Vec<String>,
    pub lose_zones: Vec<ZoneName>,
    pub moves: Vec<BucketMove>,
    pub grow: Vec<Growth>,
    pub until: Option<Horizon>,
    pub node_bytes: Option<u64>,
}

impl Scenario {
    /// Sets an option of `wmall capacity plan` from a form's field, in which commas separate several values.
    pub fn set(&mut self, option: &str, text: &str) -> Result<(), String> {
        for value in text
            .split([',', '，'])
            .map(str::trim)
            .filter(|value| !value.is_empty())
        {
            match option {
                "add" => self.add.push(value.parse()?),
                "add-disks" => self.add_disks.push(value.parse()?),
                "remove" => self.remove.push(value.into()),
                "lose" => self.lose.push(value.into()),
                "lose-zone" => self
                    .lose_zones
                    .push(ZoneName::from_str(value).map_err(|why| why.to_string())?),
                "move" => self.moves.push(value.parse()?),
                // A rate without a pool is parsed from the whole field, so that `1,5T` is not taken
                // for the two rates `1` and `5T`.
                "grow" if !value.contains('@') => self.grow.push(text.parse()?),
                "grow" => self.grow.push(value.parse()?),
                "until" => self.until = Some(text.parse()?),
                "node-size" => self.node_bytes = Some(parse_bytes(text)?),
                _ => {}
            }
        }
        Ok(())
    }
}
