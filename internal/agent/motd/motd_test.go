package motd

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/notify"
)

// newState returns a cluster in which n1 owns the group web.
func newState(open ...incident.Condition) cluster.State {
	st := cluster.State{
		Cluster: "idm",
		Nodes:   map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}, "n2": {Role: cluster.RoleMember}, "w": {Role: cluster.RoleWitness}},
		Groups:  map[string]cluster.GroupState{"web": {Owner: "n1"}},
		Policy:  cluster.Policy{Groups: []cluster.GroupPolicy{{Name: "web", Resources: []cluster.ResourcePolicy{{Name: "tomcat"}}}}},
	}
	for i, c := range open {
		st.Incidents.Open = append(st.Incidents.Open, incident.Incident{ID: uint64(i + 1), Condition: c})
	}
	return st
}

func TestMessage(t *testing.T) {
	web := incident.Subject{Group: "web"}
	nodeDown := incident.New(catalog.NodeDown, incident.Subject{Node: "n2"})
	noStandby := incident.New(catalog.NoStandby, web)
	noStandby.Cause = catalog.Message{}.With(catalog.New(catalog.NodeIsUnreachable, "node", "n2"))
	outage := incident.New(catalog.GroupDown, web, "owner", "n1")
	withGroup := func(gs cluster.GroupState) cluster.State {
		st := newState()
		st.Groups["web"] = gs
		return st
	}
	withAdmin := func(admin cluster.Admin) cluster.State {
		st := newState()
		st.Nodes["n2"] = cluster.NodeState{Role: cluster.RoleMember, Admin: admin}
		return st
	}
	patched := withAdmin(cluster.AdminDrain)
	patched.Rolling = &cluster.RollingRun{Patch: &cluster.Patch{}, Turns: []cluster.RollingTurn{{Node: "n2", Step: cluster.RollingRunning}}}
	inMaintenance := newState()
	inMaintenance.Maintenance = cluster.Maintenances{{Reason: "secret"}, {Scope: cluster.Scope{Node: "n2"}}}
	many := newState()
	for _, name := range []string{"a", "b", "c"} {
		many.Policy.Groups = append(many.Policy.Groups, cluster.GroupPolicy{Name: name})
	}

	for _, c := range []struct {
		name, node string
		state      cluster.State
		lines      int
		want       string // a regular expression
	}{
		{"owner", "n1", newState(), 1, "ACTIVE .* web"},
		{"standby", "n2", newState(), 1, `STANDBY of web\. The active node is n1\.`},
		{"paused", "n2", withAdmin(cluster.AdminPaused), 2, "PAUSED"},
		{"drained", "n2", withAdmin(cluster.AdminDrain), 2, "DRAINED"},
		{"another node is drained", "n1", withAdmin(cluster.AdminDrain), 1, "ACTIVE"},
		{"patched", "n2", patched, 2, "being patched"},
		{"maintenance mode, without its reason", "n1", inMaintenance, 2, `mode is on for the cluster, node n2\.\n$`},
		{"witness", "w", newState(), 1, "WITNESS"},
		{"offline", "n1", withGroup(cluster.GroupState{Owner: "n1", Offline: true}), 1, "OFFLINE"},
		{"no owner", "n1", withGroup(cluster.GroupState{}), 1, "no active node"},
		{"many groups", "n1", many, 1, "1 of the 4"},
		{"a cause and its effect count once", "n1", newState(noStandby, nodeDown), 2, `WARNING: node n2 is down\. Run`},
		{"an outage comes first, and the group does not run", "n2", newState(incident.New(catalog.NodeDown, incident.Subject{Node: "w"}), outage), 2,
			`active node is n1\.\n.*CRITICAL: group web is down on n1 \(1 of 2`},
	} {
		got := Message(c.state, c.node, time.Now())
		if !regexp.MustCompile(c.want).MatchString(got) || strings.Count(got, "\n") != c.lines {
			t.Errorf("%s: want %d lines that match %q, got:\n%s", c.name, c.lines, c.want, got)
		}
	}
}

func TestMessageWithoutState(t *testing.T) {
	for name, c := range map[string]struct {
		quorum     notify.QuorumStatus
		isStarting bool
		want       string
	}{
		"no quorum":   {notify.QuorumStatus{}, false, "CRITICAL"},
		"starting":    {notify.QuorumStatus{}, true, "WARNING"},
		"catching up": {notify.QuorumStatus{HasQuorum: true}, false, "WARNING"},
		"removed":     {notify.QuorumStatus{Removed: true}, false, "WARNING"},
	} {
		if got := MessageWithoutState(c.quorum, c.isStarting); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s", name, got)
		}
	}
}

// Whatever the arguments of an incident are, only configured names appear. Informational incidents do not appear at all.
func TestMessageHasNoForeignText(t *testing.T) {
	const foreign = "secret\x1b[2J\n"
	for _, kind := range catalog.Kinds() {
		c := incident.Condition{Code: kind.Code, Args: catalog.Args{},
			Subject: incident.Subject{Node: foreign, Group: foreign, Resource: foreign, Name: foreign}}
		for _, placeholder := range regexp.MustCompile(`\{(\w+)`).FindAllStringSubmatch(kind.Summary, -1) {
			c.Args[placeholder[1]] = foreign
		}
		wantLines := 2
		if kind.Severity == catalog.Info {
			wantLines = 1
		}
		got := Message(newState(c), "n1", time.Now())
		if strings.Contains(got, "secret") || strings.Count(got, "\n") != wantLines {
			t.Errorf("%s: %q", kind.Code, got)
		}
	}
}

func TestFileIsReplacedOnlyIfItChanges(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "motd.d")
	file := filepath.Join(dir, "had")
	write := func(message string) os.FileInfo {
		t.Helper()
		if err := Write(file, message); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(file); string(got) != message {
			t.Fatalf("got %q, %v", got, err)
		}
		f, err := os.Open(file)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		info, err := f.Stat() // Unlike os.Stat, this reads the file's identity immediately on Windows.
		if err != nil {
			t.Fatal(err)
		}
		return info
	}
	first := write("one\n")
	if !os.SameFile(first, write("one\n")) {
		t.Error("the same message was written again")
	}
	if os.SameFile(first, write("two\n")) {
		t.Error("the file was changed in place")
	}

	// An agent was killed in the middle of an update.
	if err := os.WriteFile(file+tempSuffix, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Remove(file); err != nil {
		t.Fatal(err)
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}
