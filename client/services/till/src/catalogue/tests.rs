use wmall_chain_runtime::mall::{Listing, OfferedVariant, Product, Ratings, Stock};

use super::*;

const VALID_CATALOGUE_CSV: &str = "sku,product,name,variant,price,stock,limit,cost\n\
                     g1,green,Thé vert,100 g,4.50,1200,,1.23\n\
                     g2,green,,250 g,1009.90,3,2,4.56\n\
                     007,,Mug,,2.55,0,,0.78\n";

fn plan_listings_from_file(file: &[u8], current: &[Offer]) -> Result<Vec<Listing>, String> {
    let read = Catalogue::read(file, &CatalogueColumns::default(), None, None);
    let planned = read
        .and_then(|read| plan_listings(&read.rows, current, &MediaIds::default()))
        .map_err(|why| why.to_string())?;
    Ok(planned.0.into_iter().map(|(_, listing)| listing).collect())
}

/// Returns the catalogue that these listings create, with one unit of each variant reserved.
fn offers_from_listings(listings: Vec<Listing>) -> Vec<Offer> {
    let offer = |Listing { details, variants }| {
        let variants = Vec::from_iter(variants.into_iter().map(|one| {
            let available = u64::from(one.stock.unwrap()).saturating_sub(1);
            let stock = Some(Stock {
                received: available + 1,
                available,
                reserved: 1,
                sold: 0,
            });
            OfferedVariant {
                sku: one.sku,
                product: 1,
                name: one.name,
                price: one.price.unwrap(),
                limit: one.limit,
                return_days: 7,
                available,
                stock,
            }
        }));

        let skus = variants.iter().map(|one| one.sku.clone()).collect();
        let product = Product {
            id: 1,
            merchant: AccountId([0; 32]),
            details,
            skus,
            ratings: Ratings::default(),
        };
        Offer {
            product,
            variants,
            is_for_sale: true,
            bid: None,
        }
    };
    listings.into_iter().map(offer).collect()
}

#[test]
fn file_formats_give_the_same_listings() {
    let clean = plan_listings_from_file(VALID_CATALOGUE_CSV.as_bytes(), &[]).unwrap();
    let prices = Vec::from_iter(
        clean
            .iter()
            .flat_map(|one| &one.variants)
            .map(|one| (one.sku.as_str(), one.price.unwrap(), one.stock)),
    );
    assert_eq!(
        prices,
        [
            ("g1", 45_000, Some(1200)),
            ("g2", 10_099_000, Some(3)),
            ("007", 25_500, Some(0))
        ]
    );
    assert_eq!(
        (
            clean.len(),
            clean[0].details.return_days,
            clean[0].details.name.as_str()
        ),
        (2, 7, "Thé vert")
    );

    let european = "Prices\r\n\r\nSKU;Product;Name;Variant;Price;Stock;Limit\r\ng1;green;Thé  vert;100 g;4,50 €;1.200;\r\n\
                    g2;green;Thé vert;250 g;1.009,90 €;3,0;2\r\n'007;;Mug;;2,5499999999999998;0;\r\n;;Total;;;1.203;\r\n";
    let utf16: Vec<u8> = format!("\u{feff}{}", VALID_CATALOGUE_CSV.replace(',', "\t"))
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    for file in [
        european.as_bytes(),
        &utf16,
        format!("{VALID_CATALOGUE_CSV}{VALID_CATALOGUE_CSV}").as_bytes(),
    ] {
        assert_eq!(plan_listings_from_file(file, &[]).unwrap(), clean);
    }
}

#[test]
fn plan_skips_unchanged_rows_and_empty_cells() {
    let current =
        offers_from_listings(plan_listings_from_file(VALID_CATALOGUE_CSV.as_bytes(), &[]).unwrap());
    assert_eq!(
        plan_listings_from_file(VALID_CATALOGUE_CSV.as_bytes(), &current).unwrap(),
        []
    );

    let [changed] =
        &plan_listings_from_file(b"sku,price,limit\ng2,8,none\n007,2.55,\n", &current).unwrap()[..]
    else {
        panic!()
    };
    let variant = &changed.variants[0];
    assert_eq!(changed.details, current[0].product.details);
    assert_eq!(
        (
            variant.price,
            variant.limit,
            variant.stock,
            variant.name.as_str()
        ),
        (Some(80_000), None, None, "250 g")
    );

    assert_eq!(
        plan_listings_from_file(b"sku,stock\ng2,9\n", &current).unwrap()[0].variants[0].price,
        None
    );
    assert_eq!(
        plan_listings_from_file(b"sku,description\ng1,\"Green.\nSweet, mild.\"\n", &[])
            .unwrap_err()[..19],
        *"line 2: the product"
    );
}

#[test]
fn bad_row_is_reported_with_line_and_cause() {
    let current =
        offers_from_listings(plan_listings_from_file(VALID_CATALOGUE_CSV.as_bytes(), &[]).unwrap());
    let many: String = (0..31)
        .map(|number| format!("v{number},green,1\n"))
        .collect();

    for (file, error) in [
        (
            "sku,name\nnew,New\n",
            "line 2: the SKU \"new\" is new, and has no price",
        ),
        (
            "sku,price\nnew,1\n",
            "line 2: the product \"new\" is new, and has no name",
        ),
        (
            "sku,price\ng1,1\ng1,2\n",
            "line 3: line 2 has the SKU \"g1\" with other values",
        ),
        (
            "sku,name\ng1,A\ng2,B\n",
            "line 3: line 2 gives the same product another name",
        ),
        (
            "sku,product\ng1,black\n",
            "line 2: the SKU \"g1\" is listed under",
        ),
        ("sku,price\ng1,0.00001\n", "line 2: the price is"),
        ("sku,price\ng1,0\n", "line 2: a price is between"),
        (
            "sku;price\ng1;1.234\n",
            "line 2: the amount \"1.234\" is ambiguous",
        ),
        (
            "sku,stock\ng1,NA\n",
            "line 2: the stock \"NA\" is not a number",
        ),
        ("sku,stock\ng1,-1\n", "line 2: the stock must be"),
        ("sku,stock\ng1,1.5\n", "line 2: the stock must be"),
        ("sku,price\n,1\n", "line 2: a SKU has 1 to 32 bytes"),
        (
            "sku,price\n4.01E+12,1\n",
            "line 2: the SKU \"4.01E+12\" is a number that a spreadsheet has rounded",
        ),
        (
            "sku,attributes\ng1,red\n",
            "line 2: the attribute \"red\" is not NAME=VALUE",
        ),
        (
            "sku,image\ng1,/etc/passwd\n",
            "line 2: the image \"/etc/passwd\" is not a CID",
        ),
        (
            &format!("sku,product,price\n{many}"),
            "line 2: the product \"green\" would have more than 32",
        ),
        (
            "code,price\n1,1\n",
            "line 1: no header has the columns [\"sku\"]",
        ),
    ] {
        let found = plan_listings_from_file(file.as_bytes(), &current).unwrap_err();
        assert!(found.starts_with(error), "{found}");
    }

    for (image, error) in [
        ("Cargo.toml", "is not a PNG"),
        ("../../../docs/images/explorer.png", "below"),
    ] {
        let file = format!("sku,image\ng1,{image}\n");
        let directory = env!("CARGO_MANIFEST_DIR").into();
        let read = Catalogue::read(
            file.as_bytes(),
            &CatalogueColumns::default(),
            None,
            Some(directory),
        );
        assert!(read.err().unwrap().to_string().contains(error));
    }
}

#[test]
fn listed_sku_is_never_skipped_as_a_total() {
    let update = Catalogue::read(
        &b"sku,price\nSUM,7\n"[..],
        &CatalogueColumns::default(),
        None,
        None,
    )
    .unwrap();

    assert!(update.check(&[]).is_ok());
    assert!(
        update
            .check(&offers_from_listings(
                plan_listings_from_file(b"sku,name,price,stock\nSUM,Game,1,1\n", &[]).unwrap()
            ))
            .is_err()
    );
}

#[test]
fn remapped_column_loses_its_default_role() {
    let columns = "sku=stock_code,name=description".parse().unwrap();
    let read = Catalogue::read(
        &b"stock_code,description,cost\n1,Globe,2\n"[..],
        &columns,
        None,
        None,
    )
    .unwrap();

    assert_eq!(
        (read.needs_store, read.rows[0].1.name.as_deref()),
        (false, Some("Globe"))
    );
    assert_eq!(read.totals.ignored_columns, ["cost"]);
    assert!(Catalogue::read(&b"stock_code,title\n1,Globe\n"[..], &columns, None, None).is_err());
}

/// Returns each variant as `product|name|category|sku|variant|price|stock`.
fn listed_variants(lines: &[&str]) -> Vec<String> {
    let mut all = Vec::new();
    for Listing { details, variants } in
        plan_listings_from_file(lines.join("\n").as_bytes(), &[]).unwrap()
    {
        let product = [details.code, details.name, details.category].join("|");
        all.extend(variants.iter().map(|one| {
            format!(
                "{product}|{}|{}|{}|{:?}",
                one.sku,
                one.name,
                one.price.unwrap(),
                one.stock
            )
        }));
    }
    all
}

#[test]
fn shopify_export_needs_no_skus_and_can_have_long_handles() {
    let file = [
        "Handle,Title,Body (HTML),Type,Published,Option1 Value,Variant SKU,Variant Inventory Qty,Variant Price,Image Src",
        "mug,Mug,<p>Clay &amp; glaze</p><p>1 < 2</p>,Kitchen,TRUE,Default Title,,-2,3.50,https://example.com/1.jpg",
        "mug,,,,,,,,,https://example.com/2.jpg",
        "draft,Draft,,,false,Small,,1,1.00,",
        "draft,,,,,Large,,1,1.00,",
        "spring-harvest-green-tea-from-the-west-lake,Tea,,,true,Small,,4,1.00,",
        "spring-harvest-green-tea-from-the-west-lake,,,,,Large,,5,2.00,",
    ];
    let variants = listed_variants(&file);
    assert_eq!(variants[0], "mug|Mug|Kitchen|mug||35000|Some(0)");
    assert_eq!(variants.len(), 3);
    assert_eq!(variants[1][..43], variants[2][..43]);

    let read = Catalogue::read(
        file.join("\n").as_bytes(),
        &CatalogueColumns::default(),
        None,
        None,
    )
    .unwrap();
    assert_eq!(
        read.rows[0].1.description.as_deref(),
        Some("Clay & glaze\n1 < 2")
    );
}

#[test]
fn shopify_export_can_share_skus_and_exceed_the_variant_limit() {
    let colour = "A colour whose name is far longer than the limit";
    let mut file = vec![
        "Handle,Title,Option1 Value,Option2 Value,Variant SKU,Variant Price".to_owned(),
        format!("hat,Hat,{colour},S,H,1.00"),
        format!("hat,,{colour} too,S,H,1.00"),
    ];
    file.extend((2..40).map(|size| format!("hat,,{colour},{size},H,1.00")));

    let variants = listed_variants(&Vec::from_iter(file.iter().map(String::as_str)));
    let column = |index| variants.iter().map(move |row| row.split('|').nth(index));
    let skus = std::collections::BTreeSet::from_iter(column(3));
    let names = std::collections::BTreeSet::from_iter(column(4));
    assert_eq!([variants.len(), skus.len(), names.len()], [32; 3]);
    assert!(names.contains(&Some("A colour whose name is far … / 2")));
}

#[test]
fn woocommerce_variations_join_their_parent_in_either_language() {
    for header in [
        "ID,Type,SKU,Name,Published,Stock,Regular price,Categories,Parent,Attribute 1 value(s)",
        "ID,类型,SKU,名称,已发布,库存,常规售价,分类,父级,属性 1 值",
    ] {
        let file = [
            header,
            "2,variation,,Tea - Small,1,parent,1,,id:1,Small",
            "1.0,variable,,Tea,1,9,,\"Drinks > Green, Gifts\",,\"Small, Large\"",
            "3,variation,T-L,Tea - Large,1,5,2,,id:1,Large",
            "4,simple,MUG,Mug,1,,3,,,Blue",
            "5,grouped,SET,Set,1,,,,,",
            "6,external,POT,Pot,1,,7,,,",
            "7,simple,NEW,Draft,-1.0,,7,,,",
            "Total,,,,,14,20,,,",
        ];
        assert_eq!(
            listed_variants(&file),
            [
                "id:1|Tea|Green|id:2|Small|10000|None",
                "id:1|Tea|Green|T-L|Large|20000|Some(5)",
                "MUG|Mug|Other|MUG||30000|None"
            ]
        );
    }
}

#[test]
fn chinese_headers_are_recognised() {
    let file = [
        "商品编码,商品名称,分类,规格,零售价,库存",
        "A1,绿茶,茶叶,100克,4.5元,20",
    ];
    assert_eq!(
        listed_variants(&file),
        ["A1|绿茶|茶叶|A1|100克|45000|Some(20)"]
    );
}
