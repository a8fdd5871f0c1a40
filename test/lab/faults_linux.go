package lab

import (
	"bytes"
	"cmp"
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
type set[K comparable] map[K]bool

// set adds key if present is true, and removes it otherwise.
func (s *set[K]) set(key K, present bool) {
	if *s == nil {
		*s = set[K]{}
	}
	if present {
		(*s)[key] = true
	} else {
		delete(*s, key)
	}
}

// A switchPath is one direction between two switch ports, which are given by interface name.
type switchPath struct{ from, to string }

func comparePaths(a, b switchPath) int {
	return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(a.to, b.to))
}

// A faultSet holds the active power and network faults. The bridge's filter is regenerated from it on every
// change.
type faultSet struct {
	poweredOff set[string]                // nodes without power
	unplugged  set[string]                // switch ports without a carrier
	silent     set[string]                // switch ports that drop everything while the link stays up
	cut        set[switchPath]            // paths that drop everything
	loss       map[string]int             // percentage of frames dropped in each direction, by switch port
	pairLoss   map[switchPath]int         // percentage of frames dropped
	disturbed  map[switchPath]Disturbance // paths that the relay forwards instead of the bridge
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
	for _, path := range slices.SortedFunc(maps.Keys(f.cut), comparePaths) {
		fmt.Fprintf(&b, "iifname %q oifname %q drop\n", path.from, path.to)
	}
	for _, path := range slices.SortedFunc(maps.Keys(f.pairLoss), comparePaths) {
		fmt.Fprintf(&b, "iifname %q oifname %q numgen random mod 100 < %d drop\n", path.from, path.to, f.pairLoss[path])
	}
	for _, path := range slices.SortedFunc(maps.Keys(f.disturbed), comparePaths) {
		fmt.Fprintf(&b, "iifname %q oifname %q drop comment \"forwarded by the relay\"\n", path.from, path.to)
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
func (l *Lab) updateFaults(update func(*faultSet)) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	wasSilent := maps.Clone(l.faults.silent)
	update(&l.faults)

	// So that observers cannot miss an overlap, a node counts as reachable before the filter lets its frames
	// through, and as unreachable only after the filter drops them.
	for _, n := range l.nodes {
		if p := n.ports[0].switchPort; wasSilent[p] && !l.faults.silent[p] {
			l.notifyObserversLocked(n)
		}
	}
	if err := l.applyFaultsLocked(); err != nil {
		return err
	}
	for _, n := range l.nodes {
		if p := n.ports[0].switchPort; !wasSilent[p] && l.faults.silent[p] {
			l.notifyObserversLocked(n)
		}
	}
	return nil
}

// applyFaultsLocked configures the bridge's filter and the relay to match l.faults.
func (l *Lab) applyFaultsLocked() error {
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
	return nil
}

// pathsBetween returns the paths from one node to another on those of the given networks (default: all) that both
// are connected to.
func (l *Lab) pathsBetween(from, to string, networks []int) ([]switchPath, error) {
	sender, receiver := l.Node(from), l.Node(to)
	if sender == nil || receiver == nil {
		return nil, fmt.Errorf("no such pair of nodes in the lab: %q, %q", from, to)
	}
	var paths []switchPath
	for _, src := range sender.portsOn(networks) {
		for _, dst := range receiver.portsOn(networks) {
			if src.network == dst.network {
				paths = append(paths, switchPath{from: src.switchPort, to: dst.switchPort})
			}
		}
	}
	return paths, nil
}

// peerPaths returns the paths between a node and all other nodes, not including the client.
func (l *Lab) peerPaths(node string, networks []int) (outgoing, incoming []switchPath, err error) {
	for _, peer := range l.nodes {
		if peer.Name == node {
			continue
		}
		paths, err := l.pathsBetween(node, peer.Name, networks)
		if err != nil {
			return nil, nil, err
		}
		for _, path := range paths {
			outgoing = append(outgoing, path)
			incoming = append(incoming, switchPath{from: path.to, to: path.from})
		}
	}
	return outgoing, incoming, nil
}

// Partition drops all frames between two nodes on the given networks (default: all). Either name may be
// ClientName.
func (l *Lab) Partition(a, b string, networks ...int) error {
	return errors.Join(l.PartitionOneWay(a, b, networks...), l.PartitionOneWay(b, a, networks...))
}

// PartitionOneWay drops the frames from one node to another. The opposite direction is not affected.
func (l *Lab) PartitionOneWay(from, to string, networks ...int) error {
	paths, err := l.pathsBetween(from, to, networks)
	if err != nil {
		return err
	}
	return l.cutPaths(paths)
}

// IsolateFromPeers atomically disconnects a node from all other nodes. The client and the gateway can still
// reach it.
func (l *Lab) IsolateFromPeers(node string, networks ...int) error {
	outgoing, incoming, err := l.peerPaths(node, networks)
	if err != nil {
		return err
	}
	return l.cutPaths(slices.Concat(outgoing, incoming))
}

// IsolateOutgoing is like IsolateFromPeers, but drops only the frames that the node sends.
func (l *Lab) IsolateOutgoing(node string, networks ...int) error {
	outgoing, _, err := l.peerPaths(node, networks)
	if err != nil {
		return err
	}
	return l.cutPaths(outgoing)
}

// IsolateIncoming is like IsolateFromPeers, but drops only the frames that are sent to the node.
func (l *Lab) IsolateIncoming(node string, networks ...int) error {
	_, incoming, err := l.peerPaths(node, networks)
	if err != nil {
		return err
	}
	return l.cutPaths(incoming)
}

// cutPaths blocks all the given paths atomically.
func (l *Lab) cutPaths(paths []switchPath) error {
	return l.updateFaults(func(f *faultSet) {
		for _, p := range paths {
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
		for path := range f.cut {
			for _, p := range n.ports {
				if p.switchPort == path.from || p.switchPort == path.to {
					delete(f.cut, path)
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
	loss := map[switchPath]int{}
	if percent > 0 {
		for _, n := range l.nodes {
			outgoing, _, err := l.peerPaths(n.Name, nil)
			if err != nil {
				return err
			}
			for _, path := range outgoing {
				loss[path] = percent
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
		*f = faultSet{poweredOff: f.poweredOff, unplugged: f.unplugged}
	})}
	for _, n := range l.nodes {
		errs = append(errs, n.StopStarving(), n.FreeDisk())
	}
	return errors.Join(errs...)
}
