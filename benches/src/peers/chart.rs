//! Draws the comparison with other stores as SVG.

use std::fmt::Write;

/// Height of a row, in pixels.
const ROW_HEIGHT_PX: usize = 46;
/// Left edge of the bars, in pixels.
const BAR_LEFT_EDGE_PX: f64 = 250.0;
/// Length of a pair's longer bar, in pixels.
const MAX_BAR_LENGTH_PX: f64 = 300.0;

pub(crate) struct Bar {
    pub(crate) label: String,
    pub(crate) rate: f64,
}

/// Draws two bars per workload: our store's, and the peer's. Each pair has its own scale.
pub(crate) fn draw(rows: &[(&str, [Bar; 2])]) -> Result<String, std::fmt::Error> {
    let height = ROW_HEIGHT_PX * rows.len() + 10;
    let mut svg = format!(
        "<svg xmlns='http://www.w3.org/2000/svg' width='780' height='{height}' font-family='sans-serif' font-size='13'>\n\
         <rect width='100%' height='100%' fill='#fff'/>\n"
    );

    for (row, (workload, bars)) in rows.iter().enumerate() {
        let top = 10 + ROW_HEIGHT_PX * row;
        writeln!(svg, "<text x='10' y='{}'>{workload}</text>", top + 22)?;

        let fastest = bars[0].rate.max(bars[1].rate);
        for (Bar { label, rate }, (y, colour)) in
            bars.iter().zip([(top, "#1f6feb"), (top + 18, "#afb8c1")])
        {
            let width = (MAX_BAR_LENGTH_PX * rate / fastest).round();
            writeln!(
                svg,
                "<rect x='{BAR_LEFT_EDGE_PX}' y='{y}' width='{width}' height='16' fill='{colour}'/>"
            )?;
            writeln!(
                svg,
                "<text x='{}' y='{}'>{label}</text>",
                BAR_LEFT_EDGE_PX + width + 6.0,
                y + 13
            )?;
        }
    }
    Ok(svg + "</svg>\n")
}
