package lab

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
)

// ErrNotPermitted means that this process cannot create network namespaces. Reexec may solve this for an
// unprivileged user.
var ErrNotPermitted = errors.New("network namespaces are not permitted here")

// ClientName is the name of the client's namespace, for faults that take a node name.
const ClientName = "client"

// Host parts of the addresses on each network.
const (
	gatewayHost   = 1
	firstNodeHost = 11
	firstVIPHost  = 100
	clientHost    = 200
)

// Options describes a lab.
type Options struct {
	Name     string   // optional label in the registry
	Nodes    []string // required: 1 to 80 names of [a-z0-9-], at most 11 characters each
	Client   bool     // adds a namespace for clients on the first network
	IPv6     bool     // assigns IPv6 addresses in addition to IPv4
	Networks int      // 1 (default) or 2; the second network connects only the nodes
}

// A Lab is a running set of nodes and networks. It is safe for concurrent use.
type Lab struct {
	opts     Options
	prefix   string
	dir      string
	record   record
	lock     *os.File
	switchNS *netNS // contains one bridge per network
	nodes    []*Node
	client   *Node

	mu        sync.Mutex // guards the fields below and serializes fault changes
	faults    faultSet
	relay     *relay // nil unless a disturbance is active
	closers   []func() error
	observers []*Observer
	closed    bool
}

var validName = regexp.MustCompile(`^[a-z][a-z0-9-]{0,10}$`)

func (o *Options) validate() error {
	var errs []error
	if len(o.Nodes) == 0 || len(o.Nodes) > 80 {
		errs = append(errs, fmt.Errorf("a lab has 1 to 80 nodes, not %d", len(o.Nodes)))
	}
	for i, n := range o.Nodes {
		if !validName.MatchString(n) || n == ClientName || n == "sw" {
			errs = append(errs, fmt.Errorf("node name %q: use up to 11 characters of a-z, 0-9 and -, not %q or \"sw\"", n,
				ClientName))
		}
		if slices.Contains(o.Nodes[:i], n) {
			errs = append(errs, fmt.Errorf("node name %q is given twice", n))
		}
	}
	if o.Networks == 0 {
		o.Networks = 1
	}
	if o.Networks < 1 || o.Networks > 2 {
		errs = append(errs, fmt.Errorf("a lab has 1 or 2 networks, not %d", o.Networks))
	}
	return errors.Join(errs...)
}

// New removes stale labs and creates a new one, which the caller must close. ctx applies only to the setup.
// The error wraps ErrNotPermitted if privileges or tools are missing.
func New(ctx context.Context, o Options) (_ *Lab, err error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	if err := checkPermitted(); err != nil {
		return nil, err
	}
	_, _ = SweepStale() // The new lab works even if this fails.
	l := &Lab{opts: o, prefix: "had-" + strings.ToLower(rand.Text()[:4])}
	if err := l.register(); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, l.Close())
		}
	}()
	if err := os.MkdirAll(l.dir, 0o755); err != nil {
		return nil, fmt.Errorf("making the lab's directory: %w", err)
	}
	if l.switchNS, err = newNetNS(l.prefix + "-sw"); err != nil {
		return nil, err
	}
	for n := range o.Networks {
		if err := l.addBridge(n); err != nil {
			return nil, err
		}
	}
	for i, name := range o.Nodes {
		if err := ctx.Err(); err != nil {
			return nil, fmt.Errorf("building the lab: %w", err)
		}
		n, err := l.addNode(name, firstNodeHost+i, o.Networks)
		if n != nil {
			l.nodes = append(l.nodes, n)
		}
		if err != nil {
			return nil, err
		}
	}
	if o.Client {
		if l.client, err = l.addNode(ClientName, clientHost, 1); err != nil {
			return nil, err
		}
	}
	return l, nil
}

// register creates the lab's cgroup and records everything that New is about to create in the registry.
func (l *Lab) register() (err error) {
	l.dir = filepath.Join(os.TempDir(), l.prefix)
	l.record = record{Prefix: l.prefix, Name: l.opts.Name, PID: os.Getpid(), Started: time.Now(), Dir: l.dir,
		NetNS: []string{l.prefix + "-sw"}}
	for _, n := range l.opts.Nodes {
		l.record.NetNS = append(l.record.NetNS, l.prefix+"-"+n)
	}
	if l.opts.Client {
		l.record.NetNS = append(l.record.NetNS, l.prefix+"-"+ClientName)
	}
	// Record the cgroup only if it can be created. In a user namespace or a container, the hierarchy may
	// exist but not be writable.
	if root := cgroup2Root(); root != "" {
		path := filepath.Join(root, l.prefix)
		if c, err := newCgroup(path); err == nil {
			c.close()
			l.record.Cgroup = path
		}
	}
	l.lock, err = register(l.record)
	return err
}

func bridgeName(network int) string { return fmt.Sprintf("br%d", network) }

func (l *Lab) addBridge(network int) error {
	off := false
	br := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: bridgeName(network)}, MulticastSnooping: &off}
	if err := l.switchNS.handle.LinkAdd(br); err != nil {
		return fmt.Errorf("adding bridge %s: %w", br.Name, err)
	}
	if err := l.switchNS.handle.LinkSetUp(br); err != nil {
		return fmt.Errorf("starting bridge %s: %w", br.Name, err)
	}
	// The bridge's address acts as a gateway that nodes can ping.
	return setAddr(l.switchNS.handle, br, netip.PrefixFrom(hostAddr(network, gatewayHost), 24))
}

func hostAddr(network, host int) netip.Addr {
	return netip.AddrFrom4([4]byte{198, 18, byte(network), byte(host)})
}

func hostAddr6(network, host int) netip.Addr {
	return netip.AddrFrom16([16]byte{0: 0xfd, 3: 0x18, 5: byte(network), 14: byte(host / 256), 15: byte(host)})
}

// VIP returns the i-th address that is reserved for virtual IPs on the first network. i ranges from 0 to 89.
func (l *Lab) VIP(i int) netip.Prefix { return netip.PrefixFrom(hostAddr(0, firstVIPHost+i), 24) }

// VIP6 is the IPv6 equivalent of VIP.
func (l *Lab) VIP6(i int) netip.Prefix { return netip.PrefixFrom(hostAddr6(0, 0x100+i), 64) }

// Prefix returns the common prefix of the names of the lab's namespaces, cgroup and directory.
func (l *Lab) Prefix() string { return l.prefix }

// Dir returns the directory that contains the nodes' files and logs.
func (l *Lab) Dir() string { return l.dir }

// Nodes returns the nodes in the order of Options.Nodes. The client is not included.
func (l *Lab) Nodes() []*Node { return slices.Clone(l.nodes) }

// Node returns the node with the given name, which may be ClientName, or nil if there is none.
func (l *Lab) Node(name string) *Node {
	if l.client != nil && name == ClientName {
		return l.client
	}
	for _, n := range l.nodes {
		if n.Name == name {
			return n
		}
	}
	return nil
}

// Client returns the client's node, or nil if Options.Client was not set.
func (l *Lab) Client() *Node { return l.client }

// onClose registers f to run in Close before the namespaces are removed. The functions run in reverse order.
func (l *Lab) onClose(f func() error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closers = append(l.closers, f)
}

// Close kills all processes in the nodes and removes everything that the lab created, including its
// directories. It is idempotent.
func (l *Lab) Close() error {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return nil
	}
	l.closed = true
	closers := l.closers
	l.mu.Unlock()
	var errs []error
	for _, f := range slices.Backward(closers) {
		errs = append(errs, f())
	}
	for _, n := range append(l.Nodes(), l.client) {
		if n != nil {
			errs = append(errs, n.close())
		}
	}
	if l.switchNS != nil {
		l.switchNS.close()
	}
	errs = append(errs, l.record.destroy())
	if l.lock != nil {
		l.lock.Close()
	}
	return errors.Join(errs...)
}

// Detach keeps the lab running after this process exits, until SweepAll removes it. The Lab must not be used
// afterward.
func (l *Lab) Detach() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	l.record.Detached = true
	if err := writeRecord(l.lock, l.record); err != nil {
		return fmt.Errorf("detaching the lab: %w", err)
	}
	return l.lock.Close()
}
