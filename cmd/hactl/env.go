package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"hacluster/internal/api"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/identity"
	"hacluster/internal/pki"
)

// Time limits of commands without --timeout.
const (
	defaultTimeout = 10 * time.Second
	applyTimeout   = 45 * time.Second // every node tries its agents, scripts and new probes, each for 5 to 10 s
	defaultWait    = 2 * time.Minute
	electionWait   = 6 * time.Second // until there is a leader; one is elected within seconds, if there is a majority
	secondLook     = 3 * time.Second // an election or the restart of an agent has ended by then
)

// env is what the verbs share: output, clock and global flags. A test creates one and sets what it needs.
type env struct {
	In       io.Reader
	Asks     bool // In is a terminal
	Out, Err io.Writer
	Now      func() time.Time
	Zone     *time.Location
	Color    bool
	Width    int  // columns of a table at most
	Height   int  // lines of the terminal; 0: Out is no terminal
	Fold     bool // stderr is a terminal: long messages are wrapped
	JSON     bool
	DryRun   bool          // writes are only tried
	Config   string        // had.toml
	Named    bool          // a flag has named Config
	Socket   string        // empty: from had.toml
	Remote   string        // --node; empty: the socket
	Cert     string        // of the user who calls Remote; empty: this node calls
	Timeout  time.Duration // 0: the default of the verb
	Finish   time.Duration // how much longer --wait waits by default: until open connections have finished
	Poll     time.Duration // between two requests while waiting
	Redraw   time.Duration // between two updates of status --watch
	Elects   time.Duration // how long to retry without a leader
	Doubts   time.Duration // how long status asks again while the verdict "down" is unsure
	Verbs    []func(*env) *cli.Command

	client    *api.Client
	unwritten error // why output was not written
}

func newEnv(stdout, stderr io.Writer) *env {
	columns, lines := terminal(stdout)
	return &env{
		Width: max(columns, width), Height: lines,
		In: os.Stdin, Asks: term.IsTerminal(int(os.Stdin.Fd())), Out: stdout, Err: stderr, Now: time.Now, Zone: time.Local,
		Poll: 200 * time.Millisecond, Redraw: time.Second, Elects: electionWait, Doubts: secondLook, Verbs: verbs(),
		Config: config.NodeFile(), Fold: isTerminal(stderr),
		Color: isTerminal(stdout) && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb",
	}
}

// terminal returns its size; zero for anything else.
func terminal(w io.Writer) (columns, lines int) {
	if f, ok := w.(*os.File); ok {
		columns, lines, _ = term.GetSize(int(f.Fd()))
	}
	return columns, lines
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// globals reads the global flags.
func (e *env) globals(c *cli.Context) error {
	e.Config, e.Remote, e.Cert = c.String("config"), c.String("node"), c.String("cert")
	e.Named = c.IsSet("config") || c.IsSet("instance")
	if e.Cert != "" && e.Remote == "" {
		return usagef("name any member of the cluster with --node", "--cert is for calling a node")
	}
	if name := c.String("instance"); name != "" {
		if c.IsSet("config") {
			return usagef("use one of them", "--instance and --config exclude each other")
		}
		if err := pki.CheckName(name); err != nil {
			return usagef("use the NAME of had@NAME", "the instance: %v", err)
		}
		e.Config = config.InstanceFile(name)
	}
	if c.IsSet("socket") {
		e.Socket = c.String("socket")
	}
	if c.IsSet("node") && c.IsSet("socket") {
		return usagef("use one of them", "--node and --socket exclude each other")
	}
	switch o := c.String("output"); o {
	case "table":
	case "json":
		e.JSON, e.Color = true, false
	default:
		return usagef("use -o table or -o json", "the output format %q is unknown", o)
	}
	if e.Timeout = c.Duration("timeout"); e.Timeout < 0 || c.IsSet("timeout") && e.Timeout == 0 {
		return usagef("use a time like 30s or 5m", "--timeout %v is not positive", e.Timeout)
	}
	if c.Bool("no-color") {
		e.Color = false
	}
	return nil
}

// bounded returns a context that ends after --timeout, or after def.
func (e *env) bounded(ctx context.Context, def time.Duration) (context.Context, context.CancelFunc) {
	if e.Timeout > 0 {
		def = e.Timeout
	}
	return context.WithTimeout(ctx, def)
}

// connect returns the client for the agent that the flags select.
func (e *env) connect() (*api.Client, error) {
	if e.client != nil {
		return e.client, nil
	}
	var err error
	if e.Remote != "" {
		e.client, err = e.remote(e.Remote)
		return e.client, err
	}
	path, idle := e.Socket, ""
	if path == "" {
		n, err := config.LoadNode(e.Config)
		switch {
		case err == nil:
			path = n.Socket
			if id, err := identity.Load(n.DataDir); err == nil && id.SupersededBy != "" {
				idle = id.Superseded().Error()
			}
		case e.Named: // another agent's answer would be taken for this one's
			return nil, err
		default: // this user may lack the right to read the agent's had.toml, or this machine may have none
			path = config.DefaultNode().Socket
			if errors.Is(err, fs.ErrNotExist) {
				idle = "this machine is in no cluster: begin one with `hactl init`, or add it to one with `hactl join`; to ask " +
					"another node, name it with --node"
			}
		}
	}
	e.client = api.NewSocketClient(path)
	e.client.NoAgentHint = idle
	return e.client, nil
}

func (e *env) close() {
	if e.client != nil {
		e.client.Close()
	}
}

// ask calls the agent within --timeout, or within def.
func ask[T any](ctx context.Context, e *env, def time.Duration,
	call func(*api.Client, context.Context) (T, error)) (answer T, err error) {
	c, err := e.connect()
	if err != nil {
		return answer, err
	}
	ctx, cancel := e.bounded(ctx, def)
	defer cancel()
	return call(c, ctx)
}

func (e *env) status(ctx context.Context) (api.Status, error) {
	return ask(ctx, e, defaultTimeout, (*api.Client).Status)
}

// history returns the events that are kept and newer than since.
func (e *env) history(ctx context.Context, since uint64) ([]cluster.Event, error) {
	return ask(ctx, e, defaultTimeout, func(c *api.Client, ctx context.Context) ([]cluster.Event, error) {
		return c.Events(ctx, since)
	})
}

func (e *env) write(ctx context.Context, w api.Request) (api.Reply, error) {
	if _, ok := w.(api.ApplyRequest); ok {
		return e.writeWithin(ctx, applyTimeout, w)
	}
	return e.writeWithin(ctx, defaultTimeout, w)
}

// order sends a write, prints the reply and, with wait, follows until the goal is reached.
func (e *env) order(ctx context.Context, w api.Request, wait bool, g goal) error {
	reply, err := e.write(ctx, w)
	if err != nil {
		return err
	}
	return e.accepted(ctx, reply, wait, g)
}

// writeWithin is write for what takes longer than others.
func (e *env) writeWithin(ctx context.Context, limit time.Duration, w api.Request) (api.Reply, error) {
	if e.DryRun {
		w = api.AsDryRun(w)
	}
	reply, err := ask(ctx, e, limit, func(c *api.Client, ctx context.Context) (api.Reply, error) {
		return whenLed(ctx, e, func() (api.Reply, error) { return c.Write(ctx, w) })
	})
	if reply.StoredOnlyOn != "" && !e.JSON {
		e.progress("hactl: warning: %s", clean(api.OneDiskWarning(reply.StoredOnlyOn)))
	}
	return reply, err
}

// repeating bounds how long a refused call is repeated: at most for most, and early enough that the last call can be
// answered before ctx ends. An interrupted call may have taken effect.
func repeating(ctx context.Context, most time.Duration) (context.Context, context.CancelFunc) {
	if end, ok := ctx.Deadline(); ok {
		left := time.Until(end)
		most = min(most, left-min(left/4, time.Second))
	}
	return context.WithTimeout(ctx, most)
}

// whenLed repeats a call that was refused before anything was begun, in case an election is under way.
func whenLed[T any](ctx context.Context, e *env, call func() (T, error)) (T, error) {
	ctx, cancel := repeating(ctx, e.Elects)
	defer cancel()
	begun, said := time.Now(), e.JSON
	for {
		r, err := call()
		var refusal *api.Error
		if err == nil || !errors.As(err, &refusal) || !refusal.Untried {
			return r, err
		}
		if !e.pause(ctx) {
			return r, err
		}
		if !said && time.Since(begun) >= time.Second {
			e.progress("waiting: %s", clean(refusal.Message))
			said = true
		}
	}
}

// pause waits until the agent is asked again; false: ctx has ended.
func (e *env) pause(ctx context.Context) bool { return clock.Sleep(ctx, e.Poll) }

// printJSON writes v to stdout.
func (e *env) printJSON(v any) error {
	enc := json.NewEncoder(e.Out)
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return fmt.Errorf("writing the output: %w", err)
	}
	return nil
}

// printf writes to stdout. A command whose output is lost goes on, and fails at its end.
func (e *env) printf(format string, args ...any) {
	if _, err := fmt.Fprintf(e.Out, format, args...); err != nil {
		e.unwritten = fmt.Errorf("writing the output: %w", err)
	}
}

// say prints one line from an agent.
func (e *env) say(text string) { e.printf("%s\n", e.local(clean(text))) }

// progress informs a user who waits; stdout stays clean for scripts.
func (e *env) progress(format string, args ...any) {
	fmt.Fprintln(e.Err, e.local(fmt.Sprintf(format, args...)))
}

// list is the action of a verb that shows one part of the status.
func list[T any](e *env, part func(api.Status) T, screen func(api.Status, T)) cli.ActionFunc {
	return withoutArgs(func(c *cli.Context) error {
		st, err := e.status(c.Context)
		if err != nil {
			return err
		}
		if e.JSON {
			return e.printJSON(part(st))
		}
		screen(st, part(st))
		return nil
	})
}
