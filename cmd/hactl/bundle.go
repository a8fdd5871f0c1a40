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
	"time"

	"hacluster/internal/timefmt"

	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/identity"
	"hacluster/internal/pki"
	"hacluster/internal/text"
)

// bundleVerb is `hactl bundle`: one archive for those who help from afar.
type bundleVerb struct {
	*env
	File string // empty: named after the cluster and the time
}

func bundleCommand(e *env) *cli.Command {
	return &cli.Command{Name: "bundle", ArgsUsage: "[FILE]",
		Usage: "one archive for those who help: what every node knows, without secrets",
		Action: func(c *cli.Context) error {
			v := &bundleVerb{env: e}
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
	bundleTimeout = 30 * time.Second // for all nodes
	bundleDial    = 3 * time.Second  // for the first answer at one address

	witnessAnswer = maxFile // bounds an answer of a witness, in bytes
)

// source is a node with what it has answered.
type source struct {
	Name    string `json:"name"`
	Answers bool   `json:"answers"`
	Version string `json:"version,omitempty"`
	Why     string `json:"why,omitempty"` // it does not answer

	addresses []string
	role      cluster.Role
	texts     map[string]string // by file
	values    []string          // secrets of the configuration
}

func (v *bundleVerb) run(ctx context.Context) error {
	ctx, cancel := v.bounded(ctx, bundleTimeout)
	defer cancel()
	cluster, all, err := v.sources(ctx)
	if err != nil {
		return err
	}
	var asked sync.WaitGroup
	for _, s := range all {
		asked.Go(func() { v.ask(ctx, s) })
	}
	asked.Wait()
	at := v.Now()
	files := v.files(ctx, all, v.index(cluster, all, at))
	name := "had-" + cluster + "-" + at.UTC().Format("20060102-150405")
	if v.File == "" {
		v.File = name + ".tar.gz"
	}
	size, err := writeArchive(v.File, name, files, at)
	if err != nil {
		return err
	}
	return v.done(all, size)
}

// files are the texts of the archive by their names, without secrets.
func (v *bundleVerb) files(ctx context.Context, all []*source, index string) map[string]string {
	values := v.localSecrets()
	for _, s := range all {
		values = append(values, s.values...)
	}
	censor, files := newCensor(values), map[string]string{}
	for _, s := range all {
		for name, text := range s.texts {
			files[s.Name+"/"+name] = censor.hide(text)
		}
	}
	if v.Remote == "" {
		here := v.here(ctx)
		for name, text := range here {
			files["here/"+name] = censor.hide(text)
		}
		if len(here) > 0 {
			index += "The folder here is from the machine on which hactl ran.\n"
		}
	}
	files["index.txt"] = censor.hide(index)
	return files
}

// done says what is in the archive.
func (v *bundleVerb) done(all []*source, size int64) error {
	if v.JSON {
		return v.printJSON(struct {
			File  string    `json:"file"`
			Nodes []*source `json:"nodes"`
		}{v.File, all})
	}
	answered := 0
	for _, s := range all {
		if s.Answers {
			answered++
		} else {
			v.printf("%s is missing: %s\n", s.Name, wrap(clean(s.Why), 2, 2))
		}
	}
	v.printf("%s: %d KB, %d of %s\n", v.File, (size+1023)/1024, answered, count(len(all), "node"))
	v.printf("%s\n", wrap("Keys, tokens and the secrets of cluster.toml are not in it. Names and addresses are.", 0, 0))
	return nil
}

// sources finds the nodes of the cluster: from the agent or, where none answers, from the files of this node.
func (v *bundleVerb) sources(ctx context.Context) (cluster string, all []*source, err error) {
	asking, cancel := context.WithTimeout(ctx, bundleDial)
	defer cancel()
	st, err := v.status(asking)
	if err == nil {
		for _, n := range st.Nodes {
			all = append(all, &source{Name: n.Name, addresses: n.Addresses, role: n.Role})
		}
		cluster = st.Cluster
		if len(all) == 0 {
			all = []*source{{Name: st.Node}}
		}
	} else {
		n, e := config.LoadNode(v.Config)
		if e != nil {
			return "", nil, err
		}
		id, e := identity.Load(n.DataDir)
		peers, e2 := identity.LoadPeers(n.DataDir)
		if errors.Join(e, e2) != nil {
			return "", nil, err
		}
		cluster, all = id.Cluster, []*source{{Name: id.Name, Why: err.Error()}}
		for _, name := range slices.Sorted(maps.Keys(peers.Nodes)) {
			if peer := peers.Nodes[name]; name != id.Name {
				all = append(all, &source{Name: name, addresses: peer.Addresses, role: peer.Role})
			}
		}
	}
	for _, name := range append([]string{cluster}, sourceNames(all)...) { // they become parts of paths
		if err := pki.CheckName(name); err != nil {
			return "", nil, refusef("report this", "the agent answered a name that is none: %w", err)
		}
	}
	return cluster, all, nil
}

func sourceNames(all []*source) (out []string) {
	for _, s := range all {
		out = append(out, s.Name)
	}
	return out
}

// ask collects what one node knows, from the first of its addresses that answers.
func (v *bundleVerb) ask(ctx context.Context, s *source) {
	var clients []*api.Client
	own, err := v.connect()
	if err == nil {
		clients = append(clients, own) // it may be this node
	}
	if n, err := config.LoadNode(v.Config); err == nil {
		if cred, err := pki.LoadCredentials(n.TLS.CA, n.TLS.Cert, n.TLS.Key); err == nil {
			for _, a := range s.addresses {
				c := dialMember(cred, a)
				if s.role == cluster.RoleWitness {
					c = dialNode(cred, a)
					c.MaxResponseBytes = witnessAnswer
				}
				clients = append(clients, c)
			}
		}
	}
	for i, c := range clients {
		one, cancel := context.WithTimeout(ctx, bundleDial)
		version, err := c.Version(one)
		cancel()
		switch {
		case err == nil && version.Node == s.Name:
			s.Answers, s.Version, s.Why = true, text.Abbreviate(version.Version, longestWord), ""
			if c != own && s.role == cluster.RoleWitness {
				s.texts = copied(ctx, c)
			} else {
				v.collect(ctx, c, s)
			}
		case err != nil && (i > 0 || s.Why == ""):
			s.Why = text.Abbreviate(err.Error(), longestWord)
		}
		if i > 0 {
			c.Close()
		}
		if s.Answers {
			return
		}
	}
	if len(clients) <= 1 && s.Why == "" {
		s.Why = "only a node of the cluster can ask the others: run hactl as " + text.AdminAccount + " on a member"
	}
}

// collect asks a node for everything.
func (v *bundleVerb) collect(ctx context.Context, c *api.Client, s *source) {
	s.texts = map[string]string{}
	screen := func(file string, json bool, verb func(*env) error) {
		var out bytes.Buffer
		e := *v.env
		e.client, e.Out, e.Err, e.JSON, e.Color, e.Fold, e.Width, e.Height = c, &out, &out, json, false, false, 160, 0
		e.Zone = time.UTC
		if err := verb(&e); err != nil {
			if _, only := isExit(err); !only {
				fmt.Fprintln(&out, "hactl:", err)
			}
		}
		s.texts[file] += out.String()
	}
	status := func(e *env) error { return (&statusVerb{env: e, All: true}).run(ctx) }
	events := func(e *env) error { return (&eventsVerb{env: e, Long: true, Since: "0"}).run(ctx) }
	screen("status.txt", false, status)
	screen("status.json", true, status)
	screen("events.txt", false, events)
	screen("events.json", true, events)
	screen("timing.txt", false, func(e *env) error { return (&timingVerb{env: e}).run(ctx) })
	screen("validate.txt", false, func(e *env) error { return e.validate(ctx) })
	screen("why.txt", false, func(e *env) error {
		st, err := e.status(ctx)
		for _, g := range st.Groups {
			e.printf("--- %s\n", clean(g.Name))
			err = errors.Join(err, (&why{e, g.Name, true}).run(ctx))
		}
		return err
	})
	screen("version.json", true, func(e *env) error {
		version, err := c.Version(ctx)
		return errors.Join(err, e.printJSON(version))
	})
	screen("cluster.toml", false, func(e *env) error {
		f, err := c.Config(ctx)
		text, _ := config.Redact(f.Text)
		s.values = secretsOf(f)
		e.printf("%s", text)
		return err
	})
	for file, text := range diagnosis(ctx, c, s.texts) {
		s.texts["evidence/"+filepath.Base(file)] = text
	}
}

// copied are the answers of a witness on another machine, as they are. It may be stolen, so nothing that it says is
// rendered, names a file, or counts as a secret.
func copied(ctx context.Context, c *api.Client) map[string]string {
	texts := map[string]string{}
	for _, what := range []string{"status", "version"} {
		var answer json.RawMessage
		if err := c.Get(ctx, "/v1/"+what, &answer); err != nil {
			answer = []byte("hactl: " + err.Error())
		}
		texts[what+".json"] = string(answer) + "\n"
	}
	diagnosis(ctx, c, texts)
	return texts
}

// diagnosis adds what a node says of its machine to texts, and returns its evidence by file.
func diagnosis(ctx context.Context, c *api.Client, texts map[string]string) map[string]string {
	d, err := c.Diagnosis(ctx)
	if err != nil {
		d.Service = "hactl: " + err.Error() + "\n"
	}
	maps.Copy(texts, map[string]string{"network.txt": d.Network, "gate.txt": d.Gate, "service.txt": d.Service,
		"log.txt": d.Log})
	return d.Evidence
}

// index is the first file to read.
func (v *bundleVerb) index(cluster string, all []*source, at time.Time) string {
	var out bytes.Buffer
	e := *v.env
	e.Out, e.Color, e.Width = &out, false, 160
	host, _ := os.Hostname()
	e.printf("cluster %s at %s, collected on %s by hactl %s\n\n", cluster, timefmt.Timestamp(at), host, version)
	t := table{head: []string{"NODE", "ANSWERS", "VERSION", "DETAIL"}}
	for _, s := range all {
		answers := "no"
		if s.Answers {
			answers = "yes"
		}
		t.add(s.Name, answers, s.Version, s.Why)
	}
	e.render(t)
	e.printf("\nEach node has a folder with its own view. Its texts of hactl have the time in UTC.\n")
	return out.String()
}

// localSecrets are keys that no text should have: if one has them all the same, they are hidden there.
func (v *bundleVerb) localSecrets() (values []string) {
	if n, err := config.LoadNode(v.Config); err == nil {
		if text, err := os.ReadFile(n.TLS.GossipKey); err == nil {
			values = append(values, strings.TrimSpace(string(text)))
		}
	}
	return values
}

// secretsOf are the secrets of a configuration and of those before it, of which logs and events may still tell. A
// program may repeat one line of a value, or a login without its scheme.
func secretsOf(f api.Config) (all []string) {
	for _, c := range append(f.Former, f) {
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

// fenceSecrets are the passwords of fence devices, as far as this machine has their files.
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
