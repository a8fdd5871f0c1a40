package lab

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

// A Disturbance degrades the traffic between two nodes. It does not affect the client or the gateway.
type Disturbance struct {
	Delay        time.Duration // added to every frame
	Jitter       time.Duration // maximum random extra delay; frames stay in order
	Loss         int           // percentage of frames that are dropped
	Duplicate    int           // percentage of frames that arrive twice
	Reorder      int           // percentage of frames that are overtaken by later ones
	ReorderDelay time.Duration // extra delay of reordered frames; default 10ms
}

const defaultReorderDelay = 10 * time.Millisecond

func (d *Disturbance) validate() error {
	for _, p := range []int{d.Loss, d.Duplicate, d.Reorder} {
		if p < 0 || p > 100 {
			return fmt.Errorf("disturbing the network: %d is not a percentage", p)
		}
	}
	if min(d.Delay, d.Jitter, d.ReorderDelay) < 0 || d.Delay+d.Jitter+d.ReorderDelay > 10*time.Second {
		return errors.New("disturbing the network: delays must not be negative or exceed 10s in total")
	}
	if d.ReorderDelay == 0 && d.Reorder > 0 {
		d.ReorderDelay = defaultReorderDelay
	}
	return nil
}

// Disturb degrades the traffic from one node to another, in that direction only, on the given networks
// (default: all). Heal or the zero Disturbance removes the fault.
//
// Not every kernel has tc-netem(8), so the bridge drops the affected frames and a relay in user space
// forwards them instead. The relay adds 0.1 to 0.3 ms.
func (l *Lab) Disturb(from, to string, d Disturbance, networks ...int) error {
	paths, err := l.pathsBetween(from, to, networks)
	if err != nil {
		return err
	}
	return l.disturb(paths, d)
}

// DisturbNode degrades the traffic between a node and all other nodes, in both directions.
func (l *Lab) DisturbNode(node string, d Disturbance, networks ...int) error {
	outgoing, incoming, err := l.peerPaths(node, networks)
	if err != nil {
		return err
	}
	return l.disturb(slices.Concat(outgoing, incoming), d)
}

func (l *Lab) disturb(paths []switchPath, d Disturbance) error {
	if len(paths) == 0 {
		return errors.New("disturbing the network: the nodes have no connection on the given networks")
	}
	if err := d.validate(); err != nil {
		return err
	}
	return l.updateFaults(func(f *faultSet) {
		f.disturbed = maps.Clone(f.disturbed)
		if f.disturbed == nil {
			f.disturbed = map[switchPath]Disturbance{}
		}
		for _, p := range paths {
			f.disturbed[p] = d
			if d == (Disturbance{}) {
				delete(f.disturbed, p)
			}
		}
	})
}

// ensureRelayLocked starts the relay if a disturbance needs it. It must be called before the bridge's filter
// changes.
func (l *Lab) ensureRelayLocked() error {
	if len(l.faults.disturbed) == 0 || l.relay != nil {
		return nil
	}
	r, err := newRelay(l)
	if err != nil {
		return err
	}
	l.relay = r
	return nil
}

// updateRelayLocked passes the current faults to the relay, or stops the relay if no disturbance is left. It
// must be called after the bridge's filter has changed.
func (l *Lab) updateRelayLocked() {
	if l.relay == nil {
		return
	}
	if len(l.faults.disturbed) == 0 {
		l.relay.Close()
		l.relay = nil
		return
	}
	l.relay.rules.Store(&relayRules{disturbed: maps.Clone(l.faults.disturbed), cut: maps.Clone(l.faults.cut),
		silent: maps.Clone(l.faults.silent), loss: maps.Clone(l.faults.loss)})
}
