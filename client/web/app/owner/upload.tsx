/** Uploads a sales file, shows what it would do, and records it. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { MemberSecret } from "wmall";
import { LoadSecret, useShop } from "../till/shop.js";
import { pointsAmount } from "../till/takings.js";
import { Details, Field, FileField, Form, Outcome, Page, Row, useSession, type Values } from "../ui.js";
import { Notice, POINT_DECIMALS, editable, number, t, typedAmount } from "../words.js";
import { Recording, type FileCheck, type FileSale } from "./recording.js";
import { post } from "./shared.js";

const SHOWN_SALES = 5;
const SHOWN_PROBLEMS = 200;
const PROFILES: [string, string][] = [
  ["wechat", t("WeChat Pay")],
  ["alipay", t("Alipay")],
  ["shopify", "Shopify"],
  ["woocommerce", "WooCommerce"],
  ["square", "Square"],
  ["default", t("Another system")],
];

interface ReadFile {
  totals: Record<"rows" | "without_member" | "duplicates" | "without_points" | "members", number> &
    Record<"points_awarded" | "points_reversed", string>;
  not_paid: number;
  problems: string[];
  warnings: string[];
  batches: FileSale[][];
}

interface CheckedFile extends ReadFile {
  check: FileCheck;
  /** The units of points that this device may move today, beside its tills' share. */
  budget: bigint | null;
}

/** Accounts for each row that records nothing. */
function SkippedRows({ file: { totals, not_paid } }: { file: ReadFile }): VNode {
  const reasons: [string, number][] = [
    [t("Skipped: without a member"), totals.without_member],
    [t("Skipped: void or unpaid"), not_paid],
    [t("Skipped: repeated rows"), totals.duplicates],
    [t("Skipped: less than one point"), totals.without_points],
  ];
  return <>{reasons.map(([title, count]) => count > 0 && <Row title={title}>{String(count)}</Row>)}</>;
}

function Review({ file, secret }: { file: CheckedFile; secret: MemberSecret }): VNode {
  const session = useSession();
  const shop = useShop();
  const { totals, warnings, check, budget } = file;
  const batches = check.fitting;
  const [sent, setSent] = useState(0);
  const [done, setDone] = useState<Recording>();
  const rest = check.beyond > 0 && t("Sales left for another day: {0}. Upload the file again then.", check.beyond);

  const record = async (): Promise<void> => {
    const recording = new Recording(session, secret);
    for (const [index, batch] of batches.entries()) {
      await recording.record(batch);
      setSent(index + 1);
    }
    setDone(recording);
  };

  if (done) {
    const { recorded, repeated, problems } = done;
    return (
      <>
        <Outcome
          kind={problems.length ? "failed" : "done"}
          title={problems.length ? t("Sales that were not recorded: {0}", problems.length) : t("Done")}
        >
          <p>{t("New entries: {0}. Already recorded: {1}.", recorded, repeated)}</p>
          {rest && <p>{rest}</p>}
        </Outcome>
        {problems.slice(0, SHOWN_PROBLEMS).map(([reference, reason]) => (
          <Row title={reference} note={reason} />
        ))}
      </>
    );
  }

  return (
    <Form button={rest ? t("Record the sales that fit") : t("Record these sales")} submit={record}>
      <div class="card list">
        <Row title={t("Rows in the file")}>{String(totals.rows)}</Row>
        <SkippedRows file={file} />
        <Row title={t("Customers")}>{String(totals.members)}</Row>
        <Row title={t("Points awarded")}>
          <strong>{t("{0} points", number(BigInt(totals.points_awarded), 0))}</strong>
        </Row>
        <Row title={t("Points taken back")}>
          <strong>{t("{0} points", number(BigInt(totals.points_reversed), 0))}</strong>
        </Row>
        <Row title={t("Not recorded yet")}>{pointsAmount(shop, check.units)}</Row>
        {budget !== null && <Row title={t("Left for uploads today")}>{pointsAmount(shop, budget)}</Row>}
      </div>
      {rest && (
        <p class="card attention">
          {t("The file exceeds today's limit, of which your tills keep their share. The main key can raise the limit.")} {rest}
        </p>
      )}
      {check.conflicts.length > 0 && (
        <p class="card attention">
          {t(
            "Receipts that were recorded before with other points: {0}, such as {1}. They stay as they are.",
            check.conflicts.length,
            check.conflicts.slice(0, SHOWN_SALES).join(", "),
          )}
        </p>
      )}
      {warnings.map((warning) => (
        <p class="card attention">{warning}</p>
      ))}
      <Details title={t("The first sales")}>
        {file.batches[0]?.slice(0, SHOWN_SALES).map(({ reference, member, points }) => (
          <Row title={reference} note={member ?? ""}>
            {t("{0} points", points)}
          </Row>
        ))}
      </Details>
      {sent > 0 && <progress value={sent} max={batches.length} aria-label={t("Loading")} />}
      <p class="hint">{t("Each sale counts once, so you can upload the file again after an interruption.")}</p>
    </Form>
  );
}

export function Upload(): VNode {
  const session = useSession();
  const { till, settings, secret } = useShop();
  const [files, setFiles] = useState<File[]>([]);
  const [read, setRead] = useState<CheckedFile>();

  const check = async (values: Values): Promise<void> => {
    const query = new URLSearchParams({ ...values, file: "", per: editable(typedAmount(values.per, POINT_DECIMALS)) });
    const found = await post<ReadFile>(session, `shops/${session.account}/sales?${query}`, files[0]);
    if (found.problems.length > 0) throw new Notice(found.problems.join("\n"));
    if (!secret) return;

    const budget = (await till.limitsLeft())?.sparePoints ?? null;
    setRead({ ...found, budget, check: await new Recording(session, secret).check(found.batches, budget) });
  };

  return (
    <Page title={t("Upload sales")} back="#more">
      {!secret && <LoadSecret />}
      <div class="prose" hidden={!secret || !!read}>
        <Form button={t("Check the file")} submit={check}>
          <Field name="profile" label={t("Kind of till")} options={PROFILES} />
          <FileField
            name="file"
            label={t("The file")}
            hint={t("CSV or xlsx, up to 16 MB. Unpack a zip file first.")}
            onFiles={setFiles}
          />
          <Field
            name="per"
            kind="amount"
            label={t("The amount that earns one point")}
            value={settings.amount_per_point ? editable(settings.amount_per_point) : ""}
          />
          <Details title={t("More options")}>
            <Field name="columns" isOptional label={t("Other column names")} hint="reference=…,member=…,amount=…" />
            <Field
              name="lines"
              label={t("Rows of one receipt")}
              options={[
                ["", t("Automatic")],
                ["sum", t("Add them up (sum)")],
                ["once", t("Each has the total (once)")],
              ]}
            />
            <Field
              name="decimal"
              label={t("Decimal mark")}
              options={[
                ["", t("Automatic")],
                ["point", "1,234.50"],
                ["comma", "1.234,50"],
              ]}
            />
            <Field name="encoding" isOptional label={t("Encoding")} hint="gbk, utf-8" />
            <Field name="sheet" isOptional label={t("Sheet")} />
          </Details>
        </Form>
      </div>
      {secret && read && (
        <>
          <Review file={read} secret={secret} />
          <button class="quiet" onClick={() => setRead(undefined)}>
            {t("Choose another file")}
          </button>
        </>
      )}
    </Page>
  );
}
