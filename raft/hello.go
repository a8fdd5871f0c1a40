package raft

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"hacluster/raft/votes"
)

// hello is one line of JSON. Each Raft connection begins with three of them: from the server, from the client, and from
// the server again. The server writes first, because in TLS 1.3 only the client's first read reveals that its
// certificate was rejected.
type hello struct {
	// Incarnation must be equal. After a forced quorum the same node names exist in two histories, which must never
	// mix. This check does not depend on certificates.
	Incarnation string        `json:"incarnation,omitempty"`
	Term        uint64        `json:"term"`
	History     votes.History `json:"history"`
	// Diverged is the verdict on the previous hello. Only the node with the longer history can detect a divergence.
	Diverged bool `json:"diverged,omitempty"`
}

// maxHelloSize limits a hello, in bytes.
const maxHelloSize = 1024

var errOtherIncarnation = errors.New("the two nodes belong to different incarnations of the cluster since `hactl " +
	"cluster force-quorum`. Run `hactl node rejoin` on the node on which quorum was not forced")

// greeter runs the exchange of hellos with the named node. After an error, the connection must not be used.
type greeter interface {
	greetServer(c io.ReadWriter, node string) error
	greetClient(c io.ReadWriter, node string) error
}

func (g *historyGuard) greetServer(conn io.ReadWriter, node string) error {
	theirs, err := readHello(conn, node, g.node.cfg.Incarnation)
	if err != nil {
		return err
	}

	// The own history is read after that of the server. So the server cannot be ahead by entries that this node has
	// sent over another connection in the meantime.
	own := g.newHello(node)
	own.Diverged = g.hasDivergedFrom(theirs.History)
	if err := json.NewEncoder(conn).Encode(own); err != nil {
		return err
	}
	verdict, err := readHello(conn, node, own.Incarnation)
	if err != nil {
		return err
	}

	return g.record(votes.Comparison{Own: own.History, Other: theirs.History, Diverged: own.Diverged || verdict.Diverged}, true)
}

func (g *historyGuard) greetClient(conn io.ReadWriter, node string) error {
	own := g.newHello(node)
	if err := json.NewEncoder(conn).Encode(own); err != nil {
		return err
	}
	theirs, err := readHello(conn, node, own.Incarnation)
	if err != nil {
		return err
	}
	own.Diverged = theirs.Diverged || g.hasDivergedFrom(theirs.History)
	if err := json.NewEncoder(conn).Encode(own); err != nil {
		return err
	}

	c := votes.Comparison{Own: own.History, Other: theirs.History, Diverged: own.Diverged}
	if c.OtherNeedsBackfill() && !g.node.isWitness(node) {
		select {
		case g.backfills <- theirs:
		default: // A backfill is in progress. The client connects again if it is still behind afterwards.
		}
	}

	if !c.Diverged {
		c.Own = g.newHello(node).History // Entries that this node has written since its hello may have reached the client.
	}
	return g.record(c, false)
}

// readHello reads the hello of a node, and no byte beyond it.
func readHello(r io.Reader, node, incarnation string) (h hello, err error) {
	var line []byte
	for b := make([]byte, 1); b[0] != '\n' && len(line) < maxHelloSize; {
		if _, err := io.ReadFull(r, b); err != nil {
			return hello{}, err
		}
		line = append(line, b[0])
	}
	if err := json.Unmarshal(line, &h); err != nil {
		return hello{}, fmt.Errorf("decoding the first message of %s, which may run another version of had: %w", node, err)
	}
	if h.Incarnation != incarnation {
		return hello{}, errOtherIncarnation
	}
	h.History.Node = node
	return h, nil
}
