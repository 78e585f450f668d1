//! The least that any driver has to do: one loop that steps replicas, and passes on their messages and deliveries. It has no tasks,
//! clients, counters, logs or faults. The target `overhead` compares the harness with it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::applied::Application;
use crate::client_rule::ClientRule;
use crate::command::{Command, CommandId, CommandSource};
use crate::id_set::IdSet;
use crate::launch_error::LaunchError;
use crate::replica::{Delivery, Effects, Input, Replica, ReplicaId, Time, TimerChange, TimerId};
use crate::replica_cluster::{Boot, DriverOptions};

/// The time in which a cluster forms, and the longest that a wave of commands may take, on the replicas' clocks.
const SETTLING: Duration = Duration::from_secs(5);

/// A function that commits a wave of so many commands with this payload, and returns whether that succeeded.
pub(crate) type Wave = Box<dyn FnMut(u64, &[u8]) -> bool>;

struct Node<R: Replica> {
    replica: R,
    application: Application,
    inbox: Vec<Input<R::Message>>,
}

struct BareLoop<R: Replica> {
    options: DriverOptions,
    nodes: Vec<Node<R>>,
    effects: Effects<R>,
    timers: BTreeMap<(usize, TimerId), Time>,
    /// The time that the loop has worked, and that it has skipped while no replica had work.
    now: Time,
    leader: ReplicaId,
    source: CommandSource,
    answered: IdSet,
}

pub(crate) fn launch<R: Replica>(
    replicas: usize,
    options: DriverOptions,
    make: impl Fn(Boot<R::Record>) -> Result<R, LaunchError>,
) -> Result<Wave, LaunchError> {
    let node = |id| {
        let application = Application::new(options.order);
        let replica = make(Boot { id, replicas, application: application.clone(), records: Vec::new() })?;
        Ok(Node { replica, application, inbox: vec![Input::Start] })
    };
    let mut bare = BareLoop {
        nodes: ReplicaId::all(replicas).map(node).collect::<Result<_, LaunchError>>()?,
        options,
        effects: Default::default(),
        timers: BTreeMap::new(),
        now: Time(0),
        leader: ReplicaId(0),
        source: CommandSource::default(),
        answered: IdSet::default(),
    };
    bare.run_until_answered(u64::MAX);
    Ok(Box::new(move |commands, payload| bare.commit(commands, payload)))
}

impl<R: Replica> BareLoop<R> {
    fn commit(&mut self, commands: u64, payload: &[u8]) -> bool {
        let first = self.answered.len();
        let mut batches: Vec<Vec<Command>> = vec![Vec::new(); self.nodes.len()];
        for id in (first..first + commands).map(CommandId) {
            let plain = self.source.command(id, payload);
            let command = self.options.seal.as_ref().map(|seal| seal.apply(&plain)).unwrap_or(plain);
            match self.options.clients {
                ClientRule::Leader => batches[self.leader.index()].push(command),
                ClientRule::Everyone { .. } => {
                    batches.iter_mut().for_each(|batch| batch.push(command.clone()))
                }
                _ => batches[ClientRule::home(id, self.nodes.len()).index()].push(command),
            }
        }
        for (node, batch) in self.nodes.iter_mut().zip(batches).filter(|(_, batch)| !batch.is_empty()) {
            node.inbox.push(Input::Requests(batch));
        }
        self.run_until_answered(first + commands)
    }

    /// Runs until no replica has work and so many commands are answered. Returns `false` if that takes too long.
    fn run_until_answered(&mut self, commands: u64) -> bool {
        let limit = self.now + SETTLING;
        while self.now < limit {
            #[allow(clippy::disallowed_methods, reason = "a driver, not a replica")]
            let started = Instant::now();
            self.timers.retain(|&(index, timer), due| {
                self.nodes[index].inbox.extend((*due <= self.now).then_some(Input::Timer(timer)));
                *due > self.now
            });
            (0..self.nodes.len()).for_each(|index| self.run_round(index));
            self.now = self.now + started.elapsed();
            if self.nodes.iter().all(|node| node.inbox.is_empty()) {
                if self.answered.len() >= commands {
                    return true;
                }
                self.now = self.now.max(self.timers.values().copied().min().unwrap_or(limit));
            }
        }
        false
    }

    fn run_round(&mut self, index: usize) {
        let Node { replica, application, inbox } = &mut self.nodes[index];
        if inbox.is_empty() {
            return;
        }
        let effects = &mut self.effects;
        inbox.drain(..).for_each(|input| replica.step(self.now, input, effects));
        replica.flush(self.now, effects);
        inbox.extend(effects.sync.take().map(Input::Synced));
        let mut log = application.log();
        for delivery in effects.deliveries.drain(..) {
            if let Delivery::Command(slot, command) = delivery {
                log.apply(slot, &command);
                self.answered.insert(command.id());
            }
        }
        drop(log);
        for (id, ..) in effects.replies.drain(..) {
            self.answered.insert(id);
        }
        for change in effects.timers.drain(..) {
            match change {
                TimerChange::Set(timer, after) => self.timers.insert((index, timer), self.now + after),
                TimerChange::Cancel(timer) => self.timers.remove(&(index, timer)),
            };
        }
        self.leader = effects.view.take().and_then(|(_, leader)| leader).unwrap_or(self.leader);
        effects.records.clear();
        let held = effects.held.drain(..).map(|(_, to, message)| (to, message));
        for (to, message) in effects.sends.drain(..).chain(held) {
            self.nodes[to.index()].inbox.push(Input::Message { from: ReplicaId(index as u32), message });
        }
    }
}
