package protect

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/health"
	"hacluster/internal/app/installation"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/config"
	"hacluster/resources"
)

// slowPage is the response time from which a page is worth a warning.
const slowPage = time.Second

// RunProbes runs the probes as the agent will. parsed is the result of parsing g.TOML.
// RunProbes adds to g.Warnings, and returns a *UnitError if a probe fails.
func (g *Group) RunProbes(ctx context.Context, parsed config.Group) error {
	var expiry time.Time // Several probes usually get the same certificate.
	for i, r := range g.Resources {
		for _, s := range parsed.Resources[i].Probes {
			// The second check has the cookies of the first, which can lead to another response.
			probe := health.NewProbe(s.ForNode(g.NodeAddr.String()), nil)
			first, second := probe.Check(ctx), probe.Check(ctx)
			request := describeRequest(s)
			for _, result := range []health.Result{first, second} {
				if !result.Outcome.Passed() {
					return &UnitError{Unit: r.Unit, Err: ErrProbeFails, Tried: []string{request + ": " + result.Detail}}
				}
			}

			if second.NewCookie {
				g.warnf("%s sets a new cookie at every request, so each check may create a session. "+
					"If the sessions use too much memory, probe another page.", request)
			}
			if c := second.Certificate; c != nil && time.Until(c.NotAfter) < health.CertificateWarningPeriod && !c.NotAfter.Equal(expiry) {
				expiry = c.NotAfter
				g.warnf("Renew the certificate of %s. Its expiry date is %s.", request, c.NotAfter.Format(time.DateOnly))
			}
			if min(first.Latency, second.Latency) >= slowPage {
				g.warnf("%s is slow: it took %s. The probe requests it every %s and waits up to %s. "+
					"A late response causes no restart.", request, timefmt.Duration(second.Latency), timefmt.Setting(s.Interval), timefmt.Setting(s.Timeout))
			}
		}
	}
	return nil
}

// WarnOfUncompared adds a warning for each service whose files the members will not compare. parsed is as in RunProbes.
func (g *Group) WarnOfUncompared(parsed config.Group) {
	var found []installation.Installation
	for _, r := range g.Resources {
		in := r.Installation
		in.Resource = r.Name
		if r.Kind == resources.KindTomcat || len(r.Tomcat.Contexts) > 0 {
			in.Kind = installation.Tomcat
		}
		if in.Kind != "" {
			found = append(found, in)
		}
	}
	for _, o := range parsed.ListUncompared(found) {
		g.warnf("The members will not compare %s.", o)
	}
	g.warnOfUncomparedSettings()
}

// WarnOfPrefixLength adds a warning if the virtual IP has another prefix length than the node's network. A single address,
// such as /32, gets none, because it adds no route, and clouds need it.
func (g *Group) WarnOfPrefixLength(networks []netip.Prefix) {
	if g.VIP.IsSingleIP() || slices.Contains(networks, g.VIP.Masked()) {
		return
	}
	if n, found := FindNetwork(networks, g.VIP); found {
		g.warnf("The network of this node is %s, so --address should probably end in /%d.", n, n.Bits())
	}
}

// FindNetwork returns the narrowest of Machine.Networks that a virtual IP belongs to.
func FindNetwork(networks []netip.Prefix, vip netip.Prefix) (netip.Prefix, bool) {
	for _, n := range slices.Backward(networks) { // The narrowest network comes last.
		if !n.IsSingleIP() && n.Overlaps(vip) {
			return n, true
		}
	}
	return netip.Prefix{}, false
}

func (s Service) describePorts() string { return cmp.Or(joinList(s.ports(), strconv.Itoa), "none") }

// Coverage says what the health checks request and miss, and when the cluster restarts the service. The probes must have passed.
func (g Group) Coverage(parsed config.Group) (checks, restarts string) {
	var deciding, alerting []string
	var detectsHang, detectsErrors bool
	for _, r := range g.Resources {
		detectsHang = detectsHang || slices.ContainsFunc(r.Probes, Probe.DetectsHang)
		detectsErrors = detectsErrors || len(r.deciding) > 0
		for _, p := range r.Probes {
			if p.AlertOnly {
				alerting = append(alerting, describeRequest(p.Spec)+" (only alerts)")
			} else {
				deciding = append(deciding, describeRequest(p.Spec))
			}
		}
	}

	checks = "none."
	if all := append(deciding, alerting...); len(all) > 0 {
		checks = ListFew(all) + ": passed."
	}
	switch {
	case detectsErrors || g.ClientURL != "":
		checks += " Errors on other pages are not detected"
	case detectsHang:
		checks += " Errors of the application are not detected"
	default:
		checks += " Errors and hangs are not detected"
	}

	restarts = "after an exit"
	if detectsHang {
		restarts += ", a proven hang of " + timefmt.Setting(parsed.Resources[0].HungTimeout)
	}
	if detectsErrors {
		restarts += fmt.Sprintf(", or %.0f minutes of errors or timeouts. Before a long task that causes errors, run `hactl maintenance on --for 2h`",
			parsed.FailingTimeout.Minutes())
	}
	return checks, restarts
}

// ListFew joins the first few items, and counts the others.
func ListFew(items []string) string {
	const limit = 3
	if len(items) > limit {
		return fmt.Sprintf("%s and %d more", strings.Join(items[:limit], ", "), len(items)-limit)
	}
	return strings.Join(items, ", ")
}
