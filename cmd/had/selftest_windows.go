package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strings"
	"time"

	"hacluster/internal/timefmt"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/windows"

	"hacluster/internal/lease"
	"hacluster/internal/text"
	"hacluster/vip"
	"hacluster/vip/stack"
)

// selftest implements `had selftest`. It checks behavior of a real Windows machine that the test suite cannot
// check under Wine.
type selftest struct {
	address netip.Prefix // an unused address; if it is not set, the VIP checks are skipped
	out     io.Writer
	failed  int // number of failed checks
}

func selftestCommand() *cli.Command {
	cmd := &selftest{}
	return &cli.Command{Name: "selftest", Usage: "Test whether this machine meets the requirements of had",
		ArgsUsage: "[FREE-ADDRESS/PREFIX]",
		UsageText: "had selftest 10.0.0.250/24",
		Description: "Run this test before the machine joins a cluster, with an unused IP address of its network. The " +
			"test takes about a minute. It temporarily creates a service, an event and the IP address.",
		Action: func(c *cli.Context) error {
			cmd.out = c.App.Writer
			if text := c.Args().First(); text != "" {
				var err error
				if cmd.address, err = netip.ParsePrefix(text); err != nil {
					return configError{fmt.Errorf("%w\n  what to do: give an unused address with its prefix length, "+
						"such as 10.0.0.250/24", err)}
				}
			}
			return cmd.run()
		}}
}

// skipReason is an error that marks a check as skipped instead of failed.
type skipReason string

func (r skipReason) Error() string { return string(r) }

// printResult prints the result of one check and counts failures. seen is the observation to print if err is
// nil.
func (cmd *selftest) printResult(name string, seen string, err error) {
	result := "ok"
	if _, skipped := err.(skipReason); skipped {
		result = "-"
	} else if err != nil {
		result = "FAILED"
		cmd.failed++
	}
	if err != nil {
		seen = strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	fmt.Fprintf(cmd.out, "%-7s %s: %s\n", result, name, seen)
}

func (cmd *selftest) run() error {
	host, _ := os.Hostname()
	w := windows.RtlGetVersion()
	fmt.Fprintf(cmd.out, "had selftest, %s\nhad %s on Windows %d.%d.%d, machine %s\n\n",
		time.Now().Format(time.RFC3339), version, w.MajorVersion, w.MinorVersion, w.BuildNumber, host)
	cmd.checkServices()
	cmd.checkPermissions()
	if err := cmd.checkVIP(); err != nil {
		return err
	}
	fmt.Fprintln(cmd.out)
	if err := cmd.printTakeoverTime(); err != nil {
		return err
	}
	if cmd.failed > 0 {
		fmt.Fprintf(cmd.out, "%d checks failed. Do not rely on these features, and send this output to the "+
			"maintainers of had.\n", cmd.failed)
		return silentExit(exitFailed)
	}
	fmt.Fprintf(cmd.out, "No check failed.\n")
	return nil
}

// printTakeoverTime prints how the measured expiry delay of VIPs affects a takeover from this machine.
func (cmd *selftest) printTakeoverTime() error {
	known, err := vip.LoadExpiryDelay()
	if err != nil {
		return err
	}
	t, err := lease.Derive(lease.Fast, lease.Filter, lease.Overrides{})
	if err != nil {
		return err
	}
	late, counts := known.Slack()
	if t, err = t.WithoutFilter(late); err != nil {
		return err
	}
	fmt.Fprintf(cmd.out, "%s.\nIf this node becomes unreachable, another node takes over after %v (with timing "+
		"\"fast\"). If had is running "+
		"on this node, run %s.\n", describeLifetimes(known.Measured, counts), timefmt.Duration(t.TakeoverWait(0)),
		text.RestartAgentCommand)
	return nil
}

// describeLifetimes describes the latest measurement of VIP lifetimes, which may come from an earlier
// self-test.
func describeLifetimes(measured, counts bool) string {
	switch {
	case counts:
		return "Address lifetimes are enforced on this machine"
	case !measured:
		return "Address lifetimes have not been measured on this machine, so only the agent and its " +
			"supervisor enforce the lease"
	}
	return "Address lifetimes are not enforced on this machine, so only the agent and its supervisor enforce the lease"
}

// checkVIP adds, announces, removes and renews a VIP as the agent would. It saves how late Windows removes an
// expired VIP. Failed checks are printed and not returned.
func (cmd *selftest) checkVIP() error {
	if !cmd.address.IsValid() {
		cmd.printResult("virtual IPs", "", skipReason("not tested: give an unused address, as in had "+
			"selftest 10.0.0.250/24"))
		return nil
	}
	network, err := stack.Open(slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	defer network.Close()
	s := vip.Spec{Address: cmd.address}
	by, taken, err := network.ARP.Conflict(context.Background(), s, time.Second)
	if here, e := network.VIPs.Present(s); here || errors.Is(e, vip.ErrForeign) { // The test would remove the address.
		err = errors.New("this machine already has the address. Choose an unused address")
	}
	if taken {
		err = fmt.Errorf("the machine with the MAC address %v already has the address. Choose an unused address", by.MAC)
	}
	if err != nil {
		cmd.printResult("virtual IPs", "", err)
		return nil
	}
	defer network.VIPs.Remove(s)
	took, err := measureTimeToListen(network.VIPs, s)
	cmd.printResult("an added address is usable", fmt.Sprintf("after %v", took), err)
	if err != nil {
		return nil
	}
	cmd.checkAnnouncement(network, s)
	err = network.VIPs.Remove(s)
	cmd.printResult("the address can be removed", "gone", err)
	if err != nil {
		return nil
	}
	created, err := vip.RenewalCreates(s)
	seen := "refused"
	if created {
		seen = "the renewal creates the address, which had detects and removes"
	}
	cmd.printResult("renewal of a missing address", seen, err)
	late, err := network.VIPs.MeasureExpiryDelay(s)
	cmd.printResult("an address that is not renewed expires",
		fmt.Sprintf("up to %v after its lifetime", late.Round(time.Millisecond)), err)
	return vip.SaveExpiryDelay(late)
}

// measureTimeToListen adds a VIP and measures how long it takes until a program can listen on it.
func measureTimeToListen(m *vip.Manager, s vip.Spec) (time.Duration, error) {
	began := time.Now()
	if err := m.Add(s, time.Minute); err != nil {
		return 0, err
	}
	for {
		l, err := net.Listen("tcp", netip.AddrPortFrom(s.Address.Addr(), 0).String())
		took := time.Since(began).Round(time.Millisecond)
		if err == nil {
			return took, l.Close()
		}
		if took > 10*time.Second {
			return took, err
		}
		time.Sleep(time.Millisecond)
	}
}

// manualCheckDelay gives the administrator time to check the ARP cache of another machine.
const manualCheckDelay = 20 * time.Second

// checkAnnouncement announces the VIP. The effect is visible only on other machines, so the administrator has
// to check it.
func (cmd *selftest) checkAnnouncement(network *stack.Stack, s vip.Spec) {
	link, err := network.VIPs.Resolve(s)
	if err == nil {
		err = network.ARP.Announce(s)
	}
	if err != nil {
		cmd.printResult("neighbors learn the address", "", err)
		return
	}
	cmd.printResult("neighbors learn the address", "", skipReason(fmt.Sprintf("check manually within %v: on another "+
		"machine of this network that has pinged %s before, arp -a must "+
		"show %v for the address", manualCheckDelay, s.Address.Addr(), link.MAC)))
	time.Sleep(manualCheckDelay)
}
