package admin

import (
	"context"
	"strings"
	"testing"
	"time"

	"hacluster/internal/app/drift"
	"hacluster/internal/base/localsock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
	"hacluster/internal/manage/api"
)

// fakeRaft is a Raft with a fixed state.
type fakeRaft struct {
	Raft
	state cluster.State
}

func (c fakeRaft) State() cluster.State { return c.state }

func TestOnlyAdministratorsSeeSecrets(t *testing.T) {
	const text = "[[group]]\nname = \"web\"\n[[group.resource]]\nname = \"app\"\nenv = { DB_PASSWORD = \"s3cret\" }\n"
	b := &Backend{Raft: fakeRaft{state: cluster.State{ConfigText: text,
		PreviousConfigs: []cluster.PreviousConfig{{Text: text}}}}}
	for role, want := range map[localsock.Role]int{localsock.Admin: 2, localsock.Operator: 0, "": 0} {
		c, err := b.Config(api.WithCaller(context.Background(),
			api.Caller{Role: func() localsock.Role { return role }}))
		if n := strings.Count(c.Text+c.Previous[0].Text, "s3cret"); err != nil || n != want {
			t.Errorf("%q sees %d secrets, want %d, %v: %s", role, n, want, err, c.Text)
		}
	}
}

func TestMoveRequiresComparedFiles(t *testing.T) {
	const text = `name = "idm"
[[group]]
name = "web"
files = [{ paths = ["/srv"], require_match = true }]
resource = [{ name = "vip", type = "address", address = "10.0.0.5/24" }]`
	b := &Backend{Raft: fakeRaft{state: cluster.State{ConfigVersion: 1,
		ConfigText: text, Groups: map[string]cluster.GroupState{"web": {Owner: "n1"}}}}}
	for found, refused := range map[*drift.Difference]bool{
		{Group: "web", Kind: drift.Changed, Required: true}: true,
		{Group: "web", Kind: drift.NotCompared}:             true,
		{Kind: drift.NotCompared}:                           true, // The node does not respond.
		{Group: "mail", Kind: drift.NotCompared}:            false,
	} {
		b.CompareFiles = func(context.Context, string, string, string, ...string) drift.Report {
			return drift.Report{Differences: []drift.Difference{*found}}
		}
		if err := b.checkRequiredFiles(t.Context(), api.MoveRequest{Group: "web"}, "n2"); (err != nil) != refused {
			t.Errorf("%+v: %v", found, err)
		}
	}
}

func TestConfigNamesItsAuthor(t *testing.T) {
	st := clustertest.Apply(t, cluster.State{}, cluster.Proposal{Command: cluster.InitCluster{ID: "id", Cluster: "c"}})
	for i, user := range []string{"anna", "olga"} {
		st = clustertest.Apply(t, st, cluster.Proposal{At: time.Unix(int64(1e9+i), 0),
			Command: cluster.ApplyConfig{BaseVersion: st.ConfigVersion, Text: "# by " + user, Policy: &cluster.Policy{}},
			Reason:  cluster.Reason{Rule: cluster.RuleConfig, Evidence: []catalog.Message{catalog.New(catalog.RequestedBy, "user", user)}}})
	}
	c, err := (&Backend{Raft: fakeRaft{state: st}}).Config(t.Context())
	if err != nil || c.Author != "olga" || len(c.Previous) != 1 || c.Previous[0].Author != "anna" {
		t.Errorf("got %+v, %v", c, err)
	}
}
