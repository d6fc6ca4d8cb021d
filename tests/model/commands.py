"""Checks that each command of `wmall` is a step, only reads, or is excused with a reason."""

import re
import subprocess

from registry import STEPS

# The last words of the commands that change nothing.
READING = {
    "audit", "bundle", "capacity", "check-config", "completions", "dashboard", "doctor", "events", "forecast", "get",
    "grades", "health", "history", "ls", "man", "ok-to-stop", "plan", "preflight", "proof", "review", "schemas",
    "share", "show", "show-config", "status", "top", "verify", "verify-proof", "watch",
}

# An entry also excuses its subcommands.
EXCUSED = {
    "belongs to the ledger, and uses the store only through the SDK": """ads, asset, bridge, chain, channel, contract,
        credential, currency, data, equity, evm, exchange, explorer, gov, growth, hidden, mall, market, member, message,
        node attest, node payout, node rewards, order, points, private, reserve, settlement, validator, wallet""",
    "sets up every run": """cluster init, cluster issue, data-node init, data-node run, devnet, gateway init,
        gateway run, metadata-node init, metadata-node run, pool create, seal init, seal key""",
    "changes who may act, and no data": """bucket rights rm, bucket rights set, key create, key import, key rm,
        node revoke, node token create, node token rm, seal accept, user grants, user init, user set""",
    "changes only alerts, tuning or a draft": """health mute, health unmute, layout accept, layout revert,
        node maintenance, node set""",
    "acts only on an empty disk or pool": "disk rm, pool rm",
    "needs a spare disk, and then is a drain": "disk replace",
    "needs a lying disk, as in tests/tests/faults/byzantine_data_nodes.rs": "disk release",
    "changes the Raft membership, as in tests/tests/operations/metadata_nodes.rs": """meta member add,
        meta member set-address, meta recover""",
    "needs a cluster of format 1, as in tests/tests/releases/migrate.rs": "migrate",
}


def unaccounted(program):
    """Returns the commands that are missing from the tables, and the entries that name no command."""
    excused = {command.strip() for commands in EXCUSED.values() for command in commands.split(",")}
    known = excused | {command for step in STEPS.values() for command in step.commands}

    def leaves(path):
        if " ".join(path) in known:
            return {" ".join(path)}
        text = subprocess.check_output([program, *path, "--help"], text=True).partition("Usage:")[2]
        children = set(re.findall(r"^  ([a-z][\w-]*) ", text, re.MULTILINE)) - {"help", "wmall"}
        return {leaf for child in children for leaf in leaves([*path, child])} or {" ".join(path)}

    return sorted(command for command in leaves([]) ^ known if command.split()[-1] not in READING)
