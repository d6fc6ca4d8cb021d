//! The goods that are often bought together.

use std::collections::HashMap;

use crate::customers::Purchase;

/// Two products count as often bought together only if at least this many different buyers have had
/// both in one order.
const MIN_BUYERS_PER_PAIR: u32 = 5;
/// Orders with more products are ignored: they say little about any pair, and their number of pairs
/// is quadratic.
const MAX_PRODUCTS_PER_ORDER: usize = 100;

/// An index of a shop's orders, for finding products that are often bought together.
#[derive(Debug, Default)]
pub struct BoughtTogether {
    /// Sorted by buyer, so that distinct buyers can be counted in one pass.
    purchases: Vec<Purchase>,
    /// The indexes of the purchases that have each product.
    by_product: HashMap<u32, Vec<u32>>,
}

impl BoughtTogether {
    /// Indexes orders.
    pub fn new(mut purchases: Vec<Purchase>) -> Self {
        purchases.retain(|purchase| purchase.products.len() <= MAX_PRODUCTS_PER_ORDER);
        purchases.sort_by_key(|purchase| purchase.buyer);

        let mut by_product = HashMap::<u32, Vec<u32>>::new();
        for (index, purchase) in (0..).zip(&mut purchases) {
            purchase.products.sort_unstable();
            purchase.products.dedup();
            purchase
                .products
                .iter()
                .for_each(|product| by_product.entry(*product).or_default().push(index));
        }

        Self {
            purchases,
            by_product,
        }
    }

    /// Returns, for each product, up to `count` products that are often bought with it, as
    /// [`Self::with`] does. Products without any are omitted.
    pub fn lists(&self, count: usize) -> HashMap<u32, Vec<u32>> {
        self.by_product
            .keys()
            .map(|id| (*id, self.with(*id, count)))
            .filter(|(_, others)| !others.is_empty())
            .collect()
    }

    /// Returns up to `count` products that are often bought with `product`. Each is ranked by the
    /// number of buyers that ordered both together, divided by the square root of its own number of
    /// orders, so that best sellers do not fill every list.
    pub fn with(&self, product: u32, count: usize) -> Vec<u32> {
        let mut pairs = HashMap::new();
        for index in self.by_product.get(&product).into_iter().flatten() {
            let Purchase {
                buyer, products, ..
            } = &self.purchases[*index as usize];
            for other in products.iter().filter(|other| **other != product) {
                let (buyers, last) = pairs.entry(*other).or_insert((0, None));
                *buyers += u32::from(last.replace(buyer) != Some(buyer));
            }
        }

        let frequent = pairs
            .into_iter()
            .filter(|(_, (buyers, _))| *buyers >= MIN_BUYERS_PER_PAIR);
        let mut ranked = Vec::from_iter(frequent.map(|(id, (buyers, _))| {
            (
                f64::from(buyers) / (self.by_product[&id].len() as f64).sqrt(),
                id,
            )
        }));
        ranked.sort_by(|one, other| other.0.total_cmp(&one.0).then(one.1.cmp(&other.1)));
        ranked.iter().take(count).map(|(_, id)| *id).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pair_needs_five_buyers_and_outranks_best_seller() {
        let order = |buyer, products: &[u32]| Purchase {
            buyer: wmall_ledger::AccountId([buyer; 32]),
            at_ms: 0,
            value: 1,
            products: products.into(),
        };
        let all = (0..5).flat_map(|buyer| {
            [
                order(buyer, &[1, 2, 3]),
                order(buyer, &[2]),
                order(buyer.min(3), &[1, 4]),
            ]
        });

        assert_eq!(BoughtTogether::new(all.collect()).with(1, 9), [3, 2]);
    }
}
