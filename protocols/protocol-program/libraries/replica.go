// Connects replicas written in Go to consensus-bench, with version 1 of its frames.
// Copy this file next to your adapter. docs/reference/frames.md of consensus-bench explains every input and effect.

package main

import (
	"bufio"
	"encoding/binary"
	"io"
	"os"
	"strconv"
	"strings"
	"time"
)

// Tag names the kind of an input.
type Tag uint8

// The inputs of a replica.
const (
	Record   Tag = 5  // Data: a record of the log, before Start
	Start    Tag = 6  // the replica starts or restarts
	Message  Tag = 7  // A: sender, B: type, Data: the message
	Timer    Tag = 8  // A: the timer that expired
	Request  Tag = 9  // A: command id, B: 1 on the last command of a batch, Data: the command
	Read     Tag = 10 // as Request, for a read that needs no log entry
	Link     Tag = 11 // A: peer, B: 1 if the link is up
	Synced   Tag = 12 // A: the token up to which records are durable
	Snapshot Tag = 13 // Data: the application's state, after WantSnapshot; A: 1 if the log before it has to go
	Transfer Tag = 14 // A: the replica that is to lead
)

// Input is one event. Data stays valid, and may be kept.
type Input struct {
	Tag  Tag
	A, B uint64
	Data []byte
}

// Replica is a deterministic state machine. Each round calls Step for every input, and then Flush.
type Replica interface {
	Step(in Input)
	Flush()
}

// Kind selects the count under which a message appears.
type Kind uint64

// The kinds of messages.
const (
	Protocol Kind = iota
	Heartbeat
	StateTransfer
	Control
)

// MessageType describes one type of message. Its position in the list is its number.
type MessageType struct {
	Name string
	Kind Kind
}

// NoLeader stands for an unknown leader.
const NoLeader = ^uint64(0)

// Host gives a replica its configuration, and collects its effects.
type Host struct {
	ID, Replicas uint64
	Seed         int64
	Durable      bool // false: records are dropped, so they need not be encoded
	Traced       bool // true: a finding is being explained, so Describe and Log have an effect
	Settings     map[string]float64
	Now          time.Duration

	replica       Replica
	token, synced uint64
	answer        *[]byte
}

// Send sends a message now.
func (h *Host) Send(to, messageType uint64, data []byte) { h.SendAfter(0, to, messageType, data) }

// SendAfter sends a message once the sync with this token is complete.
func (h *Host) SendAfter(token, to, messageType uint64, data []byte) {
	h.put(65, to|messageType<<32, token, data)
}

// Persist appends a record to the log.
func (h *Host) Persist(record []byte) { h.put(66, 0, 0, record) }

// Checkpoint replaces the log by the records that are persisted in the rest of this round.
func (h *Host) Checkpoint() { h.put(67, 0, 0, nil) }

// Sync makes the log durable, and returns the token that Synced will carry.
func (h *Host) Sync() uint64 {
	h.token++
	h.put(68, h.token, 0, nil)
	return h.token
}

// SetTimer sets or moves a timer.
func (h *Host) SetTimer(timer uint64, after time.Duration) { h.put(69, timer, uint64(after), nil) }

// CancelTimer cancels a timer.
func (h *Host) CancelTimer(timer uint64) { h.put(70, timer, 0, nil) }

// Deliver applies a committed command.
func (h *Host) Deliver(slot uint64, command []byte) { h.put(71, slot, 0, command) }

// Reject refuses a request or a read, and names the leader or NoLeader.
func (h *Host) Reject(command, leader uint64) { h.put(72, command, leader+1, nil) }

// View reports a new term or a new leader.
func (h *Host) View(view, leader uint64) { h.put(73, view, leader+1, nil) }

// Proposed counts one proposal of this many commands.
func (h *Host) Proposed(commands int) { h.put(74, uint64(commands), 0, nil) }

// WantSnapshot makes the next round begin with the input Snapshot.
func (h *Host) WantSnapshot() { h.put(75, 0, 0, nil) }

// Restore replaces the application's state by a snapshot.
func (h *Host) Restore(snapshot []byte) { h.put(76, 0, 0, snapshot) }

// Describe says in one line what the next message that is sent holds.
func (h *Host) Describe(text string) {
	if h.Traced {
		h.put(78, 0, 0, []byte(text))
	}
}

// Log adds a line to the trace of a finding.
func (h *Host) Log(line string) {
	if h.Traced {
		h.put(79, 0, 0, []byte(line))
	}
}

// AnswerRead answers a read from all that has been delivered.
func (h *Host) AnswerRead(command uint64) { h.put(77, command, 0, nil) }

func (h *Host) put(tag byte, a, b uint64, data []byte) {
	answer := binary.LittleEndian.AppendUint64(append(*h.answer, tag), a)
	answer = binary.LittleEndian.AppendUint64(answer, b)
	*h.answer = append(binary.LittleEndian.AppendUint32(answer, uint32(len(data))), data...)
}

func (h *Host) configure(in Input) {
	h.ID, h.Replicas, h.Settings = in.A, in.B, map[string]float64{}
	for _, line := range strings.Fields(string(in.Data)) {
		name, value, _ := strings.Cut(line, "=")
		h.Settings[name], _ = strconv.ParseFloat(value, 64)
	}
	h.Seed, h.Durable = int64(h.Settings["seed"]), h.Settings["durable"] == 1
	h.Traced = h.Settings["traced"] == 1
}

// Without a disk, every sync is complete at once.
func (h *Host) endRound() {
	h.replica.Flush()
	for !h.Durable && h.synced < h.token {
		h.synced = h.token
		h.replica.Step(Input{Tag: Synced, A: h.synced})
		h.replica.Flush()
	}
}

// Serve answers frames until standard input closes. It calls boot at every start and restart of a replica.
func Serve(types []MessageType, boot func(*Host) Replica) {
	const magic, hello, drop, round, bootTag = "CBF1", 1, 2, 3, 4
	reader, writer := bufio.NewReaderSize(os.Stdin, 1<<16), bufio.NewWriterSize(os.Stdout, 1<<16)
	os.Stdout = os.Stderr
	hosts, header, answer := map[uint64]*Host{}, make([]byte, 8), []byte{}
	for {
		if _, err := io.ReadFull(reader, header); err != nil {
			return
		}
		if string(header[:4]) != magic {
			panic("the harness uses another version of the frames")
		}
		frame := make([]byte, binary.LittleEndian.Uint32(header[4:]))
		if _, err := io.ReadFull(reader, frame); err != nil {
			return
		}
		answer = append(answer[:0], header...)
		var host *Host
		for len(frame) > 0 {
			end := 21 + binary.LittleEndian.Uint32(frame[17:])
			in := Input{Tag(frame[0]), binary.LittleEndian.Uint64(frame[1:]), binary.LittleEndian.Uint64(frame[9:]), frame[21:end:end]}
			frame = frame[end:]
			switch in.Tag {
			case hello:
				for _, one := range types {
					(&Host{answer: &answer}).put(64, uint64(one.Kind), 0, []byte(one.Name))
				}
			case drop:
				delete(hosts, in.A)
			case round:
				if hosts[in.A] == nil {
					hosts[in.A] = &Host{answer: &answer}
				}
				host = hosts[in.A]
				host.Now = time.Duration(in.B)
			case bootTag:
				host.configure(in)
				host.replica = boot(host)
			default:
				host.replica.Step(in)
			}
		}
		if host != nil {
			host.endRound()
		}
		binary.LittleEndian.PutUint32(answer[4:], uint32(len(answer)-8))
		// During a replay the next frame is already here, and answers share a write.
		if _, err := writer.Write(answer); err != nil || reader.Buffered() == 0 && writer.Flush() != nil {
			return
		}
	}
}
