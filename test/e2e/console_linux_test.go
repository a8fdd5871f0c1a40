//go:build release

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"hacluster/internal/api"
	"hacluster/test/lab"
)

// A user signs in to the console and continues on the other node after the first one loses power. Both nodes
// must present certificates from the cluster CA.
func TestConsoleSessionSurvivesNodeFailure(t *testing.T) {
	beside(t)
	r := newFixture(t, Options{})
	for _, name := range Nodes[:2] {
		file, err := os.OpenFile(r.Lab.Node(name).Path("etc", "had", "had.toml"), os.O_APPEND|os.O_WRONLY, 0)
		r.must(err)
		_, err = fmt.Fprintf(file, "\n[console]\nlisten = \"%s:7403\"\n", r.addr(name))
		r.must(err)
		r.must(file.Close())
		r.must(r.RestartAgent(name))
	}
	r.mustBeReady()
	owner, _ := r.waitDistinctOwnerAndLeader()
	client := r.Lab.Node(lab.ClientName)
	key := "" // The key of the current session.
	fetch := func(node, path string, more ...string) string {
		args := append([]string{"-sS", "-m", "5", "--cacert", r.Lab.Node(OtherMember(owner)).Path("etc", "had", "tls", "ca.crt"),
			"-b", client.Path("cookies"), "-c", client.Path("cookies"), "-w", " %{http_code}", "-H", "Had-Key: " + key,
			"https://" + r.addr(node) + ":7403" + path}, more...)
		out, err := client.Command(r.ctx, "curl", args...).CombinedOutput()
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
	out, err := r.Hactl(r.ctx, owner, "console", "-o", "json")
	r.must(err)
	r.must(json.Unmarshal([]byte(out), &link))
	url, pass, _ := strings.Cut(link.URLs[0], "#")
	expect("the link", url, "https://"+r.addr(owner)+":7403/")
	expect("a stranger", fetch(owner, "/v1/status"), " 401")
	signIn("signing in", owner, "/session", pass)
	expect("why", fetch(owner, "/why/"+Group), `"now"`, " 200")
	expect("the configuration", fetch(owner, "/config"), "[[group]]", " 200")
	expect("a forecast", fetch(owner, "/simulate?event="+owner+"%20dies"), `"owner": "`+OtherMember(owner)+`"`, " 200")

	_, err = r.Hactl(r.ctx, owner, "user", "add", "anna", "--role", "operator", "--file", client.Path("anna.pem"))
	r.must(err)
	hactl := filepath.Join(r.Bin, "hactl")
	passwd := r.Lab.Node(owner).Command(r.ctx, hactl, "--socket", r.socketPath(owner), "user", "passwd", "anna")
	passwd.Stdin = strings.NewReader("correct horse battery\n")
	text, err := passwd.CombinedOutput()
	expect("a password", fmt.Sprint(string(text), err), "user anna has a new password")
	if seen := fetch(owner, "/v1/view") + fetch(owner, "/v1/users"); strings.Contains(seen, "argon2id") {
		t.Error("everybody who may look can guess the password of anna")
	}
	byCert := client.Command(r.ctx, hactl, "--cert", client.Path("anna.pem"), "--node", r.addr(owner), "console")
	text, err = byCert.CombinedOutput()
	expect("a link for anna", fmt.Sprint(string(text), err), "https://"+r.addr(owner)+":7403/#", "Good for 1m")
	login := `{"user": "anna", "password": "correct horse battery"}`
	signIn("anna signs in", owner, "/password", login)
	_, next, _ := strings.Cut(fetch(owner, "/live"), "event: handover\ndata: ")
	next, _, _ = strings.Cut(next, "\n")

	r.must(r.Lab.Node(owner).PowerCut())
	signIn("signing in at the other node", OtherMember(owner), "/session", next)
	r.eventually("the other node shows the failover", func() (bool, string) {
		got := fetch(OtherMember(owner), "/v1/groups/"+Group)
		return strings.Contains(got, `"owner": "`+OtherMember(owner)+`"`) && strings.Contains(got, `"state": "online"`), got
	})
	r.must(r.PowerOn(owner))
	r.mustBeReady()
}
