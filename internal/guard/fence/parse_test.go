package fence

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"hacluster/internal/base/proc"
	"hacluster/resources/ocf"
)

func TestParseStatusRejectsContradictions(t *testing.T) {
	for _, c := range []struct {
		exit           int
		stdout, stderr string
		want           State
	}{
		{0, "", "", StateOn},
		{0, "Status: ON\n", "DEBUG: chatter", StateOn},
		{2, "", "", StateOff},
		{2, "Status: OFF\n", "", StateOff},
		{2, "noise\n  status: off  \n", "DEBUG: chatter", StateOff},
		{2, "", "python3: can't open file '/usr/sbin/fence_x': No such file or directory", StateUnknown},
		{2, "", "usage: fence_x [-h]\nfence_x: error: unrecognized arguments", StateUnknown},
		{2, "Status: ON", "", StateUnknown},
		{0, "Status: OFF", "", StateUnknown},
		{2, "Status: OFF\nStatus: ON\n", "", StateUnknown},
		{1, "Status: OFF", "", StateUnknown},
		{-1, "", "", StateUnknown},
		{127, "", "", StateUnknown},
	} {
		got, err := parseStatus(c.exit, c.stdout, c.stderr)
		if got != c.want || (err == nil) != (c.want != StateUnknown) {
			t.Errorf("exit %d, %q, %q: %s, %v; want %s", c.exit, c.stdout, c.stderr, got, err, c.want)
		}
	}
}

func TestTruncatedSecretIsHidden(t *testing.T) {
	const secret = "correct horse battery staple"
	const most = 1 << 10 // With maxOutput this test takes minutes under the race detector.
	for cut := 1; cut < len(secret); cut++ {
		c := proc.HeadBuffer{Limit: most}
		_, _ = c.Write([]byte(strings.Repeat(" ", most-cut) + secret))
		if got := newMasker(Params{"password": secret}, nil).summarize(&c); strings.Contains(got, "corr") {
			t.Fatalf("cut after %d bytes shows %q", cut, got)
		}
	}
}

func TestASecretFromAFileIsHiddenUnderAnyName(t *testing.T) {
	c := proc.HeadBuffer{Limit: maxOutput}
	_, _ = c.Write([]byte("refused: 4711-abc for port 7"))
	got := newMasker(Params{"appkey": "4711-abc", "port": "7"}, map[string]string{"appkey": "/etc/key"}).summarize(&c)
	if got != "refused: "+mask+" for port 7" {
		t.Error(got)
	}
}

func FuzzMetadata(f *testing.F) {
	fake, err := os.ReadFile(filepath.Join("testdata", "agents", "fence_fake"))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(fake)
	f.Add([]byte(`<resource-agent name="x"><parameters><parameter name="a" required="1" obsoletes="b">` +
		`<content type="select"><option value="1"/></content></parameter></parameters>` +
		`<actions><action name="off" on_target="1"/></actions></resource-agent>`))
	f.Fuzz(func(t *testing.T, text []byte) {
		m, err := ocf.Parse(text)
		if err != nil {
			return
		}
		p := Params{"plug": "1"}
		agent := &Agent{Metadata: m}
		agent.addTarget(p, "n1")
		for _, q := range m.Parameters {
			if strings.ContainsAny(q.Name, "=\n\r\x00 ") {
				t.Fatalf("name %q", q.Name)
			}
			p[q.Name] = q.Default
		}
		agent.checkParams(p)
		if len(m.Actions) == 0 {
			t.Fatal("no actions")
		}
	})
}

// The state is off only if the exit code is 2 and the output does not suggest a crash.
func FuzzStatus(f *testing.F) {
	f.Add(2, "Status: OFF\n", "")
	f.Add(2, "Status: ON\n", "")
	f.Add(2, "", "error")
	f.Add(0, "status: on", "x")
	f.Fuzz(func(t *testing.T, exit int, stdout, stderr string) {
		state, err := parseStatus(exit, stdout, stderr)
		if (err != nil) != (state == StateUnknown) {
			t.Fatalf("%s, %v", state, err)
		}
		saysOff := statusLine.MatchString(stdout)
		if state == StateOff && (exit != 2 || !saysOff && strings.TrimSpace(stderr) != "") {
			t.Fatalf("off from exit %d %q %q", exit, stdout, stderr)
		}
	})
}

// Whatever an agent prints, the summary contains no secret.
func FuzzSummarize(f *testing.F) {
	f.Add("x hunter2hunter2 y", "hunter2")
	f.Add("Authorization: Basic YTpo", "h")
	f.Fuzz(func(t *testing.T, text, secret string) {
		if len(secret) < 4 || strings.Contains(secret, "*") || strings.Contains("Authorization", secret) {
			t.Skip()
		}
		c := proc.HeadBuffer{Limit: maxOutput}
		_, _ = c.Write([]byte(text))
		got := newMasker(Params{"password": secret}, nil).summarize(&c)
		if strings.ContainsAny(got, "\n\r\x1b") || len([]rune(got)) > maxSummaryLength {
			t.Fatalf("evidence %q", got)
		}
		if strings.Fields(secret) != nil && len(strings.Fields(secret)) == 1 && strings.TrimSpace(secret) == secret &&
			strings.Contains(got, secret) && !strings.Contains(mask+"...", secret) {
			t.Fatalf("evidence %q shows %q", got, secret)
		}
	})
}

func TestAuthorizationsAreMasked(t *testing.T) {
	c := proc.HeadBuffer{Limit: maxOutput}
	_, _ = c.Write([]byte("> GET /x\r\n> Authorization: Bearer abcdef\r\n> Cookie: PVEAuthCookie=abcdef; x=y\r\n" +
		"X-Auth-Token: abcdef\r\n< 200\r\n"))
	if got, want := (masker{}).summarize(&c),
		"> GET /x > Authorization: *** > Cookie: *** X-Auth-Token: *** < 200"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestANodeStaysOffOnlyIfWhatSwitchedItOffFailed(t *testing.T) {
	off, on := Attempt{Device: "pdu", Action: Off}, Attempt{Device: "pdu", Action: On}
	fails := func(a Attempt, device string) Attempt {
		a.Device, a.Err = device, "timeout"
		return a
	}
	for name, c := range map[string]struct {
		attempts []Attempt
		want     bool
	}{
		"it fails":               {[]Attempt{off, fails(on, "pdu")}, true},
		"its second try works":   {[]Attempt{off, fails(on, "pdu"), on}, false},
		"the first level is out": {[]Attempt{fails(off, "bmc"), off, on, fails(on, "bmc")}, false},
	} {
		if got := (Report{Attempts: c.attempts}).StaysOff(); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestAPasswordThatOnlyTheAgentKnowsIsHidden(t *testing.T) {
	c := proc.HeadBuffer{Limit: maxOutput}
	_, _ = c.Write([]byte("cannot reach https://admin:hunter2@bmc/"))
	if got := newMasker(nil, nil).summarize(&c); strings.Contains(got, "hunter2") || !strings.Contains(got, "@bmc") {
		t.Error(got)
	}
}
