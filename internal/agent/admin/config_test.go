package admin

import (
	"context"
	"strings"
	"testing"

	"hacluster/internal/app/drift"
	"hacluster/internal/base/localsock"
	"hacluster/internal/core/cluster"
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
