package drift

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident/incidenttest"
)

const serverXML = `<?xml version="1.0" encoding="ISO-8859-1"?>
<Server port="8005"><Service name="Catalina">
  <Connector port="8080"/> <Connector port="PORT" secret="SECRET" protocol="AJP/1.3"/>
  <Engine name="Catalina" jvmRoute="ROUTE"/>
</Service></Server>`

func parseEntries(name string, text []byte, private bool) ([]Entry, bool) {
	return (&entryParser{private: private}).parse(name, text)
}

// node is a test node whose root is a temporary directory.
type node struct {
	name, dir  string
	state      *cluster.State // shared by the nodes
	table      Files
	detector   *Detector
	peers      map[string]*node
	installed  []installation.Installation
	uncompared []Omission
	foundData  []string

	process Process
	mounts  []proc.Mount
}

func (n *node) path(name string) string { return filepath.Join(n.dir, name) }

func (n *node) State() (cluster.State, bool) { return *n.state, true }

// Destinations takes the name of an upload for its only destination.
func (n *node) Destinations(upload string) []string { return []string{n.path(upload)} }

// start replaces the detector, as a restart of the agent does.
func (n *node) start(t testing.TB, previous cluster.State) {
	n.detector = New(Config{Ctx: t.Context(), Node: n.name, Cluster: n, OnChange: func() {},
		Log: slog.New(slog.DiscardHandler), ChecksumFile: n.dir + "-checksums.json", HistoryFile: n.path("history.json"),
		ListUncompared: func(context.Context, string, []installation.Installation) ([]Omission, error) {
			return n.uncompared, nil
		},
		FoundData:     func(string) []string { return n.foundData },
		FindProcess:   func(context.Context, string, string) (Process, error) { return n.process, nil },
		Mounts:        func() ([]proc.Mount, error) { return n.mounts, nil },
		NodeNames:     func() []string { return []string{"n1", "n2", "192.0.2.1", "192.0.2.2"} },
		Installations: func(context.Context, string) ([]installation.Installation, error) { return n.installed, nil },
		FileSystem:    func(context.Context, string) (servicefs.FS, error) { return servicefs.FS{}, nil }})
	n.detector.LoadHistory(previous)
	n.detector.Configure(1, map[string][]Files{"idm": {n.table}})
	n.detector.Observe(n.state)
}

// QueryFiles calls a peer directly, and translates paths between the two root directories.
func (n *node) QueryFiles(ctx context.Context, to string, req Request) (Response, error) {
	peer := n.peers[to]
	if peer == nil {
		return Response{}, errors.New("no route")
	}
	return transmit(peer.detector.HandleRequest(ctx, n.name, transmit(req, n, peer)), peer, n), nil
}

func transmit[T any](message T, from, to *node) (received T) {
	quote := func(dir string) string { return strings.ReplaceAll(dir, `\`, `\\`) }
	text, err := json.Marshal(message)
	translated := strings.ReplaceAll(string(text), quote(from.dir), quote(to.dir))
	if err := errors.Join(err, json.Unmarshal([]byte(translated), &received)); err != nil {
		panic(err)
	}
	return received
}

// worldReadableDir returns a temporary directory that all users can enter. t.TempDir and TMPDIR may be
// restricted.
func worldReadableDir(t testing.TB) string {
	if runtime.GOOS == "windows" {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp("/tmp", "drift")
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := errors.Join(err, os.Chmod(dir, 0o755)); err != nil {
		t.Fatal(err)
	}
	return dir
}

// newPair returns an owner n1 and a standby n2 with matching files.
func newPair(t testing.TB, files Files) (n1, n2 *node) {
	t.Helper()
	nodes := map[string]*node{"n1": {dir: worldReadableDir(t)}, "n2": {dir: worldReadableDir(t)}}
	state := &cluster.State{
		Nodes:  map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}, "n2": {Role: cluster.RoleMember}},
		Groups: map[string]cluster.GroupState{"idm": {Owner: "n1"}},
	}
	for name, n := range nodes {
		here := files
		here.Paths = nil
		for _, p := range files.Paths {
			here.Paths = append(here.Paths, filepath.Join(n.dir, p))
		}
		n.name, n.state, n.table, n.peers = name, state, here, nodes
		n.start(t, cluster.State{})
		n.write(t, "conf/server.xml", strings.NewReplacer("PORT", "8009", "ROUTE", name, "SECRET", "x").Replace(serverXML))
		n.write(t, "conf/idm.properties", "# of "+name+"\ndb.url = jdbc:db\ndb.password=x\nnode=id_"+name+"\n")
		n.write(t, "webapps/idm.war", "PK\x00\x01")
		n.write(t, "webapps/log.txt", "log_"+name)
	}
	return nodes["n1"], nodes["n2"]
}

func (n *node) write(t testing.TB, name, text string) {
	t.Helper()
	file := filepath.Join(n.dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o644)); err != nil {
		t.Fatal(err)
	}
}

func (n *node) scan(t *testing.T) (lines []string) {
	t.Helper()
	for _, d := range n.detector.Scan(t.Context()).Differences {
		file, _ := filepath.Rel(n.dir, d.File)
		file = filepath.ToSlash(file)
		lines = append(lines, strings.TrimSpace(strings.Join([]string{file, string(d.Kind), d.Key, d.NodeValue, d.OwnerValue}, " ")))
	}
	return lines
}

var testFiles = Files{Paths: []string{"conf", "webapps"}, Except: []string{"*.txt"}, Require: true,
	Differ: []Selector{{"server.xml", "//Engine/@jvmRoute"}, {"idm.properties", "node"}}}

func TestDifferencesNameFileAndKey(t *testing.T) {
	for name, c := range map[string]struct {
		change func(owner, standby *node)
		want   []string
	}{
		"nothing": {func(*node, *node) {}, nil},
		"an attribute": {func(_, s *node) {
			s.write(t, "conf/server.xml", strings.NewReplacer("PORT", "8019", "ROUTE", "n2", "SECRET", "x").Replace(serverXML))
		}, []string{"conf/server.xml changed /Server/Service/Connector[2]/@port 8019 8009"}},
		"a secret": {func(_, s *node) {
			s.write(t, "conf/server.xml", strings.NewReplacer("PORT", "8009", "ROUTE", "n2", "SECRET", "y").Replace(serverXML))
		}, []string{"conf/server.xml changed /Server/Service/Connector[2]/@secret (hidden) (hidden)"}},
		"per-node value is equal": {func(_, s *node) {
			s.write(t, "conf/server.xml", strings.NewReplacer("PORT", "8009", "ROUTE", "n1", "SECRET", "x").Replace(serverXML))
		}, []string{"conf/server.xml equal /Server/Service/Engine/@jvmRoute"}},
		"extra property": {func(o, _ *node) {
			o.write(t, "conf/idm.properties", "db.url=jdbc:db\ndb.password=x\nnode=id_n1\nmail = \\\n  on\n")
		}, []string{"conf/idm.properties changed mail  on"}},
		"another web application": {func(o, _ *node) { o.write(t, "webapps/idm.war", "PK\x00\x02") },
			[]string{"webapps/idm.war changed"}},
		"missing and extra files": {func(o, s *node) {
			o.write(t, "webapps/new.war", "PK\x00")
			s.write(t, "webapps/old.war", "PK\x00")
		}, []string{"webapps/new.war missing", "webapps/old.war extra"}},
		"shifted lines": {func(o, s *node) {
			o.write(t, "conf/setenv.sh", "a\nb\nc\nd")
			s.write(t, "conf/setenv.sh", "a\nc\nd")
		}, []string{"conf/setenv.sh changed line 2 c b"}},
	} {
		t.Run(name, func(t *testing.T) {
			if runtime.GOOS == "windows" && (name == "extra property" || name == "shifted lines") {
				t.Skip("every file counts as private there, and its values are hidden")
			}
			owner, standby := newPair(t, testFiles)
			if got := standby.scan(t); len(got) > 0 {
				t.Fatalf("at the beginning: %q", got)
			}
			c.change(owner, standby)
			for _, n := range []*node{owner, standby} { // The change may fall within one tick of the file system's clock.
				n.detector.findGroup("idm").reader.cache = nil
			}
			if d := cmp.Diff(c.want, standby.scan(t)); d != "" {
				t.Error(d)
			}
			if got := owner.scan(t); len(got) > 0 {
				t.Errorf("the owner differs from itself: %q", got)
			}
		})
	}
}

// Users who can view differences are not necessarily root.
func TestSecretsAreNotShown(t *testing.T) {
	const word = "GEHEIM"
	for name, text := range map[string]string{
		"context.xml":    `<Context><Environment name="ldapPassword" value="GEHEIM" type="java.lang.String"/></Context>`,
		"entry.xml":      `<properties><entry key="db.password">GEHEIM</entry></properties>`,
		"property.xml":   `<configuration><property><name>password</name><value>GEHEIM</value></property></configuration>`,
		"idm.properties": "encryption_key_v2=GEHEIM\nconnection=Server=db;Pwd=GEHEIM;",
		"key.pem":        "-----BEGIN PRIVATE KEY-----\nGEHEIM\n-----END PRIVATE KEY-----\n",
		"idm.yaml":       "password: |\n  GEHEIM\n",
		"netrc":          "machine db login idm password GEHEIM",
	} {
		if all, _ := parseEntries(name, []byte(text), false); len(all) == 0 || strings.Contains(fmt.Sprint(all), word) {
			t.Errorf("%s: %+v", name, all)
		}
	}
	for name, text := range map[string]string{"htpasswd": "root:GEHEIM", "password.txt": "GEHEIM",
		"idm.properties": "x=GEHEIM", "server.xml": `<Server><Listener port="8005" x="GEHEIM">GEHEIM</Listener></Server>`,
		"ajp.xml": `<Server><Connector port="8005" secret="${ajp.secret}" x="GEHEIM"/></Server>`} {
		all, _ := parseEntries(name, []byte(text), true)
		if said := fmt.Sprint(all); len(all) == 0 || strings.Contains(said, word) ||
			strings.Contains(text, "8005") && !strings.Contains(said, "8005") {
			t.Errorf("%s, which not everybody may read: %+v", name, all)
		}
	}
}

// All connectors have the same element name, but only one is bound to the node's address.
func TestSelectorMatchesPosition(t *testing.T) {
	const second = "/Server/Service/Connector[2]/@address"
	for path, want := range map[string]bool{"//Connector[2]/@address": true, second: true, "//Connector/@address": true,
		"//Connector[3]/@address": false} {
		if got := (Selector{"server.xml", path}).matches("/etc/tomcat10/server.xml", second); got != want {
			t.Errorf("%s: %v", path, got)
		}
	}
}

func TestWarningNeedsTwoScans(t *testing.T) {
	owner, standby := newPair(t, testFiles)
	owner.write(t, "webapps/new.war", "PK\x00")
	standby.scan(t)
	if got := incidenttest.Lines(t, standby.detector.Conditions()); len(got) > 0 {
		t.Errorf("warnings after one scan = %q, want none", got)
	}
	standby.scan(t)
	if got := incidenttest.Lines(t, standby.detector.Conditions()); len(got) != 1 || !strings.Contains(got[0], "new.war") ||
		!strings.Contains(got[0], "those on n1") {
		t.Errorf("unexpected result %q", got)
	}
	standby.write(t, "webapps/new.war", "PK\x00")
	standby.scan(t)
	if got := incidenttest.Lines(t, standby.detector.Conditions()); len(got) > 0 {
		t.Errorf("warnings after the fix = %q, want none", got)
	}
}

func TestUnreachableOwnerIsReported(t *testing.T) {
	_, standby := newPair(t, testFiles)
	standby.peers = nil
	if got := standby.detector.Scan(t.Context()).Differences; len(got) != 1 || !strings.Contains(got[0].Text(), "no route") {
		t.Errorf("unexpected result %+v", got)
	}
}

// A drain queries every member, including those that cannot own the group.
func TestCompareIgnoresUnconfiguredGroup(t *testing.T) {
	_, other := newPair(t, testFiles)
	other.detector.Configure(2, nil)
	if got := other.detector.Compare(t.Context(), "idm", "").Differences; got != nil {
		t.Errorf("unexpected result %+v", got)
	}
}

func TestPathMissingOnBothNodesIsReported(t *testing.T) {
	owner, standby := newPair(t, Files{Paths: []string{"etc/tomcat", "webaps/*.war", "webapps/*.jar", "lib"}})
	owner.write(t, "lib/a.jar", "")
	want := []string{"etc/tomcat nowhere", "lib/a.jar missing", "webaps/*.war nowhere"}
	if got := standby.scan(t); !slices.Equal(got, want) {
		t.Errorf("unexpected result %q", got)
	}
}

func TestExceptAppliesToGlobMatches(t *testing.T) {
	_, standby := newPair(t, Files{Paths: []string{"webapps/*"}, Except: []string{"*.txt"}})
	if got := standby.scan(t); len(got) > 0 {
		t.Errorf("unexpected result %q", got)
	}
}

func TestSymlinkDoesNotLeakPrivateKey(t *testing.T) {
	owner, _ := newPair(t, testFiles)
	owner.write(t, "key.pem", "-----BEGIN PRIVATE KEY-----\nGEHEIM\n")
	link := filepath.Join(owner.dir, "conf", "x.properties")
	made := os.Symlink(filepath.Join(owner.dir, "key.pem"), link)
	if _, err := os.Lstat(link); err != nil { // Wine reports success without creating the link.
		if runtime.GOOS == "windows" {
			t.Skip("a link needs a privilege there")
		}
		t.Fatal(made, err)
	}
	owner.scan(t)
	a := owner.detector.HandleRequest(t.Context(), "n2", Request{Group: "idm", File: link, Key: FileID{Name: link}.key()})
	if len(a.Entries) == 0 || strings.Contains(fmt.Sprint(a), "GEHEIM") {
		t.Errorf("unexpected result %+v", a.Entries)
	}
}

func TestOnlyConfiguredFilesAreServed(t *testing.T) {
	owner, _ := newPair(t, testFiles)
	owner.write(t, "key.pem", "x")
	owner.scan(t)
	req := Request{Group: "idm", File: filepath.Join(owner.dir, "key.pem")}
	req.Key = FileID{Name: req.File}.key()
	if a := owner.detector.HandleRequest(t.Context(), "n2", req); len(a.Entries) > 0 {
		t.Errorf("unexpected result %+v", a)
	}
}

// The service may control the file, and the OOM killer would kill every other process before the agent.
func TestXMLKeyMemoryIsBounded(t *testing.T) {
	for _, name := range []int{1000, 20_000} {
		root := strings.Repeat("x", name)
		text := "<" + root + ">" + strings.Repeat("<a/>", 2*50_000*1000/name) + "</" + root + ">"
		// Redaction does not affect the keys, and would take many seconds for this input.
		all, _ := (&entryParser{checksumsOnly: true}).parse("a.xml", []byte(text))
		size := 0
		for _, p := range all {
			size += len(p.Key)
		}
		if size > 1<<20 {
			t.Errorf("element name of %d bytes: keys take %d bytes, want at most 1 MiB", name, size)
		}
	}
}

func FuzzParts(f *testing.F) {
	f.Add("server.xml", []byte(serverXML))
	f.Add("a.properties", []byte("a=b\nc : d\\\n e\n#x"))
	f.Add("a.xml", []byte(strings.Repeat("<a>", 1000)))
	f.Add("setenv.sh", []byte("JAVA_OPTS=-Xmx2g\r\n"))
	f.Fuzz(func(t *testing.T, name string, text []byte) {
		all, _ := parseEntries(name, text, false)
		for _, p := range all {
			if len([]rune(p.Display)) > maxDisplayRunes || p.Sum == "" {
				t.Fatalf("unexpected result %+v", p)
			}
		}
	})
}

func TestGroupWithoutKnownFilesSaysSoAndBlocksNothing(t *testing.T) {
	_, n2 := newPair(t, Files{})
	n2.uncompared = []Omission{{"the files of resource jetty", "their location is unknown"}}
	n2.detector.Scan(t.Context())
	if c := n2.detector.FileReport("idm").Peers["n1"]; len(c.Omitted) != 1 || len(c.Behind) > 0 || c.Error != "" {
		t.Errorf("the result is %+v", c)
	}
}
