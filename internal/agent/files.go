package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"hacluster/internal/agent/members"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/drift"
	"hacluster/internal/identity"
	"hacluster/internal/transport"
)

// filesRPC queries the files of a group's owner, and driftRPC makes a node compare its files with the
// owner's. Both can be slow when a large file is read for the first time.
var (
	filesRPC = transport.Method[drift.Question, drift.Answer]{Name: "files"}
	driftRPC = transport.Method[drift.Question, []drift.Difference]{Name: "drift"}
)

const (
	filesRPCTimeout = 10 * time.Second
	driftRPCTimeout = 2 * filesRPCTimeout
	compareTimeout  = driftRPCTimeout - 2*time.Second // leaves time for the response to driftRPC to arrive
)

// driftChecker connects package drift, which compares this node's files with those of each group's owner, to
// the other nodes.
type driftChecker struct {
	*drift.Guard
	id        identity.Identity
	directory *members.Directory
	links     *transport.Client
}

func newDriftChecker(id identity.Identity, d *members.Directory, net *members.Network, onChange func()) *driftChecker {
	f := &driftChecker{id: id, directory: d, links: net.Slow}
	f.Guard = drift.New(drift.Config{Node: id.Name, News: onChange,
		Owner: func(group string) string {
			if gs := d.State().Groups[group]; gs.Phase == cluster.PhaseOwned {
				return gs.Owner
			}
			return ""
		},
		Ask: func(ctx context.Context, node string, q drift.Question) (drift.Answer, error) {
			return transport.Call(ctx, f.links, node, filesRPC, q, filesRPCTimeout)
		}})
	transport.Handle(&net.Server, filesRPC, func(ctx context.Context, from string, q drift.Question) (drift.Answer, error) {
		if d.IsWitness(from) { // a stolen witness could guess passwords from the checksums
			return drift.Answer{}, errors.New("a witness has no files to compare")
		}
		return f.Answer(ctx, q), nil
	})
	transport.Handle(&net.Server, driftRPC, func(ctx context.Context, from string,
		q drift.Question) ([]drift.Difference, error) {
		all := slices.Clone(f.compareLocal(ctx, q.Group))
		if d.IsWitness(from) { // a witness may learn what differs, but not the values
			for i := range all {
				all[i].Here, all[i].There = drift.Hidden, drift.Hidden
			}
		}
		return all, nil
	})
	return f
}

// compareLocal compares this node's files for one group, or for all groups if group is empty. It has a
// timeout because a file system may hang.
func (f *driftChecker) compareLocal(ctx context.Context, group string) []drift.Difference {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	if group != "" {
		return f.Compare(ctx, group)
	}
	return f.Look(ctx)
}

// configure selects the files to compare: those of the groups that this node can own.
func (f *driftChecker) configure(c config.Cluster) {
	groups := map[string][]drift.Files{}
	for _, g := range c.Groups {
		if len(g.Files) > 0 && f.id.Role == cluster.RoleMember && g.IsPossibleOwner(f.id.Name) {
			groups[g.Name] = g.Files
		}
	}
	f.Configure(groups)
}

// differences collects from the members how their files differ from the owners' files. If onlyNode or group
// is not empty, it restricts the query.
func (f *driftChecker) differences(ctx context.Context, onlyNode, group string) []drift.Difference {
	var mu sync.Mutex
	var wg sync.WaitGroup
	all := []drift.Difference{}
	for name, ns := range f.directory.State().Nodes { // order-free: sorted below
		if ns.Role != cluster.RoleMember || onlyNode != "" && name != onlyNode {
			continue
		}
		wg.Go(func() {
			var found []drift.Difference
			var err error
			if name == f.id.Name {
				found = f.compareLocal(ctx, group)
			} else {
				found, err = transport.Call(ctx, f.links, name, driftRPC, drift.Question{Group: group}, driftRPCTimeout)
			}
			if err != nil && (onlyNode != "" || f.Compares()) {
				found = []drift.Difference{{Node: name, What: drift.Unread, Why: fmt.Sprintf("it does not answer: %v", err)}}
			}
			mu.Lock()
			defer mu.Unlock()
			all = append(all, found...)
		})
	}
	wg.Wait()
	slices.SortStableFunc(all, drift.Difference.Compare)
	return all
}
