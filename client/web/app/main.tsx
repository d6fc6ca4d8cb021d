/** The entry point of the wallet and the till. */

import { start } from "./start.js";
import { role } from "./storage.js";
import { TillApp } from "./till/app.js";
import { WalletApp } from "./wallet/app.js";
import { t } from "./words.js";

if (role === "till") start(t("Wmall Till"), <TillApp />);
else start(t("Wmall Wallet"), <WalletApp />);
