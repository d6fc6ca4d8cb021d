"""Steps in which nodes and disks fail, or an operator works on them."""

import mmap
import subprocess
import time

from checks import check_everything, check_first_finding, check_writable, settle
from cluster import printed_commands
from failure import eventually, expect, require
from objects import put
from registry import incident
from upkeep import active_jobs


@incident(weight=0.6, is_portable=True)
def kill_node(world, rng):
    node = rng.choice(list(world.cluster.nodes))
    world.cluster.control("kill", [node])
    if node.startswith("data") or node.startswith("metadata") and world.settings.has_three_members:
        eventually(lambda: check_writable(world))
        check_everything(world)
    world.cluster.control("start", [node])


@incident()
def diagnose(world, rng):
    """Loses a node, perhaps beside a drain. The printed remedies must heal the cluster."""
    settle(world)
    members = world.cluster.named("metadata")[1:2]
    node, other = rng.sample(world.cluster.named("data") + members, 2)
    is_drained = not world.settings.is_full and not {node, other} & set(members)
    if is_drained:
        world.command(f"node drain {other} --yes")

    world.cluster.control("kill", [node])
    code = "MEMBERS_SILENT" if node in members else "NODES_DOWN"
    eventually(lambda: check_first_finding(world, [code], node))

    commands = [remedy["command"] for remedy in world.cluster.findings()[code]["remedies"]]
    expect((f"wmall node undrain {other}" in commands) == is_drained, "a drained node is offered", commands)
    for command in commands:
        if command.startswith("systemctl restart"):
            world.cluster.control("start", [command.partition("@")[2]])
        else:
            world.command(command.removeprefix("wmall "))


@incident(weight=0.15)
def restart_leader_beside_dead_node(world, rng):
    settle(world)
    node = rng.choice(world.cluster.named("data"))
    world.cluster.control("kill", [node])
    eventually(lambda: expect("NODES_DOWN" in world.cluster.findings(), "a dead node is a finding"))

    [leader] = [one["name"] for one in world.cluster.json("status")["members"] if one["leader"]]
    world.cluster.control("stop", [leader])
    starting = world.cluster.spawn(f"devnet start {leader} --dir {world.cluster.directory}", stdout=subprocess.DEVNULL)
    findings = world.cluster.findings()
    starting.wait()

    world.notice("NODES_DOWN" in findings, "a new leader shows no dead node as up", findings)
    world.cluster.control("start", [node])


@incident()
def outage(world, rng):
    nodes = list(world.cluster.nodes)
    world.cluster.control("kill", nodes)
    # The cluster clock falls behind by this much.
    time.sleep(4)
    world.cluster.start_together(nodes)

    settle(world)
    put(world, rng, world.buckets["locked"])
    check_maintenance_is_not_backdated(world)


def check_maintenance_is_not_backdated(world):
    node = world.cluster.named("data")[0]
    earliest_end_ms = (time.time() + 3600) * 1000
    world.cluster.run(f"node maintenance {node} --for 1h --force")
    [end_ms] = [one["maintenance_until_ms"] for one in world.cluster.json("node ls") if one["name"] == node]
    world.cluster.run(f"node maintenance {node} --end")
    expect(end_ms >= earliest_end_ms - 1, "a period never starts early", f"maintenance ends at {end_ms}")


@incident(is_portable=True)
def wipe_disk(world, rng):
    settle(world)
    node = rng.choice(world.cluster.named("data"))
    world.cluster.control("kill", [node])
    world.cluster.control("start --wipe", [node])


def flip_byte(node_directory, pattern):
    for path in sorted(node_directory.glob("disk-1/segments/*.seg"), reverse=True):
        try:
            with open(path, "r+b") as file, mmap.mmap(file.fileno(), 0) as segment:
                if (position := segment.rfind(pattern)) >= 0:
                    segment[position] ^= 0x10
                    return True
        except (FileNotFoundError, ValueError):
            # The node has compacted the segment, or has only just created it.
            continue
    return False


@incident(is_portable=True)
def rot(world, rng):
    settle(world)
    bucket = rng.choice(list(world.buckets.values()))
    _, version = rng.choice(bucket.contents())
    nodes = rng.sample(world.cluster.named("data"), 4)
    require(any(flip_byte(world.cluster.directory / "nodes" / node, world.files[version.cid][:48]) for node in nodes))

    check_everything(world)
    eventually(lambda: world.command(f"verify {version.cid} --deep"))


def upload_again(world, cids):
    """Uploads files without a name, to whichever pool. Any good copy must heal the others."""
    for cid in sorted(cids):
        chunk_size = world.cluster.json(f"file show {cid}")["chunk_size"]
        world.command(f"put {world.file(world.files[cid])} --chunk-size {chunk_size}")
        if cid not in world.pinned:
            world.command(f"rm {cid} --purge")


def removed_files(world):
    """Returns the files in their undelete period, which no mirror has."""
    entries = [entry for bucket in world.buckets for entry in world.cluster.json(f"ls {bucket} --removed")]
    return {entry["object"]["file"] for entry in entries if entry["due_ms"] < 2 * entry["removed_ms"]}


@incident()
def lose_disks(world, rng):
    require(not world.settings.is_full)
    settle(world)
    for bucket in world.buckets:
        world.complete_mirror(bucket)
    world.keep_mirrors_running()

    nodes = rng.sample(world.cluster.named("data"), rng.choice([3, 4]))
    world.cluster.control("kill", nodes)
    world.cluster.control("start --wipe", nodes)
    eventually(lambda: check_writable(world))
    finding = world.cluster.findings().get("CHUNKS_LOST")
    expect(finding, "a loss is reported")
    eventually(lambda: check_first_finding(world, ["CHUNKS_LOST"]))

    remedies = printed_commands(finding["advice"]) or ["mirror COPY BUCKET"]
    if len(nodes) == 4 and "--repair" in remedies[0]:
        result = world.cluster.attempt("mirror s3://offsite/quota plain --repair")
        expect(result.error["code"] == "incomplete", "a repair reports what stays lost", result)
        result = world.cluster.attempt("mirror s3://offsite/plain mistyped --repair")
        expect(result.error["code"] == "not_found", "a repair needs its bucket", result)
    for bucket in world.buckets:
        world.command(remedies[0].replace("COPY", f"s3://offsite/{bucket}").replace("BUCKET", bucket))
    upload_again(world, world.pinned)
    check_everything(world, by_cid=True)
    upload_again(world, removed_files(world))


@incident("node drain, node undrain, disk drain, disk undrain", is_portable=True)
def drain(world, rng):
    settle(world)
    node = rng.choice(world.cluster.named("data"))
    kind, target = rng.choice([("node", node), ("disk", f"{node}/disk-1")])
    result = world.cluster.attempt(f"{kind} drain {target} --yes")
    if not result.is_ok:
        expect(world.settings.is_full and result.error["code"] == "unsafe", "a drain starts", result)
        return

    check_everything(world)
    if not world.settings.is_full and rng.random() < 0.5:
        eventually(lambda: expect(not active_jobs(world, node), "a drain ends"))
    check_writable(world)
    world.command(f"{kind} undrain {target}")


@incident("layout stage, layout apply", is_portable=True)
def reweigh(world, rng):
    require(not world.settings.is_full)
    node = rng.choice(world.cluster.json("status")["nodes"])
    world.command(f"layout stage {node['name']}/disk-1 --weight {150 - node['disks'][0]['weight']}")
    world.command(f"layout apply --draft {world.cluster.json('layout show')['version']} --yes")


@incident("upgrade finalize", is_portable=True)
def upgrade(world, rng):
    require(world.is_older)
    world.cluster.program = world.program
    for node in world.cluster.nodes:
        world.cluster.control("stop", [node])
        world.cluster.control("start", [node])
    for bucket in world.buckets:
        world.kill(bucket)

    settle(world, ignored=["VERSION_SKEW"])
    check_everything(world)

    # A new cluster has the newest feature level.
    newest_level = world.other.json("upgrade status")["feature_level"]
    if world.cluster.json("upgrade status")["feature_level"] < newest_level:
        eventually(lambda: world.follow(world.cluster.findings()["VERSION_SKEW"]["advice"]))
