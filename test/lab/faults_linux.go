package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// A set is ready to use as its zero value.
type set map[string]bool

func (s *set) set(name string, on bool) {
	if *s == nil {
		*s = set{}
	}
	if on {
		(*s)[name] = true
	} else {
		delete(*s, name)
	}
}

// A faultSet holds the active power and network faults. The bridge's filter is regenerated from it on every
// change.
type faultSet struct {
	poweredOff set                    // nodes without power
	unplugged  set                    // switch ports without a carrier
	silent     set                    // switch ports that drop everything while the link stays up
	cut        set                    // paths that drop everything
	loss       map[string]int         // percentage of frames dropped in each direction, by switch port
	pairLoss   map[string]int         // percentage of frames dropped
	disturbed  map[string]Disturbance // paths that the relay forwards instead of the bridge
}

// nftScript returns the nft(8) script for the bridge's filter. It replaces the table in one transaction, so
// existing faults are never lifted in between.
func (f faultSet) nftScript() string {
	var b strings.Builder
	b.WriteString("add table bridge had\ndelete table bridge had\ntable bridge had {\n")
	b.WriteString("chain pre {\ntype filter hook prerouting priority -300\n")
	ports := slices.Sorted(maps.Keys(f.silent))
	for _, p := range ports {
		fmt.Fprintf(&b, "iifname %q drop\n", p)
	}
	lossy := slices.Sorted(maps.Keys(f.loss))
	for _, p := range lossy {
		fmt.Fprintf(&b, "iifname %q numgen random mod 100 < %d drop\n", p, f.loss[p])
	}
	b.WriteString("}\nchain between {\ntype filter hook forward priority 0\n")
	for _, c := range slices.Sorted(maps.Keys(f.cut)) {
		from, to, _ := strings.Cut(c, " ")
		fmt.Fprintf(&b, "iifname %q oifname %q drop\n", from, to)
	}
	for _, c := range slices.Sorted(maps.Keys(f.pairLoss)) {
		from, to, _ := strings.Cut(c, " ")
		fmt.Fprintf(&b, "iifname %q oifname %q numgen random mod 100 < %d drop\n", from, to, f.pairLoss[c])
	}
	for _, c := range slices.Sorted(maps.Keys(f.disturbed)) {
		from, to, _ := strings.Cut(c, " ")
		fmt.Fprintf(&b, "iifname %q oifname %q drop comment \"the relay carries it\"\n", from, to)
	}
	b.WriteString("}\nchain post {\ntype filter hook postrouting priority 300\n")
	for _, p := range ports {
		fmt.Fprintf(&b, "oifname %q drop\n", p)
	}
	for _, p := range lossy {
		fmt.Fprintf(&b, "oifname %q numgen random mod 100 < %d drop\n", p, f.loss[p])
	}
	b.WriteString("}\n}\n")
	return b.String()
}

// updateFaults calls update to modify the fault set, and returns when the kernel has applied the result.
func (l *Lab) updateFaults(f func(*faultSet)) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changeLocked(f)
}

func (l *Lab) changeLocked(f func(*faultSet)) error {
	before := maps.Clone(l.faults.silent)
	f(&l.faults)
	l.tellSilence(before, true)
	if err := l.ensureRelayLocked(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, "nsenter", "--net="+l.switchNS.path, "--", "nft", "-f", "-")
	cmd.Stdin = strings.NewReader(l.faults.nftScript())
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("applying faults: %w: %s", err, out.String())
	}
	l.updateRelayLocked()
	l.tellSilence(before, false)
	return nil
}

// tellSilence reports the nodes whose silence ended (before the filters change) or began (after).
func (l *Lab) tellSilence(before set, ended bool) {
	for _, n := range l.nodes {
		if p := n.ports[0].switchPort; before[p] == ended && l.faults.silent[p] == !ended {
			l.notifyObserversLocked(n)
		}
	}
}

// pairs calls f with the switch ports of two nodes on each network both are on, of the given ones (all without any).
func (l *Lab) pairs(a, b string, networks []int, f func(a, b string)) error {
	na, nb := l.Node(a), l.Node(b)
	if na == nil || nb == nil {
		return fmt.Errorf("no such pair of nodes in the lab: %q, %q", a, b)
	}
	for _, pa := range na.portsOn(networks) {
		for _, pb := range nb.portsOn(networks) {
			if pa.network == pb.network {
				f(pa.switchPort, pb.switchPort)
			}
		}
	}
	return nil
}

// Partition drops all frames between two nodes on the given networks (default: all). Either name may be
// ClientName.
func (l *Lab) Partition(a, b string, networks ...int) error {
	return errors.Join(l.PartitionOneWay(a, b, networks...), l.PartitionOneWay(b, a, networks...))
}

// PartitionOneWay drops the frames from one node to another. The opposite direction is not affected.
func (l *Lab) PartitionOneWay(from, to string, networks ...int) error {
	var cuts []string
	if err := l.pairs(from, to, networks, func(a, b string) { cuts = append(cuts, a+" "+b) }); err != nil {
		return err
	}
	return l.cutPaths(cuts)
}

// IsolateFromPeers atomically disconnects a node from all other nodes. The client and the gateway can still
// reach it.
func (l *Lab) IsolateFromPeers(node string, networks ...int) error {
	return l.isolate(node, true, true, networks)
}

// IsolateOutgoing is like IsolateFromPeers, but drops only the frames that the node sends.
func (l *Lab) IsolateOutgoing(node string, networks ...int) error {
	return l.isolate(node, true, false, networks)
}

// IsolateIncoming is like IsolateFromPeers, but drops only the frames that are sent to the node.
func (l *Lab) IsolateIncoming(node string, networks ...int) error {
	return l.isolate(node, false, true, networks)
}

func (l *Lab) isolate(node string, outgoing, incoming bool, networks []int) error {
	var cuts []string
	for _, n := range l.nodes {
		if n.Name == node {
			continue
		}
		if err := l.pairs(node, n.Name, networks, func(a, b string) {
			if outgoing {
				cuts = append(cuts, a+" "+b)
			}
			if incoming {
				cuts = append(cuts, b+" "+a)
			}
		}); err != nil {
			return err
		}
	}
	return l.cutPaths(cuts)
}

// cutPaths blocks all the given paths atomically.
func (l *Lab) cutPaths(pairs []string) error {
	return l.updateFaults(func(f *faultSet) {
		for _, p := range pairs {
			f.cut.set(p, true)
		}
	})
}

// Reconnect removes all partitions that involve a node, including one-way partitions. Other faults stay
// active.
func (l *Lab) Reconnect(node string) error {
	n := l.Node(node)
	if n == nil {
		return fmt.Errorf("reconnecting node %q: no such node", node)
	}
	return l.updateFaults(func(f *faultSet) {
		for c := range f.cut {
			from, to, _ := strings.Cut(c, " ")
			for _, p := range n.ports {
				if p.switchPort == from || p.switchPort == to {
					delete(f.cut, c)
				}
			}
		}
	})
}

// Loss randomly drops a percentage of a node's frames in each direction. Heal or a percentage of 0 removes
// the fault.
func (l *Lab) Loss(node string, percent int, networks ...int) error {
	n := l.Node(node)
	if n == nil || percent < 0 || percent > 100 {
		return fmt.Errorf("loss of %d %% at node %q: no such node, or not a percentage", percent, node)
	}
	return l.updateFaults(func(f *faultSet) {
		if f.loss == nil {
			f.loss = map[string]int{}
		}
		for _, p := range n.portsOn(networks) {
			f.loss[p.switchPort] = percent
			if percent == 0 {
				delete(f.loss, p.switchPort)
			}
		}
	})
}

// LossBetweenNodes drops that percentage of the frames between any two nodes at random, in each direction. The
// client's traffic is not affected. Heal or a percentage of 0 ends the loss.
func (l *Lab) LossBetweenNodes(percent int) error {
	if percent < 0 || percent > 99 {
		return fmt.Errorf("loss of %d %% between the nodes: use 0 to 99, or Partition", percent)
	}
	loss := map[string]int{}
	for _, from := range l.nodes {
		for _, to := range l.nodes {
			if from == to || percent == 0 {
				continue
			}
			if err := l.pairs(from.Name, to.Name, nil, func(a, b string) { loss[a+" "+b] = percent }); err != nil {
				return err
			}
		}
	}
	return l.updateFaults(func(f *faultSet) { f.pairLoss = loss })
}

// Silence makes the switch drop all frames from and to the node while the node's links stay up.
func (n *Node) Silence(networks ...int) error { return n.silence(true, networks) }

// Unsilence undoes Silence.
func (n *Node) Unsilence(networks ...int) error { return n.silence(false, networks) }

func (n *Node) silence(on bool, networks []int) error {
	return n.lab.updateFaults(func(f *faultSet) {
		for _, p := range n.portsOn(networks) {
			f.silent.set(p.switchPort, on)
		}
	})
}

// Heal removes all partitions, packet loss, silences, disturbances and CPU starvation, and frees full disks.
// It does not undo PowerCut, CableOut or FreezeAll.
func (l *Lab) Heal() error {
	errs := []error{l.updateFaults(func(f *faultSet) {
		f.cut, f.loss, f.pairLoss, f.silent, f.disturbed = nil, nil, nil, nil, nil
	})}
	for _, n := range l.nodes {
		errs = append(errs, n.StopStarving(), n.FreeDisk())
	}
	return errors.Join(errs...)
}
