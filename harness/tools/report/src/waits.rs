//! The page's section on where a commit waits: each path as a space-time diagram, above the table of its waits.

use consensus_bench_data::results::{CommitPath, ProtocolWaits};
use consensus_bench_table::waits::{headline, table, time};
use maud::{Markup, html};

use crate::material::Material;

/// The width of a diagram, which the page scales, and its margins.
const WIDTH: f64 = 520.0;
const LEFT: f64 = 66.0;
const RIGHT: f64 = 16.0;
const TOP: f64 = 36.0;
const BOTTOM: f64 = 30.0;
/// The distance between the lines of two replicas.
const LANE_HEIGHT: f64 = 36.0;
/// The narrowest wait that has room for its number.
const MIN_NUMBERED_WIDTH: f64 = 14.0;

/// Renders the paths, or returns `None` if no protocol is above its floor.
pub(crate) fn section(material: &Material) -> Option<Markup> {
    let all = ProtocolWaits::of(material.results());
    all.iter().find_map(ProtocolWaits::path)?;
    Some(html! {
        @for one in &all {
            @if let Some(path) = one.path() {
                div.waits data-protocol=(one.protocol) {
                    p { (headline(one)) }
                    (diagram(path))
                    (table(path).scrolling(format!("The waits of {}", one.protocol)).html())
                }
            }
        }
    })
}

/// Draws the client and each replica of the path as a line, and the request's way between them over time.
fn diagram(path: &CommitPath) -> Markup {
    let mut lanes: Vec<Option<u32>> = path.waits.iter().map(|wait| wait.ends_at).chain([None]).collect();
    lanes.sort();
    lanes.dedup();
    let y_of = |place: Option<u32>| TOP + LANE_HEIGHT * lanes.partition_point(|lane| *lane < place) as f64;
    let x_of =
        |ns: u64| (LEFT + (WIDTH - LEFT - RIGHT) * ns as f64 / path.response_ns().max(1) as f64).round();
    let height = TOP + LANE_HEIGHT * (lanes.len() - 1) as f64 + BOTTOM;
    let mut corners = vec![(LEFT, y_of(None))];
    let mut elapsed_ns = 0u64;
    for wait in &path.waits {
        elapsed_ns = elapsed_ns.saturating_add(wait.duration_ns);
        corners.push((x_of(elapsed_ns), y_of(wait.ends_at)));
    }
    let floor_x = x_of(path.floor_ns);
    html! {
        svg.chart viewBox={ "0 0 " (WIDTH) " " (height) } role="img" aria-label="The path of a typical request" {
            @for &lane in &lanes {
                path.grid d={ "M" (LEFT) " " (y_of(lane)) "H" (WIDTH - RIGHT) } {}
                text x=(LEFT - 8.0) y=(y_of(lane) + 4.0) text-anchor="end" {
                    @if let Some(replica) = lane { "replica " (replica) } @else { "client" }
                }
            }
            path.rule d={ "M" (floor_x) " 16V" (height - BOTTOM + 8.0) } {}
            text.rule-name x=(floor_x) y="11" text-anchor="middle" { "floor, " (time(path.floor_ns)) }
            @for ((wait, ends), number) in path.waits.iter().zip(corners.windows(2)).zip(1..) {
                @let (from_x, from_y) = ends[0];
                @let (to_x, to_y) = ends[1];
                path.ln.cause[wait.is_cause] d={ "M" (from_x) " " (from_y) "L" (to_x) " " (to_y) } {
                    title { (time(wait.duration_ns)) ": " (wait.what) }
                }
                @if to_x - from_x >= MIN_NUMBERED_WIDTH {
                    text.in-bar x=((from_x + to_x) / 2.0) y=((from_y + to_y) / 2.0 - 7.0) text-anchor="middle" { (number) }
                }
            }
            text.tick x=(LEFT) y=(height - 6.0) { "0" }
            text.tick x=(WIDTH - RIGHT) y=(height - 6.0) text-anchor="end" { (time(path.response_ns())) }
        }
    }
}
