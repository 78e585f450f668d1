//! Draws a map of places whose distances approximate their delays, as far as a plane allows.

use maud::{Markup, html};

use super::chart::ChartData;
use super::marks::{coord, shown, svg_element};

const WIDTH: f64 = 520.0;
const HEIGHT: f64 = 320.0;
/// The margin for names around the places.
const MARGIN_X: f64 = 74.0;
const MARGIN_Y: f64 = 34.0;
/// The number of layout iterations. The layout converges much earlier.
const LAYOUT_ITERATIONS: usize = 300;
/// The maximum number of links that get labels. More labels would cover the map.
const MAX_LABELS: usize = 12;

/// Draws places, and the links between them with their delays.
pub(super) fn draw(chart: &ChartData) -> Markup {
    let names = &chart.x.categories;
    let distances = distances(chart);
    let places = fit_to_picture(&layout(&distances));
    let pairs: Vec<(usize, usize)> =
        (0..names.len()).flat_map(|a| (a + 1..names.len()).map(move |b| (a, b))).collect();
    let labelled = pairs.len() <= MAX_LABELS;
    svg_element(
        chart,
        WIDTH,
        HEIGHT,
        html! {
            @for &(a, b) in &pairs {
                @let ((from, to), delay) = ((places[a], places[b]), shown(distances[a][b], &chart.y));
                path.link d={ "M" (coord(from.0)) " " (coord(from.1)) "L" (coord(to.0)) " " (coord(to.1)) } {
                    title { (names[a]) " to " (names[b]) ": " (delay) }
                }
                @if labelled {
                    text.link-name x=(coord((from.0 + to.0) / 2.0)) y=(coord((from.1 + to.1) / 2.0 - 3.0))
                        text-anchor="middle" { (delay) }
                }
            }
            @for (name, place) in names.iter().zip(&places) {
                circle.place cx=(coord(place.0)) cy=(coord(place.1)) r="5" { title { (name) } }
                text.place-name x=(coord(place.0)) y=(coord(place.1 - 10.0)) text-anchor="middle" { (name) }
            }
        },
    )
}

/// Returns the distance between each pair of places, as the mean of both directions.
fn distances(chart: &ChartData) -> Vec<Vec<f64>> {
    let count = chart.x.categories.len();
    let mut distances = vec![vec![0.0; count]; count];
    for (from, series) in chart.series.iter().enumerate().take(count) {
        for point in &series.points {
            let to = point.x as usize;
            if to < count {
                distances[from][to] += point.y / 2.0;
                distances[to][from] += point.y / 2.0;
            }
        }
    }
    distances
}

/// Lays out the places in a plane by stress majorisation (SMACOF: de Leeuw 1977), starting from a circle.
fn layout(distances: &[Vec<f64>]) -> Vec<(f64, f64)> {
    let count = distances.len();
    let longest = distances.iter().flatten().copied().fold(f64::MIN_POSITIVE, f64::max);
    let around = |index: usize| std::f64::consts::TAU * index as f64 / count as f64;
    let mut places: Vec<(f64, f64)> = (0..count)
        .map(|index| (around(index).cos() * longest / 2.0, around(index).sin() * longest / 2.0))
        .collect();
    for _ in 0..LAYOUT_ITERATIONS {
        let pull = |at: usize| {
            let mut moved = (0.0, 0.0);
            for other in (0..count).filter(|&other| other != at) {
                let dx = places[at].0 - places[other].0;
                let dy = places[at].1 - places[other].1;
                let apart = dx.hypot(dy).max(1e-9);
                // Places without a delay between them would overlap.
                let wanted = distances[at][other].max(longest * 0.05);
                moved.0 += places[other].0 + wanted * dx / apart;
                moved.1 += places[other].1 + wanted * dy / apart;
            }
            (moved.0 / (count - 1) as f64, moved.1 / (count - 1) as f64)
        };
        if count > 1 {
            places = (0..count).map(pull).collect();
        }
    }
    places
}

/// Centres the places in the picture, and scales them by the same factor in both directions.
fn fit_to_picture(places: &[(f64, f64)]) -> Vec<(f64, f64)> {
    let ends = |of: fn(&(f64, f64)) -> f64| {
        let (low, high) = places
            .iter()
            .map(of)
            .fold((f64::INFINITY, f64::NEG_INFINITY), |(low, high), value| (low.min(value), high.max(value)));
        ((low + high) / 2.0, (high - low).max(1e-9))
    };
    let (middle_x, wide) = ends(|place| place.0);
    let (middle_y, tall) = ends(|place| place.1);
    let scale = ((WIDTH - 2.0 * MARGIN_X) / wide).min((HEIGHT - 2.0 * MARGIN_Y) / tall);
    let at =
        |&(x, y): &(f64, f64)| ((x - middle_x) * scale + WIDTH / 2.0, (y - middle_y) * scale + HEIGHT / 2.0);
    places.iter().map(at).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_are_as_far_apart_as_their_delays() {
        // A right triangle, which can be embedded in a plane exactly.
        let distances = vec![vec![0.0, 30.0, 40.0], vec![30.0, 0.0, 50.0], vec![40.0, 50.0, 0.0]];
        let places = layout(&distances);
        for a in 0..3 {
            for b in 0..3 {
                let apart = (places[a].0 - places[b].0).hypot(places[a].1 - places[b].1);
                assert!((apart - distances[a][b]).abs() < 0.5, "{a} to {b}: {apart}");
            }
        }
        assert!(fit_to_picture(&places).iter().all(|place| (0.0..=WIDTH).contains(&place.0)));
        assert_eq!(fit_to_picture(&layout(&[vec![0.0]])), [(WIDTH / 2.0, HEIGHT / 2.0)]);
    }
}
