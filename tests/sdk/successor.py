"""Verifies the message that successor.mjs has sent on the chain's predecessor."""

from os import environ as env

from wmall import Client, Key, Mailbox

validators = env["WMALL_VALIDATORS"].split(",")
chain = Client(validators, env["WMALL_CHAIN"], token=env["SHOP_TOKEN"], ca_file=env["WMALL_CA"])
inbox = Mailbox(env["WMALL_MAILBOX"], chain, Key.load(env["SHOP_KEY"]))
assert [(one.text, one.is_verified) for one in inbox.read()] == [("before the successor", True)]
