package apply

import (
	"fmt"
	"strings"
	"testing"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// A new exclusive script must not start while it is running on another node, or while its status is unknown
// (S2).
func TestNewExclusiveScriptCannotRunTwice(t *testing.T) {
	file := func(scripts ...string) config.Cluster {
		text := "name = \"lab\"\n[[group]]\nname = \"web\"\n" +
			"[[group.resource]]\nname = \"disk\"\ntype = \"systemd\"\nunit = \"disk\"\n"
		for _, r := range scripts {
			text += "[[group.resource]]\ntype = \"script\"\nstop = [\"/stop\"]\nstatus = [\"/status\"]\n" + r
		}
		c, err := config.ParseCluster("cluster.toml", []byte(text), config.Environment{})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	const db = "name = \"db\"\nstart = [\"/start\"]\n"
	twin := strings.Replace(db, "db", "twin", 1)
	runs, fails := scriptStatus{Running: true}, scriptStatus{Error: "exit status 4"}
	silent := noResponseStatuses([]resources.Spec{{Group: "web", Name: "db"}})["web/db"]
	dead := resources.Status{Failed: true, Leftovers: true, Detail: "exit status 1"}
	for name, c := range map[string]struct {
		old, next config.Cluster
		owner     string
		n2        scriptStatus
		refusal   string
	}{
		"it is stopped":          {file(), file(db), "n1", scriptStatus{}, ""},
		"it runs on a standby":   {file(), file(db), "n1", runs, "would run on two nodes"},
		"it runs on the owner":   {file(), file(db), "n2", runs, ""},
		"a new group follows it": {config.Cluster{}, file(db), "", runs, ""},
		"its status fails":       {config.Cluster{}, file(db), "", fails, "cannot verify that a new exclusive service is stopped"},
		"it needs its disk":      {file(), file(db + "depends_on = \"disk\"\n"), "n1", fails, ""},
		"it is being repaired":   {file(strings.Replace(db, "/start", "/old", 1)), file(db), "n1", fails, ""},
		"it becomes exclusive": {file(db + "exclusive = false\n"), file(db), "n1", fails, "cannot verify that a new " +
			"exclusive service is stopped"},
		"it is not for that node": {file(), file(db + "possible_owners = [\"n1\"]\n"), "n1", fails, ""},
		"that node is silent":     {file(), file(db), "n1", silent, "cannot verify that a new exclusive service is stopped"},
		"its agent fails": {file(), file(db), "n1", newScriptStatus(resources.KindOCF, dead, nil),
			"cannot verify that a new exclusive service is stopped"},
		"its script says dead":    {file(), file(db), "n1", newScriptStatus(resources.KindScript, dead, nil), ""},
		"it is a second instance": {file(twin), file(twin, db), "n1", runs, "would run on two nodes"},
		"it is renamed":           {file(twin), file(db), "n1", fails, ""},
		"it is being moved":       {file(db), file(db), "n1", runs, ""},
	} {
		st := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: c.owner}},
			Nodes: map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}, "n2": {Role: cluster.RoleMember}}}
		found := map[string][]string{}
		err := checkScriptStatuses(map[string]map[string]scriptStatus{"n1": {"web/db": {}}, "n2": {"web/db": c.n2}},
			findNewExclusiveServices(st, c.old, c.next), found)
		if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("%s: %v", name, err)
		}
		if (len(found["web"]) == 1) != c.n2.Running {
			t.Errorf("%s: found on %v", name, found)
		}
	}
}

func TestWarnUnverifiedNodes(t *testing.T) {
	newServices := map[string]newExclusiveService{"web/db": {mustRespond: []string{"n1", "n2", "n3"}}}
	unfit := newScriptStatus(resources.KindOCF, resources.Status{Ineligible: "not installed"}, nil)
	responses := map[string]map[string]scriptStatus{"n1": {"web/db": {}}, "n2": {"web/db": unfit}, "n4": {"web/db": unfit}}
	members := []string{"n1", "n2", "n3", "n4"}
	const want = "cannot verify that web/db is stopped on n2: not installed. If it is running there, it will run on " +
		"two nodes at the same time|cannot verify that web/db is stopped on n3: the node is unreachable. If it is " +
		"running there, it will run on two nodes at the same time"
	if got := strings.Join(warnUnverifiedNodes(members, responses, newServices), "|"); got != want {
		t.Errorf("got %q", got)
	}
	if got := warnUnverifiedNodes(members, responses, nil); got != nil {
		t.Errorf("nothing is new: %q", got)
	}
}
