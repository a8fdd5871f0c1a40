package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/vip"
	"hacluster/vip/stack"
)

// exitInterrupted is the exit code of a self-test that was stopped with Ctrl+C.
const exitInterrupted = 130

// selftest implements `had selftest`. It checks behavior of a real machine that the test suite cannot check, above
// all on Windows.
type selftest struct {
	spec     vip.Spec      // an unused address; if it is not set, the VIP checks are skipped
	neighbor string        // host and port of `had selftest --listen`; optional
	holdFor  time.Duration // the duration of checkHold
	network  *stack.Stack
	progress io.Writer // receives the text output
	report   selftestReport
}

// selftestReport is the JSON output. Scripts rely on its fields.
type selftestReport struct {
	Version string        `json:"version"`
	System  string        `json:"system"`
	Host    string        `json:"host"`
	Time    time.Time     `json:"time"`
	Result  outcome       `json:"result"`
	Checks  []checkResult `json:"checks"`
}

type checkResult struct {
	selftestCheck
	Result       outcome          `json:"result"`
	Detail       string           `json:"detail"`
	Measurements map[string]int64 `json:"measurements,omitempty"`
}

type outcome string

const (
	outcomePassed      outcome = "passed"
	outcomeFailed      outcome = "failed"
	outcomeNotChecked  outcome = "not-checked" // only for a check
	outcomeIncomplete  outcome = "incomplete"  // only for a report: no check failed, but some did not run
	outcomeInterrupted outcome = "interrupted" // only for a report
)

// selftestCheck identifies a check. The ID is stable; the name is for people.
type selftestCheck struct {
	ID   string `json:"id"`
	Name string `json:"name"`
}

// A finding is the result of running one check.
type finding struct {
	seen         string           // the observation, if err is nil
	measurements map[string]int64 // durations have the suffix _ms
	err          error            // a skipReason if the check could not run
}

// skipReason is an error that marks a check as not checked instead of failed.
type skipReason string

func (r skipReason) Error() string { return string(r) }

func selftestCommand() *cli.Command {
	return &cli.Command{Name: "selftest", Usage: "Test whether this machine meets the requirements of had",
		ArgsUsage: "[FREE-ADDRESS/PREFIX]",
		UsageText: "had selftest 10.0.0.250/24\nhad selftest --listen 10.0.0.250/24\n" +
			"had selftest --neighbor 10.0.0.13 --output json 10.0.0.250/24",
		Description: "Run this test on a Windows member before it joins a cluster, with an unused IP address of its " +
			"network. On Linux the test is optional. It takes about 90 seconds, and temporarily adds the IP address " +
			"and, on Windows, a service. To test whether other machines learn a moved address, first run the command " +
			"with --listen on a second machine in the same subnet.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "listen", Usage: "Act as the neighbor for one self-test of another machine"},
			&cli.StringFlag{Name: "neighbor",
				Usage: "Check that `HOST`, which runs \"had selftest --listen\", learns the address"},
			&cli.UintFlag{Name: "port", Value: 7402, Usage: "Use TCP port `PORT` on the neighbor"},
			&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Value: "table",
				Usage: "Print the output in `FORMAT`: table or json"},
		},
		Action: runSelftestCommand}
}

// parseSelftestArgs validates the command line and returns the test address, which may be unset.
func parseSelftestArgs(c *cli.Context) (netip.Prefix, error) {
	const addressHint = "give an unused address with its prefix length, such as 10.0.0.250/24"
	format := c.String("output")
	switch {
	case c.NArg() > 1:
		return netip.Prefix{}, usageError{fmt.Sprintf("unexpected argument %q", c.Args().Get(1)),
			"write all options before the address"}
	case format != "table" && format != "json":
		return netip.Prefix{}, usageError{fmt.Sprintf("unknown output format %q", format), "use table or json"}
	case c.Bool("listen") && (c.IsSet("neighbor") || format == "json"):
		return netip.Prefix{}, usageError{"--listen cannot be combined with --neighbor or --output json",
			"use these options on the machine that you want to test"}
	case c.NArg() == 0 && (c.Bool("listen") || c.IsSet("neighbor")):
		return netip.Prefix{}, usageError{"the test address is missing", addressHint}
	case c.NArg() == 0:
		return netip.Prefix{}, nil
	}
	address, err := netip.ParsePrefix(c.Args().First())
	if err != nil {
		return netip.Prefix{}, usageError{fmt.Sprintf("invalid address %q", c.Args().First()), addressHint}
	}
	return address, nil
}

func runSelftestCommand(c *cli.Context) error {
	address, err := parseSelftestArgs(c)
	if err != nil {
		return err
	}
	// The checks return early after a signal, and remove what they have created.
	ctx, stop := signal.NotifyContext(c.Context, os.Interrupt, syscall.SIGTERM)
	defer stop()
	network, err := stack.Open(slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	defer network.Close()
	cmd := &selftest{spec: vip.Spec{Address: address}, holdFor: time.Minute, network: network, progress: c.App.Writer}
	if err := cmd.requireUnusedAddress(ctx); err != nil {
		return interruptedOr(ctx, configError{err})
	}
	port := strconv.FormatUint(uint64(c.Uint("port")), 10)
	if c.Bool("listen") {
		return interruptedOr(ctx, cmd.actAsNeighbor(ctx, port))
	}
	if host := c.String("neighbor"); host != "" {
		cmd.neighbor = net.JoinHostPort(host, port)
	}
	asJSON := c.String("output") == "json"
	if asJSON {
		cmd.progress = io.Discard
	}
	cmd.run(ctx)
	if asJSON {
		encoder := json.NewEncoder(c.App.Writer)
		encoder.SetIndent("", "  ")
		if err := encoder.Encode(cmd.report); err != nil {
			return err
		}
	}
	if cmd.report.Result == outcomeFailed {
		return silentExit(exitFailed)
	}
	return interruptedOr(ctx, nil)
}

func interruptedOr(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return silentExit(exitInterrupted)
	}
	return err
}

// requireUnusedAddress returns an error if the test would take the address away from this or another machine.
func (cmd *selftest) requireUnusedAddress(ctx context.Context) error {
	if !cmd.spec.Address.IsValid() {
		return nil
	}
	const hint = "\n  what to do: choose an unused address in the subnet of this machine"
	present, err := cmd.network.VIPs.Present(cmd.spec)
	if present || errors.Is(err, vip.ErrForeign) {
		return fmt.Errorf("cannot test with %s: this machine already has the address"+hint, cmd.spec)
	}
	if err != nil {
		return fmt.Errorf("cannot test with %s: %w"+hint, cmd.spec, err)
	}
	holder, taken, err := cmd.network.ARP.Conflict(ctx, cmd.spec, time.Second)
	if err != nil {
		return fmt.Errorf("cannot test with %s: %w"+hint, cmd.spec, err)
	}
	if taken {
		return fmt.Errorf("cannot test with %s: the machine with the MAC address %v already has the address"+hint,
			cmd.spec, holder.MAC)
	}
	return nil
}

// run runs all checks and completes cmd.report.
func (cmd *selftest) run(ctx context.Context) {
	host, _ := os.Hostname()
	cmd.report = selftestReport{Version: version, System: systemName(), Host: host, Time: time.Now().Truncate(time.Second)}
	fmt.Fprintf(cmd.progress, "had selftest, %s\nhad %s on %s, machine %s\n\n",
		cmd.report.Time.Format(time.RFC3339), version, cmd.report.System, host)
	cmd.checkSystem(ctx)
	cmd.checkVIP(ctx)
	fmt.Fprintln(cmd.progress)
	printTakeoverTime(cmd.progress)

	count := map[outcome]int{}
	for _, check := range cmd.report.Checks {
		count[check.Result]++
	}
	fmt.Fprintf(cmd.progress, "Checks: %d passed, %d failed, %d not checked.\n",
		count[outcomePassed], count[outcomeFailed], count[outcomeNotChecked])
	switch {
	case ctx.Err() != nil:
		cmd.report.Result = outcomeInterrupted
		fmt.Fprintln(cmd.progress, "The test was interrupted.")
	case count[outcomeFailed] > 0:
		cmd.report.Result = outcomeFailed
		fmt.Fprintln(cmd.progress, `For the effect of each failed check and what to do, see "Run the self-test" in `+
			"docs/operate/windows.md.")
	case count[outcomeNotChecked] > 0:
		cmd.report.Result = outcomeIncomplete
	default:
		cmd.report.Result = outcomePassed
	}
}

// check runs one check, unless the test was interrupted, and records and prints its result.
func (cmd *selftest) check(ctx context.Context, check selftestCheck, run func() finding) outcome {
	f := finding{err: ctx.Err()}
	if f.err == nil {
		f = run()
	}
	if f.err != nil && ctx.Err() != nil {
		f = finding{err: skipReason("the test was interrupted")}
	}
	result, label := checkResult{check, outcomePassed, f.seen, f.measurements}, "ok"
	if f.err != nil {
		result.Result, label = outcomeFailed, "FAILED"
		result.Detail = strings.ReplaceAll(f.err.Error(), "\n", "; ")
	}
	if _, skipped := f.err.(skipReason); skipped {
		result.Result, label = outcomeNotChecked, "not checked"
	}
	cmd.report.Checks = append(cmd.report.Checks, result)
	fmt.Fprintf(cmd.progress, "%-12s %s: %s\n", label, check.Name, result.Detail)
	return result.Result
}
