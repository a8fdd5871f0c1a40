package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/remote"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/pki"
	"hacluster/internal/peer/transport"
	"hacluster/raft"
)

const rejoinAttemptTimeout = 3 * requestTimeout

// RejoinTimeout is enough time for RejoinPlan.Commit, even if the members block this machine at first.
const RejoinTimeout = blockDuration + rejoinAttemptTimeout

// RejoinOptions describes how a node returns to its cluster.
type RejoinOptions struct {
	Member         string        // The host:port of a member. The default is all known members.
	Token          pki.Token     // If it is zero, the old certificate is used to request a token.
	Version        string        // The version of had on this machine.
	AttemptTimeout time.Duration // The limit for one attempt with all members. Zero selects the default.
}

// RejoinPlan gives a node a new identity and an empty store.
type RejoinPlan struct {
	RejoinOptions
	Node      StoppedNode
	BackupDir string // The directory that receives the previous files.

	members []string
}

// PlanRejoin checks that the node needs a new identity, and that it has a token or a certificate to request one with.
func PlanRejoin(local StoppedNode, options RejoinOptions, now time.Time) (*RejoinPlan, error) {
	if err := local.Identity.CheckNotSuperseded(); err != nil && options.Token.ID == "" && !local.Identity.Diverged {
		return nil, refusef("add --token", "%v", err)
	}
	byToken := options.Token.ID != ""
	members, err := options.memberAddresses(local)
	switch {
	case err != nil:
		return nil, err
	case local.StoreErr == nil && !byToken && !local.Identity.Diverged:
		return nil, refusef("if the cluster rejects the certificate of "+
			"this node (after `hactl node remove` or `hactl cluster force-quorum`), run `hactl token --rejoin "+
			local.Identity.Name+"` on another member and pass the token with --token. Otherwise, start the agent: `"+
			text.StartCommand(ServiceName(local.ConfigFile))+"`",
			"this node does not appear to need a rejoin: %s", local.DescribeStore())
	case local.Credentials == nil && !byToken:
		return nil, refusef("run `hactl token --rejoin "+local.Identity.Name+"` on another member and pass "+
			"the token with --token",
			"a rejoin token is required, because the previous certificate of this node cannot be read")
	}
	return &RejoinPlan{RejoinOptions: options, Node: local, BackupDir: local.backupDir("rejoin", now), members: members}, nil
}

// memberAddresses returns the addresses to send the join request to.
func (o RejoinOptions) memberAddresses(local StoppedNode) ([]string, error) {
	if o.Member != "" {
		return []string{o.Member}, nil
	}
	var all []string
	known := map[string]cluster.NodeState{}
	if peers, err := identity.LoadPeers(local.Config.DataDir); err == nil { // The file may be lost too.
		maps.Copy(known, peers.Nodes)
	}
	maps.Copy(known, local.Store.State.Nodes)
	for _, name := range slices.Sorted(maps.Keys(known)) {
		if name != local.Identity.Name && known[name].Role != cluster.RoleWitness {
			all = append(all, known[name].Addresses...)
		}
	}
	if len(all) == 0 {
		return nil, usagef("run `hactl node rejoin ADDRESS` with the address of another member",
			"this node no longer has the addresses of the other nodes")
	}
	return all, nil
}

// Commit requests the new identity from the cluster and changes the files of this node. It calls onBlocked once if it has
// to wait because the members block this machine.
func (p *RejoinPlan) Commit(ctx context.Context, onBlocked func()) (identity.Identity, error) {
	key, csr, nodeID, err := newNodeKey(p.Node.Identity.Name)
	if err != nil {
		return identity.Identity{}, err
	}
	setup := Setup{Node: p.Node.Config}
	want := api.JoinRequest{Name: p.Node.Identity.Name, Role: p.Node.Identity.Role, CSR: csr, Version: p.Version,
		Addresses: setup.RaftAddresses(), Gossip: setup.GossipAddresses()}
	j, err := p.joinWithRetry(ctx, want, onBlocked)
	if err != nil {
		return identity.Identity{}, err
	}

	id := identity.Identity{Cluster: j.Cluster, ClusterID: j.ClusterID, Name: p.Node.Identity.Name, NodeID: nodeID,
		Role:        p.Node.Identity.Role,
		Incarnation: j.Incarnation}
	if err := verifyJoinResponse(j, key, id, p.Token.Fingerprint); err != nil {
		return id, err
	}

	if err := replaceNodeFiles(p.Node.Config, p.BackupDir, keysFromJoin(j, key), id,
		identity.Peers{Index: j.Index, Nodes: j.Nodes}); err != nil {
		return id, refusef("correct the problem, run `hactl token --rejoin "+id.Name+
			"` on another member, and run this command again with --token",
			"the cluster has admitted the new identity, but saving it on this node failed: %v", err)
	}
	return id, nil
}

// blockDuration is slightly longer than members block a machine whose certificate they have rejected
// repeatedly.
const blockDuration = 65 * time.Second

// joinWithRetry sends the join request, and retries while there is no leader or while the members block this
// machine. They do so after the agent of a removed node has kept trying to connect.
func (p *RejoinPlan) joinWithRetry(ctx context.Context, want api.JoinRequest, onBlocked func()) (api.JoinResponse, error) {
	const maxRetries = 10
	started := time.Now()
	notified := false
	tries := 0
	for {
		attemptCtx, cancel := context.WithTimeout(ctx, cmp.Or(p.AttemptTimeout, rejoinAttemptTimeout))
		j, err := p.tryMembers(attemptCtx, want)
		cancel()
		var e *api.Error
		switch {
		case !errors.As(err, &e):
			return j, err
		case errors.Is(err, transport.ErrLockedOut) && time.Since(started) < blockDuration:
			if !notified {
				onBlocked()
				notified = true
			}
		case e.Code != api.CodeNoQuorum && !e.Retryable, tries == maxRetries:
			return j, err
		default:
			tries++
		}
		if !clock.Sleep(ctx, 500*time.Millisecond) {
			return j, err
		}
	}
}

// tryMembers sends the join request to the first reachable member. Without a token, it first requests one
// with the old certificate, which stays valid until the token is used.
func (p *RejoinPlan) tryMembers(ctx context.Context, want api.JoinRequest) (j api.JoinResponse, err error) {
	for _, addr := range p.members {
		if p.Token.ID == "" {
			err = p.requestToken(ctx, addr)
		}
		if p.Token.ID != "" {
			client := api.NewClient("the node at "+addr, joinDialer(addr, p.Token))
			want.Token = p.Token.String()
			j, err = client.PostJoin(ctx, want)
			client.Close()
		}
		var e *api.Error
		switch {
		case !errors.As(err, &e):
			return j, err
		case e.Code == api.CodeUnauthorized && p.Token.ID == "":
			e.Hint = "the cluster no longer accepts the previous certificate. Run `hactl token --rejoin " + p.Node.Identity.Name +
				"` on another member and pass the token with --token"
			return j, err
		case e.Code != api.CodeUnreachable:
			return j, err
		}
		e.Hint = unreachableHint(addr, err)
	}
	return j, err
}

// requestToken uses the old certificate to obtain a rejoin token, and stores it in the plan.
func (p *RejoinPlan) requestToken(ctx context.Context, addr string) error {
	client := remote.NewMemberClient(p.Node.Credentials, addr)
	defer client.Close()
	reply, err := client.Write(ctx, api.TokenRequest{Rejoin: p.Node.Identity.Name,
		TTL: 10 * time.Minute})
	if err != nil {
		return err
	}
	token, err := pki.ParseToken(reply.Token)
	if err != nil {
		return fmt.Errorf("parsing the token from the cluster: %w", err)
	}
	if token.Fingerprint != pki.Fingerprint(p.Node.Credentials.CA()) {
		return refusef("check that the address belongs to a member of this cluster", "the token belongs to a different cluster")
	}
	p.Token = token
	return nil
}

// replaceNodeFiles moves the old files to backupDir and writes the new ones. The identity is removed first
// and written last, so had refuses to start in between.
func replaceNodeFiles(n config.Node, backupDir string, s keyMaterial, id identity.Identity,
	nodes identity.Peers) error {
	old, err := raft.Files(n.DataDir)
	if err != nil {
		return err
	}
	if err := identity.SetAside(n.DataDir, backupDir, append(old, "started")...); err != nil {
		return err
	}
	tls := filepath.Join(backupDir, "tls")
	if err := os.MkdirAll(tls, 0o700); err != nil {
		return err
	}
	for _, path := range []string{caKeyPath(n.TLS), n.TLS.CA, n.TLS.Key, n.TLS.Cert, n.TLS.GossipKey} {
		was, err := os.ReadFile(path)
		if err == nil {
			err = fsutil.WritePrivateFile(filepath.Join(tls, filepath.Base(path)), was)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
	}
	if err := s.write(n.TLS); err != nil {
		return err
	}
	if err := identity.SavePeers(n.DataDir, nodes); err != nil {
		return err
	}
	return identity.Save(n.DataDir, id)
}
