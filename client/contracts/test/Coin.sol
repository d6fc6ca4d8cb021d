// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

import {ERC20} from "@openzeppelin/contracts/token/ERC20/ERC20.sol";

/// A stablecoin for tests and trials. Its creator gets a million, and anyone can block an account.
contract Coin is ERC20("Test dollar", "TEST") {
    mapping(address => bool) public blocked;

    constructor() {
        _mint(msg.sender, 1e24);
    }

    function setBlocked(address account, bool isBlocked) external {
        blocked[account] = isBlocked;
    }

    function _update(address from, address to, uint256 amount) internal override {
        require(!blocked[from] && !blocked[to], "blocked");
        super._update(from, to, amount);
    }
}
