// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

error OutsideLimits();

/// A sum that restarts each UTC day.
struct DailyTotal {
    uint64 day;
    uint128 units;
}

using {add} for DailyTotal global;

function add(DailyTotal storage total, uint64 units, uint64 limit) {
    uint64 today = uint64(block.timestamp / 1 days);
    uint128 sum = (total.day == today ? total.units : 0) + units;
    require(sum <= limit, OutsideLimits());
    total.day = today;
    total.units = sum;
}
