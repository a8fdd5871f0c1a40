package mirror

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
)

const (
	handshakeTimeout = 10 * time.Second
	maxMessageBytes  = 1 << 20
	// crashLoss is how much of its latest writes a machine may lose in a crash.
	crashLoss = time.Minute
)

// An offer is the sender's first message. The engine's protocol follows the answer.
type offer struct {
	Path     string               `json:"path"`
	Epoch    uint64               `json:"epoch"`
	Record   cluster.MirrorRecord `json:"record"`
	Resource string               `json:"resource"` // whose user owns the directory
	LeftOut  []string             `json:"left_out,omitempty"`

	LastCut    lastCut `json:"last_cut,omitzero"`
	WasOffline bool    `json:"was_offline,omitempty"`
	Boot       string  `json:"boot"`
}

// An answer accepts an offer, unless it has a refusal.
type answer struct {
	Refusal   catalog.Message `json:"refusal,omitzero"`
	CommonCut time.Time       `json:"common_cut,omitzero"` // on the sender's clock
}

// A label travels with a cut.
type label struct {
	ID       string                 `json:"id"` // random
	Position cluster.MirrorPosition `json:"position"`
	// Number counts the cuts of a connection from 1. The cut was found Elapsed after the acknowledgment of the cut with the number
	// Anchor had arrived, or the answer if that is 0. The receiver can thus date the cut although the clocks differ.
	Number  uint64        `json:"number"`
	Anchor  uint64        `json:"anchor"`
	Elapsed time.Duration `json:"elapsed_ns"`
}

// incoming is a connection whose offer has been read.
type incoming struct {
	from  string
	conn  net.Conn
	offer offer
}

// isAllowedBy reports whether an order lets this member receive what is offered.
func (in incoming) isAllowedBy(o order) bool {
	//safeguard:mirror-accepts-any-sender
	isOwner := o.Job == reconcile.MirrorReceive && o.Peer == in.from && o.Epoch == in.offer.Epoch
	return isOwner && record{MirrorRecord: in.offer.Record}.isDeclaredAs(o.Record) && slices.Equal(o.leftOut, in.offer.LeftOut)
}

func (in incoming) refuse(why catalog.Message) {
	_ = writeMessage(in.conn, answer{Refusal: why}) // The sender tries again in any case.
	in.conn.Close()
}

// findCommonCut returns the time of the last common cut on the clocks of the sender and of the receiver. Both are zero if
// there is none.
func (in incoming) findCommonCut(receiver string, own lastCut) (onSender, onReceiver time.Time) {
	theirs := in.offer.LastCut

	// The files in a path that was left out before have never been sent.
	isIncluded := func(path string) bool { return !slices.Contains(in.offer.LeftOut, path) }
	if slices.ContainsFunc(slices.Concat(own.LeftOut, theirs.LeftOut), isIncluded) {
		return time.Time{}, time.Time{}
	}

	// The connection may have ended between a publication and its acknowledgment.
	if own.ID != "" && own.ID == theirs.Offered {
		theirs.Times = own.Times
	}
	older := func(node string) time.Time {
		return slices.MinFunc([]time.Time{own.Times[node], theirs.Times[node]}, time.Time.Compare)
	}
	onSender, onReceiver = older(in.from), older(receiver)
	switch {
	case onSender.IsZero() || onReceiver.IsZero():
		return time.Time{}, time.Time{}
	//safeguard:mirror-ignores-crash
	case theirs.SenderBoot != "" && theirs.SenderBoot != in.offer.Boot:
		return onSender.Add(-crashLoss), onReceiver.Add(-crashLoss)
	}
	return onSender, onReceiver
}

func writeMessage(w io.Writer, message any) error {
	content, err := json.Marshal(message)
	if err == nil {
		_, err = w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(content))), content...))
	}
	return err
}

// readMessage reads no byte that follows the message.
func readMessage(r io.Reader, message any) error {
	var size uint32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return err
	}
	if size > maxMessageBytes {
		return fmt.Errorf("a message has %d bytes", size)
	}
	content := make([]byte, size)
	if _, err := io.ReadFull(r, content); err != nil {
		return err
	}
	return json.Unmarshal(content, message)
}
