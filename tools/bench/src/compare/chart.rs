//! Draws rows as an SVG grid of bar charts, each on its own linear scale from zero.

use super::broker::Broker;
use super::results::{Row, rounded};
use super::workload::Quantity;

const COLUMNS: usize = 2;
const PANEL_WIDTH: usize = 420;
const HEADING_HEIGHT: usize = 60;
const LINE_HEIGHT: usize = 20;
const BAR_LEFT: f64 = 140.0;
const BAR_WIDTH_MAX: f64 = 200.0;
const LEGEND: &str = "A hollow bar is a broker that confirms a message without syncing it to disk.";

pub(super) fn draw(rows: &[&Row]) -> String {
    let bars = rows.iter().map(|it| it.values.len()).max().unwrap_or(0);
    let panel_height = HEADING_HEIGHT + bars * LINE_HEIGHT;
    let legend_y = rows.len().div_ceil(COLUMNS) * panel_height + LINE_HEIGHT;
    let (width, height) = (COLUMNS * PANEL_WIDTH, legend_y + LINE_HEIGHT);
    let mut svg = format!(
        "<svg xmlns='http://www.w3.org/2000/svg' width='{width}' height='{height}' \
         viewBox='0 0 {width} {height}' font-family='sans-serif' font-size='13' fill='#1f2328'>\n\
         <rect width='100%' height='100%' rx='6' fill='#fff'/>\n\
         <text x='16' y='{legend_y}' fill='#59636e'>{LEGEND}</text>\n"
    );
    for (index, row) in rows.iter().enumerate() {
        let (x, y) = (
            index % COLUMNS * PANEL_WIDTH,
            index / COLUMNS * panel_height,
        );
        svg += &format!("<g transform='translate({x} {y})'>\n{}</g>\n", panel(row));
    }
    svg + "</svg>\n"
}

fn panel(row: &Row) -> String {
    let unit = match row.quantity {
        Quantity::Rate => "messages per second, more is better",
        Quantity::Cost => "less is better",
        Quantity::Share => "percent",
    };
    let mut svg = format!(
        "<text x='16' y='26' font-weight='bold'>{}</text>\n\
         <text x='16' y='43' fill='#59636e'>{unit}</text>\n",
        row.title
    );
    let largest = row
        .values
        .values()
        .copied()
        .fold(f64::MIN_POSITIVE, f64::max);
    for (line, (broker, value)) in row.values.iter().enumerate() {
        let (y, width) = (
            HEADING_HEIGHT + line * LINE_HEIGHT,
            value / largest * BAR_WIDTH_MAX,
        );
        let color = if *broker == Broker::Tanda {
            "#0b6bcb"
        } else {
            "#7d8590"
        };
        let fill = if broker.syncs() { color } else { "none" };
        svg += &format!(
            "<g transform='translate({BAR_LEFT} {y})'>\
             <text x='-8' y='5' text-anchor='end'>{}</text>\
             <rect y='-6' width='{width:.1}' height='13' fill='{fill}' stroke='{color}'/>\
             <text x='{width:.1}' dx='6' y='5'>{}</text></g>\n",
            broker.title(),
            rounded(*value)
        );
    }
    svg
}
