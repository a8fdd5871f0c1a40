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
	"hacluster/internal/localsock"
	"hacluster/internal/pki"
	"hacluster/internal/text"
	"hacluster/internal/transport"
	"hacluster/raft"
)

// rejoinVerb is `hactl node rejoin`: this node lost its store and returns with a new identity.
type rejoinVerb struct {
	*env
	Member string    // host:port of any other member; empty: the nodes that this one knows
	Token  pki.Token // optional: the zero Token proves the old identity by its certificate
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

// remains is what is left of a node on its disk.
type remains struct {
	node     config.Node
	id       identity.Identity // NodeID is empty when no file contains it
	cred     *pki.Credentials  // nil: unreadable
	found    raft.Found
	storeErr error
}

// stopped refuses to change the files of a running agent.
func (e *env) stopped(ctx context.Context, n config.Node) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if pid := runsFor(e.Config); pid != 0 {
		return refusef("run `"+text.StopCommand(serviceOf(e.Config))+"` first", "had is running on this node (process %d)", pid)
	}
	conn, err := localsock.Dial(ctx, n.Socket)
	if err != nil {
		return nil
	}
	conn.Close()
	return refusef("run `"+text.StopCommand(serviceOf(e.Config))+"` first", "had is running on this node")
}

// look reads what is left of this node; it changes nothing.
func (e *env) look(ctx context.Context) (remains, error) {
	n, err := config.LoadNode(e.Config)
	if err != nil {
		return remains{}, refusef("name it with --config; a machine without one joins: `hactl join`, in the place of a "+
			"former node with a token from `hactl token --rejoin NODE`", "this needs the had.toml of the node: %w", err)
	}
	r := remains{node: n}
	if err := checkDataFormat(n.DataDir); err != nil {
		return r, err
	}
	if err := e.stopped(ctx, n); err != nil {
		return r, err
	}
	if r.found, r.storeErr = raft.Look(n.DataDir); errors.Is(r.storeErr, raft.ErrInUse) {
		return r, refusef("run `"+text.StopCommand(serviceOf(e.Config))+"` first", "had is running on this node: %w", r.storeErr)
	}
	r.cred, _ = pki.LoadCredentials(n.TLS.CA, n.TLS.Cert, n.TLS.Key)
	id, err := identity.Load(n.DataDir)
	switch {
	case err == nil && id.Name != n.Name:
		return r, refusef("set name back", "had.toml names this node %s, its data directory is of node %s", n.Name, id.Name)
	case err == nil:
		r.id = id
	default:
		r.id = identity.Identity{Name: n.Name, Role: n.Role}
		if r.cred != nil {
			c := r.cred.Identity
			r.id.Cluster, r.id.ClusterID, r.id.NodeID = c.Cluster, c.ClusterID, c.NodeID
		}
		if r.storeErr == nil {
			r.storeErr = err
		}
	}
	return r, nil
}

// finding describes what is wrong with the store.
func (r remains) finding() string {
	switch {
	case errors.Is(r.storeErr, raft.ErrWiped), errors.Is(r.storeErr, fs.ErrNotExist):
		return "the replicated state in " + r.node.DataDir + " is gone"
	case r.storeErr != nil:
		text := r.storeErr.Error()
		if i := strings.Index(text, ". Nothing was changed"); i > 0 {
			text = text[:i]
		}
		return strings.TrimPrefix(text, raft.ErrStorage.Error()+": ")
	}
	return fmt.Sprintf("the replicated state in %s is intact, up to entry %d", r.node.DataDir, r.found.Index)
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
		return v.printJSON(started{id.Cluster, id.ClusterID, id.Name, id.NodeID, id.Role, v.Config, r.node.DataDir})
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

// members returns the addresses to ask.
func (v *rejoinVerb) members(r remains) ([]string, error) {
	if v.Member != "" {
		return []string{v.Member}, nil
	}
	var all []string
	known := map[string]cluster.NodeState{}
	if peers, err := identity.LoadPeers(r.node.DataDir); err == nil { // otherwise the argument is enough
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
	if err := v.swap(r.node, aside, secrets{j.CA, j.CAKey, j.Cert, key, j.Gossip}, id,
		identity.Peers{Index: j.Index, Nodes: j.Nodes}); err != nil {
		return id, refusef("fix the cause, run `hactl token --rejoin "+id.Name+
			"` on another node, then this again with --token",
			"the cluster has admitted the new identity, but writing it here ended with: %w", err)
	}
	return id, nil
}

// hangsUpFor is how long a member may not listen to this machine; see wire.HangsUp.
const hangsUpFor = 65 * time.Second

// ask tries the members in turn until one answers. While there is no leader, as after a restart, it waits. It also
// waits while they hang up: the agent of a removed node was refused again and again until it was stopped for this.
func (v *rejoinVerb) ask(ctx context.Context, r remains, members []string, want api.JoinRequest) (api.JoinResponse, error) {
	begun, said := time.Now(), v.JSON
	for tries := 0; ; {
		once, cancel := v.bounded(ctx, 3*defaultTimeout)
		j, err := v.askOnce(once, r, members, want)
		cancel()
		var e *api.Error
		switch {
		case err == nil || !errors.As(err, &e):
			return j, err
		case strings.Contains(e.Message, transport.LockedOutText) && time.Since(begun) < hangsUpFor:
			if !said {
				v.progress("the other nodes do not listen to this machine for up to a minute, because they had to refuse its " +
					"agent often: waiting")
				said = true
			}
		case e.Code != api.CodeNoQuorum && !e.Untried || tries == 10:
			return j, err
		default:
			tries++
		}
		if !clock.Sleep(ctx, 500*time.Millisecond) {
			return j, err
		}
	}
}

// askOnce works in two steps, so that the old certificate is refused only when it is no longer needed: with it the
// node gets a token for itself, and with the token the new identity.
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
		case err == nil || !errors.As(err, &e):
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

// ownToken gets a token for this node with its old certificate.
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

// swap changes the files. Meanwhile there is no identity, and had refuses to start.
func (v *rejoinVerb) swap(n config.Node, aside string, s secrets, id identity.Identity, nodes identity.Peers) error {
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

// serviceOf is the service of the agent that reads a had.toml. A machine with several witnesses has one for each.
func serviceOf(file string) string {
	if _, name, ok := strings.Cut(filepath.Dir(file), "@"); ok && file == config.InstanceFile(name) {
		return "had@" + name
	}
	return "had"
}
