package admin

import (
	"errors"
	"strings"
	"testing"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

func TestUnknownNameErrorListsKnownNames(t *testing.T) {
	st := cluster.State{Nodes: map[string]cluster.NodeState{"n1": {}, "n2": {}},
		Groups: map[string]cluster.GroupState{"idm": {}},
		Policy: cluster.Policy{Groups: []cluster.GroupPolicy{{Name: "idm",
			Resources: []cluster.ResourcePolicy{{Name: "tomcat"}, {Name: "vip"}}}}}}
	for _, c := range []struct {
		req        api.Names
		want, hint string // empty if the request is accepted
	}{
		{req: api.Names{}},
		{req: api.Names{Group: "idm", Node: "n2", Resource: "vip"}},
		{api.Names{Group: "web"}, `group "web" does not exist`, "available groups: idm"},
		{api.Names{Group: "idn", Node: "n1"}, `group "idn" does not exist`, `did you mean "idm"? available groups: idm`},
		{api.Names{Node: "tomcat1"}, `node "tomcat1" does not exist`, "available nodes: n1, n2"},
		{api.Names{Group: "idm", Resource: "tomcta"}, `resource "tomcta" does not exist`,
			`did you mean "tomcat"? available resources: tomcat, vip`},
	} {
		err, got := checkNamesExist(st, c.req), &api.Error{}
		if errors.As(err, &got) != (c.want != "") || got.Message != c.want || got.Hint != c.hint {
			t.Errorf("%+v: %v; %s", c.req, err, got.Hint)
		}
	}
}

// Three of four nodes vote. The fourth can be removed no matter which nodes are down.
func TestRemovingNonVoterKeepsQuorum(t *testing.T) {
	st := api.Status{Quorum: api.Quorum{Voters: 3, Alive: 2, Needed: 2},
		Nodes: []api.NodeStatus{{Name: "n1", Voter: true}, {Name: "late", Voter: true, State: "down"}, {Name: "n4"}}}
	for node, want := range map[string]bool{"n1": true, "late": false, "n4": false} {
		if got := removalLosesQuorum(quorumForRemoval(st, node)); got != want {
			t.Errorf("without %s the others have no majority: %t", node, got)
		}
	}
	if hint := removalAdvice("n4", true, quorumForRemoval(st, "n4")); !strings.Contains(hint, "then stop had on the node") {
		t.Error(hint)
	}
}

// Stopping one of two voters before its removal would lose quorum, and with it the ability to remove the
// node.
func TestRemovalAdviceKeepsNeededVoterRunning(t *testing.T) {
	two, three := api.Quorum{Voters: 2, Alive: 2, Needed: 2}, api.Quorum{Voters: 3, Alive: 3, Needed: 2}
	for _, c := range []struct {
		q    api.Quorum
		want string
	}{
		{three, "run `hactl node drain n2 --wait`, then stop had on the node"},
		{two, "run `hactl node drain n2 --wait`, then run the command again with --force while the node is up"},
		{api.Quorum{Voters: 3, Alive: 2, Needed: 2}, "first start or remove a node that is down"},
		{api.Quorum{Voters: 4, Alive: 3, Needed: 3}, "while the node is up"},
	} {
		if hint := removalAdvice("n2", true, c.q); !strings.Contains(hint, c.want) {
			t.Errorf("%+v: %s", c.q, hint)
		}
	}
}
