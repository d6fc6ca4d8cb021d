-- The segments and cohorts of the Online Retail data, as docs/business/guides/data.md defines them. `lines` is
-- lines.csv.gz.
WITH orders AS (
  SELECT customer, min(time) AS placed, sum(10 * quantity * unit_price_milli_gbp) AS total
  FROM lines WHERE customer IS NOT NULL AND quantity > 0 AND unit_price_milli_gbp > 0 GROUP BY customer, invoice
), customers AS (
  SELECT customer, count(*) AS orders, sum(total) AS spent, min(placed) AS first,
    date_sub('day', max(placed), TIMESTAMP '2011-12-10') AS days
  FROM orders GROUP BY customer
), scored AS (
  SELECT *,
    CASE WHEN days < 30 THEN 5 WHEN days < 60 THEN 4 WHEN days < 120 THEN 3 WHEN days < 240 THEN 2 ELSE 1 END AS r,
    1 + floor(5 * (rank() OVER (ORDER BY orders) - 1 + count(*) OVER (PARTITION BY orders) / 2) / count(*) OVER ()) AS f,
    1 + floor(5 * (rank() OVER (ORDER BY spent) - 1 + count(*) OVER (PARTITION BY spent) / 2) / count(*) OVER ()) AS v
  FROM customers
)
SELECT concat_ws(' ', customer, days, orders, spent, r, f::INTEGER, v::INTEGER,
  CASE WHEN orders = 1 AND r >= 4 THEN 'Newcomer' WHEN least(r, f, v) >= 4 THEN 'Champion'
    WHEN orders > 1 AND least(r, f) >= 3 THEN 'Loyal' WHEN r >= 3 THEN 'Occasional'
    WHEN greatest(f, v) >= 4 THEN 'AtRisk' ELSE 'Dormant' END)
FROM scored
UNION ALL
SELECT concat_ws(' ', cohort, later, count(DISTINCT customer))
FROM (SELECT customer, strftime(first, '%Y-%m') AS cohort, date_diff('month', first, placed) AS later FROM orders JOIN customers USING (customer))
GROUP BY cohort, later
