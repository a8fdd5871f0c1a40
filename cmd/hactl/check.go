package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"

	"github.com/BurntSushi/toml"
	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
	"hacluster/internal/config"
	"hacluster/internal/identity"
	"hacluster/internal/text"
	"hacluster/internal/watchdog"
)

// checkVerb is `hactl check`.
type checkVerb struct {
	*env
	File string // required
}

func checkCommand(e *env) *cli.Command {
	return &cli.Command{Name: "check", Usage: "check a cluster.toml or had.toml, change nothing", ArgsUsage: "FILE",
		Action: withArg("file", func(c *cli.Context, file string) error { return (&checkVerb{e, file}).run(c.Context) })}
}

// checked is the output of `check -o json` for a file without faults.
type checked struct {
	File   string   `json:"file"`
	Kind   string   `json:"kind"` // cluster or node
	Name   string   `json:"name"`
	Groups []string `json:"groups,omitempty"`

	KernelLease config.KernelLease `json:"kernel_lease,omitempty"` // auto: the nodes decide when it is applied

	Alone string `json:"alone,omitempty"` // why the cluster did not check it too; empty: it did, or it is a had.toml

	Absent []string `json:"absent,omitempty"` // OCF agents that nobody could ask for their parameters
}

func (v *checkVerb) run(ctx context.Context) error {
	text, err := os.ReadFile(v.File)
	if err != nil {
		return fmt.Errorf("reading the configuration: %w", err)
	}
	c := checked{File: v.File, Kind: "cluster"}
	var what string
	if isNodeFile(text) {
		n, err := config.ParseNode(v.File, text)
		if err != nil {
			return faulty(v.File, err)
		}
		c.Kind, c.Name, what = "node", n.Name, fmt.Sprintf("node %s, %s", n.Name, n.Role)
	} else {
		cl, err := config.ParseCluster(v.File, text, config.Environment{NodeAddresses: v.nodes(), AllowHiddenSecrets: true})
		if err != nil {
			return faulty(v.File, err)
		}
		for _, g := range cl.Groups {
			c.Groups = append(c.Groups, g.Name)
		}
		c.Name, c.KernelLease = cl.Name, cl.KernelLease
		if c.Alone, err = v.ask(ctx, cl.Name, string(text)); err != nil {
			return err
		}
		if c.Alone != "" {
			if c.Absent, err = v.alone(ctx, text, cl); err != nil {
				return faulty(v.File, err)
			}
		}
		what = fmt.Sprintf("cluster %s, timing %s, %s", cl.Name, cl.Timing.Profile, count(len(cl.Groups), "group"))
	}
	if v.JSON {
		return v.printJSON(c)
	}
	v.printf("%s is fine: %s\n", v.File, what)
	if c.Alone != "" {
		v.printf("%s\n", wrap("Not checked: whether its nodes are members, its units are installed and its addresses fit "+
			"the networks. "+c.Alone, 0, 0))
	}
	if len(c.Absent) > 0 {
		v.printf("%s\n", wrap("Nor were the parameters of "+strings.Join(c.Absent,
			", ")+": not installed on this machine.", 0, 0))
	}
	return nil
}

// ask has the cluster check the file as `apply` would, and returns why it could not.
func (v *checkVerb) ask(ctx context.Context, name, theText string) (alone string, err error) {
	st, err := v.status(ctx)
	switch {
	case err != nil:
		return "No agent answers here: run it as " + text.AdminAccount + " on a node of the cluster.", nil
	case st.Leader == "":
		return "The cluster has no leader now.", nil
	case st.Cluster != name:
		return fmt.Sprintf("This node is in cluster %s: run it on a node of %s.", st.Cluster, name), nil
	}
	_, err = v.write(ctx, api.ApplyRequest{Config: theText, File: v.File, DryRun: true})
	if refusal := (*api.Error)(nil); errors.As(err, &refusal) {
		switch refusal.Code {
		case api.CodeNoQuorum, api.CodeTimeout, api.CodeUnreachable, api.CodeUnauthorized:
			return "The cluster has not checked it: " + refusal.Message + ".", nil
		}
	}
	return "", err
}

// alone checks with what this machine has: its OCF agents, and whether a watchdog guards it. The other owners are
// taken to be set up like this one.
func (v *checkVerb) alone(ctx context.Context, text []byte, c config.Cluster) (absent []string, err error) {
	known := config.Environment{NodeAddresses: v.nodes(), AllowHiddenSecrets: true}
	known.AgentErrors, absent = agentsHere(ctx, c)
	if n, err := config.LoadNode(v.Config); err != nil || n.Watchdog.Mode == watchdog.Off {
		if known.WithoutWatchdog = c.Nodes; len(c.Nodes)+len(c.Fences) == 0 { // else a device may be for each of them
			known.WithoutWatchdog = []string{"its owner"}
		}
	}
	_, err = config.ParseCluster(v.File, text, known)
	return absent, err
}

// nodes returns the addresses by which members reach each other, as far as the files of this machine contain them:
// its own, and those of the node that it joined.
func (v *checkVerb) nodes() map[netip.Addr]string {
	n, err := config.LoadNode(v.Config)
	if err != nil {
		return nil // no member, or not readable by this user
	}
	out := map[netip.Addr]string{}
	peers, _ := identity.LoadPeers(n.DataDir)
	for name, peer := range peers.Nodes {
		for _, at := range peer.Addresses {
			if a, err := netip.ParseAddrPort(at); err == nil {
				out[a.Addr().Unmap()] = name
			}
		}
	}
	for _, text := range n.Addresses {
		if a, err := netip.ParseAddr(text); err == nil {
			out[a.Unmap()] = n.Name
		}
	}
	return out
}

// isNodeFile distinguishes had.toml from cluster.toml by the keys that exist only in the first. Text that is not TOML
// goes to the parser of cluster.toml, whose message is as good.
func isNodeFile(text []byte) bool {
	var m map[string]any
	if err := toml.Unmarshal(text, &m); err != nil {
		return false
	}
	for _, k := range []string{"addresses", "data_dir", "socket", "tls", "port", "gossip_port"} {
		if _, ok := m[k]; ok {
			return true
		}
	}
	return false
}
