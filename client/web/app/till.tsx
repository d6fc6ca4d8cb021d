/** The entry point of the till. */

import { start } from "./start.js";
import { TillApp } from "./till/app.js";
import { t } from "./words.js";

start(t("Wmall Till"), <TillApp />);
