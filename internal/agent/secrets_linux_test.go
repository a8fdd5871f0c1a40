//go:build integration

package agent

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/base/localsock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// Each command fails and prints its arguments, as a usage message or `set -x` does.
const configWithPasswords = `name = "lab"
timing = "lan"
# announce = ["/bin/old", "comment-s3cret"]
[[group]]
name = "web"
[[group.resource]]
name = "app"
type = "process"
command = ["/bin/sh", "-c", "exec sleep 1000", "process-s3cret"]
[[group.resource.probe]]
type = "script"
interval = "1s"
command = ["/bin/sh", "-c", "echo probe: $*; exit 1", "sh", "-p", "probe-s3cret"]
[[group]]
name = "dns"
announce = ["/bin/sh", "-c", "echo announce: $*; exit 1", "sh", "announce-s3cret"]
[[group.resource]]
name = "idle"
type = "process"
command = ["/bin/sleep", "1000"]
[[group]]
name = "batch"
[[group.resource]]
name = "job"
type = "script"
start = ["/bin/sh", "-c", "echo start: $*; exit 1", "sh", "--login=start-s3cret"]
stop = ["/bin/true", "stop-s3cret"]
status = ["/bin/sh", "-c", "exit 3"]
`

// The log of an agent repeats the events and the errors that this test reads.
func TestArgumentsReachOnlyAdministrators(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a")
	backend := c.leader().agent.backend
	server := api.NewServer(backend, api.Options{View: backend.View})
	read := func(role localsock.Role) string {
		ctx := api.WithCaller(t.Context(), api.Caller{Name: func() string { return "anna" },
			Role: func() localsock.Role { return role }})
		response := httptest.NewRecorder()
		for _, path := range []string{"status", "events", "incidents", "config", "view"} {
			server.ServeHTTP(response, httptest.NewRequestWithContext(ctx, "GET", "/v1/"+path, nil))
		}
		return response.Body.String()
	}
	checkViewerSees := func(want string) {
		var seen string
		c.waitFor("a viewer sees "+want, func() error {
			if seen = read(localsock.Viewer); !regexp.MustCompile(want).MatchString(seen) {
				return errors.New("not yet")
			}
			return nil
		})
		if leaks := regexp.MustCompile(`\w+-s3cret`).FindAllString(seen, -1); leaks != nil {
			slices.Sort(leaks)
			t.Errorf("a viewer sees %v", slices.Compact(leaks))
		}
	}

	c.mustWrite(api.ApplyRequest{Config: configWithPasswords})
	for _, output := range []string{"probe: -p", "output: announce:", "start: --login"} {
		checkViewerSees(output)
	}

	plan := c.mustWrite(api.ApplyRequest{Config: strings.ReplaceAll(configWithPasswords, "s3cret", "s3cret2")})
	checkViewerSees("group dns: announce")
	if strings.Contains(read(localsock.Operator), "s3cret") {
		t.Error("an operator sees a password")
	}
	if !strings.Contains(read(localsock.Admin), "stop-s3cret2") || !strings.Contains(fmt.Sprint(plan.Changes), "stop-s3cret2") {
		t.Error("an administrator does not see the arguments")
	}

	// An operator must be able to read the commands of a rolling run to continue it.
	c.mustWrite(api.StartRollingRequest{Rolling: &cluster.RollingRun{Command: []string{"sshpass", "-p", "rolling-s3cret"},
		Pre: "PASS=pre-s3cret login", Turns: []cluster.RollingTurn{{Node: "a", Step: cluster.RollingWaiting}}}})
	checkViewerSees("sshpass")
	if !strings.Contains(read(localsock.Operator), "rolling-s3cret") {
		t.Error("an operator does not see the command of the rolling run")
	}
}
