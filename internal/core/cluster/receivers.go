package cluster

import (
	"maps"

	"hacluster/internal/core/catalog"
)

// Receivers maps each receiver of notifications to the sequence number of the latest event that was delivered to it or
// skipped. A new leader continues from there.
type Receivers map[string]uint64

// reconfigure returns the positions for a new list of receivers. A new receiver starts at latestSeq, so that it gets no
// notifications about the past.
func (r Receivers) reconfigure(names []string, latestSeq uint64) Receivers {
	if len(names) == 0 {
		return nil
	}
	out := Receivers{}
	for _, name := range names {
		seq, known := r[name]
		if !known {
			seq = latestSeq
		}
		out[name] = seq
	}
	return out
}

// AdvanceReceiver records that a receiver has been notified of the events up to Seq. It adds no event, because the
// receiver would then have to advance again.
type AdvanceReceiver struct {
	Receiver string `json:"id"`
	Seq      uint64 `json:"index"`
}

// Kind implements Command.
func (AdvanceReceiver) Kind() CommandKind { return CmdNotified }

func (AdvanceReceiver) subject() subject { return subject{} }

func (c AdvanceReceiver) apply(s State, p Proposal) (State, Result) {
	// A deposed leader must not move a receiver backwards, which would repeat notifications.
	current, known := s.Receivers[c.Receiver]
	if !known || c.Seq <= current || c.Seq > s.Seq {
		return s, stale(catalog.ReceiverPositionChanged, "receiver", c.Receiver, "position", current, "latest", s.Seq)
	}
	s.Receivers = maps.Clone(s.Receivers)
	s.Receivers[c.Receiver] = c.Seq
	return s, Result{}
}
