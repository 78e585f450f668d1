// HashiCorp's Raft library, with its TCP transport and its BoltDB log, as a server with the line protocol of
// consensus-bench.
package main

import (
	"bufio"
	"encoding/base64"
	"encoding/gob"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	boltdb "github.com/hashicorp/raft-boltdb"
)

type entry struct {
	Index   uint64
	Command []byte
}

// entries only grow, so a slice of them is a snapshot.
type entries []entry

func (all entries) Persist(sink raft.SnapshotSink) error {
	if err := gob.NewEncoder(sink).Encode(all); err != nil {
		_ = sink.Cancel()
		return err
	}
	return sink.Close()
}

func (entries) Release() {}

// commands is the state machine.
type commands struct {
	lock sync.Mutex
	all  entries
}

func (c *commands) applied() entries {
	c.lock.Lock()
	defer c.lock.Unlock()
	return c.all
}

func (c *commands) Apply(one *raft.Log) any {
	c.lock.Lock()
	defer c.lock.Unlock()
	c.all = append(c.all, entry{one.Index, one.Data})
	return nil
}

func (c *commands) Snapshot() (raft.FSMSnapshot, error) { return c.applied(), nil }

func (c *commands) Restore(snapshot io.ReadCloser) error {
	c.lock.Lock()
	defer c.lock.Unlock()
	c.all = nil
	return gob.NewDecoder(snapshot).Decode(&c.all)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

type server struct {
	node  *raft.Raft
	state *commands
	peers []string
}

func (s server) append(encoded string) string {
	command, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return "refused " + err.Error()
	}
	switch err := s.node.Apply(command, 0).Error(); {
	case err == nil:
		return "ok"
	case errors.Is(err, raft.ErrNotLeader):
		return "refused " + err.Error()
	default:
		return "unknown " + err.Error()
	}
}

func (s server) status() string {
	leader := "-"
	for id, address := range s.peers {
		if address == string(s.node.Leader()) {
			leader = strconv.Itoa(id)
		}
	}
	return fmt.Sprint("ok ", leader, " ", s.node.Stats()["term"], " ", len(s.state.applied()))
}

func (s server) answer(request string, reply func(string)) {
	switch verb, argument, _ := strings.Cut(request, " "); verb {
	case "append":
		reply(s.append(argument))
	case "status":
		reply(s.status())
	case "read_back":
		for _, one := range s.state.applied() {
			reply(fmt.Sprint("entry ", one.Index, " ", base64.StdEncoding.EncodeToString(one.Command)))
		}
		reply("ok")
	default:
		reply("refused no such request")
	}
}

func (s server) serve(connection net.Conn) {
	lines := make(chan string, 1024)
	go func() {
		defer connection.Close()
		// Answers that wait share a write. After an error the writer drops the rest.
		writer := bufio.NewWriter(connection)
		for line := range lines {
			if _, err := writer.WriteString(line); err == nil && len(lines) == 0 {
				_ = writer.Flush()
			}
		}
	}()
	var running sync.WaitGroup
	for reader := bufio.NewReader(connection); ; {
		line, err := reader.ReadString('\n')
		if err != nil {
			break
		}
		number, request, _ := strings.Cut(strings.TrimSpace(line), " ")
		running.Add(1)
		go func() {
			defer running.Done()
			s.answer(request, func(answer string) { lines <- number + " " + answer + "\n" })
		}()
	}
	running.Wait()
	close(lines)
}

func main() {
	config := raft.DefaultConfig()
	id := flag.Int("id", 0, "the position of this node among the peers")
	folder := flag.String("folder", "", "the folder for the log and the snapshots")
	clients := flag.String("clients", "", "the address to listen on for clients")
	listen := flag.String("listen", "", "the address to listen on for peers")
	peers := flag.String("peers", "", "the addresses of all nodes")
	election := flag.Duration("election", config.HeartbeatTimeout, "the shortest silence before an election")
	flag.IntVar(&config.MaxAppendEntries, "batch", config.MaxAppendEntries, "entries in one append message")
	flag.Parse()

	s := server{state: &commands{}, peers: strings.Split(*peers, ",")}
	config.LocalID, config.LogLevel = raft.ServerID(strconv.Itoa(*id)), "WARN"
	config.HeartbeatTimeout, config.ElectionTimeout, config.LeaderLeaseTimeout = *election, *election, *election/2
	var members raft.Configuration
	for id, address := range s.peers {
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(strconv.Itoa(id)), Address: raft.ServerAddress(address)})
	}
	advertised := must(net.ResolveTCPAddr("tcp", s.peers[*id]))
	transport := must(raft.NewTCPTransport(*listen, advertised, 3, 10*time.Second, os.Stderr))
	store := must(boltdb.NewBoltStore(filepath.Join(*folder, "raft.db")))
	snapshots := must(raft.NewFileSnapshotStore(*folder, 2, os.Stderr))
	if !must(raft.HasExistingState(store, store, snapshots)) {
		must(0, raft.BootstrapCluster(config, store, store, snapshots, transport, members))
	}
	// Consul puts a cache of this size before the log.
	s.node = must(raft.NewRaft(config, s.state, must(raft.NewLogCache(512, store)), store, snapshots, transport))
	for listener := must(net.Listen("tcp", *clients)); ; {
		go s.serve(must(listener.Accept()))
	}
}
