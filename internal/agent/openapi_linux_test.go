//go:build integration

package agent

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"

	"hacluster/internal/app/httpd/httpdtest"
	"hacluster/internal/base/localsock"
	"hacluster/internal/base/secret"
	"hacluster/internal/base/testutil"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/pki"
	"hacluster/internal/peer/transport"
	"hacluster/raft/votes"
)

// This test calls every operation of docs/schemas/openapi.json on a real cluster, and validates the requests and the
// responses. Each operation must succeed at least once and fail at least once.
func TestResponsesMatchOpenAPI(t *testing.T) {
	t.Parallel()
	c := startClusterWith(t, func(m *testNode) {
		if m.name == "a" {
			m.cfg.Console.Listen = []string{m.cfg.Addresses[0] + ":7403"}
		}
	}, "a", "b", "w")
	a := newAPIChecker(t, c)

	a.mustSucceed("POST /v1/config", api.ApplyRequest{Config: configWithAllFeatures(t, c)})
	a.mustFail("POST /v1/config", api.ApplyRequest{Config: "name = 1"}, http.StatusBadRequest)
	owner := c.waitOnline("", 0).node
	a.names = map[string]string{"group": "web", "resource": "svc", "node": otherMember(owner), "user": "anna", "file": "dump"}
	a.addUser()
	a.backUpAndRestore()
	a.mustSucceed("POST /v1/tokens", api.TokenRequest{})
	token, err := pki.ParseToken(c.newToken(cluster.RoleMember))
	if err != nil {
		t.Fatal(err)
	}
	a.names["token"] = token.ID
	a.mustSucceed("DELETE /v1/tokens/{token}", nil)
	a.mustFail("DELETE /v1/tokens/{token}", nil, http.StatusNotFound)

	// Both nodes respond to the health check, one with 200 and one with 503.
	const health = "GET /v1/groups/{group}/health"
	a.via(owner).mustSucceed(health, nil)
	a.via(otherMember(owner)).mustFail(health, nil, http.StatusServiceUnavailable)

	// A crash and a switchover fill the events, the incidents and the history of the group.
	c.kill(c.starts()[0].pid)
	c.waitOnline(owner, 0)
	a.mustSucceed("POST /v1/groups/{group}/move", api.MoveRequest{})
	c.waitOnline(otherMember(owner), 0)
	a.names["node"] = owner
	saveDiagnosticsFile(c.nodes[owner], "dump")
	a.mustSucceed("POST /v1/groups/{group}/move", api.MoveRequest{At: time.Now().Add(time.Hour)})
	a.mustSucceed("POST /v1/maintenance/on", api.MaintenanceRequest{Node: owner, For: time.Hour, Reason: "backup"})
	a.readEverything()
	a.mustSucceed("POST /v1/maintenance/off", api.MaintenanceRequest{Node: owner})
	a.mustSucceed("DELETE /v1/groups/{group}/move", nil)
	a.mustSucceed("POST /v1/nodes/{node}/balancer", api.BalancerRequest{Action: "drain", DryRun: true})
	a.mustSucceed("POST /v1/notify/test", nil)
	a.mustSucceed("POST /v1/fence/check", nil)
	a.dryRunFencing()
	a.uploadAndPlanDeployment()
	a.dryRunTheRest("DELETE /v1/nodes/{node}", "POST /v1/rolling", "POST /v1/rolling/turn", "DELETE /v1/rolling",
		"POST /v1/witness")
	a.checkRollingRun(owner)
	a.joinAndRemoveNode()

	// A node that is down adds warnings and incidents to the responses.
	c.nodes["w"].stop()
	c.waitForNodeState("w", "down", "")
	a.readEverything()
	a.checkEventStream()
	a.failEverything()

	// A witness store requires a cluster without a witness node.
	c.mustWrite(api.RemoveNodeRequest{Node: "w"})
	a.mustSucceed("POST /v1/witness", api.SetWitnessRequest{Path: t.TempDir()})
	// If one member has become the only voter in between, the other one gets its vote back only after RestoreAfter.
	testutil.EventuallyWithin(t, votes.RestoreAfter+ioTimeout, "both members vote", func() bool { return c.state().OnlyVoter() == "" })
	c.waitForFreeWitnessVote()
	a.mustSucceed("GET /v1/status", nil)
	a.checkCoverage()
}

// configWithAllFeatures returns a configuration with which no operation is refused for lack of a setting.
func configWithAllFeatures(t *testing.T, c *testCluster) string {
	agent := filepath.Join(t.TempDir(), "fence_test")
	// A parallel test that forks while the file is open for writing would make its execution fail with ETXTBSY.
	syscall.ForkLock.RLock()
	err := os.WriteFile(agent, []byte(strings.Replace(slowAgent, "exec sleep 60", "exit 0", 1)), 0o755)
	syscall.ForkLock.RUnlock()
	if err != nil {
		t.Fatal(err)
	}
	return c.webConfig("") + fmt.Sprintf(`probe = [{ type = "script", command = ["/bin/true"], interval = "500ms" }]
deploy_dirs = [%q]

[[group.files]]
paths = ["/no/such/file"]

[[fence]]
name = "strip"
agent = %q
nodes = { a = { plug = "a" }, b = { plug = "b" } }

[[notify]]
name = "ops"
type = "command"
command = ["/bin/true"]

[[balancer]]
name = "front"
url = [%q]
drain_session_timeout = "0s"
drain_request_timeout = "0s"
`, c.dir, agent, httpdtest.New(t, "a", "b").URL)
}

func saveDiagnosticsFile(m *testNode, name string) {
	dir := filepath.Join(m.cfg.DataDir, "evidence")
	m.must(os.MkdirAll(dir, 0o700))
	m.must(os.WriteFile(filepath.Join(dir, name), []byte("thread dump"), 0o600))
}

// apiChecker sends requests to an agent and validates them and their responses against the OpenAPI description.
type apiChecker struct {
	t                 *testing.T
	c                 *testCluster
	dial              api.Dial
	routes            map[string]*routers.Route // by method and path, such as "GET /v1/nodes/{node}"
	names             map[string]string         // the values of the path parameters
	succeeded, failed map[string]bool
}

func newAPIChecker(t *testing.T, c *testCluster) *apiChecker {
	document, err := openapi3.NewLoader().LoadFromFile("../../docs/schemas/openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	// The description allows unknown fields for the sake of later versions, but this version must not send any.
	for _, s := range document.Components.Schemas {
		if len(s.Value.Properties) > 0 {
			s.Value.WithoutAdditionalProperties()
		}
	}
	a := &apiChecker{t: t, c: c, routes: map[string]*routers.Route{}, succeeded: map[string]bool{}, failed: map[string]bool{}}
	for path, item := range document.Paths.Map() {
		for method, operation := range item.Operations() {
			a.routes[method+" "+path] = &routers.Route{Spec: document, Path: path, PathItem: item, Method: method,
				Operation: operation}
		}
	}
	return a.via("a")
}

// via returns a checker that connects to the local socket of another node.
func (a *apiChecker) via(node string) *apiChecker {
	other := *a
	other.dial = func(ctx context.Context) (net.Conn, error) { return localsock.Dial(ctx, a.c.nodes[node].cfg.Socket) }
	return &other
}

func (a *apiChecker) client() *http.Client {
	return &http.Client{Timeout: ioTimeout, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return a.dial(ctx) }}}
}

// call sends a request and validates the response. It also validates the request if the server has accepted it.
func (a *apiChecker) call(operation, query string, body any) (status int, text []byte) {
	a.t.Helper()
	route := a.routes[operation]
	if route == nil {
		a.t.Fatalf("%s is not described", operation)
	}
	path := route.Path
	for parameter, value := range a.names {
		path = strings.ReplaceAll(path, "{"+parameter+"}", value)
	}
	var encoded []byte
	if body != nil {
		encoded, _ = json.Marshal(body)
	} else if route.Operation.RequestBody != nil {
		encoded = []byte("{}")
	}
	newRequest := func() *http.Request {
		r, err := http.NewRequestWithContext(a.t.Context(), route.Method, "http://had"+path+query, bytes.NewReader(encoded))
		if err != nil {
			a.t.Fatal(err)
		}
		if body := route.Operation.RequestBody; body != nil {
			for contentType := range body.Value.Content {
				r.Header.Set("Content-Type", contentType)
			}
		}
		return r
	}
	response, err := a.client().Do(newRequest())
	if err != nil {
		a.t.Fatalf("%s: %v", operation, err)
	}
	defer response.Body.Close()
	if text, err = io.ReadAll(response.Body); err != nil {
		a.t.Fatalf("%s: %v", operation, err)
	}

	request := &openapi3filter.RequestValidationInput{Request: newRequest(), PathParams: a.names, Route: route}
	if response.StatusCode == http.StatusOK {
		a.succeeded[operation] = true
		if err := openapi3filter.ValidateRequest(a.t.Context(), request); err != nil {
			a.t.Errorf("%s: the description rejects a valid request: %v", operation, err)
		}
	} else {
		a.failed[operation] = true
	}
	result := &openapi3filter.ResponseValidationInput{RequestValidationInput: request, Status: response.StatusCode,
		Header: response.Header, Options: &openapi3filter.Options{IncludeResponseStatus: true}}
	if err := openapi3filter.ValidateResponse(a.t.Context(), result.SetBodyBytes(text)); err != nil {
		a.t.Errorf("%s: the response does not match the description: %v", operation, err)
	}
	return response.StatusCode, text
}

// mustSucceed repeats a request until it succeeds, because the cluster may not be ready for it yet.
func (a *apiChecker) mustSucceed(operation string, body any) {
	a.t.Helper()
	a.c.waitFor(operation+" succeeds", func() error { return a.try(operation, body) })
}

func (a *apiChecker) try(operation string, body any) error {
	a.t.Helper()
	if status, text := a.call(operation, "", body); status != http.StatusOK {
		return fmt.Errorf("status %d: %s", status, text)
	}
	return nil
}

func (a *apiChecker) mustFail(operation string, body any, want int) {
	a.t.Helper()
	if status, text := a.call(operation, "", body); status != want {
		a.t.Errorf("%s: status %d, want %d: %s", operation, status, want, text)
	}
}

func (a *apiChecker) readEverything() {
	a.t.Helper()
	for operation, route := range a.routes {
		if route.Method == http.MethodGet {
			a.call(operation, "", nil)
		}
	}
	a.call("GET /v1/events", "?since=1&follow=false", nil)
	a.call("GET /v1/groups/{group}/latency", "?at="+time.Now().UTC().Format(time.RFC3339), nil)
}

// checkEventStream validates the first server-sent event against the schema of the listed events.
func (a *apiChecker) checkEventStream() {
	response, err := a.client().Get("http://had/v1/events?follow=true")
	if err != nil {
		a.t.Fatal(err)
	}
	defer response.Body.Close()
	content := a.routes["GET /v1/events"].Operation.Responses.Status(http.StatusOK).Value.Content
	if contentType := response.Header.Get("Content-Type"); content[contentType] == nil {
		a.t.Errorf("the content type %q is not described", contentType)
	}
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		data, isData := bytes.CutPrefix(lines.Bytes(), []byte("data: "))
		if !isData {
			continue
		}
		var event any
		if err := json.Unmarshal(data, &event); err != nil {
			a.t.Fatal(err)
		}
		if err := content["application/json"].Schema.Value.Items.Value.VisitJSON(event); err != nil {
			a.t.Errorf("a streamed event does not match the description: %v", err)
		}
		return
	}
	a.t.Error("the stream ended without an event")
}

// dryRunTheRest sends a dry run for each operation that supports one and has not succeeded yet, so that a new operation
// usually needs no change to this test.
func (a *apiChecker) dryRunTheRest(except ...string) {
	a.t.Helper()
	for operation, route := range a.routes {
		body := route.Operation.RequestBody
		if body == nil || a.succeeded[operation] || slices.Contains(except, operation) {
			continue
		}
		if body.Value.Content.Get("application/json").Schema.Value.Properties["dry_run"] != nil {
			a.mustSucceed(operation, map[string]bool{"dry_run": true})
		}
	}
}

// dryRunFencing selects the node for each attempt, because the leader cannot fence itself and leadership may move.
func (a *apiChecker) dryRunFencing() {
	a.c.waitFor("the other member can be fenced", func() error {
		fencer := *a
		fencer.names = map[string]string{"node": otherMember(a.c.leader().name)}
		return fencer.try("POST /v1/nodes/{node}/fence", api.FenceRequest{DryRun: true})
	})
}

func (a *apiChecker) uploadAndPlanDeployment() {
	uploader := *a
	uploader.names = map[string]string{"group": "web", "upload": "0123456789abcdef", "file": "0", "offset": "0"}
	uploader.mustSucceed("PUT /v1/groups/{group}/uploads/{upload}/{file}/{offset}", "content")
	uploader.mustSucceed("POST /v1/groups/{group}/sync", api.SyncRequest{DryRun: true})
	a.mustSucceed("POST /v1/deployments", api.DeployRequest{DryRun: true,
		Files: []cluster.DeployedFile{{Name: "file", To: a.c.dir, SHA256: strings.Repeat("0", 64)}}})
}

func (a *apiChecker) addUser() {
	_, csr, err := pki.NewCSR("anna")
	if err != nil {
		a.t.Fatal(err)
	}
	hash, err := secret.HashPassword("correct horse battery staple")
	if err != nil {
		a.t.Fatal(err)
	}
	a.mustSucceed("POST /v1/users", api.AddUserRequest{User: "anna", UserRole: localsock.Viewer, CSR: csr})
	a.mustSucceed("POST /v1/users/{user}/password", api.SetPasswordRequest{Password: hash})
	a.mustSucceed("POST /v1/users/{user}/certificate", api.RenewUserRequest{CSR: csr})
}

func (a *apiChecker) backUpAndRestore() {
	_, text := a.call("GET /v1/backup", "", nil)
	var response api.BackupResponse
	if err := json.Unmarshal(text, &response); err != nil {
		a.t.Fatal(err)
	}
	a.mustSucceed("POST /v1/restore", api.RestoreRequest{Backup: response.Backup})
}

func (a *apiChecker) checkRollingRun(node string) {
	run := &cluster.RollingRun{Command: []string{"reboot"}, Turns: []cluster.RollingTurn{{Node: node}}}
	a.mustSucceed("POST /v1/rolling", api.StartRollingRequest{Rolling: run})
	run.Turns[0].Step = cluster.RollingRunning
	a.mustSucceed("POST /v1/rolling/turn", api.RollingTurnRequest{Rolling: run})
	a.mustSucceed("GET /v1/status", nil)
	a.mustSucceed("DELETE /v1/rolling", nil)
	a.mustSucceed("POST /v1/patch", api.PatchRequest{Patch: cluster.PatchReport{
		Patch: cluster.Patch{ID: "p", ReadyTimeout: 1}, Step: cluster.RollingDone}})
}

func (a *apiChecker) joinAndRemoveNode() {
	m, first := a.c.add("c"), a.c.nodes["a"]
	token := a.c.newToken(cluster.RoleMember)
	parsed, err := pki.ParseToken(token)
	m.must(err)
	_, csr, err := pki.NewCSR(m.name)
	m.must(err)
	joiner := *a
	joiner.dial = func(ctx context.Context) (net.Conn, error) {
		return transport.DialJoin(ctx, first.addresses(first.cfg.Port), parsed.Fingerprint)
	}
	joiner.mustSucceed("POST /v1/join", api.JoinRequest{Token: token, Name: m.name, Role: m.cfg.Role, CSR: csr,
		Version: "test", Addresses: m.addresses(m.cfg.Port), Gossip: m.addresses(m.cfg.GossipPort)})
	remover := *a
	remover.names = map[string]string{"node": m.name}
	remover.mustSucceed("DELETE /v1/nodes/{node}", api.RemoveNodeRequest{Force: true})
}

// failEverything makes each operation fail, with an invalid body, an unknown name or a caller without a certificate.
func (a *apiChecker) failEverything() {
	unknown := *a
	unknown.names = map[string]string{}
	for parameter := range a.names {
		unknown.names[parameter] = "unknown"
	}
	// The join port serves no other operation, so this also causes errors for those without parameters.
	first, stranger := a.c.nodes["a"], *a
	parsed, err := pki.ParseToken(a.c.newToken(cluster.RoleMember))
	first.must(err)
	stranger.dial = func(ctx context.Context) (net.Conn, error) {
		return transport.DialJoin(ctx, first.addresses(first.cfg.Port), parsed.Fingerprint)
	}
	for operation, route := range a.routes {
		if route.Operation.RequestBody != nil {
			a.mustFail(operation, map[string]bool{"no_such_field": true}, http.StatusBadRequest)
		}
		if strings.Contains(operation, "{") {
			unknown.call(operation, "", nil)
		}
		if !a.failed[operation] {
			stranger.call(operation, "", nil)
		}
	}
	a.call("GET /v1/events", "?since=yesterday", nil)
	a.mustFail("POST /v1/config", api.ApplyRequest{Config: strings.Repeat("#", api.MaxBody)}, http.StatusRequestEntityTooLarge)
}

func (a *apiChecker) checkCoverage() {
	for operation := range a.routes {
		if !a.succeeded[operation] || !a.failed[operation] {
			a.t.Errorf("%s must succeed and fail in this test: succeeded %v, failed %v", operation,
				a.succeeded[operation], a.failed[operation])
		}
	}
}
