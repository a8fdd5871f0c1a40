package main

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

// deployAgent fails the first upload of each chunk, loses its first reply to the start, and ends a deployment after 3.1s.
type deployAgent struct {
	result cluster.DeploymentResult

	mu         sync.Mutex
	chunks     int
	received   []byte
	deployment cluster.Deployment
}

func (a *deployAgent) upload(_ context.Context, c api.Chunk) error {
	time.Sleep(300 * time.Millisecond)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.chunks++
	if a.chunks%2 == 1 {
		return api.Errorf(api.CodeNotReady, "", "cannot connect to n2")
	}
	a.received = append(a.received[:c.Offset], c.Data...)
	return nil
}

func (a *deployAgent) write(b *apitest.Backend, r api.Request) (api.Reply, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	req := r.(api.DeployRequest)
	d := cluster.Deployment{Number: 1, Upload: "0123456789abcdef", Group: "web", Resource: "tomcat", Files: req.Files}
	if req.DryRun || a.deployment.Number != 0 {
		return api.Reply{Message: "accepted", Effects: []string{"Replaces idm.war."}, Deployment: &d}, nil
	}

	a.deployment = d
	a.deployment.Result, a.deployment.Failure = a.result, catalog.Quote("java.sql.SQLException")
	b.Update(func(s *api.Status) {
		s.Rolling = &api.RollingStatus{RollingRun: cluster.RollingRun{Deployment: &d,
			Turns: []cluster.RollingTurn{{Node: "n2", Step: cluster.RollingInstalling}}}}
	})
	time.AfterFunc(3100*time.Millisecond, func() { b.Update(func(s *api.Status) { s.Rolling = nil }) })
	return api.Reply{}, api.Errorf(api.CodeTimeout, "", "the leader has changed")
}

func (a *deployAgent) list() []cluster.Deployment {
	a.mu.Lock()
	defer a.mu.Unlock()
	return []cluster.Deployment{a.deployment}
}

func TestDeploy(t *testing.T) {
	var war bytes.Buffer
	archive := zip.NewWriter(&war)
	entry, _ := archive.CreateHeader(&zip.FileHeader{Name: "index.html"})
	entry.Write(make([]byte, 2*api.ChunkBytes))
	t.Chdir(t.TempDir())
	if err := errors.Join(archive.Close(), os.WriteFile("idm.war", war.Bytes(), 0o600), os.WriteFile("cut.war", war.Bytes()[:99], 0o600),
		os.WriteFile("key.pem", nil, 0o600)); err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		args    string
		result  cluster.DeploymentResult
		code    int
		uploads bool
		want    string
	}{
		{"idm.war --yes", cluster.DeploymentSucceeded, exitOK, true, "% of 2 MB"},
		{"idm.war --yes -o json", cluster.DeploymentSucceeded, exitOK, true, `"result": "succeeded"`},
		{"idm.war --yes", cluster.DeploymentRolledBack, exitFailed, true, "java.sql.SQLException"},
		{"idm.war --yes -o json", cluster.DeploymentRolledBack, exitFailed, true, `"code":"rolled-back"`},
		{"idm.war --yes --no-rollback", cluster.DeploymentFailed, exitFailed, true, "hactl deploy --rollback"},
		{"idm.war --yes --no-rollback -o json", cluster.DeploymentFailed, exitFailed, true, `"code":"failed"`},
		{"idm.war --yes", "", exitFailed, true, "continues in the cluster"},
		{"idm.war --dry-run", "", exitOK, false, databaseNote},
		{"idm.war", "", exitUsage, false, "--yes"},
		{"cut.war --yes", "", exitFailed, false, "not a valid WAR"},
		{"key.pem --yes", "", exitFailed, false, "--to PATH"},
		{"idm.war key.pem --to a.war --to conf/ --dry-run", "", exitOK, false, "Replaces"},
		{"idm.war --rollback", "", exitUsage, false, "cannot be combined"},
	} {
		synctest.Test(t, func(t *testing.T) {
			agent, backend := &deployAgent{result: c.result}, healthyBackend()
			backend.OnWrite = agent.write
			f := &fixture{pipe: make(pipeListener)}
			uploadDuringFailover := func(ctx context.Context, chunk api.Chunk) error {
				backend.Update(func(s *api.Status) { s.Groups[0].Epoch++ })
				return agent.upload(ctx, chunk)
			}
			server := api.NewServer(backend, api.Options{Upload: uploadDuringFailover, Deployments: agent.list}).HTTP()
			server.ConnContext = apitest.AdminConnContext
			go server.Serve(f.pipe)
			defer server.Close()

			ctx, interrupt := context.WithCancel(t.Context())
			defer time.AfterFunc(8100*time.Millisecond, interrupt).Stop()
			e := f.env()
			e.PollInterval = 170 * time.Millisecond
			code := e.run(ctx, strings.Fields("deploy "+c.args))
			output := f.Out.String() + f.Err.String()
			if code != c.code || !strings.Contains(output, c.want) || bytes.Equal(agent.received, war.Bytes()) != c.uploads {
				t.Errorf("%s: exit code %d after %d bytes:\n%s", c.args, code, len(agent.received), output)
			}
			if strings.Contains(output, `"moves"`) {
				t.Errorf("%s: a failover before the deployment is reported as its move:\n%s", c.args, output)
			}
		})
	}
}

func TestListedRollbackLacksTheChecksumOfTheRemovedFile(t *testing.T) {
	deployed := cluster.Deployment{Number: 1, Files: []cluster.DeployedFile{{Name: "shop.war", SHA256: "0123abcd"}}}
	undone := cluster.Deployment{Number: 2, Files: deployed.Files, Reverts: true}
	f := &fixture{pipe: make(pipeListener)}
	server := api.NewServer(healthyBackend(), api.Options{Deployments: func() []cluster.Deployment { return []cluster.Deployment{deployed, undone} }}).HTTP()
	server.ConnContext = apitest.AdminConnContext
	go server.Serve(f.pipe)
	defer server.Close()

	code := f.env().run(t.Context(), []string{"deploy", "--list"})
	if out := f.Out.String(); code != exitOK || strings.Count(out, "shop.war") != 2 || strings.Count(out, "0123abcd") != 1 {
		t.Errorf("exit code %d:\n%s%s", code, out, f.Err.String())
	}
}

func TestDeployWarnsOfUnreachableDependency(t *testing.T) {
	st := api.Status{Incidents: []incident.Description{{Code: catalog.DependencyUnreachable, Subject: incident.Subject{Group: "web"},
		CauseMessage: catalog.New(catalog.DependencyDown).With(catalog.Quote("db1:5432"))}}}
	if got := warnDependencyUnreachable(st, "web"); len(got) != 1 || !strings.Contains(got[0], "db1:5432 is unreachable") {
		t.Errorf("the affected group gets %q", got)
	}
	if got := warnDependencyUnreachable(st, "other"); len(got) != 0 {
		t.Errorf("another group gets %q", got)
	}
}
