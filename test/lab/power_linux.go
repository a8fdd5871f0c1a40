package lab

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"github.com/vishvananda/netlink"
)

// Observers are notified when a node's reachability changes. So that they cannot miss an overlap, a node is
// reported as unreachable after it is disconnected, and as reachable before it is reconnected.

// PowerCut simulates a power failure. It first takes the switch ports down, so that the dying processes
// cannot send anything. It then kills all processes and clears addresses, routes and packet filters. Files
// are kept. PowerOn undoes it.
func (n *Node) PowerCut() error {
	return errors.Join(n.powerOffPorts(), n.stopUserSpace(), n.clearKernelState())
}

// powerOffPorts disconnects the node from all networks and marks it as powered off.
func (n *Node) powerOffPorts() error {
	n.lab.mu.Lock()
	defer n.lab.mu.Unlock()
	err := n.setPortsLocked(false)
	n.lab.faults.poweredOff.set(n.Name, true)
	n.lab.notifyObserversLocked(n)
	return err
}

// PowerOn restores the node's links and static addresses after PowerCut. It starts no processes, and
// unplugged cables stay unplugged.
func (n *Node) PowerOn() error {
	n.lab.mu.Lock()
	defer n.lab.mu.Unlock()
	n.lab.faults.poweredOff.set(n.Name, false)
	n.lab.notifyObserversLocked(n)
	return errors.Join(n.setPortsLocked(true), n.resetAddrs())
}

// stopUserSpace kills all processes of the node, prevents a reboot and waits for the goroutines that watch
// the processes.
func (n *Node) stopUserSpace() error {
	n.mu.Lock()
	sys := n.systemd
	n.systemd = nil
	n.mu.Unlock()
	if sys != nil {
		sys.disableBoots()
	}
	err := errors.Join(n.StopStarving(), n.KillAll())
	if sys != nil {
		sys.waitForExit()
	}
	n.waitForProcs()
	if n.cgroup != nil {
		err = errors.Join(err, n.cgroup.setFrozen(false)) // Processes started after PowerOn must not be frozen.
	}
	n.frozen.Store(false)
	return err
}

// clearKernelState removes the packet filters, addresses, routes and neighbor entries that a machine loses
// with its power.
func (n *Node) clearKernelState() error {
	var errs []error
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if out, err := exec.CommandContext(ctx, "nsenter", "--net="+n.ns.path, "--", "nft", "flush",
		"ruleset").CombinedOutput(); err != nil {
		errs = append(errs, fmt.Errorf("flushing packet filters of node %s: %w: %s", n.Name, err, out))
	}
	for _, p := range n.ports {
		link := n.link(p)
		// Taking the link down flushes its neighbor entries and routes.
		errs = append(errs, n.ns.handle.LinkSetDown(link))
		list, err := n.ns.handle.AddrList(link, netlink.FAMILY_ALL)
		errs = append(errs, err)
		for _, a := range list {
			// This fails for a secondary whose primary is gone. PowerOn removes any leftovers.
			n.ns.handle.AddrDel(link, &a)
		}
		errs = append(errs, n.ns.handle.LinkSetUp(link))
	}
	return errors.Join(errs...)
}

// setPortsLocked sets the node's switch ports up or down. A port stays down while it is unplugged or the node
// is powered off. The caller must hold the lab's lock.
func (n *Node) setPortsLocked(up bool, networks ...int) error {
	var errs []error
	for _, p := range n.portsOn(networks) {
		link := &netlink.GenericLink{LinkAttrs: netlink.LinkAttrs{Index: p.switchIndex, Name: p.switchPort}}
		var err error
		if up && !n.lab.faults.unplugged[p.switchPort] && !n.lab.faults.poweredOff[n.Name] {
			err = n.lab.switchNS.handle.LinkSetUp(link)
		} else {
			err = n.lab.switchNS.handle.LinkSetDown(link)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("setting port %s: %w", p.switchPort, err))
		}
	}
	return errors.Join(errs...)
}

// portsOn returns the node's ports on the given networks, or all ports if networks is empty.
func (n *Node) portsOn(networks []int) []port {
	if len(networks) == 0 {
		return n.ports
	}
	var out []port
	for _, w := range networks {
		if w >= 0 && w < len(n.ports) {
			out = append(out, n.ports[w])
		}
	}
	return out
}

// CableOut unplugs the node from the given networks (default: all), so that its interfaces lose their
// carrier.
func (n *Node) CableOut(networks ...int) error { return n.setCable(false, networks) }

// CableIn undoes CableOut.
func (n *Node) CableIn(networks ...int) error { return n.setCable(true, networks) }

func (n *Node) setCable(in bool, networks []int) error {
	n.lab.mu.Lock()
	defer n.lab.mu.Unlock()
	for _, p := range n.portsOn(networks) {
		n.lab.faults.unplugged.set(p.switchPort, !in)
	}
	if in {
		n.lab.notifyObserversLocked(n)
	}
	err := n.setPortsLocked(in, networks...)
	if !in {
		n.lab.notifyObserversLocked(n)
	}
	return err
}

// isReachableLocked reports whether clients, which are on the first network, can reach the node.
func (l *Lab) isReachableLocked(n *Node) bool {
	first := n.ports[0].switchPort
	return !l.faults.poweredOff[n.Name] && !l.faults.unplugged[first] && !l.faults.silent[first]
}

// notifyObserversLocked reports the node's current reachability to all observers.
func (l *Lab) notifyObserversLocked(n *Node) {
	now := time.Now()
	for _, ob := range l.observers {
		ob.setReachable(n.Name, l.isReachableLocked(n), now)
	}
}

// addObserver subscribes ob to reachability changes and reports the current state of every node to it.
func (l *Lab) addObserver(ob *Observer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	for _, n := range l.nodes {
		ob.setReachable(n.Name, l.isReachableLocked(n), now)
	}
	l.observers = append(l.observers, ob)
}

// Pause suspends the node as a hypervisor does for a snapshot or a live migration: no process runs, and no packet
// enters or leaves. The link stays up and the node's clock keeps running.
func (n *Node) Pause() error { return errors.Join(n.FreezeAll(), n.Silence()) }

// Resume undoes Pause.
func (n *Node) Resume() error { return errors.Join(n.Unsilence(), n.ThawAll()) }
