package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"hacluster/internal/base/clock"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/lifecycle"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/pki"
)

// These limits apply unless --timeout is given.
const (
	defaultTimeout     = 10 * time.Second
	moveTimeout        = api.ConfirmationTimeout + 5*time.Second
	applyTimeout       = 45 * time.Second // Nodes try OCF agents, scripts and new probes for 5 to 10s each.
	removeTimeout      = 2 * time.Minute  // A voter is removed only a lease period after an election or a change of voters.
	defaultWaitTimeout = 2 * time.Minute
	electionTimeout    = 6 * time.Second // With quorum, a leader is elected within seconds.
	recheckTimeout     = 3 * time.Second // Long enough for an election or an agent restart.
)

// env holds what all commands share: the terminal, the clock, the global flags and the connection to the
// agent.
type env struct {
	In            io.Reader
	Interactive   bool // In is a terminal.
	Out, Err      io.Writer
	Now           func() time.Time
	Zone          *time.Location
	Color         bool
	Width         int  // The maximum width of a table.
	Height        int  // The height of the terminal, or 0 if Out is not a terminal that can be redrawn.
	Piped         bool // Out is not a terminal.
	WrapErrors    bool // Err is a terminal, so long messages are wrapped.
	HideArguments bool // Omit the arguments of a rolling run from the status.

	JSON             bool
	Wide             bool          // Tables have more columns and are not wrapped.
	DryRun           bool          // Send every request as a dry run.
	Config           string        // The path of had.toml.
	ConfigIsExplicit bool          // A flag has selected Config.
	Socket           string        // If empty, had.toml determines it.
	Remote           string        // The value of --server. If empty, the local socket is used.
	Cert             string        // The user certificate for Remote. The default is the node's.
	Timeout          time.Duration // 0 selects the command's default.

	ExtraWait       time.Duration // Added to the default --wait timeout for draining connections.
	PollInterval    time.Duration
	RedrawInterval  time.Duration // For status --watch.
	ElectionTimeout time.Duration // How long to retry while there is no leader.
	RecheckTimeout  time.Duration // How long status rechecks an uncertain "down".
	Commands        []func(*env) *cli.Command
	RunEditor       func(file string) error
	ErrWidth        func() int // The current width of Err, or 0 if Err is not a terminal.

	client       *api.Client
	goalWarnings []string  // Problems that a goal of --wait found when it was reached.
	moves        moveWatch // The groups that the running command may move.
	confirmed    api.Reply // The dry run that the user has seen. Its warnings and effects are not repeated.
	liveLine     string    // The unfinished last line on the terminal. See progressPrinter.
	writeErr     error     // The last error from writing to Out.

	// needsWholeWord makes a confirmation require "yes", because "y" is easy to type without reading the question. Commands
	// set it if they switch power, change the quorum, restore a backup or run commands from an earlier request.
	needsWholeWord bool
}

func newEnv(stdout, stderr io.Writer) *env {
	columns, lines := terminalSize(stdout)
	hasEscapes := isTerminal(stdout) && os.Getenv("TERM") != "dumb" && enableEscapeSequences(stdout.(*os.File))
	if !hasEscapes {
		lines = 0
	}
	return &env{
		Width:           max(columns, textWidth),
		Height:          lines,
		Piped:           !isTerminal(stdout),
		In:              os.Stdin,
		Interactive:     term.IsTerminal(int(os.Stdin.Fd())),
		Out:             stdout,
		Err:             stderr,
		Now:             time.Now,
		Zone:            time.Local,
		PollInterval:    200 * time.Millisecond,
		RedrawInterval:  time.Second,
		ElectionTimeout: electionTimeout,
		RecheckTimeout:  recheckTimeout,
		Commands:        allCommands(),
		RunEditor:       runEditor,
		Config:          config.NodeFile(),
		WrapErrors:      isTerminal(stderr),
		Color:           hasEscapes && os.Getenv("NO_COLOR") == "",
		ErrWidth: func() int {
			columns, _ := terminalSize(stderr)
			return columns
		},
	}
}

// terminalSize returns the size of w, or zeros if w is not a terminal.
func terminalSize(w io.Writer) (columns, lines int) {
	if f, ok := w.(*os.File); ok {
		columns, lines, _ = term.GetSize(int(f.Fd()))
	}
	return columns, lines
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// These environment variables are the defaults for --server and --cert.
const (
	serverVariable = "HACTL_SERVER"
	certVariable   = "HACTL_CERT"
)

// selectServer returns the server and the user certificate. Flags take precedence over the environment, so --socket
// and --instance select a local agent even if the environment names a server. The commands that set up or repair this
// machine ignore the environment.
func selectServer(c *cli.Context) (server, cert string) {
	server, cert = c.String("server"), c.String("cert")
	isLocal := c.IsSet("socket") || c.IsSet("instance") || worksOnThisMachine(c.Args())
	if server == "" && !isLocal {
		server = os.Getenv(serverVariable)
	}
	if cert == "" && server != "" {
		cert = os.Getenv(certVariable)
	}
	return server, cert
}

// worksOnThisMachine reports whether the arguments name a command that sets up or repairs the local node.
func worksOnThisMachine(args cli.Args) bool {
	return slices.Contains([]string{"init", "join", "protect"}, args.First()) ||
		slices.Contains([]string{"node rejoin", "node patch", "cluster force-quorum"}, args.First()+" "+args.Get(1))
}

func (e *env) parseGlobalFlags(c *cli.Context) error {
	e.Config = c.String("config")
	e.Remote, e.Cert = selectServer(c)
	e.ConfigIsExplicit = c.IsSet("config") || c.IsSet("instance")
	if e.Cert != "" && e.Remote == "" {
		return usagef("add --server with the address of any member, or set "+serverVariable, "--cert requires --server")
	}
	if name := c.String("instance"); name != "" {
		if c.IsSet("config") {
			return usagef("use only one of them", "--instance and --config cannot be combined")
		}
		if err := pki.CheckName(name); err != nil {
			return usagef("for the service had@NAME, use --instance NAME", "invalid --instance: %v", err)
		}
		e.Config = config.InstanceFile(name)
	}
	if c.IsSet("socket") {
		e.Socket = c.String("socket")
	}
	if c.IsSet("server") && c.IsSet("socket") {
		return usagef("use only one of them", "--server and --socket cannot be combined")
	}
	switch o := c.String("output"); o {
	case "table":
	case "wide":
		e.Wide, e.Width = true, max(e.Width, wideWidth)
	case "json":
		e.JSON, e.Color = true, false
	default:
		return usagef("use -o table, -o wide or -o json", "unknown output format %q", o)
	}
	e.Timeout = c.Duration("timeout")
	if c.IsSet("timeout") && e.Timeout <= 0 {
		return usagef("use a duration such as 30s or 5m", "--timeout must be positive, but is %v", e.Timeout)
	}
	if c.Bool("no-color") {
		e.Color = false
	}
	return nil
}

// withTimeout returns a context that expires after --timeout or, by default, after def.
func (e *env) withTimeout(ctx context.Context, def time.Duration) (context.Context, context.CancelFunc) {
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
		e.client, err = e.remoteClient(e.Remote)
		return e.client, err
	}
	path, noAgentHint := e.Socket, ""
	if path == "" {
		n, err := config.LoadNode(e.Config)
		switch {
		case err == nil:
			path = n.Socket
			noAgentHint = explainStoppedAgent(e.Config, n.DataDir)
		case e.ConfigIsExplicit: // The default socket could belong to another cluster's agent.
			return nil, err
		default: // The user may not read had.toml, or this machine has none.
			path = config.DefaultNode().Socket
			if errors.Is(err, fs.ErrNotExist) {
				noAgentHint = "this machine is not part of a cluster. Create a cluster with `hactl init`, or join one " +
					"with `hactl join`. To connect to another node, use --server"
			}
		}
	}
	e.client = api.NewSocketClient(path)
	e.client.NoAgentHint = noAgentHint
	return e.client, nil
}

// explainStoppedAgent returns advice if the data directory shows that the agent refuses to start, and "" otherwise.
func explainStoppedAgent(configFile, dataDir string) string {
	id, err := identity.Load(dataDir)
	if err != nil {
		return ""
	}
	if record, isCopy := identity.LoadCopy(dataDir, id); isCopy {
		return record.Advice(id.Name, dataDir, filepath.Dir(configFile), lifecycle.ServiceName(configFile))
	}
	if err := id.CheckNotSuperseded(); err != nil {
		return err.Error()
	}
	return ""
}

func (e *env) close() {
	if e.client != nil {
		e.client.Close()
	}
}

// callAgent connects to the agent and runs call with --timeout or, by default, def.
func callAgent[T any](ctx context.Context, e *env, def time.Duration,
	call func(*api.Client, context.Context) (T, error)) (answer T, err error) {
	c, err := e.connect()
	if err != nil {
		return answer, err
	}
	ctx, cancel := e.withTimeout(ctx, def)
	defer cancel()
	return call(c, ctx)
}

func (e *env) fetchStatus(ctx context.Context) (api.Status, error) {
	st, err := callAgent(ctx, e, defaultTimeout, (*api.Client).Status)
	if e.HideArguments {
		st = st.WithoutArguments()
	}
	return st, err
}

// fetchEvents returns the retained events with a sequence number above since.
func (e *env) fetchEvents(ctx context.Context, since uint64) ([]cluster.Event, error) {
	return callAgent(ctx, e, defaultTimeout, func(c *api.Client, ctx context.Context) ([]cluster.Event, error) {
		return c.Events(ctx, since)
	})
}

func (e *env) send(ctx context.Context, req api.Request) (api.Reply, error) {
	switch req.(type) {
	case api.ApplyRequest, api.RestoreRequest:
		return e.sendWithTimeout(ctx, applyTimeout, req)
	case api.MoveRequest, api.DrainRequest, api.RestartResourceRequest, api.StartRollingRequest, api.BalancerRequest:
		return e.sendWithTimeout(ctx, moveTimeout, req)
	case api.RemoveNodeRequest:
		return e.sendWithTimeout(ctx, removeTimeout, req)
	}
	return e.sendWithTimeout(ctx, defaultTimeout, req)
}

// submit sends a request and prints the reply. If wait is set, it also waits for the goal.
func (e *env) submit(ctx context.Context, req api.Request, wait bool, g goal) error {
	reply, err := e.send(ctx, req)
	if err != nil {
		return err
	}
	return e.handleReply(ctx, reply, wait, g)
}

// sendWithTimeout sends a request, honoring --dry-run, and retries it while there is no leader.
func (e *env) sendWithTimeout(ctx context.Context, limit time.Duration, req api.Request) (api.Reply, error) {
	if e.DryRun {
		req = api.AsDryRun(req)
	}
	write := func(c *api.Client, ctx context.Context) (api.Reply, error) {
		return retryUntilLeader(ctx, e, func() (api.Reply, error) {
			stop := e.newProgress().showUntil(describePendingRequest(req))
			defer stop()
			return c.Write(ctx, req)
		})
	}

	// The comparison of a large application can take minutes, so only --timeout limits this wait.
	retryCtx, cancel := e.withTimeout(ctx, math.MaxInt64)
	defer cancel()
	progress := e.newProgress()
	reply, err := callAgent(ctx, e, limit, write)
	for err != nil && api.AsError(err).InProgress && e.waitForNextPoll(retryCtx) {
		progress.show("waiting: " + api.AsError(err).Message)
		reply, err = callAgent(ctx, e, limit, write)
	}

	if reply.StoredOnlyOn != "" && !e.JSON {
		e.warnf("%s", api.OneDiskWarning(reply.StoredOnlyOn))
	}
	return reply, err
}

// describePendingRequest says what the cluster does before it replies to a request.
func describePendingRequest(req api.Request) string {
	switch req.(type) {
	case api.ApplyRequest, api.RestoreRequest:
		return "waiting for the nodes to check the configuration"
	case api.MoveRequest:
		return "waiting for the standby to confirm that it is ready"
	case api.DeployRequest:
		return "waiting for the members to check the files"
	case api.SyncRequest:
		return "waiting for the members to compare and transfer the files"
	case api.FenceRequest, api.FenceCheckRequest:
		return "waiting for the fence devices"
	}
	return "waiting for the cluster to complete the request"
}

// retryContext returns a context that limits retries. It expires after limit, and early enough before ctx
// that the last attempt can finish, because an interrupted attempt has an unknown outcome.
func retryContext(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	if end, ok := ctx.Deadline(); ok {
		left := time.Until(end)
		limit = min(limit, left-min(left/4, time.Second))
	}
	return context.WithTimeout(ctx, limit)
}

// retryUntilLeader retries call for as long as it fails without having reached a leader, up to e.ElectionTimeout after the
// first failure. The first call may wait for longer than that before its leader changes.
func retryUntilLeader[T any](ctx context.Context, e *env, call func() (T, error)) (T, error) {
	progress := e.newProgress()
	r, err := call()
	ctx, cancel := retryContext(ctx, e.ElectionTimeout)
	defer cancel()
	for ; ; r, err = call() {
		var apiErr *api.Error
		if !errors.As(err, &apiErr) || !apiErr.Retryable {
			return r, err
		}
		if !e.waitForNextPoll(ctx) {
			return r, err
		}

		reason := apiErr.Message
		if apiErr.Hint == api.NoQuorumAdvice {
			reason = "no leader is available" // This may be an ordinary election, such as the first one after `hactl init`.
		}
		progress.show("waiting: " + reason)
	}
}

// waitForNextPoll sleeps for the poll interval. It returns false if ctx is done.
func (e *env) waitForNextPoll(ctx context.Context) bool { return clock.Sleep(ctx, e.PollInterval) }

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

// printf writes to stdout. A write error does not interrupt the command but makes it fail at the end.
func (e *env) printf(format string, args ...any) {
	e.endLiveLine()
	if _, err := fmt.Fprintf(e.Out, format, args...); err != nil {
		e.writeErr = fmt.Errorf("writing the output: %w", err)
	}
}

// printMessage prints a message from an agent as one sanitized line with local times.
func (e *env) printMessage(text string) { e.printf("%s\n", e.localizeTimes(sanitize(text))) }

// progressf prints a line to stderr, which keeps stdout clean for scripts.
func (e *env) progressf(format string, args ...any) {
	e.endLiveLine()
	fmt.Fprintln(e.Err, e.localizeTimes(fmt.Sprintf(format, args...)))
}

// warnf prints a warning to stderr.
func (e *env) warnf(format string, args ...any) {
	e.progressf("hactl: %s", e.fold("warning: "+fmt.Sprintf(format, args...), len("hactl: ")))
}

// fold prepares a text for stderr that starts at a column. In a log or a pipe, it stays one line that can be searched.
func (e *env) fold(text string, column int) string {
	text = e.localizeTimes(text)
	if e.WrapErrors {
		return wrap(text, column, column)
	}
	return sanitize(text)
}

// listAction returns the action of a command that shows one part of the status.
func listAction[T any](e *env, part func(api.Status) T, screen func(api.Status, T)) cli.ActionFunc {
	return withoutArgs(func(c *cli.Context) error {
		st, err := e.fetchStatus(c.Context)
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

// withOptionalTimeout returns a context that has a deadline only if --timeout was given.
func (e *env) withOptionalTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if e.Timeout > 0 {
		return context.WithTimeout(ctx, e.Timeout)
	}
	return context.WithCancel(ctx)
}
