package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/text"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/remote"
	"hacluster/internal/manage/explain"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/pki"
)

// bundleCmd implements `hactl support-bundle`, which collects diagnostics from all nodes into a support archive.
type bundleCmd struct {
	env  *env
	File string // The default name contains the cluster name and the time.

	// hasForecast is set by the first node that responds. The forecast takes most of the time in a large cluster, and hactl
	// computes it from the state that all nodes share.
	hasForecast atomic.Bool
}

func bundleCommand(e *env) *cli.Command {
	return &cli.Command{Name: "support-bundle", ArgsUsage: "[FILE]",
		Usage: "Collect logs and diagnostics from all nodes into one archive",
		Description: "Secrets are removed from the archive.\n\n" +
			"Run the command on the member that has the problem, even if its agent is not running. Check the " +
			"archive before you share it, because a password in the log of a service may " +
			"not be recognized.",
		UsageText: "hactl support-bundle\nhactl support-bundle support.tar.gz",
		Action: func(c *cli.Context) error {
			v := &bundleCmd{env: e}
			if c.Args().Present() {
				var err error
				if v.File, err = oneArg(c, "file to write"); err != nil {
					return err
				}
			}
			return v.run(c.Context)
		}}
}

const (
	bundleTimeout     = 30 * time.Second // For all nodes together.
	bundleDialTimeout = 3 * time.Second  // For the first response from a node.
	// minDownNodeWait is the least time for the first response from a node that is shown as down.
	minDownNodeWait = 150 * time.Millisecond

	maxWitnessResponse = maxArchiveFileSize // In bytes.
)

// bundleNode holds what was collected from one node.
type bundleNode struct {
	Name      string `json:"name"`
	Responded bool   `json:"reachable"`
	Version   string `json:"version,omitempty"`
	Why       string `json:"error,omitempty"` // Why the node did not respond.

	addresses []string
	role      cluster.Role
	isDown    bool
	texts     map[string]string // File contents by name.
	secrets   []string          // The secrets in its configurations.
}

func (cmd *bundleCmd) run(ctx context.Context) error {
	ctx, cancel := cmd.env.withTimeout(ctx, bundleTimeout)
	defer cancel()
	cluster, nodes, err := cmd.findNodes(ctx)
	if err != nil {
		return err
	}
	hostFiles := cmd.collectAll(ctx, nodes)
	at := cmd.env.Now()
	files := cmd.redactedFiles(nodes, hostFiles, cmd.renderIndex(cluster, nodes, at))
	name := "had-" + cluster + "-" + at.UTC().Format("20060102-150405")
	if cmd.File == "" {
		cmd.File = name + ".tar.gz"
	}
	size, err := writeArchive(cmd.File, name, files, at)
	if err != nil {
		return err
	}
	return cmd.printSummary(nodes, size)
}

// collectAll queries the nodes concurrently. It returns the files of this machine, unless hactl uses a remote agent.
func (cmd *bundleCmd) collectAll(ctx context.Context, nodes []*bundleNode) (hostFiles map[string]string) {
	contactDown, giveUp := context.WithCancel(ctx)
	defer giveUp()

	var up, down sync.WaitGroup
	for _, s := range nodes {
		if s.isDown {
			down.Go(func() { cmd.queryNode(ctx, contactDown, s) })
		} else {
			up.Go(func() { cmd.queryNode(ctx, ctx, s) })
		}
	}
	if cmd.env.Remote == "" {
		up.Go(func() { hostFiles = cmd.collectHostFiles(ctx) })
	}

	// A node that is shown as down may only be cut off from the leader. It has as long to respond as the other work takes.
	if slices.ContainsFunc(nodes, func(s *bundleNode) bool { return s.isDown }) {
		clock.Sleep(ctx, minDownNodeWait)
	}
	up.Wait()
	giveUp()
	down.Wait()
	return hostFiles
}

// redactedFiles returns the contents of the archive by file name. Every file passes the redactor here.
func (cmd *bundleCmd) redactedFiles(all []*bundleNode, hostFiles map[string]string, index string) map[string]string {
	values := cmd.localSecrets()
	for _, s := range all {
		values = append(values, s.secrets...)
	}
	files := map[string]string{}
	for _, s := range all {
		for name, text := range s.texts {
			files[s.Name+"/"+name] = text
		}
	}
	for name, text := range hostFiles {
		files["local/"+name] = text
	}
	if len(hostFiles) > 0 {
		index += "The directory \"local\" contains files from the machine on which hactl ran.\n"
	}
	files["index.txt"] = index

	// The name of a node may be an argument of a command, but the bundle would be useless without the names.
	nodeNames := bundleNodeNames(all)
	redactor := newRedactor(slices.DeleteFunc(values, func(v string) bool { return slices.Contains(nodeNames, v) }))
	for name, text := range files {
		files[name] = redactor.redactFile(name, text)
	}
	return files
}

func (cmd *bundleCmd) printSummary(all []*bundleNode, size int64) error {
	if cmd.env.JSON {
		return cmd.env.printJSON(struct {
			File  string        `json:"file"`
			Nodes []*bundleNode `json:"nodes"`
		}{cmd.File, all})
	}
	answered := 0
	for _, s := range all {
		if s.Responded {
			answered++
		} else {
			cmd.env.printf("Failed to collect data from %s: %s\n", s.Name, wrap(sanitize(s.Why), 2, 2))
		}
	}
	cmd.env.printf("Wrote %s (%d KB, data from %d of %s).\n", cmd.File, (size+1023)/1024, answered, pluralize(len(all), "node"))
	cmd.env.printf("%s\n", wrap("The bundle contains host names and IP addresses. It does not contain keys, tokens or "+
		"the secrets in cluster.toml.", 0,
		0))
	return nil
}

// findNodes returns the cluster's name and nodes. It reads them from the local files if the agent does not
// respond.
func (cmd *bundleCmd) findNodes(ctx context.Context) (cluster string, all []*bundleNode, err error) {
	statusCtx, cancel := context.WithTimeout(ctx, bundleDialTimeout)
	defer cancel()
	st, err := cmd.env.fetchStatus(statusCtx)
	if err == nil {
		for _, n := range st.Nodes {
			all = append(all, &bundleNode{Name: n.Name, addresses: n.Addresses, role: n.Role, isDown: n.State == api.NodeDown})
		}
		cluster = st.Cluster
		if len(all) == 0 {
			all = []*bundleNode{{Name: st.Node}}
		}
	} else {
		cluster, all = cmd.nodesFromFiles()
		if len(all) == 0 {
			return "", nil, err
		}
		all[0].Why = err.Error()
	}
	for _, name := range append([]string{cluster}, bundleNodeNames(all)...) { // The names become paths in the archive.
		if err := pki.CheckName(name); err != nil {
			return "", nil, refusef("report this problem, because a working agent never returns such a name", "the agent returned an invalid cluster or node name: %w", err)
		}
	}
	return cluster, all, nil
}

// nodesFromFiles returns the local node followed by its known peers, or nothing if the files cannot be read.
func (cmd *bundleCmd) nodesFromFiles() (clusterName string, nodes []*bundleNode) {
	n, err := config.LoadNode(cmd.env.Config)
	if err != nil {
		return "", nil
	}
	id, err := identity.Load(n.DataDir)
	if err != nil {
		return "", nil
	}
	peers, err := identity.LoadPeers(n.DataDir)
	if err != nil {
		return "", nil
	}
	nodes = []*bundleNode{{Name: id.Name}}
	for _, name := range slices.Sorted(maps.Keys(peers.Nodes)) {
		if name != id.Name {
			peer := peers.Nodes[name]
			nodes = append(nodes, &bundleNode{Name: name, addresses: peer.Addresses, role: peer.Role})
		}
	}
	return id.Cluster, nodes
}

func bundleNodeNames(all []*bundleNode) (out []string) {
	for _, s := range all {
		out = append(out, s.Name)
	}
	return out
}

// queryNode collects a node's diagnostics from the first of its addresses that responds before contact ends.
func (cmd *bundleCmd) queryNode(ctx, contact context.Context, s *bundleNode) {
	// The selected agent may be the wanted node.
	if selected, err := cmd.env.connect(); err == nil && s.findResponding(ctx, selected) != nil {
		cmd.collect(ctx, selected, s)
		return
	}

	clients := cmd.directClients(s)
	for _, c := range clients {
		defer c.Close()
	}
	switch c := s.findResponding(contact, clients...); {
	case c != nil && s.role == cluster.RoleWitness:
		s.texts = collectFromWitness(ctx, c)
	case c != nil:
		cmd.collect(ctx, c, s)
	case len(clients) == 0 && s.Why == "":
		s.Why = "querying other nodes requires the certificate of a node. Run hactl as " + text.AdminAccount + " on a member"
	}
}

// findResponding tries all clients concurrently, and returns the first to which the node responds, or nil. It records the
// node's version or the error.
func (s *bundleNode) findResponding(ctx context.Context, clients ...*api.Client) (found *api.Client) {
	ctx, cancel := context.WithTimeout(ctx, bundleDialTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, c := range clients {
		wg.Go(func() {
			version, err := c.Version(ctx)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case found != nil:
			case err == nil && version.Node == s.Name:
				found, s.Responded, s.Why = c, true, ""
				s.Version = text.Abbreviate(version.Version, remote.MaxUntrustedText)
				cancel()
			case err != nil && ctx.Err() != nil:
				s.Why = "the node did not respond in time"
			case err != nil:
				s.Why = text.Abbreviate(err.Error(), remote.MaxUntrustedText)
			}
		})
	}
	wg.Wait()
	return found
}

// directClients returns a client for each address of a node, or none if this machine has no node certificate.
func (cmd *bundleCmd) directClients(node *bundleNode) []*api.Client {
	n, err := config.LoadNode(cmd.env.Config)
	if err != nil {
		return nil
	}
	cred, err := pki.LoadCredentials(n.TLS.CA, n.TLS.Cert, n.TLS.Key)
	if err != nil {
		return nil
	}
	var clients []*api.Client
	for _, addr := range node.addresses {
		client := remote.NewMemberClient(cred, addr)
		if node.role == cluster.RoleWitness {
			client = remote.NewNodeClient(cred, addr)
			client.MaxResponseBytes = maxWitnessResponse
		}
		clients = append(clients, client)
	}
	return clients
}

// collect runs the read-only commands against one node and stores their output.
func (cmd *bundleCmd) collect(ctx context.Context, c *api.Client, s *bundleNode) {
	s.texts = map[string]string{}
	capture := func(file string, json bool, verb func(*env) error) {
		var out bytes.Buffer
		e := cmd.captureTo(&out)
		e.client = c
		e.JSON = json
		if err := verb(e); err != nil {
			if _, exitCodeOnly := asExitCode(err); !exitCodeOnly {
				fmt.Fprintln(&out, "hactl:", err)
			}
		}
		s.texts[file] += out.String()
	}
	status := func(e *env) error { return (&statusCmd{env: e, All: true}).run(ctx) }
	events := func(e *env) error { return (&eventsCmd{env: e, Long: true, Since: "0"}).run(ctx) }
	capture("status.txt", false, status)
	capture("status.json", true, status)
	capture("events.txt", false, events)
	capture("events.json", true, events)
	if !cmd.hasForecast.Swap(true) {
		capture("timing.txt", false, func(e *env) error { return (&timingCmd{env: e}).run(ctx) })
	}
	capture("validate.txt", false, func(e *env) error { return e.validate(ctx) })
	capture("why.txt", false, func(e *env) error {
		st, err := e.fetchStatus(ctx)
		events, eventsErr := e.fetchEvents(ctx, 0)
		for _, g := range st.Groups {
			e.printf("--- %s\n", sanitize(g.Name))
			(&whyCmd{env: e, Long: true}).printExplanation(st, g, explain.Group(st, events, g, e.formatTime), e.fetchExcerpts(ctx, g.Name))
		}
		return errors.Join(err, eventsErr)
	})
	capture("version.json", true, func(e *env) error {
		version, err := c.Version(ctx)
		return errors.Join(err, e.printJSON(version))
	})
	capture("cluster.toml", false, func(e *env) error {
		f, err := c.Config(ctx)
		text, _ := config.Redact(f.Text)
		s.secrets = configSecrets(f)
		e.printf("%s", text)
		return err
	})
	for file, text := range collectDiagnosis(ctx, c, s.texts) {
		s.texts["diagnostics/"+filepath.Base(file)] = text
	}
}

// captureTo returns a copy of the environment that writes plain text with UTC times to out.
func (cmd *bundleCmd) captureTo(out *bytes.Buffer) *env {
	e := *cmd.env
	e.Out, e.Err = out, out
	e.Color = false
	e.HideArguments = true
	e.WrapErrors = false
	e.Width, e.Height = 160, 0
	e.Zone = time.UTC
	return &e
}

// collectFromWitness returns the raw responses of a remote witness. A witness may be compromised, so its
// responses are never rendered, used as file names or added to the secrets to redact.
func collectFromWitness(ctx context.Context, c *api.Client) map[string]string {
	texts := map[string]string{}
	for _, what := range []string{"status", "version"} {
		var answer json.RawMessage
		if err := c.Get(ctx, "/v1/"+what, &answer); err != nil {
			answer = []byte("hactl: " + err.Error())
		}
		texts[what+".json"] = string(answer) + "\n"
	}
	collectDiagnosis(ctx, c, texts)
	return texts
}

// collectDiagnosis adds a node's system diagnostics to texts. It returns the diagnostics of hung services by
// file name.
func collectDiagnosis(ctx context.Context, c *api.Client, texts map[string]string) map[string]string {
	d, err := c.Diagnosis(ctx)
	if err != nil {
		d.Service = "hactl: " + err.Error() + "\n"
	}
	maps.Copy(texts, map[string]string{"network.txt": d.Network, "nftables.txt": d.FilterRules, "service.txt": d.Service,
		"log.txt": d.Log})
	return d.Evidence
}

// renderIndex returns the content of index.txt.
func (cmd *bundleCmd) renderIndex(cluster string, all []*bundleNode, at time.Time) string {
	var out bytes.Buffer
	e := cmd.captureTo(&out)
	host, _ := os.Hostname()
	e.printf("Support bundle of cluster %s, collected at %s on %s by hactl %s\n\n", cluster, timefmt.Timestamp(at), host, version)
	t := table{head: []string{"NODE", "REACHABLE", "VERSION", "DETAIL"}}
	for _, s := range all {
		t.add(s.Name, yesNo(s.Responded), s.Version, s.Why)
	}
	e.printTable(t)
	e.printf("\nEach node's directory shows the cluster as that node sees it. Times in the output of hactl are in UTC.\n")
	return out.String()
}

// localSecrets returns the gossip key. No collected text should contain it, so redacting it is only a
// precaution.
func (cmd *bundleCmd) localSecrets() (values []string) {
	if n, err := config.LoadNode(cmd.env.Config); err == nil {
		if text, err := os.ReadFile(n.TLS.GossipKey); err == nil {
			values = append(values, strings.TrimSpace(string(text)))
		}
	}
	return values
}

// configSecrets returns the secrets of the current and the previous configurations, any of which may appear
// in logs. It includes the fragments that a program might print: single lines, and credentials without their
// scheme, such as "Bearer".
func configSecrets(f api.Config) (all []string) {
	for _, c := range append(f.Previous, f) {
		_, values := config.Redact(c.Text)
		for _, value := range append(values, fenceSecrets(c.Text)...) {
			all = append(append(all, value), strings.Split(value, "\n")...)
			if words := strings.Fields(value); len(words) == 2 {
				all = append(all, words[1])
			}
		}
	}
	return all
}

// fenceSecrets returns the passwords of the fence devices whose secret files are readable on this machine.
func fenceSecrets(text string) (values []string) {
	c, err := config.ParseCluster("cluster.toml", []byte(text), config.Environment{AlreadyApplied: true})
	if err != nil {
		return nil
	}
	for _, f := range c.Fences {
		for _, file := range f.Secrets {
			if text, err := os.ReadFile(filepath.Clean(file)); err == nil {
				first, _, _ := strings.Cut(string(text), "\n")
				values = append(values, strings.TrimSpace(first))
			}
		}
	}
	return values
}
