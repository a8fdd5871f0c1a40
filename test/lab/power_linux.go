package lab

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"github.com/vishvananda/netlink"
)

// Power and cables. A node answers clients while it has power, its first cable is in and its port is not silenced;
// the observers are told of every change. To stay on the safe side a loss counts from the moment it is complete, a
// return from the moment before it begins.

// PowerCut is a power cut: the switch ports go down first, so that nothing the node does from then on is heard, then
// every process is killed, then what only lived in memory goes (addresses, routes, packet filters). Files stay.
// PowerOn undoes it.
func (n *Node) PowerCut() error {
	return errors.Join(append(n.powerOffPorts(), n.stopUserSpace(), n.clearKernelState())...)
}

// powerOffPorts takes a node without power from the network.
func (n *Node) powerOffPorts() []error {
	n.lab.mu.Lock()
	defer n.lab.mu.Unlock()
	errs := n.setPortsLocked(false)
	n.lab.faults.poweredOff.set(n.Name, true)
	n.lab.notifyObserversLocked(n)
	return errs
}

// PowerOn restores power after PowerCut: links up, the node's own addresses, no process. Cables taken out stay out.
func (n *Node) PowerOn() error {
	n.lab.mu.Lock()
	defer n.lab.mu.Unlock()
	n.lab.faults.poweredOff.set(n.Name, false)
	n.lab.notifyObserversLocked(n)
	return errors.Join(append(n.setPortsLocked(true), n.resetAddrs())...)
}

// stopUserSpace kills everything in the node for good and waits for the goroutines that watch it.
func (n *Node) stopUserSpace() error {
	n.mu.Lock()
	sys := n.systemd
	n.systemd = nil
	n.mu.Unlock()
	if sys != nil {
		sys.disableBoots() // what ends now is not a reboot
	}
	err := errors.Join(n.StopStarving(), n.KillAll())
	if sys != nil {
		sys.waitForExit()
	}
	n.waitForProcs()
	if n.cgroup != nil {
		err = errors.Join(err, n.cgroup.setFrozen(false)) // what is started after PowerOn must run
	}
	n.frozen.Store(false)
	return err
}

// clearKernelState removes what a machine's kernel loses with its power.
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
		// Down and up again forgets neighbours and routes.
		errs = append(errs, n.ns.handle.LinkSetDown(link))
		list, err := n.ns.handle.AddrList(link, netlink.FAMILY_ALL)
		errs = append(errs, err)
		for _, a := range list {
			n.ns.handle.AddrDel(link, &a) // a secondary goes with its primary; what stays is caught by resetAddrs
		}
		errs = append(errs, n.ns.handle.LinkSetUp(link))
	}
	return errors.Join(errs...)
}

// setPortsLocked brings the switch's ends up or down, down for good where a cable is out. Called with the lab's lock held.
func (n *Node) setPortsLocked(up bool, networks ...int) (errs []error) {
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
	return errs
}

// portsOn picks the ports of those networks, all without any.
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

// CableOut pulls the links of the given networks (all without any): the node loses the carrier.
func (n *Node) CableOut(networks ...int) error { return n.setCable(false, networks) }

// CableIn plugs them in again.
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
	errs := n.setPortsLocked(in, networks...)
	if !in {
		n.lab.notifyObserversLocked(n)
	}
	return errors.Join(errs...)
}

// isReachableLocked tells whether clients can hear the node. Called with the lab's lock held.
func (l *Lab) isReachableLocked(n *Node) bool {
	first := n.ports[0].switchPort
	return !l.faults.poweredOff[n.Name] && !l.faults.unplugged[first] && !l.faults.silent[first]
}

// notifyObserversLocked reports to the observers what is true of a node from now on.
func (l *Lab) notifyObserversLocked(n *Node) {
	now, ok := time.Now(), l.isReachableLocked(n)
	for _, f := range l.watch {
		f(n.Name, ok, now)
	}
}

// onAnswering registers f and calls it with the present state of every node.
func (l *Lab) onAnswering(f func(node string, answering bool, at time.Time)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	for _, n := range l.nodes {
		f(n.Name, l.isReachableLocked(n), now)
	}
	l.watch = append(l.watch, f)
}

// Pause suspends the node as a hypervisor does for a snapshot or a live migration: no process runs, and no packet
// enters or leaves. The link stays up and the node's clock keeps running.
func (n *Node) Pause() error { return errors.Join(n.FreezeAll(), n.Silence()) }

// Resume undoes Pause.
func (n *Node) Resume() error { return errors.Join(n.Unsilence(), n.ThawAll()) }
