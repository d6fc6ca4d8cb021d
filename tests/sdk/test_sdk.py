"""Tests the installed Python package against the shared vectors and a devnet. tests/tests/chain/sdk.rs runs it."""

import base64
import http.server
import itertools
import json
import os
import tempfile
import threading
import unittest
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock

from wmall import (
    Client,
    Key,
    WmallError,
    address_object,
    codec,
    encode_action,
    encode_transaction,
    generated,
    open_address,
    parse_account,
    parse_amount,
    seal_address,
    sending,
    show_amount,
)

VALIDATORS, CHAIN = os.environ["WMALL_VALIDATORS"].split(","), os.environ["WMALL_CHAIN"]
SHOP = Key.load(os.environ["WMALL_KEY"])
FIRST, *SAMPLES = map(json.loads, (Path(__file__).parent / "vectors.jsonl").read_bytes().splitlines())


def text(data):
    return base64.b64encode(data).decode()


def same(ours, rusts):
    """Compares a decoded value with its JSON form in Rust."""
    if isinstance(ours, dict):
        return ours.keys() == rusts.keys() and all(same(ours[key], rusts[key]) for key in ours)
    if isinstance(ours, list | tuple):
        return len(ours) == len(rusts) and all(map(same, ours, rusts))
    if isinstance(ours, bytes):
        return rusts in (ours.hex(), text(ours)) or rusts.lower() == f"0x{ours.hex()}"
    if isinstance(ours, str) and ours.startswith("wmall1"):
        return parse_account(ours).hex() == rusts
    return rusts in (ours, str(ours))


def altered(layout, encoded, change):
    value = codec.decode(layout, base64.b64decode(encoded))
    change(value)
    return text(codec.encode(layout, value))


class Case(unittest.TestCase):
    def fails(self, code, call, *args, **options):
        with self.assertRaises(WmallError) as caught:
            call(*args, **options)
        self.assertEqual(caught.exception.code, code, caught.exception)
        return caught.exception


class Offline(Case):
    def test_actions_and_events_match_rust(self):
        for sample in SAMPLES:
            with self.subTest(sample):
                layout = generated.MODULES[sample["module"]][1 if sample["kind"] == "action" else 2]
                data = base64.b64decode(sample["bytes"])
                value = codec.decode(layout, data)
                self.assertTrue(same(value, sample["json"]), value)
                self.assertEqual(codec.encode(layout, value), data)
                self.fails("corrupt", codec.decode, layout, data[:-1])
                self.fails("corrupt", codec.decode, layout, data + b"\0")

    def test_signed_transaction_matches_rust(self):
        key, sponsor = Key(b"\1" * 32), Key(b"\2" * 32)
        note = {"memo": "thé 茶", "reference": "order-1"}
        transfer = {"asset": 3, "to": sponsor.address, "units": 2**64 - 1, "note": note}
        unsigned = {"version": 1, "chain": b"\x09" * 32, "sender": key.address, "lane": 4, "nonce": 5, "max_fee": 6}
        unsigned |= {"valid_until_ms": 1_800_000_000_000, "fee_payer": sponsor.address, "signatures": 2}
        unsigned["body"] = encode_action({"payments": {"transfer": transfer}})
        secret = key.member_secret()
        ours = {"address": key.address, "fingerprint": secret.fingerprint.hex(), "member": secret.member("17850").hex()}
        ours["members"] = [[number, secret.member(number).hex()] for number, _ in FIRST["members"]]
        self.assertEqual(ours | {"transaction": text(encode_transaction(unsigned, [key, sponsor]))}, FIRST)

    def test_expiry_times_are_distinct_and_unrelated(self):
        slots = [sending._next_slot() for _ in range(2000)]
        self.assertEqual(len(set(slots)), len(slots))
        self.assertGreater(len({later - earlier for earlier, later in itertools.pairwise(slots)}), 1800)

    def test_bad_input_is_rejected(self):
        for hold in (-1, 2**64, 1.5, "1", True, None):
            error = self.fails("usage", encode_action, {"payments": {"void": {"hold": hold}}})
            self.assertIn("payments.void.hold", error.message)
        self.fails("usage", encode_action, {"payments": {"void": {"hold": 1, "extra": 2}}})
        self.fails("usage", parse_account, SHOP.address[:-2] + ("qq" if SHOP.address[-2:] != "qq" else "pp"))
        for amount in ("", ".", "1,5", "0.001", "-1", "1e3", "9" * 30, 12.5):
            self.fails("usage", parse_amount, amount, 2)
        self.assertEqual(show_amount(parse_amount(" .5 ", 2), 2), "0.50")
        self.assertEqual(show_amount(-5, 2), "-0.05")
        self.fails("bad_config", Client, ["http://127.0.0.1:1"], CHAIN, token="0" * 64)

    def test_key_files_survive_editors(self):
        with tempfile.TemporaryDirectory() as directory:
            path = Path(directory) / "key"
            SHOP.save(path)
            self.fails("already_exists", Key.generate().save, path)
            content = path.read_text().replace("\n", " \r\n")
            for encoding in ("utf-8-sig", "utf-16"):
                path.write_bytes(content.encode(encoding))
                self.assertEqual(Key.load(path).address, SHOP.address)
            path.chmod(0o644)
            self.fails("bad_config", Key.load, path)


class Online(Case):
    def setUp(self):
        self.chain, self.alice, self.bob = Client(VALIDATORS, CHAIN), Key.generate(), Key.generate()

    def fund(self):
        return self.chain.award(SHOP, "tea", 100, account=self.alice.address, reference=self.alice.address)

    def proxies(self, count, respond):
        """Returns addresses in front of `count` validators. `respond(method, forward)` gives the response."""

        class Proxy(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                body = self.rfile.read(int(self.headers["content-length"]))
                url, headers = f"http://{VALIDATORS[int(self.path[1:])]}", {"content-type": "application/json"}
                opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

                def forward():
                    with opener.open(urllib.request.Request(url, body, headers)) as response:
                        return json.load(response)

                if (response := respond(json.loads(body)["method"].removeprefix("chain_"), forward)) is not None:
                    self.send_response(200)
                    self.end_headers()
                    self.wfile.write(json.dumps(response).encode())

            def log_message(self, *_):
                pass

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Proxy)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return [f"http://127.0.0.1:{server.server_port}/{index}" for index in range(count)]

    def liar(self, lie_in, lie):
        def respond(method, forward):
            response = forward()
            if method == lie_in and "result" in response:
                lie(response["result"])
            return response

        return self.proxies(1, respond)

    def test_payments_history_and_errors(self):
        first, chain, alice, bob = self.fund(), self.chain, self.alice, self.bob.address
        self.assertEqual((first.is_repeat, self.fund().is_repeat), (False, True))
        news = chain.subscribe(bob)
        paid = chain.transfer(alice, bob, "TEA", 30, memo="<b>", reference="r")
        self.assertEqual((next(news), chain.transaction(paid.id)), (paid, paid))
        self.assertEqual(self.fails("reference_used", chain.transfer, alice, bob, "TEA", 31, reference="r").result, 700)
        self.assertEqual(next(news).result, 700)
        self.fails("slippage", chain.convert, alice, "TEA", "NOODLE", 40, at_least=11)
        page = chain.history(alice.address)
        self.assertEqual([entry.result for entry in page.entries], [0, 0, 0, 700, 1104])
        self.assertEqual(chain.history(alice.address, verify=False), page)
        self.assertEqual(chain.history(alice.address, page.next).entries, [])
        self.assertEqual([balance.units for balance in chain.balances(alice.address)], [70])
        chain.award(SHOP, "TEA", 7, member=bob, reference=bob)
        self.assertEqual(chain.card("TEA", bob, SHOP.member_secret())["balance"], 7)
        self.fails("usage", chain.card, "TEA", bob, alice.member_secret())
        self.fails("not_found", chain.transaction, "0" * 64)
        self.fails("unconfirmed", Client(VALIDATORS[:1], CHAIN).transaction, "0" * 64)
        self.fails("bad_config", Client(VALIDATORS, "0" * 64).balances, bob)

    def test_equal_payments_in_one_lane_each_count_once(self):
        self.fund()
        with mock.patch("secrets.randbelow", return_value=3), ThreadPoolExecutor(3) as pool:
            paid = list(pool.map(lambda _: self.chain.transfer(self.alice, self.bob.address, "TEA", 1), range(3)))
        self.assertEqual((len({one.id for one in paid}), self.chain.balance(self.bob.address, "TEA")), (3, 3))

    def test_lost_responses_and_false_rejections_pay_once(self):
        self.fund()
        for lie in (None, {"result": [{"refused": "used", "code": "nonce_used", "retry_after_ms": None}]}):
            submits = itertools.count()

            def respond(method, forward, lie=lie, submits=submits):
                response = forward()
                return lie if method == "submit" and next(submits) == 0 else response

            Client(self.proxies(4, respond), CHAIN).transfer(self.alice, self.bob.address, "TEA", 1)
        self.fund()
        self.assertEqual(self.chain.balance(self.bob.address, "TEA"), 2)

    def test_a_replacement_key_signs_for_the_account(self):
        self.fund()
        new = Key.generate()
        self.chain.execute(self.alice, {"keys": {"keys": [new.public], "threshold": 1}})
        signer = new.for_account(self.alice.address)
        signer.previous = [self.alice]
        signer.save("rotated.key")
        signer = Key.load("rotated.key")
        self.assertEqual(signer.member_secret().fingerprint, self.alice.member_secret().fingerprint)
        self.chain.transfer(signer, self.bob.address, "TEA", 1)
        error = self.fails("no_effect", self.chain.transfer, signer, self.bob.address, "TEA", 100)
        self.assertEqual(error.result_name, "insufficient_balance")
        self.assertEqual(self.chain.balance(self.alice.address, "TEA"), 99)

    def test_an_unresponsive_home_validator_is_tried_once(self):
        self.fund()
        calls = []
        validators = list(VALIDATORS)
        home = parse_account(self.alice.address)[0] % len(validators)
        [validators[home]] = self.proxies(1, lambda method, _: calls.append(method))
        client = Client(validators, CHAIN)
        action = {"assets": {"transfer": {"asset": self.chain.asset("TEA").id, "outputs": [(self.bob.address, 1)]}}}
        client.execute(self.alice, action)
        self.assertEqual(calls, ["status"])

    def test_unproven_outcomes_are_in_doubt(self):
        rejection = {"result": [{"refused": "no", "code": "invalid", "retry_after_ms": None}]}
        for code, count, response in (("timeout", 2, None), ("unconfirmed", 1, rejection), ("refused", 2, rejection)):
            proxies = self.proxies(
                count, lambda method, forward, lie=response: lie if method == "submit" else forward()
            )
            error = self.fails(code, Client(proxies, CHAIN, timeout=3).transfer, SHOP, self.bob.address, "POINT", 1)
            self.assertEqual(error.in_doubt_until_ms is None, code == "refused")

    def test_forged_responses_are_rejected(self):
        awarded, alice = self.fund().id, self.alice.address
        other = self.chain.transfer(self.alice, self.bob.address, "TEA", 1).id

        def field(name, layout, change):
            return lambda view: view.update({name: altered(layout, view[name], change)})

        def forge_signature(certified):
            signatures = certified["certificate"]["signatures"]
            signatures[2:] = [bytes(64)] * (len(signatures) - 2)

        def other_fee(transaction):
            transaction["unsigned"]["max_fee"] += 1

        checkpoint = "CertifiedCheckpoint"
        for method, lie, call, argument in (
            ("accountPage", field("proof", "AccountProof", lambda proof: proof["leaves"].pop()), "balances", alice),
            ("accountPage", field("checkpoint", checkpoint, forge_signature), "balances", alice),
            ("accountPage", dict.clear, "balances", alice),
            ("stateProof", field("proof", "KeyProof", lambda proof: proof.update(leaf=None)), "asset", "TEA"),
            ("transaction", field("proof", "FinalReceipt", lambda p: p["receipt"].update(fee=9)), "transaction", other),
            ("transaction", field("proof", "FinalReceipt", lambda p: p["header"].update(time=9)), "transaction", other),
            ("transaction", field("transaction", "Transaction", other_fee), "transaction", awarded),
            ("history", lambda view: view["entries"].extend(view["entries"][:1]), "history", alice),
        ):
            with self.subTest(method=method, call=call):
                liar = self.liar(method, lie)
                self.fails("corrupt", getattr(Client(liar, CHAIN), call), argument)
                self.assertTrue(getattr(Client(liar + VALIDATORS[1:], CHAIN), call)(argument))

    def test_orders_dividends_and_votes(self):
        self.chain.transfer(SHOP, self.alice.address, "WMALL", 5_000_000)
        self.chain.place_order(self.alice, "sell", "WMALL", 2_000_000, price=100_000_000)
        self.assertEqual(self.chain.balance(self.alice.address, "WMALL"), 3_000_000)
        [order] = self.chain.query("market", {"orders": self.alice.address})
        self.chain.cancel_order(self.alice, int(order["id"]))
        self.assertEqual(self.chain.balance(self.alice.address, "WMALL"), 5_000_000)
        self.assertIn("no dividends", self.fails("no_effect", self.chain.claim_dividends, self.bob).message)
        self.assertIn("association", self.fails("no_effect", self.chain.vote, SHOP, 1, approves=True).message)

    def test_the_mall(self):
        chain, alice, bucket = self.chain, self.alice, "addresses"
        chain.open_shop(SHOP, address_bucket=bucket)
        details = {"code": "py", "name": "Python mug", "category": "Mugs", "attributes": [], "return_days": 7}
        variant = {"sku": "py", "name": "", "price": 20_000, "limit": None, "stock": 1}
        chain.list_products(SHOP, [{"details": {**details, "description": None, "images": []}, "variants": [variant]}])
        self.assertEqual(chain.search("python mugs")["offers"][0]["variants"][0]["price"], "20000")
        chain.bid(SHOP, "py", 1_000_000, keyword="python")
        chain.transfer(SHOP, alice.address, "POINT", 50_000)
        sealed = seal_address(chain.shop(SHOP.address), alice.address, "1 Café Row")
        goods = (alice, SHOP.address, [("py", 1)])
        self.fails("terms_changed", chain.buy, *goods, max_total=19_999)
        [number] = {chain.buy(*goods, max_total=20_000, address=sealed, reference="r") for _ in range(2)}
        self.fails("out_of_stock", chain.buy, *goods, max_total=20_000)
        chain.update_order(SHOP, number, "accept")
        order, [line] = chain.mall_order(number)
        self.assertEqual((order["state"], line["sku"], address_object(order)), ("accepted", "py", (bucket, sealed.name)))
        self.assertEqual(open_address(order, sealed.data, SHOP.address_secret()), "1 Café Row")
        self.fails("denied", open_address, order, sealed.data, alice.address_secret())
        Path("python.address").write_text(f"{number} {sealed.name} {text(sealed.data)}")

    def test_reads_never_go_back_in_time(self):
        self.fund()
        stale = {}
        chain = Client(self.liar("accountPage", lambda view: view.update(stale.setdefault(0, dict(view)))), CHAIN)
        chain.transfer(self.alice, self.bob.address, "TEA", 1)
        self.assertEqual(chain.balances(self.alice.address)[0].units, 99)
        chain.transfer(self.alice, self.bob.address, "TEA", 1)
        self.assertIn("lagging", self.fails("unreachable", chain.balances, self.alice.address).message)


if __name__ == "__main__":
    unittest.main()
