package main

import (
	"context"
	"encoding/json"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/pki"
)

// prepareTokens returns the setup tokens for the members n1 and n2 and the witness w.
func prepareTokens(t *testing.T) (tokens preparedTokens) {
	t.Helper()
	d := newFixtureWithoutAgent()
	code := d.hactl(testContext(t), strings.Fields("token prepare --member n1 --member n2 --witness w --ttl 2d -o json")...)
	if err := json.Unmarshal([]byte(d.Out.String()), &tokens); code != exitOK || err != nil {
		t.Fatal(code, err, d.Err)
	}
	if !tokens.Expires.Equal(noon.Add(48 * time.Hour)) {
		t.Errorf("the tokens expire at %v", tokens.Expires)
	}
	return tokens
}

func unusedAddress(t *testing.T) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	return ln.Addr().String()
}

// keepJoining runs `hactl join` in the background until the test ends.
func keepJoining(t *testing.T, node, member, token string) {
	ctx, cancel := context.WithCancel(testContext(t))
	m := machine{t.TempDir()}
	var wg sync.WaitGroup
	wg.Go(func() { newFixtureWithoutAgent().hactl(ctx, m.args("join", node, member, "--token", token)...) })
	t.Cleanup(func() {
		cancel()
		wg.Wait()
	})
}

func TestInitWithSetupTokenNeedsAllNodes(t *testing.T) {
	tokens, addr := prepareTokens(t), unusedAddress(t)
	m, d := machine{t.TempDir()}, newFixtureWithoutAgent()
	_, port, _ := net.SplitHostPort(addr)
	args := m.args("init", "n1", "--cluster", "prod", "--port", port, "--token", tokens.MemberToken)

	// For a rebuilt first node, a node that stays silent may belong to the existing cluster.
	keepJoining(t, "n2", addr, tokens.MemberToken)
	if code := d.hactl(testContext(t), append(args, "--timeout", "300ms")...); code != exitTimeout || len(m.snapshot(t)) > 0 {
		t.Fatalf("without the witness: exit code %d, files %v: %s", code, m.snapshot(t), d.Err)
	}

	keepJoining(t, "w", addr, tokens.WitnessToken)
	if code := d.hactl(testContext(t), args...); code != exitOK {
		t.Fatal(code, d.Err)
	}
	boot, _, err := identity.LoadBootstrap(m.path("data"))
	roles := map[string]cluster.Role{}
	for _, token := range boot.Tokens {
		if token.Expires.Equal(tokens.Expires) {
			roles[token.Node] = token.Role
		}
	}
	if err != nil || len(boot.Tokens) != 2 || roles["n2"] != cluster.RoleMember || roles["w"] != cluster.RoleWitness {
		t.Errorf("the cluster starts with the tokens %+v, %v", boot.Tokens, err)
	}

	later := d.env()
	later.Now = func() time.Time { return tokens.Expires }
	if code := later.run(testContext(t), args); code != exitOK || !isUnchanged(t, d) {
		t.Errorf("repeated after the expiry: %d %s%s", code, d.Out, d.Err)
	}
	args[len(args)-1] = prepareTokens(t).MemberToken
	if code := d.hactl(testContext(t), args...); code != exitFailed {
		t.Errorf("repeated with another token: %d %s", code, d.Out)
	}
}

func TestSetupTokenRejectsImpostor(t *testing.T) {
	impostor := startFirstNode(t)
	impostor.backend.OnJoin = func(api.JoinRequest) (api.JoinResponse, error) {
		t.Error("the impostor received a secret")
		return api.JoinResponse{}, api.Errorf(api.CodeRefused, "", "no")
	}
	m, d := machine{t.TempDir()}, newFixtureWithoutAgent()
	code := d.hactl(testContext(t), m.args("join", "n2", impostor.addr, "--token", prepareTokens(t).MemberToken)...)
	if code != exitFailed || len(m.snapshot(t)) > 0 {
		t.Errorf("%d %s", code, d.Err)
	}
}

func TestMisusedSetupTokenChangesNothing(t *testing.T) {
	tokens := prepareTokens(t)
	expired, err := pki.NewSetupToken([]string{"n1", "n2"}, nil, noon)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		verb, node, token, more string
		code                    int
		text                    string
	}{
		{"init", "n1", expired.String(), "--cluster prod", exitFailed, "expired"},
		{"join", "n2", expired.String(), "127.0.0.1:1", exitFailed, "expired"},
		{"init", "n1", tokens.WitnessToken, "--cluster prod", exitUsage, "for the witnesses"},
		{"init", "w", tokens.MemberToken, "--cluster prod", exitUsage, "cannot be the first node"},
		{"init", "n1", pki.NewToken(strings.Repeat("0", 64)).String(), "--cluster prod", exitUsage, "hactl token prepare"},
		{"join", "n3", tokens.MemberToken, "127.0.0.1:1", exitUsage, "n1, n2, w"},
		{"join", "w", tokens.MemberToken, "127.0.0.1:1 --role member", exitUsage, "omit --role"},
		{"join", "n2", tokens.MemberToken, "127.0.0.1:1 --timeout 400ms", exitTimeout, "127.0.0.1:1"},
	} {
		m, d := machine{t.TempDir()}, newFixtureWithoutAgent()
		code := d.hactl(testContext(t), m.args(c.verb, c.node, append(strings.Fields(c.more), "--token", c.token)...)...)
		if code != c.code || !strings.Contains(d.Err.String(), c.text) || len(m.snapshot(t)) > 0 {
			t.Errorf("%s %s %s: %d %s", c.verb, c.node, c.more, code, d.Err)
		}
	}
}
