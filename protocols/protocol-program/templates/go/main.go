// A primary numbers commands, sends them to its backups, and delivers a command once all backups have it.
// This example tolerates no fault. Replace it by calls to your library.
package main

import "encoding/binary"

const primary = 0

// The numbers of the message types.
const (
	accept = iota
	accepted
)

type proposal struct {
	command []byte
	copies  uint64
}

type backup struct {
	host      *Host
	open      []proposal // not delivered yet, in the order of their slots
	delivered uint64
}

func (r *backup) Step(in Input) {
	switch {
	case in.Tag == Start:
		r.host.View(0, primary)
	case in.Tag == Request && r.host.ID != primary:
		r.host.Reject(in.A, primary)
	case in.Tag == Request:
		slot := binary.LittleEndian.AppendUint64(nil, r.delivered+uint64(len(r.open)))
		message := append(slot, in.Data...)
		for peer := uint64(1); peer < r.host.Replicas; peer++ {
			r.host.Send(peer, accept, message)
		}
		r.host.Proposed(1)
		r.open = append(r.open, proposal{in.Data, 1})
	case in.Tag == Message && in.B == accept:
		r.host.Deliver(binary.LittleEndian.Uint64(in.Data), in.Data[8:])
		r.host.Send(primary, accepted, in.Data[:8])
	case in.Tag == Message && in.B == accepted:
		r.open[binary.LittleEndian.Uint64(in.Data)-r.delivered].copies++
	}
}

func (r *backup) Flush() {
	for len(r.open) > 0 && r.open[0].copies == r.host.Replicas {
		r.host.Deliver(r.delivered, r.open[0].command)
		r.open, r.delivered = r.open[1:], r.delivered+1
	}
}

func main() {
	types := []MessageType{{"Accept", Protocol}, {"Accepted", Protocol}}
	Serve(types, func(host *Host) Replica { return &backup{host: host} })
}
