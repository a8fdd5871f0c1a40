package main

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
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/identity"
	"hacluster/internal/pki"
	"hacluster/internal/text"
	"hacluster/internal/transport"
	"hacluster/raft"
)

// rejoinCmd implements `hactl node rejoin`, which gives this node a new identity and an empty store.
type rejoinVerb struct {
	*env
	Member string    // The host:port of a member. The default is all known members.
	Token  pki.Token // If it is zero, the old certificate is used to request a token.
	Yes    bool
}

func rejoinCommand(e *env) *cli.Command {
	return &cli.Command{Name: "rejoin", Usage: "bring this node back after the loss of its store",
		ArgsUsage: "[ADDRESS[:PORT]]",
		Flags: append(tokenFlags("made by hactl token --rejoin on another node; without it the old certificate must still "+
			"be good"), yesFlag()),
		Action: func(c *cli.Context) error {
			v := &rejoinVerb{env: e, Yes: c.Bool("yes")}
			if c.Args().Present() {
				addr, err := oneArg(c, "address of any other member")
				if err != nil {
					return err
				}
				v.Member = withPort(addr, config.DefaultNode().Port)
			}
			var err error
			if v.Token, err = tokenOf(c, e.In); err != nil {
				return err
			}
			return v.run(c.Context)
		}}
}

// rejoin checks the files of the stopped node, asks for confirmation, and replaces its identity.
func (v *rejoinVerb) rejoin(ctx context.Context, r remains, aside string) (identity.Identity, error) {
	if err := r.id.Superseded(); err != nil && v.Token.ID == "" {
		return identity.Identity{}, refusef("add --token", "%w", err)
	}
	byToken := v.Token.ID != ""
	members, err := v.members(r)
	switch {
	case err != nil:
		return identity.Identity{}, err
	case r.storeErr == nil && !byToken:
		return identity.Identity{}, refusef("if this machine was restored from a backup or a snapshot, or the others refuse its certificate (it "+
			"was removed, or they went on without it by `hactl quorum force`), run `hactl token --rejoin "+r.id.Name+
			"` there and use --token; else start it: `"+text.StartCommand(serviceOf(v.Config))+"`",
			"nothing is wrong here: %s", r.finding())
	case r.cred == nil && !byToken:
		return identity.Identity{}, refusef("run `hactl token --rejoin "+r.id.Name+"` on another node and use --token",
			"the old certificate of this node cannot be read, so it proves nothing")
	}
	if !v.JSON {
		v.explain(r, aside, byToken)
	}
	if !v.Yes {
		if err := v.goOn(ctx); err != nil {
			return identity.Identity{}, err
		}
	}
	return v.replace(ctx, r, members, aside)
}

func (v *rejoinVerb) run(ctx context.Context) error {
	var r remains
	var id identity.Identity
	var aside string
	running, err := v.withAgentStopped(ctx, func() (err error) {
		if r, err = v.look(ctx); err != nil {
			return err
		}
		aside = filepath.Join(r.node.DataDir, "before-rejoin-"+v.Now().Format("20060102-150405"))
		id, err = v.rejoin(ctx, r, aside)
		return err
	})
	if err != nil {
		return err
	}
	if running && !v.JSON {
		v.printf("\nNode %s has rejoined cluster %s, and had is running: see `hactl status`.\nThe old files are in %s.\n",
			id.Name, clean(id.Cluster), aside)
		return nil
	}
	if v.JSON {
		return v.printJSON(newSetupResult(id, v.Config, r.node.DataDir))
	}
	v.printf("\nNode %s of cluster %s has a new identity.\nThe old files are in %s.\n\n"+
		"Next, here, as %s:\n  %s\n  hactl status\n\n%s\n", id.Name, clean(id.Cluster), aside, text.AdminAccount,
		text.EnableAgentCommand(serviceOf(v.Config)),
		wrap("It gets the state from the others. "+
			"The old files may be deleted once nobody wants to know what happened to them.", 0, 0))
	return nil
}

func (v *rejoinVerb) explain(r remains, aside string, byToken bool) {
	v.item("Node", fmt.Sprintf("%s (%s) of cluster %s", r.id.Name, r.id.Role, cmp.Or(r.id.Cluster, "?")))
	v.item("Found", r.finding())
	meaning := "with its store the node has forgotten which leaders it voted for and what it confirmed. " +
		"Under its old identity it could undo what the cluster has decided, so it comes back empty under a new one. " +
		"The other nodes have everything; they bring it up to date."
	if r.storeErr == nil {
		meaning = "this node was removed, or the cluster went on without it, or it is to get a new key. What is here may " +
			"be another history than the cluster's, so it is put aside and the node comes back empty under a new identity. " +
			"The other nodes bring it up to date."
	}
	v.item("Meaning", meaning)
	proof := "proven by the old certificate"
	if byToken {
		proof = "allowed by the token"
	}
	v.item("Then", "1. the cluster takes away the vote of the old identity and refuses its certificate; "+
		"2. it admits a new identity under the same name, "+proof+"; 3. the old files move to "+aside+
		", nothing is deleted.")
}

// memberAddresses returns the addresses to send the join request to.
func (v *rejoinVerb) members(r remains) ([]string, error) {
	if v.Member != "" {
		return []string{v.Member}, nil
	}
	var all []string
	known := map[string]cluster.NodeState{}
	if peers, err := identity.LoadPeers(r.node.DataDir); err == nil { // The file may be lost too.
		maps.Copy(known, peers.Nodes)
	}
	maps.Copy(known, r.found.State.Nodes)
	for _, name := range slices.Sorted(maps.Keys(known)) {
		if name != r.id.Name && known[name].Role != cluster.RoleWitness {
			all = append(all, known[name].Addresses...)
		}
	}
	if len(all) == 0 {
		return nil, usagef("run `hactl node rejoin ADDRESS` with the address of another member",
			"this node does not know the others any more")
	}
	return all, nil
}

// replace requests the new identity from the cluster and changes the files of this node.
func (v *rejoinVerb) replace(ctx context.Context, r remains, members []string,
	aside string) (identity.Identity, error) {
	ctx, cancel := v.bounded(ctx, 3*defaultTimeout+hangsUpFor)
	defer cancel()
	key, csr, nodeID, err := newKey(r.id.Name)
	if err != nil {
		return identity.Identity{}, err
	}
	p := place{Node: r.node}
	want := api.JoinRequest{Name: r.id.Name, Role: r.id.Role, CSR: csr, Version: version,
		Addresses: p.peers(r.node.Port), Gossip: p.peers(r.node.GossipPort)}
	j, err := v.ask(ctx, r, members, want)
	if err != nil {
		return identity.Identity{}, err
	}
	id := identity.Identity{Cluster: j.Cluster, ClusterID: j.ClusterID, Name: r.id.Name, NodeID: nodeID, Role: r.id.Role,
		Incarnation: j.Incarnation}
	if err := verifyJoined(j, key, id, v.Token.Fingerprint); err != nil {
		return id, err
	}
	if err := replaceNodeFiles(r.node, aside, keysFromJoin(j, key), id,
		identity.Peers{Index: j.Index, Nodes: j.Nodes}); err != nil {
		return id, refusef("fix the cause, run `hactl token --rejoin "+id.Name+
			"` on another node, then this again with --token",
			"the cluster has admitted the new identity, but writing it here ended with: %w", err)
	}
	return id, nil
}

// blockDuration is slightly longer than members block a machine whose certificate they have rejected
// repeatedly.
const hangsUpFor = 65 * time.Second

// joinWithRetry sends the join request, and retries while there is no leader or while the members block this
// machine. They do so after the agent of a removed node has kept trying to connect.
func (v *rejoinVerb) ask(ctx context.Context, r remains, members []string, want api.JoinRequest) (api.JoinResponse, error) {
	const maxRetries = 10
	begun := time.Now()
	said := false
	tries := 0
	for {
		once, cancel := v.bounded(ctx, 3*defaultTimeout)
		j, err := v.askOnce(once, r, members, want)
		cancel()
		var e *api.Error
		switch {
		case !errors.As(err, &e):
			return j, err
		case strings.Contains(e.Message, transport.LockedOutText) && time.Since(begun) < hangsUpFor:
			if !said && !v.JSON {
				v.progress("the other nodes do not listen to this machine for up to a minute, because they had to refuse its " +
					"agent often: waiting")
				said = true
			}
		case e.Code != api.CodeNoQuorum && !e.Untried, tries == maxRetries:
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
func (v *rejoinVerb) askOnce(ctx context.Context, r remains, members []string,
	want api.JoinRequest) (j api.JoinResponse, err error) {
	for _, addr := range members {
		if v.Token.ID == "" {
			err = v.ownToken(ctx, r, addr)
		}
		if v.Token.ID != "" {
			client := api.NewClient("the node at "+addr, joinAt(addr, v.Token))
			want.Token = v.Token.String()
			j, err = client.PostJoin(ctx, want)
			client.Close()
		}
		var e *api.Error
		switch {
		case !errors.As(err, &e):
			return j, err
		case e.Code == api.CodeUnauthorized && v.Token.ID == "":
			e.Hint = "the cluster no longer accepts the old certificate: run `hactl token --rejoin " + r.id.Name +
				"` on another node and use --token"
			return j, err
		case e.Code != api.CodeUnreachable:
			return j, err
		}
		e.Hint = howToReach(addr, e.Message)
	}
	return j, err
}

// requestToken uses the old certificate to obtain a rejoin token, and stores it in the command.
func (v *rejoinVerb) ownToken(ctx context.Context, r remains, addr string) error {
	client := dialMember(r.cred, addr)
	defer client.Close()
	reply, err := client.Write(ctx, api.TokenRequest{Rejoin: r.id.Name,
		TTL: 10 * time.Minute})
	if err != nil {
		return err
	}
	token, err := pki.ParseToken(reply.Token)
	if err != nil {
		return fmt.Errorf("reading the token of the cluster: %w", err)
	}
	if token.Fingerprint != pki.Fingerprint(r.cred.CA()) {
		return refusef("check the address", "the token is of another cluster")
	}
	v.Token = token
	return nil
}

// replaceNodeFiles moves the old files to backupDir and writes the new ones. The identity is removed first
// and written last, so had refuses to start in between.
func replaceNodeFiles(n config.Node, aside string, s secrets, id identity.Identity, nodes identity.Peers) error {
	old, err := raft.Files(n.DataDir)
	if err != nil {
		return err
	}
	if err := identity.SetAside(n.DataDir, aside, append(old, "started")...); err != nil {
		return err
	}
	tls := filepath.Join(aside, "tls")
	if err := os.MkdirAll(tls, 0o700); err != nil {
		return err
	}
	for _, path := range []string{caKey(n.TLS), n.TLS.CA, n.TLS.Key, n.TLS.Cert, n.TLS.GossipKey} {
		was, err := os.ReadFile(path)
		if err == nil {
			err = pki.WriteFile(filepath.Join(tls, filepath.Base(path)), was)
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
