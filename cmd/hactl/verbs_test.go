package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"hacluster/internal/api"
	"hacluster/internal/api/apitest"
	"hacluster/internal/cluster"
)

func TestExitCodes(t *testing.T) {
	refuse := func(code api.Code) func(*apitest.Backend, api.Request) (api.Reply, error) {
		return func(*apitest.Backend, api.Request) (api.Reply, error) { return api.Reply{}, api.Errorf(code, "", "no") }
	}
	for _, c := range []struct {
		args  string
		world func(*api.Status)
		write func(*apitest.Backend, api.Request) (api.Reply, error)
		want  int
	}{
		{args: "", want: 0},
		{args: "help", want: 0},
		{args: "--help", want: 0},
		{args: "-h", want: 0},
		{args: "--version", want: 0},
		{args: "--version now", want: 64},
		{args: "group move web --help", want: 0},
		{args: "group move web --to n2 -h", want: 0},
		{args: "gruop --help", want: 64},
		{args: "status --help", want: 0},
		{args: "events -n 0", want: 64},
		{args: "status", want: 0},
		{args: "status", world: func(s *api.Status) { s.Health = api.HealthDegraded }, want: 1},
		{args: "status", world: func(s *api.Status) { s.Health = api.HealthDown }, want: 2},
		{args: "status -o json", world: func(s *api.Status) { s.Health = "a word of a newer agent" }, want: 2},
		{args: "group list", world: func(s *api.Status) { s.Health = api.HealthDown }, want: 0},
		{args: "group show nope", want: 1},
		{args: "why", want: 0},
		{args: "why", world: func(s *api.Status) { s.Groups = append(s.Groups, api.GroupStatus{Name: "db"}) }, want: 1},
		{args: "why web db", want: 64},
		{args: "why nope", want: 1},
		{args: "group move web", want: 0},
		{args: "group move web", write: refuse(api.CodeRefused), want: 1},
		{args: "group move web", write: refuse(api.CodeInvalid), want: 1},
		{args: "group move web", write: refuse(api.CodeUnauthorized), want: 1},
		{args: "group move web", write: refuse(api.CodeNotFound), want: 1},
		{args: "group move web", write: refuse(api.CodeInternal), want: 1},
		{args: "group move web", write: refuse(api.CodeNoQuorum), want: 2},
		{args: "group move web", write: refuse(api.CodeTimeout), want: 124},
		{args: "--socket /nonexistent/s status", want: 69},
		{args: "check testdata/cluster.toml", want: 0},
		{args: "check testdata/faulty.toml", want: 1},
		{args: "check testdata/none.toml", want: 1},
		{args: "version", want: 0},
		{args: "completion bash", want: 0},
		{args: "group", want: 64},
		{args: "gruop list", want: 64},
		{args: "group move", want: 64},
		{args: "group move web n2", want: 0},
		{args: "group move web n2 --to n1", want: 64},
		{args: "group move web n2 shop", want: 64},
		{args: "group move web --at noon", want: 64},
		{args: "group move web --at 02:00 --wait", want: 64},
		{args: "group move web --nope", want: 64},
		{args: "group move web --to", want: 64},
		{args: "status -o xml", want: 64},
		{args: "status --timeout never", want: 64},
		{args: "status --timeout 0s", want: 64},
		{args: "events --since tuesday", want: 64},
		{args: "timing --profile warp", want: 64},
		{args: "timing --profile lan --kernel-lease clock", want: 64},
		{args: "timing --kernel-lease gate", want: 64},
		{args: "validate now", want: 64},
		{args: "validate", want: 0},
		{args: "validate", world: func(s *api.Status) { s.Nodes[1].State = "paused" }, want: 1},
		{args: "validate", world: func(s *api.Status) { s.Nodes[1].State = "down" }, want: 2},
		{args: "validate -o json", world: func(s *api.Status) { s.Stale = true }, want: 2},
		{args: "upgrade", want: 64},
		{args: "upgrade status v1.1.0 v1.2.0", want: 64},
		{args: "token --role king", want: 64},
		{args: "token --ttl 0s", want: 64},
		{args: "node fence", want: 64},
		{args: "node fence n2", want: 64}, // and nobody is there to ask
		{args: "node fence n9 --yes", want: 1},
		{args: "node fence n2 --yes", want: 1}, // an agent that knows no fencing
		{args: "node fence n2 --yes", write: refuse(api.CodeTimeout), want: 124},
		{args: "node fence n2 --yes", write: refuse(api.CodeNoQuorum), want: 2},
		{args: "node fence n2 --yes", write: fencing(true), want: 0},
		{args: "node fence n2 --action reset", want: 64},
		{args: "node fence --check --action off", want: 64},
		{args: "simulate", want: 64},
		{args: "simulate --file testdata/cluster.toml leader dies", want: 0},
		{args: "simulate --file testdata/cluster.toml leader sings", want: 1},
		{args: "simulate --file testdata/faulty.toml leader dies", want: 1},
		{args: "simulate leader dies", want: 1},         // no configuration
		{args: "resource fail tomcat", want: 64},        // without --test
		{args: "resource fail --test tomcat", want: 64}, // and nobody is there to ask
		{args: "resource fail --test tomcat --yes", want: 0},
		{args: "resource fail --test tomcat --dry-run", want: 0},
		{args: "resource fail --test nope --yes", want: 1},
		{args: "completion tcsh", want: 64},
		{args: "balancer status", want: 0},
		{args: "balancer status", world: func(s *api.Status) { s.Stale = true }, want: 2},
		{args: "balancer drain", want: 64},
		{args: "balancer drain n1", want: 0},
		{args: "balancer activate n2 --wait", world: balanced, want: 0},
		{args: "help gruop", want: 64},
		{args: "init", want: 64},
		{args: "init --cluster c --name n1", want: 64},
		{args: "init --cluster c --name n1 --address 10.0.0.0/8", want: 64},
		{args: "join", want: 64},
		{args: "join 10.0.0.1 --token x", want: 64},
	} {
		t.Run(c.args, func(t *testing.T) {
			w := tomcats()
			if c.world != nil {
				w.Update(c.world)
			}
			if c.write != nil {
				w.OnWrite = c.write
			}
			d := sit(t, w)
			e := d.env()
			args := strings.Fields(c.args)
			if got := e.run(bounded(t), args); got != c.want {
				t.Fatalf("got %d, want %d: %s", got, c.want, d.Err)
			}
			if said := d.Err.String(); c.want > 2 || c.want > 0 && args[0] != "status" && args[0] != "validate" {
				if !strings.HasPrefix(said, "hactl: ") || !strings.Contains(said, "\n  what to do: ") {
					t.Errorf("no message, or no word of what to do: %q", said)
				}
			}
		})
	}
}

func TestEventsFollowShowsWhatHappensUntilTheTimeout(t *testing.T) {
	w := tomcats()
	history(w)
	d := sit(t, w)
	for _, asJSON := range []bool{false, true} {
		e := d.env()
		args := []string{"events", "--follow", "--since", "2"}
		node, want := "n9", "note n9"
		if asJSON { // the history has the event of n9 by now
			args, node, want = append(args, "-o", "json"), "n8", `"node":"n8"`
		}
		ctx, stop := context.WithCancel(bounded(t))
		done := make(chan int, 1)
		go func() { done <- e.run(ctx, args) }()
		wait := func(text string) {
			t.Helper()
			for !strings.Contains(d.Out.String(), text) {
				if ctx.Err() != nil {
					t.Fatalf("never saw %q: %s", text, d.Out)
				}
				time.Sleep(time.Millisecond) // polling a condition, bounded by ctx
			}
		}
		wait("node-lost")
		w.AddEvents(cluster.Event{Time: noon, Kind: "note", Node: node, Reason: cluster.Reason{Text: "hello"}})
		wait(want)
		stop() // Ctrl-C
		if code := <-done; code != 0 {
			t.Fatalf("exit %d: %s", code, d.Err)
		}
		if asJSON {
			for line := range strings.Lines(d.Out.String()) {
				if !json.Valid([]byte(line)) {
					t.Errorf("not JSON: %s", line)
				}
			}
		}
	}
	if code := d.hactl(bounded(t), "events", "-f", "--timeout", "30ms"); code != exitTimeout {
		t.Fatalf("exit %d: %s", code, d.Err)
	}
}

func TestEventsShowsAsManyAsAskedFor(t *testing.T) {
	w := tomcats()
	history(w)
	d := sit(t, w)
	if code := d.hactl(bounded(t), "events", "-n", "2"); code != 0 || strings.Count(d.Out.String(), "epoch") != 2 ||
		strings.Contains(d.Out.String(), "configuration 7") {
		t.Errorf("exit code %d: %s%s", code, d.Out, d.Err)
	}
}

func TestStatusIsWatchedUntilCtrlC(t *testing.T) {
	w := tomcats()
	d := sit(t, w)
	if code := d.hactl(bounded(t), "status", "--watch", "--timeout", "50ms"); code != exitTimeout {
		t.Errorf("exit code %d after --timeout", code)
	}
	for _, c := range []struct {
		height int
		args   []string
		again  string // begins each picture
	}{
		{0, nil, "Cluster"}, {8, nil, "\x1b[H"}, {0, []string{"-o", "json"}, `{"cluster":`},
	} {
		w.SetReadError(nil)
		e := d.env()
		e.Height = c.height
		ctx, stop := context.WithCancel(bounded(t))
		done := make(chan int, 1)
		go func() { done <- e.run(ctx, append([]string{"status", "--watch"}, c.args...)) }()
		wait := func(n int, text func() string, part string) {
			t.Helper()
			for strings.Count(text(), part) < n {
				if ctx.Err() != nil {
					t.Fatalf("never saw %q %d times: %s%s", part, n, d.Out, d.Err)
				}
				time.Sleep(time.Millisecond) // polling a condition, bounded by ctx
			}
		}
		wait(3, d.Out.String, c.again)
		w.SetReadError(api.Errorf(api.CodeUnreachable, "", "gone"))
		where := d.Out
		if len(c.args) > 0 {
			where = d.Err
		}
		wait(1, where.String, "gone; trying again")
		stop()
		if code := <-done; code != 0 {
			t.Errorf("exit code %d: %s", code, d.Err)
		}
	}
}

func TestEventsThatAreNoLongerKeptAreMissedAloud(t *testing.T) {
	w := tomcats()
	w.AddEvents(cluster.Event{Seq: 5, Time: noon, Kind: "note"})
	d := sit(t, w)
	e := d.env()
	ctx, stop := context.WithCancel(bounded(t))
	done := make(chan int, 1)
	go func() { done <- e.run(ctx, []string{"events", "-f"}) }()
	for !strings.Contains(d.Out.String(), "    5  ") && ctx.Err() == nil {
		time.Sleep(time.Millisecond) // polling a condition, bounded by ctx
	}
	w.AddEvents(cluster.Event{Seq: 9, Time: noon, Kind: "note"})
	for !strings.Contains(d.Err.String(), "3 events between 5 and 9 are no longer kept") && ctx.Err() == nil {
		time.Sleep(time.Millisecond)
	}
	stop()
	<-done
	if !strings.Contains(d.Err.String(), "no longer kept") {
		t.Fatal(d.Err)
	}
}

// E1: who asks about a Sunday that is no longer kept must not believe that nothing happened then.
func TestAHistoryThatBeginsLaterThanAskedSaysSo(t *testing.T) {
	w := tomcats()
	w.AddEvents(cluster.Event{Seq: 5, Time: noon.Add(-time.Hour), Kind: "note"})
	for since, says := range map[string]bool{"2h": true, "10m": false, "0": true, "4": false} {
		d := sit(t, w)
		code := d.hactl(bounded(t), "events", "--since", since)
		if code != 0 || strings.Contains(d.Err.String(), "before number 5 are no longer kept") != says {
			t.Errorf("since %s: exit code %d: %q", since, code, d.Err)
		}
	}
}

func TestVersionWithoutAnAgentIsNoError(t *testing.T) {
	d := lone()
	if code := d.hactl(bounded(t), "version"); code != 0 || !strings.Contains(d.Out.String(), "had    unknown: ") {
		t.Fatal(code, d.Out)
	}
	d = sit(t, tomcats())
	if code := d.hactl(bounded(t), "version", "-o", "json"); code != 0 ||
		!strings.Contains(d.Out.String(), `"node": "n1"`) {
		t.Fatal(code, d.Out)
	}
}

func TestColoursAreForTerminalsOnlyAndCarryNoMeaningAlone(t *testing.T) {
	d := sit(t, tomcats())
	if d.hactl(bounded(t), "status"); strings.Contains(d.Out.String(), "\x1b") {
		t.Fatal("colours without a terminal")
	}
	bare := d.Out.String()
	d.color = true
	d.hactl(bounded(t), "status")
	colored := d.Out.String()
	if !strings.Contains(colored, green+"HEALTHY"+plain) {
		t.Fatalf("no colours: %q", colored)
	}
	for _, c := range []string{red, green, yellow, bold, faint, plain} {
		colored = strings.ReplaceAll(colored, c, "")
	}
	if d := cmp.Diff(bare, colored); d != "" {
		t.Fatalf("colours change the text: %s", d)
	}
	for _, flag := range []string{"--no-color", "-o=json"} {
		if d.hactl(bounded(t), "status", flag); strings.Contains(d.Out.String(), "\x1b") {
			t.Fatalf("colours in spite of %s", flag)
		}
	}
}

func TestFlagsMayStandAnywhere(t *testing.T) {
	app := newEnv(&buffer{}, &buffer{}).app()
	app.Setup()
	for _, c := range []struct{ in, want string }{
		{"group move web --to n2 -o json", "-o json group move --to n2 web"},
		{"-o json group --timeout 5s move web --wait", "-o json --timeout 5s group move --wait web"},
		{"group move --to=n2 web", "group move --to=n2 web"},
		{"group move web -- --to", "group move -- web --to"},
		{"group move web --nope", "group move --nope web"},
		{"group move web --to", "group move --to"},
		{"group move web -o", "-o"},
		{"status --help", "status --help"},
		{"node show node", "node show node"},
	} {
		if got := strings.Join(arrange(app, strings.Fields(c.in)), " "); got != c.want {
			t.Errorf("%q: got %q, want %q", c.in, got, c.want)
		}
	}
}

// FuzzArrange gives any command line to the rearrangement: no word is lost but the "--" that ended the flags.
func FuzzArrange(f *testing.F) {
	f.Add("group move web --to n2 -o json")
	f.Add("-- -- -")
	f.Add("--to\n-o\n=\n--=")
	app := newEnv(&buffer{}, &buffer{}).app()
	app.Setup()
	f.Fuzz(func(t *testing.T, line string) {
		in := strings.Fields(line)
		seen := map[string]int{}
		for _, w := range arrange(app, in) {
			seen[w]++
		}
		if len(in) > 0 && strings.HasPrefix(in[len(in)-1], "-") {
			return // its value is missing: the line is refused
		}
		for _, w := range in {
			if seen[w]--; seen[w] < 0 && w != "--" {
				t.Fatalf("%q lost %q", line, w)
			}
		}
	})
}

func TestCompletionOffersWhatFits(t *testing.T) {
	d := sit(t, tomcats())
	var all []string
	for _, c := range d.env().app().Commands {
		if !c.Hidden {
			all = append(all, c.Name)
		}
	}
	for _, c := range []struct {
		words []string
		want  string
	}{
		{[]string{"st"}, "status"},
		{[]string{"group", ""}, "list show move cancel online offline"},
		{[]string{"upgrade", ""}, "status"},
		{[]string{"group", "move", ""}, "web"},
		{[]string{"group", "move", "web", "--t"}, "--to --timeout"},
		{[]string{"group", "move", "web", "--to", ""}, "n1 n2 w1"},
		{[]string{"group", "move", "web", ""}, "n1 n2 w1"},
		{[]string{"group", "move", "web", "n2", ""}, ""},
		{[]string{"-o", ""}, "table json"},
		{[]string{"-o", "json", "node", "drain", "n"}, "n1 n2"},
		{[]string{"events", "--group", "w"}, "web"},
		{[]string{"why", ""}, "web"},
		{[]string{"completion", ""}, "bash zsh fish powershell"},
		{[]string{"completion", `""`}, "bash zsh fish powershell"}, // of PowerShell
		{[]string{"timing", "--profile", "l"}, "lan"},
		{[]string{"apply", ""}, ""},
		{[]string{"--socket", "/nonexistent", "group", "move", ""}, ""},
		{[]string{"--socket=" + d.sock, "group", "move", ""}, "web"},
		{[]string{"maintenance", "on", "--node", ""}, "n1 n2 w1"},
		{[]string{"maintenance", "on", "--node", "n1", "--group", ""}, "web"}, // not of an agent at the address n1
		{[]string{""}, strings.Join(all, " ")},
	} {
		d.hactl(bounded(t), append([]string{"__complete", "--"}, c.words...)...)
		if got := strings.Join(strings.Fields(d.Out.String()), " "); got != c.want {
			t.Errorf("%q: got %q, want %q", c.words, got, c.want)
		}
	}
}

func TestCompletionScriptsAreAcceptedByTheirShells(t *testing.T) {
	for _, shell := range []string{"bash", "zsh", "fish"} {
		script := shells[shell]
		t.Run(shell, func(t *testing.T) {
			path, err := exec.LookPath(shell)
			if err != nil {
				t.Skipf("needs %s", shell)
			}
			cmd := exec.CommandContext(bounded(t), path, "-n")
			cmd.Stdin = strings.NewReader(script)
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
		})
	}
}

// FuzzTable renders anything: no line is wider than the terminal and none moves the cursor.
func FuzzTable(f *testing.F) {
	f.Add("online", "a\x1b[2J", "ééé\n", 3)
	f.Add("", strings.Repeat("x", 200), strings.Repeat("y ", 100), 9)
	f.Fuzz(func(t *testing.T, a, b, c string, n int) {
		out := &buffer{}
		e := newEnv(out, out)
		tab := table{head: []string{"A", "B", "C", "D"}, shrink: []string{"C"}}
		tab.add(a, b, c, fmt.Sprint(n))
		e.render(tab)
		e.item("Label", a+" "+b+" "+c)
		for line := range strings.Lines(out.String()) {
			line = strings.TrimSuffix(line, "\n")
			if len([]rune(line)) > width {
				t.Fatalf("%d columns: %q", len([]rune(line)), line)
			}
			if strings.ContainsFunc(line, func(r rune) bool { return r < ' ' || r == 0x7f }) {
				t.Fatalf("a control character: %q", line)
			}
		}
	})
}

// A script must not replace the last backup by an empty file when the disk is full.
func TestLostOutputIsAFailure(t *testing.T) {
	d := sit(t, tomcats())
	full, w := io.Pipe()
	full.CloseWithError(errors.New("no space left on device"))
	e := d.env()
	e.Out = w
	if code := e.run(bounded(t), []string{"status"}); code != exitFailed || !strings.Contains(d.Err.String(), "no space") {
		t.Errorf("exit code %d: %s", code, d.Err)
	}
}
