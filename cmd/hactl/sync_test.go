package main

import (
	"strings"
	"testing"
	"testing/synctest"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

func TestSyncSucceedsOnlyIfNothingIsLeft(t *testing.T) {
	uncopied, blocking := api.Reply{UncopiedPaths: []string{"/newer.xml"}}, api.Reply{BlockingFiles: []string{"/edited.xml"}}
	for _, c := range []struct {
		args       string
		needed     int       // how many syncs make the files equal
		left       api.Reply // what no sync copies
		afterwards error     // the response to the comparison after those syncs
		started    int
		code       int
		want       string
	}{
		{"--yes", 0, api.Reply{}, nil, 0, exitOK, "equal"},
		{"--yes", 1, api.Reply{}, nil, 1, exitOK, "complete"},
		{"--yes -o json", 2, api.Reply{}, nil, 2, exitOK, `"result": "succeeded"`},
		{"--yes", 9, api.Reply{}, nil, maxSyncRounds, exitFailed, "still differ: shop.war"},
		{"--yes", 1, api.Reply{}, api.Errorf(api.CodeRefused, "edit it", "per-node values"), 1, exitFailed, "edit it"},
		{"--yes", 1, blocking, nil, 1, exitOK, "still refused because of /edited.xml"},
		{"--yes /shop.war /newer.xml", 1, uncopied, nil, 1, exitFailed, "nothing of /newer.xml"},
		{"--dry-run", 1, api.Reply{}, nil, 0, exitOK, "Replaces"},
		{"", 1, api.Reply{}, nil, 0, exitUsage, "--yes"},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := cluster.Deployment{Number: 1, Upload: "0123456789abcdef", Sync: &cluster.Sync{From: "n1"},
				Files: []cluster.DeployedFile{{Name: "shop.war"}}, Result: cluster.DeploymentSucceeded}
			backend, started := healthyBackend(), 0
			backend.OnWrite = func(_ *apitest.Backend, r api.Request) (api.Reply, error) {
				if started == c.needed {
					return api.Reply{Message: "equal", Unchanged: true, UncopiedPaths: c.left.UncopiedPaths, BlockingFiles: c.left.BlockingFiles}, c.afterwards
				}
				if !r.Info().DryRun {
					started++
				}
				return api.Reply{Effects: []string{"Replaces shop.war."}, Deployment: &d, UncopiedPaths: c.left.UncopiedPaths}, nil
			}

			f := &fixture{pipe: make(pipeListener)}
			server := api.NewServer(backend, api.Options{Deployments: func() []cluster.Deployment { return []cluster.Deployment{d} }}).HTTP()
			server.ConnContext = apitest.AdminConnContext
			go server.Serve(f.pipe)
			defer server.Close()

			code := f.env().run(t.Context(), strings.Fields("sync "+c.args))
			if output := f.Out.String() + f.Err.String(); code != c.code || started != c.started || !strings.Contains(output, c.want) {
				t.Errorf("%+v: exit code %d after %d syncs:\n%s", c, code, started, output)
			}
			if strings.Contains(f.Out.String(), "complete") && len(c.left.BlockingFiles) > 0 {
				t.Errorf("%+v: the sync is called complete", c)
			}
		})
	}
}
