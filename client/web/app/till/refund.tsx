/** Finds a sale by its receipt, and shows its record. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { recordsOf, type SaleRecord } from "wmall";
import { receiptOf } from "wmall/sales";
import { DAY_MS } from "../days.js";
import { Await, Details, Field, Form, List, Page, Row, link, useLoad, type Values } from "../ui.js";
import { t, time } from "../words.js";
import { RefundForm, refundable } from "./refund-form.js";
import { useShop, type Shop } from "./shop.js";
import { TakingsRows, pointsAmount, saleAmount } from "./takings.js";

const RECENT_SALES = 20;
/** A search goes back further only while it has found nothing. */
const SEARCH_DAYS = [1, 7, 31, 366];

async function search({ till }: Shop, { receipt, days: minDays = "0", exact, at }: Values): Promise<SaleRecord[]> {
  if (!receipt) return recordsOf((await till.readSales(till.chain.now() - DAY_MS)).movements).slice(0, RECENT_SALES);

  const isChosen = ({ reference, timeMs }: SaleRecord): boolean =>
    (!exact || reference === receipt) && (!at || timeMs === Number(at));
  for (const days of SEARCH_DAYS.filter((one) => one >= Number(minDays))) {
    const sales = (await till.findRecords(receipt, till.chain.now() - days * DAY_MS)).filter(isChosen);
    if (sales.length > 0) return sales;
  }
  return [];
}

function Sale({ sale, stands }: { sale: SaleRecord; stands: boolean }): VNode {
  const shop = useShop();
  const remaining = useLoad(() => refundable(shop, sale));
  const [isRefunded, setRefunded] = useState(false);

  return (
    <>
      <div class="card list" hidden={isRefunded}>
        <Row title={receiptOf(sale.reference)} note={time(sale.timeMs, shop.settings.time_zone)} />
        <TakingsRows takings={sale} isSale />
      </div>
      <Await of={remaining}>{(left) => <RefundForm sale={sale} left={left} stands={stands} onDone={() => setRefunded(true)} />}</Await>
      <Details title={t("Reference on the ledger")}>
        <code>{sale.reference}</code>
      </Details>
    </>
  );
}

export function Refund({ params }: { params: Values }): VNode {
  const { receipt = "", days = "0" } = params;
  const shop = useShop();
  const found = useLoad(() => search(shop, params));
  const row = ({ reference, timeMs, money: [sums], points }: SaleRecord): VNode => (
    <Row
      href={link("sales", { receipt: reference, days, exact: "1", at: String(timeMs) })}
      title={receiptOf(reference)}
      note={time(timeMs, shop.settings.time_zone)}
    >
      {sums ? saleAmount(shop, sums.currency, sums.net) : pointsAmount(shop, points.awarded || points.redeemed)}
    </Row>
  );

  return (
    <Page title={t("Refund")} back={receipt && "#sales"}>
      {!receipt && (
        <Form button={t("Find the sale")} submit={(values) => location.assign(link("sales", values))}>
          <Field name="receipt" label={t("Receipt number")} />
        </Form>
      )}
      <Await of={found}>
        {(sales) =>
          receipt && sales.length === 1 ? (
            <Sale sale={sales[0]} stands={!!params.stands} />
          ) : (
            <List empty={t("No sale was found.")}>{sales.map(row)}</List>
          )
        }
      </Await>
      {receipt && days === "0" && (
        <a class="button quiet" href={link("sales", { receipt: receiptOf(receipt), days: "366" })}>
          {t("Other sales with this number")}
        </a>
      )}
      {found.value?.length === 0 && receipt && (
        <a class="button" href={link("refund", { sale: receipt })}>
          {t("Enter the details by hand")}
        </a>
      )}
    </Page>
  );
}
