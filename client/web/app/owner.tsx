/** The entry point of the owner's pages. Customers and tills never load this bundle. */

import { OwnerApp } from "./owner/app.js";
import { start } from "./start.js";
import { CAUSES, t } from "./words.js";

CAUSES.unshift(
  ["insufficient_balance", t("This key's account has too little POINT.")],
  ["steep_rate_change", t("The rate cannot change that much within a day.")],
  ["symbol_taken", t("Another shop has this symbol.")],
  ["bad_symbol", t("A few capital letters, such as TEA.")],
  ["below_required_deposit", t("This is less than the required deposit.")],
  ["sku_taken", t("Another product has this code.")],
  ["above_payment", t("A refund cannot exceed its payment.")],
  ["no_shop shop_closed", t("Open the online shop first, under Main key.")],
  ["deposit_overdue", t("Top up the deposit first, under Main key.")],
  ["quota_exceeded", t("Today's limit is reached. Try again tomorrow.")],
  ["uploads_busy", t("Other files are being read. Try again in a minute.")],
  ["no_shop_bucket", t("This service cannot store photos or descriptions.")],
  ["no_mailbox", t("This service has no messages.")],
);

start(t("Wmall Shop"), <OwnerApp />);
