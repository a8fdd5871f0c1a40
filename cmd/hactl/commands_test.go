package main

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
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
		{args: "why", world: func(s *api.Status) { s.Groups = append(s.Groups, api.GroupStatus{Name: "db"}) }, want: 64},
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
		{args: "timing --profile lan --lease-enforcement clock", want: 64},
		{args: "timing --lease-enforcement gate", want: 64},
		{args: "validate now", want: 64},
		{args: "validate", want: 0},
		{args: "validate", world: func(s *api.Status) { s.Nodes[1].State = "down" }, want: 1},
		{args: "validate", world: withProblems, want: 2},
		{args: "validate -o json", world: func(s *api.Status) { s.Stale = true }, want: 2},
		{args: "cluster", want: 64},
		{args: "switchover", want: 0},
		{args: "failover web --to n2", want: 0},
		{args: "switchover", world: func(s *api.Status) { s.Groups = append(s.Groups, api.GroupStatus{Name: "db"}) }, want: 64},
		{args: "switchover", world: func(s *api.Status) { s.Groups = nil }, want: 1},
		{args: "group start web", want: 0},
		{args: "config check testdata/cluster.toml", want: 0},
		{args: "cluster upgrade-status v1.1.0 v1.2.0", want: 64},
		{args: "token --role king", want: 64},
		{args: "token --ttl 0s", want: 64},
		{args: "node fence", want: 64},
		{args: "node fence n2", want: 64}, // There is no terminal for the prompt.
		{args: "node fence n9 --yes", want: 1},
		{args: "node fence n2 --yes", want: 1}, // The agent does not support fencing.
		{args: "node fence n2 --yes", write: refuse(api.CodeTimeout), want: 124},
		{args: "node fence n2 --yes", write: refuse(api.CodeNoQuorum), want: 2},
		{args: "node fence n2 --yes", write: fenceHandler(true), want: 0},
		{args: "node fence n2 --action reset", want: 64},
		{args: "node fence --check --action off", want: 64},
		{args: "simulate", want: 64},
		{args: "simulate --file testdata/cluster.toml leader dies", want: 0},
		{args: "simulate --file testdata/cluster.toml leader sings", want: 1},
		{args: "simulate --file testdata/faulty.toml leader dies", want: 1},
		{args: "simulate leader dies", want: 1},         // There is no configuration.
		{args: "resource fail tomcat", want: 64},        // --test is missing.
		{args: "resource fail --test tomcat", want: 64}, // There is no terminal for the prompt.
		{args: "resource fail --test tomcat --yes", want: 0},
		{args: "resource fail --test tomcat --dry-run", want: 0},
		{args: "resource fail --test nope --yes", want: 1},
		{args: "completion tcsh", want: 64},
		{args: "balancer status", want: 0},
		{args: "balancer status", world: func(s *api.Status) { s.Stale = true }, want: 2},
		{args: "balancer drain", want: 64},
		{args: "balancer drain n1", want: 0},
		{args: "balancer activate n2 --wait", world: withBalancers, want: 0},
		{args: "help gruop", want: 64},
		{args: "init", want: 64},
		{args: "init --cluster c --name n1", want: 64},
		{args: "init --cluster c --name n1 --address 10.0.0.0/8", want: 64},
		{args: "join", want: 64},
		{args: "join 10.0.0.1 --token x", want: 64},
	} {
		t.Run(c.args, func(t *testing.T) {
			w := healthyBackend()
			if c.world != nil {
				w.Update(c.world)
			}
			if c.write != nil {
				w.OnWrite = c.write
			}
			d := newFixture(t, w)
			e := d.env()
			args := strings.Fields(c.args)
			if got := e.run(testContext(t), args); got != c.want {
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

func TestVersionSucceedsWithoutAgent(t *testing.T) {
	d := newFixtureWithoutAgent()
	if code := d.hactl(testContext(t), "version"); code != 0 || !strings.Contains(d.Out.String(), "had    unknown: ") {
		t.Fatal(code, d.Out)
	}
	d = newFixture(t, healthyBackend())
	if code := d.hactl(testContext(t), "version", "-o", "json"); code != 0 ||
		!strings.Contains(d.Out.String(), `"node": "n1"`) {
		t.Fatal(code, d.Out)
	}
}

func TestCompletionCandidates(t *testing.T) {
	d := newFixture(t, healthyBackend())
	var all []string
	for _, c := range d.env().newApp().Commands {
		if !c.Hidden {
			all = append(all, c.Name)
		}
	}
	for _, c := range []struct {
		words []string
		want  string
	}{
		{[]string{"st"}, "status"},
		{[]string{"group", ""}, "list show move data exclude cancel clear-failure online offline"},
		{[]string{"cluster", ""}, "rotate-keys force-quorum upgrade-status"},
		{[]string{"failover", ""}, "web"},
		{[]string{"group", "move", ""}, "web"},
		{[]string{"group", "move", "web", "--t"}, "--to --timeout"},
		{[]string{"group", "move", "web", "--to", ""}, "n1 n2 w1"},
		{[]string{"group", "move", "web", ""}, "n1 n2 w1"},
		{[]string{"group", "move", "web", "n2", ""}, ""},
		{[]string{"-o", ""}, "table wide json"},
		{[]string{"-o", "json", "node", "drain", "n"}, "n1 n2"},
		{[]string{"events", "--group", "w"}, "web"},
		{[]string{"why", ""}, "web"},
		{[]string{"resource", "restart", "to"}, "tomcat"},
		{[]string{"config", "render", "mod"}, "mod_jk mod_proxy"},
		{[]string{"completion", ""}, "bash zsh fish powershell"},
		{[]string{"completion", `""`}, "bash zsh fish powershell"}, // PowerShell passes an empty word this way.
		{[]string{"timing", "--profile", "l"}, "lan"},
		{[]string{"apply", ""}, ""},
		{[]string{"--socket", "/nonexistent", "group", "move", ""}, ""},
		{[]string{"--socket=" + d.sock, "group", "move", ""}, "web"},
		{[]string{"maintenance", "on", "--node", ""}, "n1 n2 w1"},
		{[]string{"maintenance", "on", "--node", "n1", "--group", ""}, "web"},
		{[]string{""}, strings.Join(all, " ")},
	} {
		d.hactl(testContext(t), append([]string{"__complete", "--"}, c.words...)...)
		if got := strings.Join(strings.Fields(d.Out.String()), " "); got != c.want {
			t.Errorf("%q: got %q, want %q", c.words, got, c.want)
		}
	}
}

// A script must not replace the last backup by an empty file when the disk is full.
func TestOutputErrorFailsCommand(t *testing.T) {
	d := newFixture(t, healthyBackend())
	full, w := io.Pipe()
	full.CloseWithError(errors.New("no space left on device"))
	e := d.env()
	e.Out = w
	if code := e.run(testContext(t), []string{"status"}); code != exitFailed ||
		!strings.Contains(d.Err.String(), "no space") {
		t.Errorf("exit code %d: %s", code, d.Err)
	}
}

// This checks the recipe for a new command in CONTRIBUTING.md.
func TestNewCommandNeedsOneFunction(t *testing.T) {
	dummy := func(e *env) *cli.Command {
		return &cli.Command{Name: "dummy", Usage: "say hello", Action: func(*cli.Context) error {
			e.printMessage("hello")
			return nil
		}}
	}
	for args, want := range map[string]string{"dummy": "hello", "help": "dummy", "help dummy": "say hello",
		"__complete -- du": "dummy"} {
		var out, errs bytes.Buffer
		e := newEnv(&out, &errs)
		e.Commands = append(e.Commands, dummy)
		if code := e.run(t.Context(), strings.Fields(args)); code != 0 || !strings.Contains(out.String(), want) {
			t.Errorf("hactl %s: %d, %s%s", args, code, out.String(), errs.String())
		}
	}
}
