// Package endpoints finds out whether this node reaches an external dependency, given as HOST:PORT.
//
// MySQL and MariaDB block a host after 100 connections without a login (max_connect_errors). Only a login resets the
// counter, and a cold standby makes none, so even rare connections would lock the application out some day. A check
// therefore stops halfway through the TCP handshake. The server's kernel answers, and the database sees nothing.
package endpoints

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
)

const (
	// lookupTimeout lets the resolver give up on a dead name server, which takes 5 seconds, and use the next one.
	lookupTimeout = 12 * time.Second
	// TrialTimeout is enough for a remote call of TryAll.
	TrialTimeout = reconcile.DependencyTimeout + 2*time.Second
)

// ErrNotChecked means that the system offers no half-open check, and that a complete connection could do harm.
var ErrNotChecked = errors.New("this system can only test with a complete connection, which MySQL would count as an error")

// harmlessPorts are those of servers that do not count connections without a login: LDAP, Active Directory, SQL Server,
// Oracle, PostgreSQL, PgBouncer and MongoDB.
var harmlessPorts = []string{"389", "636", "3268", "3269", "1433", "1521", "5432", "6432", "27017"}

// Check returns nil if any address of an endpoint accepts connections. It may be called any number of times.
func Check(ctx context.Context, endpoint string) error {
	return tryAddresses(ctx, endpoint, func(ctx context.Context, address string) error {
		err := connectHalfOpen(ctx, address)
		if !errors.Is(err, ErrNotChecked) {
			return err
		}
		if _, port, _ := net.SplitHostPort(address); slices.Contains(harmlessPorts, port) {
			return connectFully(ctx, address)
		}
		return ErrNotChecked
	})
}

// tryAddresses calls connect for the addresses of an endpoint until it succeeds.
func tryAddresses(ctx context.Context, endpoint string, connect func(context.Context, string) error) error {
	host, port, err := net.SplitHostPort(endpoint)
	if err != nil {
		return err
	}
	lookup, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	addresses, err := net.DefaultResolver.LookupHost(lookup, host)
	if err != nil {
		return err
	}

	for _, address := range addresses {
		err = connect(ctx, net.JoinHostPort(address, port))
		if err == nil {
			break
		}
	}
	return err
}

// connectFully opens and closes a TCP connection. It sends and reads nothing.
func connectFully(ctx context.Context, address string) error {
	dialer := net.Dialer{Timeout: reconcile.DependencyTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err == nil {
		conn.Close()
	}
	return err
}

// A Trial is the result of one check for an administrator.
type Trial struct {
	Error      string `json:"error,omitempty"`       // empty if the endpoint accepts connections
	NotChecked bool   `json:"not_checked,omitempty"` // Error says why there is no result
}

// DescribeFailure returns the warning for a trial that has failed on a node.
func (t Trial) DescribeFailure(endpoint, node string) string {
	return fmt.Sprintf("%s is unreachable from %s: %s. Check the address in external_dependencies, that server, and the firewall",
		catalog.NameDependency(endpoint), node, t.Error)
}

// ListByNode returns the endpoints that each member needs under a policy. It omits the members that need none.
func ListByNode(st *cluster.State, policy cluster.Policy) map[string][]string {
	byNode := map[string][]string{}
	for _, g := range policy.Groups {
		for _, endpoint := range slices.DeleteFunc(g.ExternalDependencies(), g.IsSharedDirectory) {
			for _, node := range st.PossibleOwners(g) {
				if !slices.Contains(byNode[node], endpoint) {
					byNode[node] = append(byNode[node], endpoint)
				}
			}
		}
	}
	return byNode
}

// TryAll checks each endpoint once, and returns the results by endpoint.
func TryAll(ctx context.Context, endpoints []string) map[string]Trial {
	deadline := time.Now().Add(TrialTimeout - time.Second)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()

	var mu sync.Mutex
	var wg sync.WaitGroup
	trials := map[string]Trial{}
	for _, endpoint := range endpoints {
		wg.Go(func() {
			var trial Trial
			if err := Check(ctx, endpoint); err != nil {
				// With more time, the next name server or the next address might have answered.
				wasCutShort := ctx.Err() != nil || !time.Now().Before(deadline)
				trial = Trial{Error: err.Error(), NotChecked: wasCutShort || errors.Is(err, ErrNotChecked)}
			}
			mu.Lock()
			defer mu.Unlock()
			trials[endpoint] = trial
		})
	}
	wg.Wait()
	return trials
}
