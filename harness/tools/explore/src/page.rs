//! Renders a history as a space-time diagram, with a line for each replica, a row for each step, and an arrow for each
//! message. The page is self-contained and has no script: each row links to its details.

use std::collections::{BTreeMap, BTreeSet};

use consensus_bench_schedules::ScheduleEvent;
use consensus_bench_schedules::history::{EntryKind, LinkedEntry, is_routine};
use consensus_bench_schedules::story::{Story, short_description};
use maud::{DOCTYPE, Markup, PreEscaped, html};
use protocol_core::simulation::Step;
use protocol_core::{Fault, ReplicaId};

/// The number of latest steps that get a row in the long diagram, in addition to the steps of the story.
const MAX_ROWS: usize = 400;
const ROW_HEIGHT: usize = 20;
const TOP_MARGIN: usize = 34;
/// The x position of the first replica's line, and the distance between lines.
const LEFT_MARGIN: usize = 140;
const LANE_WIDTH: usize = 84;
const CHARACTER_WIDTH: usize = 8;

/// The state of a replica at some time.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ReplicaState {
    Running,
    Leading,
    Paused,
    Down,
}

/// Returns the HTML page for a violation, including the text of its schedule.
pub(super) fn render_page(
    title: &str,
    replicas: usize,
    history: &[LinkedEntry],
    story: &Story,
    schedule: &str,
) -> String {
    let covered = &history[..story.covered];
    let [short, long] =
        [("s", 0), ("l", MAX_ROWS)].map(|(id, latest)| Diagram::new(id, replicas, covered, story, latest));
    let content = html! {
        h2 { "What happened" }
        p {
            "Time runs downwards, with a row for each step. " b { ">" } " marks the steps that show the violation, and · and red their causes. \
             A thick line is a leader, a dashed one a replica that is down, and a dotted one a paused replica. × is a message that was \
             not received. A click on a step shows its details."
        }
        div.diagram.story tabindex="0" { (short.picture("The steps that explain the violation")) }
        h2 { "The latest steps" }
        p { (long.rows.len()) " of " (history.len()) " steps are drawn, and the diagram opens at its end. The file of the trace has all steps." }
        div.diagram.from-end tabindex="0" { (long.picture("The latest steps")) }
        @for &index in &long.rows { (long.details(index)) }
        h2 { "Schedule" }
        pre tabindex="0" { (schedule) }
    };
    render_finding_page(title, content)
}

/// Wraps diagrams that use the classes of `page.css` in a complete HTML page.
pub fn render_finding_page(title: &str, content: Markup) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'";
                title { (title) }
                style { (PreEscaped(include_str!("page.css"))) }
            }
            body { main { h1 { (title) } (content) } }
        }
    };
    page.into_string()
}

struct Diagram<'a> {
    /// The prefix of the ids of its rows.
    id: &'static str,
    replicas: usize,
    history: &'a [LinkedEntry],
    story: &'a Story,
    /// The indices of the steps that have a row, ascending.
    rows: Vec<usize>,
}

impl<'a> Diagram<'a> {
    /// Creates a diagram of the story and of the `latest` other steps.
    fn new(
        id: &'static str,
        replicas: usize,
        history: &'a [LinkedEntry],
        story: &'a Story,
        latest: usize,
    ) -> Self {
        let is_drawn = |&index: &usize| match history[index].step() {
            Some(step) if is_routine(step) => false,
            Some(Step::Sent(..)) => history[index].is_lost,
            Some(Step::Flushes(_) | Step::Flushed(_) | Step::Logged(_) | Step::Shows(_)) => false,
            _ => true,
        };
        let mut rows: BTreeSet<_> = (0..history.len()).rev().filter(is_drawn).take(latest).collect();
        rows.extend(&story.shown);
        rows.extend(&story.culprits);
        let is_send = |index: usize| matches!(history[index].step(), Some(Step::Sent(..)));
        rows.extend(story.path.iter().filter(|&&index| latest > 0 && !is_send(index)));
        Diagram { id, replicas, history, story, rows: rows.into_iter().collect() }
    }

    /// Returns the y position of a step. A step without a row is drawn at the preceding row.
    fn y(&self, index: usize) -> usize {
        TOP_MARGIN + ROW_HEIGHT * self.rows.partition_point(|&row| row <= index)
    }

    fn picture(&self, label: &str) -> Markup {
        let longest = self.rows.iter().map(|&index| self.text(index).chars().count()).max().unwrap_or(0);
        let width = self.text_x() + CHARACTER_WIDTH * longest;
        let height = TOP_MARGIN + ROW_HEIGHT * (self.rows.len() + 2);
        html! {
            svg width=(width) height=(height) role="group" aria-label=(label) {
                @for &index in &self.rows { (self.row(index, width)) }
                @for replica in ReplicaId::all(self.replicas) { (self.lane(replica, height - ROW_HEIGHT)) }
                @for y in [TOP_MARGIN - 14, height - 4] {
                    text.head x="0" y=(y) { "time (ms)" }
                    @for replica in ReplicaId::all(self.replicas) {
                        text.head x=(x(replica)) y=(y) text-anchor="middle" { "replica " (replica) }
                    }
                    text.head x=(self.text_x()) y=(y) { "  step" }
                }
                @for &index in &self.rows { (self.marks(index)) }
            }
        }
    }

    fn text_x(&self) -> usize {
        LEFT_MARGIN + LANE_WIDTH * self.replicas - LANE_WIDTH / 3
    }

    fn text(&self, index: usize) -> String {
        let entry = &self.history[index];
        let term = entry.term.map(|term| format!(" (term {})", term.0)).unwrap_or_default();
        let who = entry.replica.map(|replica| format!("replica {replica}{term} ")).unwrap_or_default();
        format!("{} {who}{}", self.story.mark(index), short_description(entry))
    }

    fn row(&self, index: usize, width: usize) -> Markup {
        let entry = &self.history[index];
        let y = self.y(index);
        html! {
            a.row.fault[entry.replica.is_none() && !matches!(entry.what, EntryKind::Members(_))].path[self.story.path.contains(&index)]
                .culprit[self.story.culprits.contains(&index)] id={ (self.id) (index) } href={ "#" (self.id) (index) } {
                rect x="0" y=(y - ROW_HEIGHT / 2) width=(width) height=(ROW_HEIGHT) {}
                text x="0" y=(y + 4) { (format!("{:.3}", entry.at.0 as f64 / 1e6)) }
                text x=(self.text_x()) y=(y + 4) { (self.text(index)) }
            }
        }
    }

    /// Draws the dot of a step and the arrow of its message.
    fn marks(&self, index: usize) -> Markup {
        let entry = &self.history[index];
        let y = self.y(index);
        let Some(here) = entry.replica.map(x) else { return html! {} };
        html! {
            g.marks.path[self.story.path.contains(&index)] {
                @match entry.step() {
                    Some(Step::Received(received)) => {
                        line.message x1=(x(received.peer)) y1=(self.y(entry.cause.unwrap_or(index))) x2=(here) y2=(y) {}
                    }
                    Some(Step::Sent(sent, _)) => {
                        @let end = (here + 3 * x(sent.peer)) / 4;
                        line.message.lost x1=(here) y1=(y) x2=(end) y2=(y) {}
                        text x=(end) y=(y + 4) text-anchor="middle" { "×" }
                    }
                    _ => {}
                }
                circle cx=(here) cy=(y) r="3.5" {}
            }
        }
    }

    fn lane(&self, replica: ReplicaId, height: usize) -> Markup {
        let mut state = ReplicaState::Running;
        let mut before_pause = ReplicaState::Running;
        let mut changes = BTreeMap::from([(TOP_MARGIN - 8, state)]);
        for (index, entry) in self.history.iter().enumerate() {
            let before = state;
            match &entry.what {
                EntryKind::Step(id, Step::Started | Step::Entered(..)) if *id == replica => {
                    state =
                        if entry.is_claim_to_lead() { ReplicaState::Leading } else { ReplicaState::Running };
                }
                EntryKind::Events(events) => events.iter().for_each(|event| match *event {
                    ScheduleEvent::Fault(Fault::Crash(id)) if id == replica => state = ReplicaState::Down,
                    ScheduleEvent::Fault(Fault::Pause(id)) if id == replica => {
                        (before_pause, state) = (state, ReplicaState::Paused)
                    }
                    ScheduleEvent::Fault(Fault::Resume(id)) if id == replica => state = before_pause,
                    _ => {}
                }),
                _ => {}
            }
            if state != before {
                changes.insert(self.y(index), state);
            }
        }
        let ends = changes.keys().skip(1).copied().chain([height]);
        html! {
            @for ((from, state), to) in changes.iter().zip(ends) {
                line.lane.leads[*state == ReplicaState::Leading].paused[*state == ReplicaState::Paused].down[*state == ReplicaState::Down]
                    x1=(x(replica)) y1=(from) x2=(x(replica)) y2=(to) {}
            }
        }
    }

    /// Renders the full text of a step, its cause and its effects.
    fn details(&self, index: usize) -> Markup {
        const MAX_EFFECTS: usize = 12;
        const MAX_LOOKAHEAD: usize = 200;
        let line = |entry: &LinkedEntry| format!("{} {}", entry.format_prefix(), entry.describe());
        let entry = &self.history[index];
        let effects =
            self.history[index..].iter().take(MAX_LOOKAHEAD).filter(|later| later.cause == Some(index));
        let effects: Vec<_> = effects.take(MAX_EFFECTS).map(line).collect();
        html! {
            // The row is the target of the link, so that the page stays where it is.
            style { (PreEscaped(format!("body:has(#s{index}:target,#l{index}:target) #d{index}{{display:block}}"))) }
            section.details id={ "d" (index) } {
                a.close href="#closed" { "close" }
                pre { b { (line(entry)) } }
                @if let Some(cause) = entry.cause { "caused by" pre { (line(&self.history[cause])) } }
                @if !effects.is_empty() { "led to" pre { (effects.join("\n")) } }
            }
        }
    }
}

fn x(replica: ReplicaId) -> usize {
    LEFT_MARGIN + LANE_WIDTH * replica.index()
}
