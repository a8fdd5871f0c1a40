//go:build release

package e2e

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"hacluster/internal/manage/api"
	"hacluster/test/lab"
)

// A user signs in to the console and continues on the other node after the first one loses power. Both nodes
// must present certificates from the cluster CA.
func TestConsoleSessionSurvivesNodeFailure(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Options{Console: true})
	f.mustBeReady()
	owner, _ := f.waitDistinctOwnerAndLeader()
	client := f.Lab.Node(lab.ClientName)
	key := "" // The key of the current session.
	fetch := func(node, path string, more ...string) string {
		args := append([]string{"-sS", "-m", "5", "--cacert", f.Lab.Node(OtherMember(owner)).Path("etc", "had", "tls", "ca.crt"),
			"-b", client.Path("cookies"), "-c", client.Path("cookies"), "-w", " %{http_code}", "-H", "Had-Key: " + key,
			"https://" + f.addr(node) + ":7403" + path}, more...)
		out, err := client.Command(f.ctx, "curl", args...).CombinedOutput()
		if err != nil {
			return fmt.Sprint(string(out), err)
		}
		return string(out)
	}
	expect := func(what, got string, parts ...string) {
		t.Helper()
		for _, part := range parts {
			if !strings.Contains(got, part) {
				t.Errorf("%s: %q is missing in %s", what, part, got)
			}
		}
	}
	signIn := func(what, node, path, data string) {
		t.Helper()
		got := fetch(node, path, "--data", data)
		expect(what, got, `"key": "`, " 200")
		_, after, _ := strings.Cut(got, `"key": "`)
		key, _, _ = strings.Cut(after, `"`)
	}
	var link api.ConsoleLink
	out, err := f.Hactl(f.ctx, owner, "console", "-o", "json")
	f.must(err)
	f.must(json.Unmarshal([]byte(out), &link))
	url, pass, _ := strings.Cut(link.URLs[0], "#")
	expect("the link", url, "https://"+f.addr(owner)+":7403/")
	expect("a stranger", fetch(owner, "/v1/status"), " 401")
	signIn("signing in", owner, "/session", pass)
	expect("why", fetch(owner, "/why/"+Group), `"summary"`, " 200")
	expect("the configuration", fetch(owner, "/config"), "[[group]]", " 200")
	expect("a forecast", fetch(owner, "/simulate?event="+owner+"%20dies"), `"owner": "`+OtherMember(owner)+`"`, " 200")

	_, err = f.Hactl(f.ctx, owner, "user", "add", "anna", "--role", "operator", "--file", client.Path("anna.pem"))
	f.must(err)
	hactl := filepath.Join(f.Bin, "hactl")
	passwd := f.Lab.Node(owner).Command(f.ctx, hactl, "--socket", f.socketPath(owner), "user", "passwd", "anna")
	passwd.Stdin = strings.NewReader("correct horse battery\n")
	text, err := passwd.CombinedOutput()
	expect("a password", fmt.Sprint(string(text), err), "changed the password of user anna")
	if seen := fetch(owner, "/v1/view") + fetch(owner, "/v1/users"); strings.Contains(seen, "argon2id") {
		t.Error("everybody who may look can guess the password of anna")
	}
	byCert := client.Command(f.ctx, hactl, "--cert", client.Path("anna.pem"), "--server", f.addr(owner), "console")
	text, err = byCert.CombinedOutput()
	expect("a link for anna", fmt.Sprint(string(text), err), "https://"+f.addr(owner)+":7403/#", "valid for 1m")
	login := `{"user": "anna", "password": "correct horse battery"}`
	signIn("anna signs in", owner, "/password", login)
	_, next, _ := strings.Cut(fetch(owner, "/live"), "event: handover\ndata: ")
	next, _, _ = strings.Cut(next, "\n")

	f.must(f.Lab.Node(owner).PowerCut())
	signIn("signing in at the other node", OtherMember(owner), "/session", next)
	f.eventually("the other node shows the failover", func() (bool, string) {
		got := fetch(OtherMember(owner), "/v1/groups/"+Group)
		return strings.Contains(got, `"owner": "`+OtherMember(owner)+`"`) && strings.Contains(got, `"state": "online"`), got
	})
	f.must(f.PowerOn(owner))
	f.mustBeReady()
}

// A consoleClient is a browser on the client machine that is signed in to the console of a member.
type consoleClient struct {
	f                  *fixture
	node, cookies, key string
}

func (f *fixture) signIn(node string) consoleClient {
	out, err := f.Hactl(f.ctx, node, "console", "-o", "json")
	f.must(err)
	var link api.ConsoleLink
	f.must(json.Unmarshal([]byte(out), &link))
	_, token, _ := strings.Cut(link.URLs[0], "#")

	c := consoleClient{f: f, node: node, cookies: f.Lab.Node(lab.ClientName).Path("cookies")}
	var session struct{ Key string }
	f.must(json.Unmarshal([]byte(c.fetch("/session", "--data", token)), &session))
	c.key = session.Key
	return c
}

// try runs curl with further arguments, and returns its output.
func (c consoleClient) try(path string, more ...string) (string, error) {
	args := []string{"-sSk", "--fail", "-b", c.cookies, "-c", c.cookies, "-H", "Had-Key: " + c.key,
		fmt.Sprintf("https://%s:%d%s", c.f.addr(c.node), ConsolePort, path)}
	out, err := c.f.Lab.Node(lab.ClientName).Command(c.f.ctx, "curl", append(args, more...)...).CombinedOutput()
	return string(out), err
}

// fetch is like try, but the request must succeed.
func (c consoleClient) fetch(path string, more ...string) string {
	c.f.t.Helper()
	out, err := c.try(path, more...)
	if err != nil {
		c.f.t.Errorf("%s: %v %s", path, err, out)
	}
	return out
}
