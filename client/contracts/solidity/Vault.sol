// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

import {Ownable, Ownable2Step} from "@openzeppelin/contracts/access/Ownable2Step.sol";
import {IERC20, SafeERC20} from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";
import {DailyTotal, OutsideLimits} from "./DailyTotal.sol";

/// The stablecoins of a payment gateway, which owns them. Amounts are in 0.0001 POINT. The contract is unaudited.
contract Vault is Ownable2Step {
    using SafeERC20 for IERC20;

    struct Deposit {
        bytes32 to;
        uint64 units;
    }

    /// The gateway's account on the ledger.
    bytes32 public immutable gateway;
    IERC20 public immutable coin;
    /// The coin's smallest units for 0.0001 POINT.
    uint64 public immutable rate;
    /// The first daily limit, which was checked against the most that the ledger credits at once.
    uint64 public immutable maxDeposit;
    /// The daemon's key. The zero address stops deposits and payouts.
    address public operator;
    uint64 public minimum;
    /// The limit of a day's payouts, and of a single deposit.
    uint64 public dailyLimit;
    /// The number of payouts. A ledger that knows of fewer has lost blocks.
    uint64 public payouts;
    mapping(bytes32 => bool) public paid;
    Deposit[] public deposits;
    DailyTotal private paidToday;

    event Deposited(uint256 indexed number, bytes32 to, uint64 units);
    event Paid(bytes32 indexed id, address to, uint64 units);

    error Paused();
    error AlreadyDone();
    error NotAuthorized();
    error BadRecipient();
    error Underfunded();
    error InexactCoin();

    constructor(bytes32 account, IERC20 token, uint64 price, address keeper, uint64 limit, uint64 smallest)
        Ownable(keeper)
    {
        require(price > 0, OutsideLimits());
        gateway = account;
        coin = token;
        rate = price;
        maxDeposit = limit;
        setTerms(msg.sender, limit, smallest);
    }

    function status() external view returns (bytes32, IERC20, uint64, address, uint64, uint64, uint256, uint256) {
        return (gateway, coin, rate, operator, dailyLimit, minimum, deposits.length, coin.balanceOf(address(this)) / rate);
    }

    /// Takes the sender's coins, for which the gateway mints POINT to the ledger's account `to`.
    function deposit(bytes32 to, uint64 units) external {
        require(operator != address(0), Paused());
        require(bytes12(to) != 0 && uint96(uint256(to)) != 0, BadRecipient());
        require(units >= minimum && units <= dailyLimit && units <= maxDeposit, OutsideLimits());
        uint256 amount = uint256(units) * rate;
        uint256 expected = coin.balanceOf(address(this)) + amount;
        coin.safeTransferFrom(msg.sender, address(this), amount);
        // This rejects a coin that takes a fee, and a deposit that was entered again.
        require(coin.balanceOf(address(this)) == expected, InexactCoin());
        emit Deposited(deposits.length, to, units);
        deposits.push(Deposit(to, units));
    }

    /// Pays a withdrawal once. The owner has no daily limit, and can redirect a payout that the coin rejects.
    function pay(bytes32 id, address to, uint64 units) external {
        require(!paid[id], AlreadyDone());
        if (msg.sender == operator) paidToday.add(units, dailyLimit);
        else require(msg.sender == owner(), NotAuthorized());
        require(to != address(0) && to != address(this) && to != address(coin), BadRecipient());
        uint256 amount = uint256(units) * rate;
        require(coin.balanceOf(address(this)) >= amount, Underfunded());
        paid[id] = true;
        payouts++;
        coin.safeTransfer(to, amount);
        emit Paid(id, to, units);
    }

    function configure(address daemon, uint64 limit, uint64 smallest) external onlyOwner {
        setTerms(daemon, limit, smallest);
    }

    function sweep(IERC20 token, address to, uint256 amount) external onlyOwner {
        token.safeTransfer(to, amount);
    }

    function setTerms(address daemon, uint64 limit, uint64 smallest) private {
        require(smallest > 0 && smallest <= limit, OutsideLimits());
        operator = daemon;
        dailyLimit = limit;
        minimum = smallest;
    }
}
