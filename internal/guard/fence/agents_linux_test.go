package fence

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/resources/ocf"
)

// shortTimeout is for tests that wait until a device times out. It still lets the fake agent run on a busy machine.
const shortTimeout = 3 * time.Second

// fixture is a directory in which the fake agents of testdata/agents store their calls and power states.
type fixture struct {
	t   *testing.T
	dir string
	log strings.Builder
}

func newFixture(t *testing.T) *fixture { return &fixture{t: t, dir: t.TempDir()} }

func agentPath(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("testdata", "agents", name))
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// fakeDevice returns a device for node n1 with the plug "plug-NAME".
func (r *fixture) fakeDevice(name, behaviour string) Device {
	return Device{Name: name, Agent: agentPath(r.t, "fence_fake"), Params: Params{"dir": r.dir, "behaviour": behaviour},
		Nodes: map[string]Params{"n1": {"plug": "plug-" + name}}, Timeout: time.Minute}
}

func (r *fixture) load(devices ...Device) *Fencer {
	r.t.Helper()
	f, err := Load(r.t.Context(), devices, Options{Self: "me",
		Log: slog.New(slog.NewTextHandler(&r.log, &slog.HandlerOptions{Level: slog.LevelDebug}))})
	if err != nil {
		r.t.Fatal(err)
	}
	return f
}

// calls returns the action and the device of every call so far.
func (r *fixture) calls() string {
	text, err := os.ReadFile(filepath.Join(r.dir, "calls"))
	if err != nil && !os.IsNotExist(err) {
		r.t.Fatal(err)
	}
	var all []string
	for _, line := range strings.Split(strings.TrimSpace(string(text)), "\n") {
		if w := strings.Fields(line); len(w) == 5 {
			all = append(all, w[1]+" "+strings.TrimPrefix(w[2], "plug-"))
		}
	}
	return strings.Join(all, ", ")
}

func (r *fixture) power(name string) string {
	text, err := os.ReadFile(filepath.Join(r.dir, "plug-"+name))
	if err != nil {
		return "ON"
	}
	return strings.TrimSpace(string(text))
}

func atLevel(level int, d Device) Device { d.Level = level; return d }

func TestRun(t *testing.T) {
	t.Parallel()
	type want struct {
		confirmed bool
		level     int
		calls     string
		reason    string
	}
	for name, c := range map[string]struct {
		devices func(r *fixture) []Device
		action  Action
		want    want
	}{
		"off is confirmed by status": {
			func(r *fixture) []Device { return []Device{r.fakeDevice("a", "ok")} }, Off,
			want{true, 1, "off a, status a", "confirmed by a (level 1)"}},
		"a reboot is status, off, status, on": {
			func(r *fixture) []Device { return []Device{r.fakeDevice("a", "ok")} }, Reboot,
			want{true, 1, "status a, off a, status a, on a", "confirmed"}},
		"a cycle is the agent's own reboot": {
			func(r *fixture) []Device { d := r.fakeDevice("a", "ok"); d.Method = Cycle; return []Device{d} }, Reboot,
			want{true, 1, "status a, reboot a", "confirmed"}},
		"off by a device that cycles is off": {
			func(r *fixture) []Device { d := r.fakeDevice("a", "ok"); d.Method = Cycle; return []Device{d} }, Off,
			want{true, 1, "off a, status a", "confirmed"}},
		"redundant power supplies are all off before one is on": {
			func(r *fixture) []Device { return []Device{r.fakeDevice("a", "ok"), r.fakeDevice("b", "ok")} }, Reboot,
			want{true, 1, "status a, off a, status a, status b, off b, status b, on a, on b", "confirmed by a, b"}},
		"redundant power supplies are never cycled one by one": {
			func(r *fixture) []Device {
				a, b := r.fakeDevice("a", "ok"), r.fakeDevice("b", "ok")
				a.Method, b.Method = Cycle, Cycle
				return []Device{a, b}
			}, Reboot,
			want{true, 1, "status a, off a, status a, status b, off b, status b, on a, on b", "confirmed by a, b"}},
		"one device of two is not confirmed": {
			func(r *fixture) []Device { return []Device{r.fakeDevice("a", "ok"), r.fakeDevice("b", "fails")} }, Off,
			want{false, 0, "off a, status a, off b", "level 1: b: exit code 1: Unable to connect"}},
		"a reboot that fails at the second power supply switches the first one on again": {
			func(r *fixture) []Device { return []Device{r.fakeDevice("a", "ok"), r.fakeDevice("b", "fails")} }, Reboot,
			want{false, 0, "status a, off a, status a, status b, off b, on a", "level 1: b: exit code 1: Unable to connect"}},
		"an outlet that stays off is in the reason": {
			func(r *fixture) []Device { return []Device{r.fakeDevice("a", "on-fails"), r.fakeDevice("b", "fails")} }, Reboot,
			want{false, 0, "status a, off a, status a, status b, off b, on a", "could not be powered on again"}},
		"the next level is tried when one fails, and what was switched off on the way is switched on": {
			func(r *fixture) []Device {
				return []Device{atLevel(1, r.fakeDevice("a", "ok")), atLevel(1, r.fakeDevice("b", "fails")), atLevel(2, r.fakeDevice("c", "ok"))}
			}, Reboot,
			want{true, 2, "status a, off a, status a, status b, off b, status c, off c, status c, on c, on a, on b", "confirmed by c (level 2)"}},
		"levels are tried by number": {
			func(r *fixture) []Device {
				return []Device{atLevel(2, r.fakeDevice("a", "ok")), atLevel(1, r.fakeDevice("b", "ok"))}
			}, Off,
			want{true, 1, "off b, status b", "confirmed by b (level 1)"}},
		"a device that lies about off is not believed": {
			func(r *fixture) []Device {
				d := r.fakeDevice("a", "lies")
				d.Timeout = shortTimeout
				return []Device{d}
			}, Off,
			want{false, 0, "", "the fence agent reported success, but its status action reports that the node is on"}},
		"a device may be late with its off": {
			func(r *fixture) []Device { return []Device{r.fakeDevice("a", "late")} }, Off,
			want{true, 1, "off a, status a, status a", "confirmed"}},
		"exit code 2 of a crash is not off": {
			func(r *fixture) []Device {
				d := r.fakeDevice("a", "crashes-in-status")
				d.Timeout = shortTimeout
				return []Device{d}
			}, Off,
			want{false, 0, "", "did not report off"}},
		"a status that contradicts itself is not off": {
			func(r *fixture) []Device {
				d := r.fakeDevice("a", "contradicts")
				d.Timeout = shortTimeout
				return []Device{d}
			}, Off,
			want{false, 0, "", "printed on but exited with code 2"}},
		"a failed off is retried": {
			func(r *fixture) []Device { d := r.fakeDevice("a", "fails-once"); d.Retries = 1; return []Device{d} }, Off,
			want{true, 1, "off a, off a, status a", "confirmed"}},
		"without retries a failure is final": {
			func(r *fixture) []Device { return []Device{r.fakeDevice("a", "fails-once")} }, Off,
			want{false, 0, "off a", "exit code 1"}},
		"a node that does not come back was fenced nevertheless": {
			func(r *fixture) []Device { return []Device{r.fakeDevice("a", "on-fails")} }, Reboot,
			want{true, 1, "status a, off a, status a, on a", "confirmed"}},
		"an agent without status is taken at its word": {
			func(r *fixture) []Device {
				return []Device{{Name: "k", Agent: agentPath(r.t, "fence_nostatus"), Nodes: map[string]Params{"n1": {}}}}
			}, Reboot,
			want{true, 1, "", "confirmed by k (level 1)"}},
		"a node that no device names": {
			func(r *fixture) []Device {
				d := r.fakeDevice("a", "ok")
				d.Nodes = map[string]Params{"n2": {}}
				return []Device{d}
			}, Off,
			want{false, 0, "", ErrNoDevice.Error()}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newFixture(t)
			called := 0
			got := r.load(c.devices(r)...).Run(t.Context(), Request{Node: "n1", Action: c.action, Epoch: 7,
				OnConfirmed: func(rep Report) {
					called++
					if !rep.Confirmed {
						t.Error("Confirmed called with a report that is not")
					}
				}})
			if got.Confirmed != c.want.confirmed || got.Level != c.want.level || (got.Err == nil) != got.Confirmed ||
				(called == 1) != got.Confirmed {
				t.Errorf("confirmed %v level %d err %v, callback %d times; want %v", got.Confirmed,
					got.Level, got.Err, called, c.want)
			}
			if calls := r.calls(); c.want.calls != "" && calls != c.want.calls {
				t.Errorf("calls: %s\nwant:  %s", calls, c.want.calls)
			}
			if !strings.Contains(got.Reason, c.want.reason) || strings.Contains(got.Reason, "\n") {
				t.Errorf("reason %q, want %q in one line", got.Reason, c.want.reason)
			}
			if got.Node != "n1" || got.Epoch != 7 || got.Took < 0 {
				t.Errorf("report %+v", got)
			}
		})
	}
}

func TestAgentReceivesTargetAndEpoch(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	d := r.fakeDevice("a", "ok")
	d.Nodes = map[string]Params{"n1": {}} // The required plug defaults to the node's name.
	r.load(d).Run(t.Context(), Request{Node: "n1", Action: Off, Epoch: 42})
	text, err := os.ReadFile(filepath.Join(r.dir, "calls"))
	if want := "ok off n1 node=n1 epoch=42\n"; err != nil || !strings.HasPrefix(string(text), want) {
		t.Errorf("got %q (%v), want %q", text, err, want)
	}
}

func TestHangingAgentIsKilledWithEverythingItStarted(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	d := r.fakeDevice("a", "slow")
	d.Timeout = shortTimeout
	start := time.Now()
	got := r.load(d).Run(t.Context(), Request{Node: "n1", Action: Off})
	if got.Confirmed || !strings.Contains(got.Reason, "timed out and was killed") || time.Since(start) > time.Minute {
		t.Fatalf("after %v: %+v", time.Since(start), got)
	}
	text, err := os.ReadFile(filepath.Join(r.dir, "escaped"))
	if err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(time.Minute); ; { // The killed process takes a moment to exit.
		comm, err := os.ReadFile("/proc/" + strings.TrimSpace(string(text)) + "/cmdline")
		if err != nil || len(comm) == 0 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("process %s of the agent still runs", strings.TrimSpace(string(text)))
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func TestSecretsArePassedButNotLogged(t *testing.T) {
	t.Parallel()
	const secret = `s3cr&t "wörd" 'x'`
	for _, behaviour := range []string{"tells", "chatty"} {
		t.Run(behaviour, func(t *testing.T) {
			r := newFixture(t)
			file := filepath.Join(r.dir, "bmc.secret")
			if err := os.WriteFile(file, []byte(secret+"\nsecond line\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			d := r.fakeDevice("a", behaviour)
			d.Params["username"] = "admin"
			d.Secrets = map[string]string{"password": file}
			got := r.load(d).Run(t.Context(), Request{Node: "n1", Action: Off})
			if len(got.Attempts) != 1 || !strings.Contains(got.Reason, "exit code 1") {
				t.Fatalf("%+v", got)
			}
			all := got.Reason + r.log.String() + got.Attempts[0].Output + got.Attempts[0].Err
			for _, leak := range []string{secret, "s3cr", "wörd", "YWRtaW46"} {
				if strings.Contains(all, leak) {
					t.Errorf("%q is in %s", leak, all)
				}
			}
			if behaviour == "tells" && !strings.Contains(got.Attempts[0].Output, "sending *** to plug-a") {
				t.Errorf("evidence %q: the agent did not get the secret, or nothing is left of what it said",
					got.Attempts[0].Output)
			}
		})
	}
}

func TestSecretFilesAreRefusedWhenEveryoneCanReadThem(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	d := r.fakeDevice("a", "ok")
	for name, c := range map[string]struct {
		mode os.FileMode
		text string
		want string
	}{
		"open to all":       {0o644, "x\n", "is readable by all users"},
		"empty":             {0o600, "", "is empty"},
		"a NUL":             {0o600, "a\x00b\n", "NUL"},
		"a carriage return": {0o600, "a\rb\n", "carriage return"},
		"missing":           {0, "", "no such file"},
	} {
		file := filepath.Join(t.TempDir(), "secret")
		if c.mode != 0 {
			if err := os.WriteFile(file, []byte(c.text), c.mode); err != nil {
				t.Fatal(err)
			}
			if err := os.Chmod(file, c.mode); err != nil {
				t.Fatal(err)
			}
		}
		d.Secrets = map[string]string{"password": file}
		got := r.load(d).Run(t.Context(), Request{Node: "n1", Action: Off})
		if got.Confirmed || !strings.Contains(got.Reason, c.want) || r.calls() != "" {
			t.Errorf("%s: %q, want %q", name, got.Reason, c.want)
		}
	}
}

func TestRunRejectsSelfAndConcurrentFencing(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	d := r.fakeDevice("a", "ok")
	d.Nodes["me"] = Params{"plug": "mine"}
	f := r.load(d)
	if got := f.Run(t.Context(), Request{Node: "me", Action: Off}); got.Err != ErrSelf || r.calls() != "" {
		t.Errorf("fenced itself: %+v", got)
	}
	var inner Report
	outer := f.Run(t.Context(), Request{Node: "n1", Action: Reboot, OnConfirmed: func(Report) {
		inner = f.Run(t.Context(), Request{Node: "n1", Action: Off})
	}})
	if !outer.Confirmed || inner.Err != ErrBusy || inner.Confirmed {
		t.Errorf("outer %+v, inner %+v", outer, inner)
	}
	for _, action := range []Action{On, Status, Monitor, "", "rm"} {
		if got := f.Run(t.Context(), Request{Node: "n1", Action: action}); got.Confirmed || got.Err == nil {
			t.Errorf("action %q: %+v", action, got)
		}
	}
}

// A leader that is deposed and elected again repeats its fence operation while the canceled one is still ending.
func TestRunWaitsForCanceledOperation(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	f := r.load(r.fakeDevice("a", "ok"))
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		errBegun := errors.New("the second operation has begun")
		second := make(chan Report, 1)

		f.Run(ctx, Request{Node: "n1", Action: Off, Precondition: func(bool) error {
			cancel()
			go func() {
				second <- f.Run(t.Context(), Request{Node: "n1", Action: Off, Precondition: func(bool) error { return errBegun }})
			}()
			synctest.Wait()
			if len(second) > 0 {
				t.Error("the second operation has not waited for the first")
			}
			return ctx.Err()
		}})
		if got := <-second; !errors.Is(got.Err, errBegun) {
			t.Errorf("the second operation ended with %v", got.Err)
		}
	})
}

func TestCanceledRunIsNotConfirmed(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	d := r.fakeDevice("a", "ok")
	d.Delay = time.Hour
	f := r.load(d, atLevel(2, r.fakeDevice("b", "ok")))
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if got := f.Run(ctx, Request{Node: "n1", Action: Off}); got.Confirmed || r.calls() != "" {
		t.Errorf("%+v, calls %q", got, r.calls())
	}
}

func TestBrokenLevelLeavesTheNextUsable(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	broken := r.fakeDevice("a", "ok")
	broken.Agent = "/nonexistent/fence_gone"
	f, err := Load(t.Context(), []Device{broken, atLevel(2, r.fakeDevice("b", "ok"))}, Options{Self: "me"})
	if err == nil || !strings.Contains(err.Error(), "fence a: looking for the fence agent") {
		t.Errorf("Load: %v", err)
	}
	if got := f.Run(t.Context(), Request{Node: "n1", Action: Off}); !got.Confirmed || got.Level != 2 {
		t.Errorf("%+v", got)
	}
}

func TestCheckReportsEveryFault(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	bad := r.fakeDevice("bad", "ok")
	bad.Nodes = map[string]Params{"n1": {"plgu": "1", "ssl": "perhaps", "auth": "sha", "ipport": "x", "action": "off",
		"delay": "3"}, "n2": {"plgu": "2"}}
	delete(bad.Params, "dir")
	twice := r.fakeDevice("twice", "ok")
	twice.Params["ip"], twice.Params["ipaddr"], twice.Params["password"] = "10.0.0.1", "10.0.0.1", "x"
	twice.Secrets = map[string]string{"password": "/x"}
	invalid := r.fakeDevice("invalid", "invalid")
	garbage, missing := r.fakeDevice("garbage", ""), r.fakeDevice("missing", "")
	garbage.Agent, missing.Agent = agentPath(t, "fence_garbage"), "fence_does_not_exist"
	cycle := Device{Name: "cycle", Agent: agentPath(t, "fence_nostatus"),
		Nodes: map[string]Params{"n1": {}}, Method: Cycle}
	heuristics := Device{Name: "h", Agent: agentPath(t, "fence_heuristics_fake"),
		Nodes: map[string]Params{"n1": {}}, Level: 9}
	path := Device{Name: "path", Agent: "../fence_x", Nodes: map[string]Params{"n1": {}}}

	var all []string
	for _, err := range Check(t.Context(), []Device{bad, twice, invalid, garbage, missing, cycle, heuristics, path,
		r.fakeDevice("good", "ok")}) {
		all = append(all, err.Error())
	}
	got := strings.Join(all, "\n")
	for _, want := range []string{
		`fence bad: node n1: parameter plgu is unknown: did you mean "plug"?`,
		`fence bad: node n1: parameter ssl: "perhaps" is not a boolean`,
		`fence bad: node n1: parameter auth: "sha" is not one of md5, none`,
		`fence bad: node n1: parameter ipport: "x" is not a whole number`,
		`fence bad: node n1: parameter dir is required: where the plugs are`,
		`fence bad: node n1: parameter action is not allowed`,
		`fence bad: node n1: parameter delay is not allowed: use the key delay`,
		`fence twice: parameter password is set in both secrets and params`,
		`fence twice: node n1: parameters ip and ipaddr are the same option. Keep only ip`,
		`fence invalid: node n1: exit code 1: ERROR: Failed: You have to enter fence address`,
		`fence garbage: ` + agentPath(t, "fence_garbage") + `: parsing metadata`,
		`fence missing: fence agent fence_does_not_exist is not installed on this node`,
		`fence cycle: fence agent ` + agentPath(t, "fence_nostatus") + ` does not support the action reboot`,
		`fence h: level 9 of node n1 has no device that stops the node`,
		`fence path: fence agent "../fence_x" is neither a name`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("missing %s", want)
		}
	}
	if strings.Contains(got, "fence good") || t.Failed() {
		t.Logf("got:\n%s", got)
	}
	if strings.Contains(got, "fence good") {
		t.Error("the good device has a fault")
	}
}

func TestCheckDevicesDoesNotSwitchPower(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	nostatus := Device{Name: "k", Agent: agentPath(t, "fence_nostatus"), Nodes: map[string]Params{"n1": {}}, Level: 2}
	f := r.load(r.fakeDevice("a", "ok"), nostatus)
	got := f.CheckDevices(t.Context(), "n1")
	if len(got) != 2 || got[0].State != StateOn || got[0].Err != nil || got[1].State != "" || got[1].Err == nil {
		t.Errorf("%+v", got)
	}
	if power := r.power("a"); power != "ON" {
		t.Errorf("looking switched it %s", power)
	}
}

// The operation is aborted after the first of two power supplies is off.
func TestAbortedRebootRestoresPower(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	needed := errors.New("the majority needs it")
	got := r.load(r.fakeDevice("a", "ok"), r.fakeDevice("b", "ok"), atLevel(2, r.fakeDevice("c", "ok"))).Run(t.Context(),
		Request{Node: "n1", Action: Reboot, Precondition: func(begun bool) error {
			if begun {
				return needed
			}
			return nil
		}})
	if calls := r.calls(); got.Confirmed || !errors.Is(got.Err, needed) ||
		calls != "status a, off a, status a, status b, on a" {
		t.Errorf("%+v after %s", got, calls)
	}
}

// VMware's agents report a suspended machine as off, and "on" would resume its services.
func TestRebootLeavesMachineOffThatWasOff(t *testing.T) {
	t.Parallel()
	for name, devices := range map[string]func(r *fixture) []Device{
		"onoff": func(r *fixture) []Device { return []Device{r.fakeDevice("a", "ok")} },
		"cycle": func(r *fixture) []Device { d := r.fakeDevice("a", "ok"); d.Method = Cycle; return []Device{d} },
		"after a level that knows no status": func(r *fixture) []Device {
			return []Device{r.fakeDevice("b", "unreachable"), atLevel(2, r.fakeDevice("a", "ok"))}
		},
	} {
		r := newFixture(t)
		if err := os.WriteFile(filepath.Join(r.dir, "plug-a"), []byte("OFF"), 0o600); err != nil {
			t.Fatal(err)
		}
		got := r.load(devices(r)...).Run(t.Context(), Request{Node: "n1", Action: Reboot})
		if !got.Confirmed || r.power("a") != "OFF" || strings.Contains(r.calls(), "on ") || !strings.Contains(got.Reason, "stays off") {
			t.Errorf("%s: the power is %s after %s: %s", name, r.power("a"), r.calls(), got.Reason)
		}
	}
}

// A management controller often fails together with its server, and the takeover waits for each call.
func TestFailedStatusCountsAsAttempt(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	d := r.fakeDevice("a", "unreachable")
	d.Retries = 1
	if got := r.load(d).Run(t.Context(), Request{Node: "n1", Action: Reboot}); got.Confirmed || r.calls() != "status a, off a" {
		t.Errorf("confirmed %v after %s", got.Confirmed, r.calls())
	}
}

// The library of the fence agents stores "0" for a false option, and most agents test only whether the option is present.
func TestFalseOptionsAreOmitted(t *testing.T) {
	agent := &Agent{}
	for name, byDefault := range map[string]string{"ssl": "", "ssl_insecure": "", "use_sudo": "0", "lanplus": "1"} {
		agent.Metadata.Parameters = append(agent.Metadata.Parameters, ocf.Parameter{Name: name, Type: "boolean", Default: byDefault})
	}
	for _, c := range []struct{ configured, want Params }{
		{Params{"ssl": "1", "ssl_insecure": "0", "use_sudo": "No"}, Params{"ssl": "1"}},
		{Params{"ssl_insecure": "false"}, Params{"ssl": "1"}},
		{Params{"ssl_insecure": "1"}, Params{"ssl_insecure": "1"}},
		{Params{"ssl": "0", "ssl_insecure": "0"}, Params{}},
		{Params{"lanplus": "0", "plug": "0"}, Params{"lanplus": "0", "plug": "0"}},
	} {
		if got, err := (call{agent: agent, device: Device{Params: c.configured}}).params(); err != nil || !maps.Equal(got, c.want) {
			t.Errorf("%v is passed as %v, %v", c.configured, got, err)
		}
	}
}

// Nothing shows whether the machine was suspended, so an administrator has to power it on.
func TestRebootAfterFailedStatusReportsThatNodeStaysOff(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	d := r.fakeDevice("a", "busy-once")
	d.Retries, d.RetryDelay = 1, 300*time.Millisecond
	got := r.load(d).Run(t.Context(), Request{Node: "n1", Action: Reboot})
	if !got.Confirmed || !got.StaysOff() || r.calls() != "status a, off a, status a" {
		t.Errorf("confirmed %v and stays off %v after %s", got.Confirmed, got.StaysOff(), r.calls())
	}
	if got.Took < d.RetryDelay {
		t.Errorf("the device had only %s to recover before the last attempt", got.Took)
	}
}
