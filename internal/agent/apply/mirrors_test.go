package apply

import (
	"context"
	"errors"
	"strings"
	"testing"

	"hacluster/internal/agent/mirror"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// Without its other options, the advised command would mirror the directories that the administrator wants to keep local.
func TestAdviceToChooseASourceRepeatsTheWholeDeclaration(t *testing.T) {
	parse := func(data string) config.Cluster {
		c, err := config.ParseCluster("", []byte("name = \"prod\"\n[[group]]\nname = \"web\"\nstandby = \"cold\"\n"+data+
			"\n[[group.resource]]\nname = \"shop\"\ntype = \"systemd\"\nunit = \"shop.service\"\n"), config.Environment{})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	old := parse(`local_data = ["/srv/earlier"]`)
	next := parse("mirrored_data = [\"/srv/a\", \"/srv/b\"]\nshared_data = [\"/mnt/c\"]\nlocal_data = [\"/srv/earlier\", \"/srv/a/logs\"]")
	st := cluster.State{Nodes: map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}, "n2": {Role: cluster.RoleMember}}}
	l := Leader{CheckMirror: func(context.Context, string, mirror.CheckRequest) (mirror.CheckResult, error) {
		return mirror.CheckResult{NewestFiles: []mirror.FileStamp{{Path: []byte("upload")}}, Lacked: "upload"}, nil
	}}

	err := l.checkMirrors(t.Context(), st, old, next, "", &preflightResult{})
	const want = "`hactl group data web --mirrored /srv/a --mirrored /srv/b --shared /mnt/c --local /srv/a/logs --from n2`"
	if refusal, ok := errors.AsType[*api.Error](err); !ok || !strings.Contains(refusal.Hint, want) {
		t.Errorf("got %#v, want the advice %s", err, want)
	}
}
