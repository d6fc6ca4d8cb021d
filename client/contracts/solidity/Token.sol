// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

import {ERC20} from "@openzeppelin/contracts/token/ERC20/ERC20.sol";
import {ECDSA} from "@openzeppelin/contracts/utils/cryptography/ECDSA.sol";
import {EIP712} from "@openzeppelin/contracts/utils/cryptography/EIP712.sol";
import {DailyTotal, OutsideLimits} from "./DailyTotal.sol";

/// WMALL that is locked on the Wmall ledger. The contract has no owner and cannot be upgraded. It is unaudited.
/// Signatures are 65 bytes each, in ascending order of their signers' addresses.
contract Token is ERC20, EIP712 {
    bytes32 private constant MINT =
        keccak256("Mint(bytes32 ledger,uint64 committee,bytes32 id,address to,uint64 units,uint64 deadline)");
    bytes32 private constant HANDOVER =
        keccak256("Handover(bytes32 ledger,uint64 committee,address[] signers,uint64 dailyLimit,uint64 minimum,uint64 deadline)");
    bytes32 private constant RESUME = keccak256("Resume(bytes32 ledger,uint64 committee,uint64 pause)");

    struct Burn {
        bytes32 to;
        uint64 units;
    }

    bytes32 public immutable ledger;
    uint64 public committee;
    uint64 public dailyLimit;
    uint64 public totalMinted;
    uint8 public quorum;
    bool public paused;
    uint64 public minimum;
    uint64 public pauses;
    /// The hash of the `Handover` that describes the committee in office, with the deadline 0.
    bytes32 public mandate;
    /// The last committee that each signer was on.
    mapping(address => uint64) public committeeOf;
    mapping(bytes32 => bool) public minted;
    /// Burns are stored, so that a signer needs only the state of one finalized block.
    Burn[] public burns;
    DailyTotal private mintedToday;
    DailyTotal private burntToday;

    event Minted(bytes32 indexed id);
    event Burnt(uint256 indexed number, bytes32 to, uint64 units);
    event Installed(uint64 indexed committee);
    event PausedBy(address signer);
    event Resumed();

    error Paused();
    error Expired();
    error AlreadyDone();
    error NoQuorum();
    error NotAuthorized();
    error WeakCommittee();
    error BadRecipient();

    constructor(bytes32 ledgerId, address[] memory signers, uint64 limit, uint64 smallest)
        ERC20("Wmall", "WMALL")
        EIP712("WMALL", "1")
    {
        ledger = ledgerId;
        install(signers, limit, smallest);
    }

    function decimals() public pure override returns (uint8) {
        return 6;
    }

    function status() external view returns (uint64, bytes32, bool, uint64, uint256, uint64, uint256) {
        return (committee, mandate, paused, pauses, burns.length, totalMinted, totalSupply());
    }

    function mint(bytes32 id, address to, uint64 units, uint64 deadline, bytes calldata signatures) external {
        require(!minted[id], AlreadyDone());
        require(block.timestamp <= deadline, Expired());
        require(!paused, Paused());
        verify(keccak256(abi.encode(MINT, ledger, committee, id, to, units, deadline)), signatures);
        minted[id] = true;
        mintedToday.add(units, dailyLimit);
        totalMinted += units;
        _mint(to, units);
        emit Minted(id);
    }

    /// Burns the sender's tokens for the ledger's account `to`.
    function burn(bytes32 to, uint64 units) external {
        require(!paused, Paused());
        // This also catches an EVM address that was padded to 32 bytes.
        require(bytes12(to) != 0 && uint96(uint256(to)) != 0, BadRecipient());
        require(units >= minimum, OutsideLimits());
        _burn(msg.sender, units);
        burntToday.add(units, dailyLimit);
        emit Burnt(burns.length, to, units);
        burns.push(Burn(to, units));
    }

    /// Stops mints and burns. Holders can still transfer.
    function pause() external {
        require(committeeOf[msg.sender] == committee, NotAuthorized());
        paused = true;
        pauses++;
        emit PausedBy(msg.sender);
    }

    function resume(bytes calldata signatures) external {
        require(paused, AlreadyDone());
        verify(keccak256(abi.encode(RESUME, ledger, committee, pauses)), signatures);
        paused = false;
        emit Resumed();
    }

    /// Replaces the committee, also during a pause. The new one signs too, which proves that its keys exist.
    function handOver(
        address[] memory signers,
        uint64 limit,
        uint64 smallest,
        uint64 deadline,
        bytes calldata old,
        bytes calldata next
    ) external {
        require(block.timestamp <= deadline, Expired());
        bytes32 message = handover(signers, limit, smallest, deadline);
        verify(message, old);
        install(signers, limit, smallest);
        verify(message, next);
    }

    function handover(address[] memory signers, uint64 limit, uint64 smallest, uint64 deadline)
        private
        view
        returns (bytes32)
    {
        bytes32 list = keccak256(abi.encodePacked(signers));
        return keccak256(abi.encode(HANDOVER, ledger, committee + 1, list, limit, smallest, deadline));
    }

    function install(address[] memory signers, uint64 limit, uint64 smallest) private {
        require(signers.length >= 4 && signers.length <= 21, WeakCommittee());
        require(smallest > 0 && smallest <= limit, OutsideLimits());
        mandate = handover(signers, limit, smallest, 0);
        committee++;
        address previous;
        for (uint256 i = 0; i < signers.length; i++) {
            require(signers[i] > previous, WeakCommittee());
            previous = signers[i];
            committeeOf[previous] = committee;
        }
        quorum = uint8((signers.length * 2) / 3 + 1);
        dailyLimit = limit;
        minimum = smallest;
        emit Installed(committee);
    }

    function verify(bytes32 message, bytes calldata signatures) private view {
        require(signatures.length == 65 * uint256(quorum), NoQuorum());
        bytes32 digest = _hashTypedDataV4(message);
        uint64 current = committee;
        address previous;
        for (uint256 i = 0; i < signatures.length; i += 65) {
            address signer = ECDSA.recoverCalldata(digest, signatures[i:i + 65]);
            require(signer > previous && committeeOf[signer] == current, NoQuorum());
            previous = signer;
        }
    }
}
