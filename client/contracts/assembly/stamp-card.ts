// A stamp card. A customer pays the shop through `buy` and gets a stamp. A full card earns the shop's points.

import { argument, award, caller, check, decimal, emit, funds, get, integer, output, owner, pay, set } from "./wmall";

function setting(name: string): void {
  const value = argument(name);
  check(integer(value) > 0, name + " must be at least 1");
  set(name, value);
}

/** Arguments: the smallest purchase in 0.0001 POINT, the stamps of a full card, and its reward in units of points. */
export function init(): void {
  setting("minimum");
  setting("size");
  setting("reward");
}

/** Passes the attached POINT on to the shop. Returns the stamps on the caller's card. */
export function buy(): void {
  const paid = funds("POINT");
  check(paid >= integer(get("minimum")), "the purchase is too small for a stamp");
  const shop = owner();
  pay(shop, "POINT", paid);
  const customer = caller();
  const key = "stamps/" + customer;
  const total = integer(get(key)) + 1;
  set(key, decimal(total));
  const onCard = total % integer(get("size"));
  if (onCard == 0) {
    award(shop, customer, integer(get("reward")), customer + "/" + decimal(total));
    emit("full", customer);
  }
  output(decimal(onCard));
}

/** Returns the stamps on the caller's card. */
export function stamps(): void {
  output(decimal(integer(get("stamps/" + caller())) % integer(get("size"))));
}
