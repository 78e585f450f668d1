use protocol_core::*;

#[derive(Clone)]
enum Packet { Accept(u64, Command), Accepted(u64) }

impl Wire for Packet {
    fn encode(&self, buffer: &mut Vec<u8>) {
        let (Packet::Accept(slot, _) | Packet::Accepted(slot)) = self;
        buffer.extend_from_slice(&slot.to_le_bytes());
        if let Packet::Accept(_, command) = self { command.encode(buffer) }
    }
    fn decode(mut bytes: bytes::Bytes) -> Result<Self, WireError> {
        use bytes::Buf;
        let short = WireError::Truncated { what: "slot", need: 8, have: bytes.len() };
        let slot = bytes.try_get_u64_le().map_err(|_| short)?;
        if bytes.is_empty() { return Ok(Packet::Accepted(slot)) }
        Ok(Packet::Accept(slot, Command::from_encoded(bytes)?))
    }
    fn encoded_len(&self) -> usize {
        match self { Packet::Accept(_, command) => 8 + command.encoded_len(), Packet::Accepted(_) => 8 }
    }
}
impl Message for Packet {
    fn variant(&self) -> Option<&'static str> {
        Some(match self { Packet::Accept(..) => "Accept", Packet::Accepted(_) => "Accepted" })
    }
}

const PRIMARY: ReplicaId = ReplicaId(0);

struct Backup { id: ReplicaId, replicas: usize, open: Vec<(Command, usize)>, delivered: usize }

impl Replica for Backup {
    type Message = Packet;
    type Record = Command; // never persisted: this toy forgets everything in a crash
    const FIFO: bool = true; // this toy cannot handle reordered, duplicated or lost messages

    fn step(&mut self, _now: Time, input: Input<Packet>, effects: &mut Effects<Self>) {
        match input {
            Input::Start => effects.new_view(View(0), Some(PRIMARY)),
            Input::Requests(commands) if self.id == PRIMARY => for command in commands {
                let slot = self.open.len() as u64;
                effects.proposed();
                effects.broadcast(self.id, self.replicas, &Packet::Accept(slot, command.clone()));
                self.open.push((command, 1));
            },
            Input::Requests(commands) => for command in commands {
                effects.reject(Rejection { command: command.id(), leader: Some(PRIMARY) });
            },
            Input::Message { message: Packet::Accept(slot, command), .. } => {
                effects.deliver(Slot(slot), command);
                effects.send(PRIMARY, Packet::Accepted(slot));
            }
            Input::Message { message: Packet::Accepted(slot), .. } => {
                self.open[slot as usize].1 += 1;
                while self.open.get(self.delivered).is_some_and(|open| open.1 == self.replicas) {
                    effects.deliver(Slot(self.delivered as u64), self.open[self.delivered].0.clone());
                    self.delivered += 1;
                }
            }
            Input::Timer(_) | Input::Link { .. } | Input::Synced(_) => {}
            Input::Tune { .. } | Input::Corrupt(_) => {}
        }
    }
}

struct PrimaryBackup;

impl Protocol for PrimaryBackup {
    fn descriptor(&self) -> Descriptor {
        Descriptor {
            implementation: "the example of consensus-bench-protocol",
            cluster_sizes: (2, 101),
            commit_means: "on all replicas",
            quorums: |replicas, _| Ok(Quorums::from([("commit", replicas)])),
            floors: |replicas| Floors::without_cryptography(2.0 * (replicas - 1) as f64, 2.0),
            ..Descriptor::new("primary-backup", Family::Paxos)
        }
    }
    fn replicas(&self, _: ClusterSpec) -> Result<Replicas, LaunchError> {
        Ok(Replicas::new(DriverOptions::of(&self.descriptor()), |boot: Boot<Command>| {
            Ok(Backup { id: boot.id, replicas: boot.replicas, open: Vec::new(), delivered: 0 })
        }))
    }
}
