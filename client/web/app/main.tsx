/** The entry point of the wallet. */

import { start } from "./start.js";
import { WalletApp } from "./wallet/app.js";
import { t } from "./words.js";

start(t("Wmall Wallet"), <WalletApp />);
