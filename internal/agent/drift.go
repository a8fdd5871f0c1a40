package agent

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/agent/members"
	"hacluster/internal/app/drift"
	"hacluster/internal/base/proc"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/transport"
	"hacluster/resources"
)

// filesRPC queries the files of a group's owner, and driftRPC makes a node compare its files with the
// owner's. Both can be slow when a large file is read for the first time.
var (
	filesRPC = transport.Method[drift.Request, drift.Response]{Name: "files", Repeatable: true}
	driftRPC = transport.Method[drift.Request, drift.PeerReport]{Name: "drift", Repeatable: true, AllowsWitness: true}
)

const (
	filesRPCMargin  = 17 * time.Second // in addition to Request.Patience, for a large inventory on a slow network
	driftRPCTimeout = 20 * time.Second
	compareTimeout  = driftRPCTimeout - 2*time.Second // leaves time for the response to driftRPC to arrive
)

// fileHistoryFile records the order in which the compared files have changed.
const fileHistoryFile = "file-history.json"

// driftChecker connects package drift, which compares this node's files with those of the other members, to the cluster.
type driftChecker struct {
	guard     *drift.Detector
	node      *Node
	id        identity.Identity
	directory *members.Directory
	links     *transport.Client
	services  *serviceList
}

// newDriftChecker creates a driftChecker and registers its RPC handlers.
func newDriftChecker(n *Node) *driftChecker {
	dc := &driftChecker{node: n, id: n.id, directory: n.directory, links: n.network.Slow, services: &n.services}
	dc.guard = drift.New(drift.Config{
		Ctx:            n.ctx,
		Node:           n.id.Name,
		Log:            n.log,
		HistoryFile:    filepath.Join(n.cfg.DataDir, fileHistoryFile),
		ChecksumFile:   filepath.Join(n.cfg.DataDir, "file-checksums.json"),
		Cluster:        dc,
		FileSystem:     n.services.fileSystem,
		Installations:  n.services.installations,
		ListUncompared: n.services.listUncompared,
		FoundData:      func(group string) []string { return n.dataSearch.Found(group) },
		FindProcess:    n.services.findOldestProcess,
		Mounts:         readMounts,
		NodeNames:      dc.nodeNames,
		OnChange:       n.waker.Wake,
	})
	transport.Handle(&n.network.Server, filesRPC, dc.handleFiles)
	transport.Handle(&n.network.Server, driftRPC, dc.handleDrift)
	return dc
}

// readMounts returns the mount table of this process. Only Linux has one.
func readMounts() ([]proc.Mount, error) {
	const maxTableBytes = 16 << 20
	if runtime.GOOS != "linux" {
		return nil, nil
	}
	return proc.ReadMounts(os.Getpid(), maxTableBytes)
}

// nodeNames returns the names and addresses of the members, including those of this machine that the cluster does not use.
func (dc *driftChecker) nodeNames() []string {
	host, _ := os.Hostname()
	shortHost, _, _ := strings.Cut(host, ".")
	names := []string{shortHost}
	for name, node := range dc.directory.State().Nodes { // order-free: the result is a set
		if node.Role != cluster.RoleMember {
			continue
		}
		names = append(names, name)
		for _, address := range node.Addresses {
			host, _, _ := net.SplitHostPort(address)
			names = append(names, host)
		}
	}

	addresses, _ := net.InterfaceAddrs()
	for _, address := range addresses {
		prefix, _ := netip.ParsePrefix(address.String())
		isVIP := slices.ContainsFunc(dc.services.all(), func(s resources.Spec) bool { return s.Address.Addr() == prefix.Addr() })
		if prefix.Addr().IsGlobalUnicast() && !isVIP {
			names = append(names, prefix.Addr().String())
		}
	}
	return names
}

// State implements drift.Cluster.
func (dc *driftChecker) State() (st cluster.State, isCaughtUp bool) {
	isCaughtUp, _ = dc.node.leases.CaughtUp()
	return dc.directory.State(), isCaughtUp
}

// Destinations implements drift.Cluster.
func (dc *driftChecker) Destinations(upload string) []string {
	return dc.node.deployer.Destinations(upload)
}

// QueryFiles implements drift.Cluster.
func (dc *driftChecker) QueryFiles(ctx context.Context, node string, q drift.Request) (drift.Response, error) {
	return queryNode(ctx, dc.node, node, filesRPC, q, q.Patience+filesRPCMargin)
}

// handleFiles answers filesRPC. It is not for witnesses, because a stolen one could guess passwords from the checksums.
func (dc *driftChecker) handleFiles(ctx context.Context, from string, q drift.Request) (drift.Response, error) {
	return dc.guard.HandleRequest(ctx, from, q), nil
}

// handleDrift answers driftRPC. A witness learns what differs, but not the values.
func (dc *driftChecker) handleDrift(ctx context.Context, from string, q drift.Request) (drift.PeerReport, error) {
	report := dc.compareLocal(ctx, q)
	if dc.directory.IsWitness(from) {
		for i := range report.Differences {
			report.Differences[i].NodeValue, report.Differences[i].OwnerValue = drift.Hidden, drift.Hidden
		}
	}
	return report.ForPeer(), nil
}

// compareLocal compares this node's files for one group, or for all groups if q names none. It has a
// timeout because a file system may hang.
func (dc *driftChecker) compareLocal(ctx context.Context, q drift.Request) drift.Report {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	if q.Group != "" {
		return dc.guard.Compare(ctx, q.Group, q.Peer).WithoutReplaced(q.Replaced)
	}
	return dc.guard.Scan(ctx)
}

// configure selects the files to compare: those of the groups that this node owns or can own.
func (dc *driftChecker) configure(st cluster.State, c config.Cluster) {
	groups := map[string][]drift.Files{}
	for _, g := range c.Groups {
		hasFiles := len(g.Files) > 0 || slices.ContainsFunc(g.Resources, mayHaveInstallation)
		if hasFiles && dc.id.Role == cluster.RoleMember && st.OwnsOrMayOwn(dc.id.Name, g.GroupPolicy) {
			groups[g.Name] = drift.WithoutData(g.Files, slices.Concat(g.MirroredData, g.SharedData, g.LocalData))
		}
	}
	dc.guard.Configure(st.ConfigVersion, groups)
}

// compare collects from the members how their files differ from the owners' files. onlyNode and the fields of q
// restrict the query unless they are empty.
func (dc *driftChecker) compare(ctx context.Context, onlyNode string, q drift.Request) drift.Report {
	var mu sync.Mutex
	var wg sync.WaitGroup
	all := drift.Report{Compared: []string{}, Differences: []drift.Difference{}}
	for name, ns := range dc.directory.State().Nodes { // order-free: sorted below
		selected := onlyNode == "" || name == onlyNode
		if ns.Role != cluster.RoleMember || !selected {
			continue
		}
		wg.Go(func() {
			var found drift.Report
			var err error
			if name == dc.id.Name {
				found = dc.compareLocal(ctx, q)
			} else if onlyNode == "" && dc.node.isKnownDown(name) { // A move to a named node may outlast its pause.
				err = errNodeDown
			} else {
				var sent drift.PeerReport
				sent, err = transport.Call(ctx, dc.links, name, driftRPC, q, driftRPCTimeout)
				found = sent.Received()
			}
			// An unreachable node matters only if it was named, or if there are files to compare.
			if err != nil && (onlyNode != "" || dc.guard.HasFiles()) {
				found.Differences = []drift.Difference{{Node: name, Kind: drift.NotCompared, Why: fmt.Sprintf("the node is "+
					"unreachable: %v", err)}}
			}
			mu.Lock()
			defer mu.Unlock()
			all.Add(found)
		})
	}
	wg.Wait()
	slices.SortStableFunc(all.Differences, drift.Difference.Compare)
	all.Advise(new(dc.directory.State()))
	return all
}

// compareMembers returns how the files of a group on node differ from those on peer. An empty peer means the owner.
func (dc *driftChecker) compareMembers(ctx context.Context, group, node, peer string, replaced ...string) drift.Report {
	return dc.compare(ctx, node, drift.Request{Group: group, Peer: peer, Replaced: replaced})
}

// compareAll is compare for all members and all groups.
func (dc *driftChecker) compareAll(ctx context.Context) drift.Report {
	return dc.compare(ctx, "", drift.Request{})
}
